"""Decide which claims are newer than an attempt. One whose ``when`` was only narrowed is not.

An attempt records the digest of ``when: minor >= 35``, and the claim now has ``35 <= minor <= 37``. With the earlier
``when`` put back, the claim has the recorded digest, which proves that nothing else has changed. So the earlier text
needs no trust, and may come from the attempt, from Git or from a guess.

Attempts of 0.9.0 and earlier do not record the text, so an unusual ``when`` of theirs must be in the Git history.
"""

from __future__ import annotations

import ast
import functools
import itertools
import re
from collections.abc import Iterable, Iterator, Mapping, Set
from dataclasses import replace
from typing import Any

from lab.claims import history, language
from lab.claims.expressions import compile_expression, evaluate_condition
from lab.claims.language import Claim
from lab.core.model import GATED_COMPONENTS, VERSION_PATTERN, Cell, Gate

RANGES = "claim_ranges"
"""The key in an attempt's ``extra`` of :func:`list_ranges`."""
_MINORS = range(28, 48)


def list_ranges(file: history.ClaimFile, stage: str) -> list[str]:
    """Return every ``when`` of the claims about a stage."""
    return sorted({claim.when for claim in file.claims if claim.stage == stage})


def find_later(
    file: history.ClaimFile, stage: str, cell: Cell, digests: Set[str], extra: Mapping[str, Any]
) -> list[Claim]:
    """Return the claims about this stage and cell that were not made when an attempt recorded ``digests``."""
    claims = [claim for claim in file.claims if claim.stage == stage and language.applies(claim, cell)]
    later = [claim for claim in claims if claim.digest not in digests]
    replaced = digests - {claim.digest for claim in file.claims}
    if not replaced:
        return later
    return [claim for claim in later if not _was_narrowed(claim, replaced, file, extra)]


def _was_narrowed(claim: Claim, digests: Set[str], file: history.ClaimFile, extra: Mapping[str, Any]) -> bool:
    candidates = itertools.chain(extra.get(RANGES, ()), _guess_ranges(claim.when), _find_committed(claim, file))
    for earlier in candidates:
        if _compute_digest(claim, earlier) in digests:
            return _is_within(claim.when, earlier)
    return False


@functools.cache
def _compute_digest(claim: Claim, when: str) -> str:
    return replace(claim, when=when).digest


def _guess_ranges(when: str) -> Iterator[str]:
    """Yield the usual ranges, then ``when`` with fewer of its terms, and with another value for one number."""
    yield "True"
    for operator, minor in itertools.product((">=", ">", "<=", "<", "==", "!="), _MINORS):
        yield f"minor {operator} {minor}"
    for first, last in itertools.combinations(_MINORS, 2):
        yield f"{first} <= minor <= {last}"
    terms = when.split(" and ")
    for start, end in itertools.combinations(range(len(terms) + 1), 2):
        yield " and ".join(terms[start:end])
        yield " and ".join(terms[:start] + terms[end:])
    for number, minor in itertools.product(re.finditer(r"\d+", when), _MINORS):
        yield f"{when[: number.start()]}{minor}{when[number.end() :]}"


def _find_committed(claim: Claim, file: history.ClaimFile) -> Iterator[str]:
    for revision in _list_revisions(file):
        yield from (earlier.when for earlier in revision.claims if earlier.id == claim.id)


@functools.cache
def _list_revisions(file: history.ClaimFile) -> tuple[history.Revision, ...]:
    return history.list_revisions(file.path)


@functools.cache
def _is_within(when: str, earlier: str) -> bool:
    """Return whether ``earlier`` is true for every cell for which ``when`` is."""
    nodes = [*ast.walk(compile_expression(when)), *ast.walk(compile_expression(earlier))]
    for version, gates in itertools.product(_list_versions(nodes), _list_gate_settings(nodes)):
        cell = Cell(distro="upstream", version=version, gates=gates)
        if evaluate_condition(when, cell, {}).value and not evaluate_condition(earlier, cell, {}).value:
            return False
    return True


def _list_versions(nodes: Iterable[ast.AST]) -> set[str]:
    """Return the usual minor versions, and those that the expressions name, with their neighbours."""
    minors = set(_MINORS)
    versions = set()
    for value in _list_constants(nodes):
        if isinstance(value, int):
            minors.update((abs(value - 1), int(value), value + 1))
        elif isinstance(value, str) and VERSION_PATTERN.fullmatch(value):
            versions.add(value)
    return versions | {f"v1.{minor}.0" for minor in minors}


def _list_gate_settings(nodes: Iterable[ast.AST]) -> Iterator[tuple[Gate, ...]]:
    """Yield every combination in which the gates that the expressions read are unset, on or off."""
    choices = {}
    for node in nodes:
        if not isinstance(node, ast.Call) or ast.unparse(node.func) != "gate":
            continue
        texts = [value for value in _list_constants(ast.walk(node)) if isinstance(value, str)]
        component = next((text for text in texts if text in GATED_COMPONENTS), None)
        for name in set(texts) - {component}:
            settings = [Gate(name=name, enabled=value, component=component) for value in (True, False)]
            choices[name, component] = [None, *settings]
    for gates in itertools.product(*choices.values()):
        yield tuple(filter(None, gates))


def _list_constants(nodes: Iterable[ast.AST]) -> list[object]:
    return [node.value for node in nodes if isinstance(node, ast.Constant)]
