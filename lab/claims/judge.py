"""Turn raw output into an observation and verdicts, without I/O."""

import json
import re
from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.claims import language
from lab.claims.checks import Evidence, judge_claim
from lab.claims.language import Claim
from lab.claims.stand_ins.doubts import StandIns
from lab.claims.stand_ins.stored import read_stand_ins
from lab.claims.stand_ins.written import Written
from lab.core.model import GATED_COMPONENTS, PRIMARY_COMPONENTS, Cell, Judgement, LabError, Missing
from lab.core.reads import SAMPLES, Read
from lab.core.sampled_quantities import WORKING_SET
from lab.core.version import Version
from lab.kubernetes.node_facts import UNKNOWN_GATES, parse_feature_gates, parse_kubelet_version, require_gate
from lab.rules import qos
from lab.stages.common.contract import Stage

PROBLEM = "problem.txt"
"""The raw file that explains why collection ended early."""
PAUSES = "pauses.json"
"""The raw file that exists if the run was paused during the stage. No value of such an attempt is valid."""
VALID_STEPS = "valid-steps.txt"
"""The raw file with the number of steps that count. It exists if a component exited or the connection was lost."""
CRASH = "crash.json"
"""The raw file with the ``component`` that crashed during the steps, and the start of its goroutine ``dump``."""

