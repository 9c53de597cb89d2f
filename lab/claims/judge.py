"""Raw texts to an observation and verdicts. Pure."""

from __future__ import annotations

import json
from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.claims import language as claim_rules
from lab.claims.language import Claim
from lab.core.model import GATED, Cell, LabError, Missing, Verdict
from lab.core.version import Version
from lab.kubernetes import distro
from lab.kubernetes.node_facts import feature_gates, kubelet_version, told_gate
from lab.rules import qos
from lab.stages.contract import Stage

PROBLEM = "problem.txt"
"""Raw text that says why a collection ended early."""
LATER = "the claim was written in this form after the measurement: measure again"

MALFORMED = (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError)
"""What Python raises over text of an unforeseen form, such as a list where an object was expected."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Judged:
    """What raw texts come to.

    ``observation`` is the stage's own record, None when the texts cannot be read; ``view`` is what claims see of it,
    None also when the texts do not show that the cell's own components ran. ``problem`` says why something is missing.
    """

    observation: Any | None
    view: Mapping[str, Any] | None
    problem: str
    verdicts: tuple[Verdict, ...]


def judge(
    stage: Stage, cell: Cell, raw: Mapping[str, str], claims: Sequence[Claim], later: Container[str] = ()
) -> Judged:
    """Read and judge the texts of one attempt. What ended the collection early, if anything, is in PROBLEM.

    Claims written ``later`` than the measurement predicted nothing: they are UNKNOWN.
    """
    observation, unreadable = _attempted(stage, stage.parse, raw)
    another = identity_problem(cell, raw)
    has_view = observation is not None and not another
    view, unseen = _attempted(stage, stage.view, observation) if has_view else (None, "")
    reasons = dict.fromkeys((raw.get(PROBLEM, "").strip(), unreadable, another, unseen))
    problem = "; ".join(text for text in reasons if text)
    verdicts = tuple(
        claim_rules.judge(claim, cell, None, LATER)
        if claim.id in later
        else claim_rules.judge(claim, cell, view, problem)
        for claim in claims
        if claim.stage == stage.name and claim_rules.applies(claim, cell)
    )
    return Judged(observation=observation, view=view, problem=problem, verdicts=verdicts)


def _attempted(stage: Stage, read: Callable[[Any], Any], source: Any) -> tuple[Any | None, str]:
    """What ``read`` makes of a source, or None with the reason why it cannot."""
    try:
        return read(source), ""
    except LabError as error:
        return None, str(error)
    except MALFORMED as error:
        # Text of an unforeseen form costs its own verdicts alone: it stays stored, and a better parser reads it.
        return None, f"the {stage.name} stage's texts could not be read: {type(error).__name__}: {error}"


def identity_problem(cell: Cell, raw: Mapping[str, str]) -> str:
    """Why these texts do not show that API server and kubelet were those of this cell; empty when they do.

    Every verdict rests on that, of whatever stage: on what both said of their versions and of the gates that the cell
    names or that decide the class. What was not read of them is no proof.
    """
    try:
        return _other_version(cell, raw) or _other_gates(cell, raw)
    except LabError as error:
        return str(error)
    except MALFORMED as error:
        return f"what the components say of themselves could not be read: {type(error).__name__}: {error}"


def _other_version(cell: Cell, raw: Mapping[str, str]) -> str:
    found = {
        "apiserver": json.loads(_collected(raw, "apiserver-version.json"))["gitVersion"],
        "kubelet": kubelet_version(_collected(raw, "node-facts.txt")),
    }
    plain, is_release = Version.parse(cell.version).plain, distro(cell.distro).is_release(cell.version)
    for component, version in found.items():
        # Somebody's own build, whose hash install has checked, may call itself -dirty. A part of a distribution may
        # leave out what that adds to a version.
        is_same = version in (cell.version, plain) if is_release else version.startswith(plain)
        if not is_same:
            return f"the {component} was {version}, which is not {cell.name}"
    return ""


def _other_gates(cell: Cell, raw: Mapping[str, str]) -> str:
    for component in GATED:
        listed = feature_gates(_collected(raw, f"gates-{component}.txt"))
        told = {gate.name: gate.enabled for gate in cell.gates if gate.component in (None, component)}
        for name, wanted in {**told, **qos.class_gates(cell.minor, told)}.items():
            actual = told_gate(listed, name, component) if name in told else qos.is_on(name, cell.minor, listed)
            if actual is not wanted:
                return f"the {component} had {name}={str(actual).lower()}, which is not so in {cell.name}"
    return ""


def _collected(raw: Mapping[str, str], name: str) -> str:
    if name not in raw:
        raise Missing(f"{name} was not collected: nothing shows what ran")
    return raw[name]
