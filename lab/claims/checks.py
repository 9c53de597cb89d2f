"""Decide whether the result of a claim's expressions can be trusted. :func:`judge_claim` runs the checks in order."""

from collections.abc import Callable, Collection, Container, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from lab.claims import language
from lab.claims.absent_pods import find_absent_pods
from lab.claims.language import Claim
from lab.claims.named_pods import find_impossible_texts
from lab.claims.stand_ins.doubts import StandIns
from lab.claims.stand_ins.stored import find_stand_in_doubts
from lab.claims.walk import Walk, list_words
from lab.core.model import Cell, Doubt, DoubtKind, Judgement, Raw, Verdict, describe_doubts
from lab.stages.common.contract import Disturbance, Stage
from lab.stages.common.pod_use import Absences
from lab.stages.common.values.declarations import Shape

LATER = Doubt(
    kind=DoubtKind.LATER_CLAIM, cause="the claim was written in this form after the measurement", remedy="measure again"
)
CPU_COUNTERS = frozenset({"cpu_stat", "cpu_stat_local", "cpu_pressure", "throttled_periods"})


@dataclass(frozen=True, kw_only=True)
class Evidence:
    """One attempt, as the checks see it. ``view`` is None if its raw output is unusable, and ``cause`` says why."""

    stage: Stage
    cell: Cell
    raw: Raw
    observation: Any
    view: Mapping[str, Any] | None
    cause: str
    stand_ins: Sequence[StandIns]
    """Those of the attempt, and those of today's files if an edit has left the attempt current."""
    later_claims: Container[str]
    claimed_stages: Collection[str]

    @cached_property
    def shape(self) -> Mapping[str, Shape]:
        """The names that a claim about this stage can read."""
        return self.stage.record.describe({})

    @cached_property
    def measured_pods(self) -> Collection[str] | None:
        return self.stage.use.read_pods(self.raw, self.view or {})

    @cached_property
    def containers(self) -> Collection[str]:
        """All entries that ``killed_containers`` can have, such as ``web/proxy``."""
        return self.stage.use.read_containers(self.raw)

    @cached_property
    def absences(self) -> Absences:
        """The pods that did not run, by step."""
        return self.stage.use.read_absences(self.raw, self.observation)

    @cached_property
    def disturbance(self) -> Disturbance | None:
        """What changed the values from outside the node, such as CPU steal time."""
        return self.stage.find_disturbance(self.observation)

    @cached_property
    def undisturbed_views(self) -> list[Mapping[str, Any]]:
        """Estimates of what the stage would have measured without that disturbance."""
        return [self.stage.view(other) for other in self.disturbance.alternatives] if self.disturbance else []


type _Check = Callable[[Claim, Walk, Judgement, Evidence], Sequence[Doubt]]


def judge_claim(claim: Claim, evidence: Evidence) -> Judgement:
    """Return the verdict of a claim. One that was written after the measurement predicts nothing, so it is UNKNOWN."""
    judgement = _run_checks(claim, evidence)
    if claim.id not in evidence.later_claims:
        return judgement
    marked = replace(judgement, doubts=(*judgement.doubts, replace(LATER, withholds=False)))
    return replace(
        judgement,
        verdict=Verdict.UNKNOWN,
        reason=describe_doubts([LATER]),
        warning="",
        doubts=(LATER,),
        in_hindsight=add_warning(marked, LATER.cause),
    )


def _run_checks(claim: Claim, evidence: Evidence) -> Judgement:
    """Evaluate a claim, and run the checks. A doubt either adds a warning, or withholds the verdict and ends them."""
    walk = Walk(claim, evidence.shape)
    judgement = language.judge(claim, evidence.cell, evidence.view, evidence.cause)
    checks: list[_Check] = [_check_unknown_choices]
    if judgement.verdict is not Verdict.UNKNOWN:
        checks += [_check_impossible_texts, _check_counters, _check_absent_pods, _check_disturbance, _check_stand_ins]
    for check in checks:
        doubts = check(claim, walk, judgement, evidence)
        judgement = replace(judgement, doubts=(*judgement.doubts, *doubts))
        text = describe_doubts(doubts)
        if judgement.withheld_by:
            measured = judgement.measured if judgement.stand_in else ""
            return replace(judgement, verdict=Verdict.UNKNOWN, reason=f"{text}{measured}", warning="")
        judgement = add_warning(judgement, text)
    return judgement


