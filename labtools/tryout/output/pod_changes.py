"""How the measured pods of `lab try` change from each version to the next."""

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from lab.core.model import Cell
from lab.core.version import rank_version
from lab.manifest.pods import make_pod_name
from lab.manifest.read import KeyPath
from lab.manifest.workloads import Workload
from lab.report.changes.effects import Change, Effect, split_quantity
from lab.report.changes.entries import ChangeEntry, group_changes, list_entries
from lab.report.changes.quantities import Quantity
from lab.report.changes.sides import build_attempt_side
from lab.report.changes.subjects import NODE, Subject
from lab.report.diff import compare as diff
from lab.responses.differences import OUTCOME, Difference, Direction, Impact, Timing
from lab.responses.documents import Request, Source
from lab.responses.paths import PathDifference
from lab.results.reading import Reading
from lab.workload_stages.watch.expectations import read_expectations
from lab.workload_stages.watch.outcome import Cause, Outcome
from labtools.check.comparing import Comparison
from labtools.check.pods import POD
from labtools.check.verdict import CheckVerdict
from labtools.tryout.kernel_stage import read_failures
from labtools.tryout.output.advice import PodAnswer, describe_answer
from labtools.tryout.rounds import parse_round

_OUTCOME_WORDS = {
    Outcome.FAILED: "failed",
    Outcome.NOT_READY: "not ready",
    Outcome.READY: "ready",
    Outcome.COMPLETED: "completed",
}
_KINDS_OF_FAILURE = frozenset(
    {Cause.ENDED_BY_KUBELET, Cause.OOM_KILL, Cause.PROBE_KILL, Cause.HOOK_KILL, Cause.START_ERROR, Cause.DEADLINE}
)
"""The other causes are an exit and its restarts, which depend on the moment at which the watch ends."""
_ABOUT_THE_WHOLE = (Effect.REJECTED, Effect.ACCEPTED, Effect.WARNED)
_REPORTED_RESOURCES = "status.resources."
"""On 1.37, the fields below it come and go in the status of a steady pod, such as its ephemeral storage."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Measured:
    """The attempt of a version, and its workloads by the names of their pods."""

    reading: Reading
    workloads: Mapping[str, Workload]

    @property
    def is_watch(self) -> bool:
        """Whether the pods ran their own programs."""
        return self.reading.stage == "watch"


@dataclass(frozen=True, slots=True, kw_only=True)
class PodChanges:
    """The pods on a version, compared with those on the version ``before`` it."""

    before: Cell
    now: Cell
    is_watch: bool
    entries: Sequence[ChangeEntry]
    same: Sequence[Subject]
    """The pods that have an answer on both versions, and no change of their class, values or outcome."""
    uncompared: Sequence[Subject]
    """The other pods without a change."""
    unreadable: Sequence[str]


def describe_pod(workload: Workload, title: str) -> Subject:
    """Return how a list of changes names the pod of a workload. Its fields lie in the template."""

    def locate(keys: KeyPath) -> int | None:
        return workload.item.line((*workload.path, *keys[1:])) if keys[0] == "spec" else None

    item = workload.item
    manifest = {"spec": dict(workload.spec)}
    key = workload.key + POD if workload.key else make_pod_name(workload)
    return Subject(name=title, file=item.file, line=item.first_line, manifest=manifest, locate=locate, key=key)


def compare_versions(
    runs: Sequence[Measured], titles: Mapping[str, str], known: Sequence[Comparison]
) -> list[PodChanges]:
    """Return the changes between successive versions. Of what is ``known`` about a workload, they repeat its class."""
    ordered = sorted(runs, key=lambda run: rank_version(run.reading.cell.version))
    comparisons = []
    for old, new in pairwise(ordered):
        cells = (old.reading.cell, new.reading.cell)
        said = [entry for changes in known if (changes.before, changes.now) == cells for entry in changes.entries]
        comparisons.append(_compare_pair(old, new, titles, said))
    return comparisons


def _compare_pair(old: Measured, new: Measured, titles: Mapping[str, str], said: Sequence[ChangeEntry]) -> PodChanges:
    subjects = {
        name: describe_pod(workload, titles[name]) for name, workload in new.workloads.items() if name in old.workloads
    }
    sides = (build_attempt_side(old.reading), build_attempt_side(new.reading))
    result = diff.compare_attempts(*sides, lambda pod: subjects.get(pod, NODE))
    quantities = [row for row in result.list_changes() if _is_about_the_input(row, subjects, new.is_watch)]
    if new.is_watch:
        outcomes, unknown = _compare_outcomes(old, new, subjects, quantities)
        quantities += outcomes
    else:
        unknown = {*read_failures(old.reading.raw()), *read_failures(new.reading.raw())}
        unknown |= {row.key[1] for row in result.rows if row.change == "missing"}
    changed = {row.owner for row in quantities if row.impact < Impact.FIELD}
    unchanged = {name: subject for name, subject in subjects.items() if subject not in changed}
    is_known = {name: name not in unknown and not result.unreadable for name in unchanged}
    repeated = {_identify(change) for entry in said if entry.effect is not Effect.CLASS for change in entry.changes}
    return PodChanges(
        before=old.reading.cell,
        now=new.reading.cell,
        is_watch=new.is_watch,
        entries=list_entries(row for row in quantities if not _is_repeated(row, repeated)),
        same=[subject for name, subject in unchanged.items() if is_known[name]],
        uncompared=[subject for name, subject in unchanged.items() if not is_known[name]],
        unreadable=result.unreadable,
    )


def _is_about_the_input(quantity: Quantity, pods: Mapping[str, Subject], is_watch: bool) -> bool:
    """Return False for the lab's own pods, for the workloads, and for what differs between any two runs.

    In a watch, that is the usage and the timing of the pods' programs. Their outcomes stand for them.
    """
    answer = quantity.answer
    if answer is None:
        return not is_watch and quantity.key[1] in pods
    if answer.request.source is Source.KUBELET:
        return True
    is_timed = answer.is_timed or answer.path.startswith(_REPORTED_RESOURCES)
    is_momentary = is_timed and (is_watch or answer.impact is Impact.REPORT)
    return quantity.key[1] in pods and answer.request.source is not Source.WORKLOAD and not is_momentary


def drop_measured(verdict: CheckVerdict, pods: Sequence[PodChanges]) -> CheckVerdict:
    """Return the verdict with the changes of class of only those pods that the nodes have not compared.

    So a changed class is reported once: from the nodes, with its consequences, or else from the API servers.
    """
    measured = set()
    for pod_changes in pods:
        changed = [owner for entry in pod_changes.entries if entry.effect is Effect.CLASS for owner, _ in entry.members]
        measured |= {(pod_changes.before, pod_changes.now, identify_workload(owner)) for owner in changed}
    comparisons = []
    for comparison in verdict.comparisons:
        others = [entry for entry in comparison.entries if entry.effect is not Effect.CLASS]
        changes = [
            change for entry in comparison.entries if entry.effect is Effect.CLASS for change in entry.list_all()
        ]
        pair = (comparison.before, comparison.now)
        kept = group_changes(change for change in changes if (*pair, identify_workload(change.owner)) not in measured)
        comparisons.append(replace(comparison, entries=sorted([*others, *kept], key=lambda entry: entry.effect)))
    return replace(verdict, comparisons=comparisons)


def identify_workload(subject: Subject) -> Hashable:
    """Return the key of a workload, also for its pod."""
    return subject.key.removesuffix(POD)


def _identify(change: Change) -> Hashable:
    """Return what a change of a pod shares with that of its workload, where the field has a longer path."""
    field = "" if change.effect in _ABOUT_THE_WHOLE else change.topic.rpartition(".")[2]
    return identify_workload(change.owner), change.effect, field


def _is_repeated(quantity: Quantity, said: set[Hashable]) -> bool:
    return all(_identify(change) in said for change in split_quantity(quantity, ""))


def _compare_outcomes(
    old: Measured, new: Measured, subjects: Mapping[str, Subject], others: Sequence[Quantity]
) -> tuple[list[Quantity], set[str]]:
    """Return the outcomes that differ in their kind, and the pods that lack an outcome on a version."""
    rounds = [parse_round(run.reading.raw()) for run in (old, new)]
    rejected = {row.key[1] for row in others if row.impact is Impact.REJECTION}
    quantities = []
    unknown = set()
    for name, subject in subjects.items():
        before, now = (
            PodAnswer.from_round(watch, name, read_expectations(run.workloads[name]))
            for watch, run in zip(rounds, (old, new), strict=True)
        )
        if any(answer.assessment.outcome is Outcome.UNKNOWN or not answer.pod.qos for answer in (before, now)):
            unknown.add(name)
        elif name not in rejected and _identify_outcome(before) != _identify_outcome(now):
            quantities.append(Quantity.from_answer(_build_difference(name, before, now), "watch", subject))
    return quantities, unknown


def _identify_outcome(answer: PodAnswer) -> Hashable:
    causes = {indication.cause for indication in answer.assessment.indications}
    return answer.assessment.outcome, _KINDS_OF_FAILURE & causes


def _build_difference(name: str, before: PodAnswer, now: PodAnswer) -> Difference:
    direction = Direction.from_ranks(before.assessment.is_good, now.assessment.is_good)
    old, new = (_OUTCOME_WORDS[answer.assessment.outcome] for answer in (before, now))
    return Difference(
        request=Request(Source.POD, name),
        found=PathDifference(OUTCOME, OUTCOME, old, f"{new} in another way" if old == new else new),
        impact=Impact.FAILURE,
        timing=Timing.RACE,
        direction=direction,
        words=(describe_answer(before if direction is Direction.BETTER else now),),
        file="",
    )
