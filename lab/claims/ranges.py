"""Decide which claims are newer than an attempt. One whose ``when`` alone has changed is not, where it applied before.

An attempt records the digest of ``when: minor >= 35``, and the claim now has ``35 <= minor <= 37``. With the earlier
``when`` put back, the claim has the recorded digest, which proves that nothing else has changed. So the earlier text
needs no trust, and may come from the attempt, from Git or from a guess.

Attempts of 0.9.0 and earlier do not record the text, so an unusual ``when`` of theirs must be in the Git history.
"""

from __future__ import annotations

import functools
import itertools
import re
from collections.abc import Iterator, Mapping, Set
from dataclasses import replace
from typing import Any

from lab.claims import history, language
from lab.claims.expressions import evaluate_condition
from lab.claims.language import Claim
from lab.core.model import Cell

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
    return [claim for claim in later if not _was_made_for(cell, claim, replaced, file, extra)]


def _was_made_for(
    cell: Cell, claim: Claim, digests: Set[str], file: history.ClaimFile, extra: Mapping[str, Any]
) -> bool:
    """Digests that were recovered from Git include claims about other cells, so the earlier range has to be checked."""
    candidates = itertools.chain(extra.get(RANGES, ()), _guess_ranges(claim.when), _find_committed(claim, file))
    for earlier in candidates:
        if _compute_digest(claim, earlier) in digests:
            return bool(evaluate_condition(earlier, cell, {}).value)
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