def add_warning(judgement: Judgement, warning: str) -> Judgement:
    if not warning:
        return judgement
    warnings = "; ".join(filter(None, [warning, judgement.warning]))
    return replace(judgement, warning=warnings, reason=f"warning: {warning}; {judgement.reason}")


def _check_unknown_choices(claim: Claim, walk: Walk, judgement: Judgement, evidence: Evidence) -> list[Doubt]:
    """A misspelt word, as in ``'restartd' not in events``, is absent whatever happens."""
    return [Doubt(kind=DoubtKind.UNKNOWN_CHOICE, cause=error) for error in walk.unknown_choices]


def _check_impossible_texts(claim: Claim, walk: Walk, judgement: Judgement, evidence: Evidence) -> list[Doubt]:
    """A pod or container that the stage did not have is in no list of victims."""
    return find_impossible_texts(
        claim,
        walk.mentions,
        judgement,
        evidence.cell,
        evidence.stage,
        evidence.view or {},
        evidence.measured_pods,
        lambda: evidence.containers,
    )


def _check_counters(claim: Claim, walk: Walk, judgement: Judgement, evidence: Evidence) -> list[Doubt]:
    """A starved node charges its waits to the pods, in counters that keep them. That can also make a claim hold."""
    find_starvation = evidence.stage.find_starvation
    if find_starvation is None:
        return []
    for read in judgement.reads:
        counter = read.item if read.item in CPU_COUNTERS else read.name
        if counter in CPU_COUNTERS and (starvation := find_starvation(evidence.observation, read)):
            cause = f"{counter} is not known, because {starvation.describe()}"
            return [Doubt(kind=DoubtKind.DISTURBANCE, cause=cause, remedy=starvation.advise())]
    return []


def _check_absent_pods(claim: Claim, walk: Walk, judgement: Judgement, evidence: Evidence) -> list[Doubt]:
    """A pod that did not run has not survived. One that never started has not failed in any other way either."""
    view = evidence.view or {}
    sought, others = find_absent_pods(judgement.reads, walk.mentions, list_words(claim), view, evidence.absences)
    withholds = any(pod.is_unstarted or judgement.verdict is Verdict.HELD for pod in sought)
    pods = sought if withholds else [*sought, *others]
    return [Doubt(kind=DoubtKind.ABSENT_POD, cause=pod.describe(), withholds=withholds, pod=pod) for pod in pods]


def _check_disturbance(claim: Claim, walk: Walk, judgement: Judgement, evidence: Evidence) -> list[Doubt]:
    """A verdict stands if it is the same on all estimates of an undisturbed node, or if all of them pass."""
    disturbance = evidence.disturbance
    if disturbance is None:
        return []
    verdicts = {language.judge(claim, evidence.cell, view).verdict for view in evidence.undisturbed_views}
    if verdicts == {judgement.verdict}:
        cause = f"{disturbance.cause}, which changes the values but not this verdict"
        return [Doubt(kind=DoubtKind.DISTURBANCE, cause=cause, withholds=False)] if disturbance.is_severe else []
    always_passes = {judgement.verdict, *verdicts} <= {Verdict.HELD, Verdict.MISSED}
    cause = f"{disturbance.cause}, which can change this verdict"
    return [Doubt(kind=DoubtKind.DISTURBANCE, cause=cause, remedy=disturbance.remedy, withholds=not always_passes)]


def _check_stand_ins(claim: Claim, walk: Walk, judgement: Judgement, evidence: Evidence) -> list[Doubt]:
    """A value that depends on a change by the lab, such as a replaced image, says nothing about a cluster."""
    for stand_ins in evidence.stand_ins:
        if doubts := find_stand_in_doubts(judgement, claim, walk.reads, stand_ins, evidence.claimed_stages):
            return doubts
    return []