MALFORMED = (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError)
"""The errors that unexpected output causes in a parser, such as a list in place of an object."""
RAW_FILE = re.compile(r"[\w.-]+\.(json|jsonl|log|txt)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Judged:
    """The result of judging an attempt.

    ``observation`` is None if the output is unreadable or the run was paused.
    ``view`` is also None if the components do not match the cell.
    """

    observation: object | None
    view: Mapping[str, Any] | None
    problem: str
    judgements: tuple[Judgement, ...]
    cause: str = ""
    """Why values are missing: the problem, or else what the observation shows."""
    stand_ins: StandIns | None = None
    """None if there is no view or no claim."""
    decided_effects: frozenset[str] = frozenset()
    """The claims whose effect shows a value that a stand-in decides."""
    decided_usage: frozenset[str] = frozenset()
    """The pods whose sampled usage a stand-in decides, such as those whose program the lab has replaced."""


def judge(
    stage: Stage,
    cell: Cell,
    raw: Mapping[str, str],
    claims: Sequence[Claim],
    later: Container[str] = (),
    find_written: Callable[[], Written] = Written,
    plan_edited: Callable[[StandIns], list[StandIns]] = lambda stand_ins: [],
) -> Judged:
    """Parse and judge the raw output of an attempt. ``later`` has the claims that were written after it.

    :mod:`lab.claims.checks` has all reasons for which a claim whose values were measured is UNKNOWN.
    """
    collection_error = raw.get(PROBLEM, "").strip()
    observation = None
    parse_error = ""
    if PAUSES not in raw:
        observation, parse_error = _try_read(stage, stage.parse, raw, collection_error)
    mismatch = verify_components(cell, raw)
    view = None
    view_error = ""
    if observation is not None and not mismatch:
        view, view_error = _try_read(stage, stage.view, observation, collection_error)
    problem = _join_reasons([collection_error, parse_error, mismatch, view_error])
    cause = problem
    if view is not None and not problem:
        cause = stage.explain_missing(observation)
    of_stage = [claim for claim in claims if claim.stage == stage.name]
    stand_ins = read_stand_ins(stage, raw, observation, find_written()) if of_stage and view is not None else None
    all_stand_ins = [stand_ins, *plan_edited(stand_ins)] if stand_ins else []
    usage = [Read(owner="pod", name=SAMPLES, item=WORKING_SET.name)] if stage.has_samples(observation) else []
    evidence = Evidence(
        stage=stage,
        cell=cell,
        raw=raw,
        observation=observation,
        view=view,
        cause=cause,
        stand_ins=all_stand_ins,
        later_claims=later,
        claimed_stages={claim.stage for claim in claims},
    )
    return Judged(
        observation=observation,
        view=view,
        problem=problem,
        judgements=tuple(judge_claim(claim, evidence) for claim in of_stage if language.applies(claim, cell)),
        cause=cause,
        stand_ins=stand_ins,
        decided_effects=frozenset(
            claim.id
            for claim in of_stage
            for candidate in all_stand_ins
            if view and candidate.find_doubts(language.list_effect_reads(claim, cell, view))
        ),
        decided_usage=frozenset(value.pod for candidate in all_stand_ins for value in candidate.find_doubts(usage)),
    )


def _join_reasons(reasons: Sequence[str]) -> str:
    distinct = dict.fromkeys(reasons)
    return "; ".join(reason for reason in distinct if reason)


def _try_read(stage: Stage, read: Callable[[Any], Any], source: Any, collection_error: str) -> tuple[Any | None, str]:
    """Return the result of ``read``, or None and the error message. A failed collection explains an absent file."""
    try:
        return read(source), ""
    except (LabError, *MALFORMED) as error:
        if file := _find_absent_file(error):
            return None, collection_error or f"{file} was not collected"
        if isinstance(error, LabError):
            return None, str(error)
        # Malformed output affects only the verdicts of this attempt.
        return None, f"the {stage.name} stage's raw output could not be read: {_describe_malformed(error)}"


def _find_absent_file(error: BaseException) -> str:
    """Return the raw file whose absence caused a parser's error, or an empty string."""
    cause = error.__cause__ or error
    if isinstance(cause, KeyError) and cause.args and RAW_FILE.fullmatch(str(cause.args[0])):
        return str(cause.args[0])
    return ""


def _describe_malformed(error: BaseException) -> str:
    if isinstance(error, KeyError):
        return f"it lacks {error}"
    return f"{type(error).__name__}: {error}"


def verify_components(cell: Cell, raw: Mapping[str, str]) -> str:
    """Return an error message unless the components reported the version and feature gates of the cell."""
    try:
        return _verify_versions(cell, raw) or _verify_gates(cell, raw)
    except LabError as error:
        return str(error)
    except MALFORMED as error:
        return f"the versions and feature gates of the components could not be read: {_describe_malformed(error)}"


def _verify_versions(cell: Cell, raw: Mapping[str, str]) -> str:
    versions = {
        "apiserver": json.loads(_require(raw, "apiserver-version.json"))["gitVersion"],
        "kubelet": parse_kubelet_version(_require(raw, "node-facts.txt")),
    }
    plain = Version.parse(cell.version).plain
    for component, version in versions.items():
        if cell.is_custom_build:
            # It is verified by its hash, and may report a -dirty suffix.
            is_same = re.match(rf"{re.escape(plain)}(?!\d)", version) is not None
        else:
            # A component of a distribution may omit the distribution's suffix.
            is_same = version in (cell.version, plain)
        if not is_same:
            return f"the {component} was {version}, which does not match {cell.name}"
    return ""


def _verify_gates(cell: Cell, raw: Mapping[str, str]) -> str:
    unknown = json.loads(raw.get(UNKNOWN_GATES, "{}"))
    required = {*PRIMARY_COMPONENTS, *(gate.component for gate in cell.gates)}
    for component in GATED_COMPONENTS:
        # The other components report their gates only if they were given some.
        if component not in required and f"gates-{component}.txt" not in raw:
            continue
        reported = parse_feature_gates(_require(raw, f"gates-{component}.txt"))
        configured = cell.select_gates(component)
        for name in unknown.get(component, ()):
            del configured[name]
        expected_gates = {**configured, **qos.resolve_class_gates(cell.minor, configured)}
        for name, expected in expected_gates.items():
            if name in configured:
                actual = require_gate(reported, name, component)
            else:
                actual = qos.is_gate_enabled(name, cell.minor, reported)
            if actual is not expected:
                setting = f"{name}={str(actual).lower()}"
                return f"the {component} had {setting}, which does not match {cell.name}"
    return ""


def _require(raw: Mapping[str, str], name: str) -> str:
    if name not in raw:
        raise Missing(f"{name} was not collected, so the components cannot be verified")
    return raw[name]
