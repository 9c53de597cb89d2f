"""Find the values that differ from the earlier release, and keep those that repetitions confirm.

For example, ``memory.swap.max`` of a pod's cgroup is ``max`` on the earlier release and 0 on the new one, and an
evicted container ends with ``Error`` on one and ``ContainerStatusUnknown`` on the other. Both versions are measured
again, and both values differ as before. That confirms the first, which is a setting. The second is the outcome of a
race in the kubelet, and one of the further repetitions shows that. It is then only counted.
"""

import math
import os
from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.release_check.jobs import Job, name_experiment, withholds_values
from lab.release_check.pairs import Pair
from lab.report.changes.quantities import Quantity, add_measurement
from lab.report.changes.sides import build_attempt_side
from lab.report.diff import compare as diff
from lab.report.published import Key
from lab.responses.differences import Timing
from lab.responses.paths import ABSENT
from lab.results.contrast import list_other_causes
from lab.results.pool import Pool

MEASUREMENTS = 5
"""How often a value other than a setting must differ. A fair coin differs in the same way once in 8 pairs of two
measurements, and once in 512 pairs of five. The shipped experiments have about ten values that races decide."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReleaseChange:
    """A value or a path in the answers that differs from the earlier release. ``attempt`` is of the new version."""

    pair: Pair
    attempt: Pool
    quantity: Quantity
    repetitions_left: int

    @property
    def evidence(self) -> str:
        """The raw line or file of the value, or else the raw output of the attempt."""
        return os.path.relpath(self.attempt.shown.path / "raw" / str(self.quantity.description.source))

    @property
    def identity(self) -> Hashable:
        """What it has in common with the same change in another experiment.

        For a field of the status that only one version has, that is its presence: its value differs from pod to pod.
        """
        quantity = self.quantity
        sides = [frozenset(quantity.a), frozenset(quantity.b)]
        if quantity.subject.startswith("status.") and {ABSENT} in sides:
            sides = [side & {ABSENT} for side in sides]
        return self.pair.before.cell, self.pair.now.cell, quantity.subject, tuple(sides)


@dataclass(frozen=True, slots=True)
class UnansweredStage:
    """A stage of an experiment whose values have no answer."""

    reason: str
    experiment: str
    stage: str


@dataclass(slots=True, kw_only=True)
class Findings:
    """What comparing some pairs found. ``answers`` counts whole answers, and the other numbers count values."""

    changes: list[ReleaseChange] = field(default_factory=list)
    compared: list[Key] = field(default_factory=list)
    answers: int = 0
    unconfirmed: int = 0
    momentary: int = 0
    """The differences in a status that shows one moment. They are not repeated: the stages declare what matters."""
    not_repeated: list[ReleaseChange] = field(default_factory=list)
    slowed: list[tuple[Pair, Quantity]] = field(default_factory=list)
    """The differences in time that shared cores can explain."""
    one_sided: list[tuple[Job, Quantity]] = field(default_factory=list)
    """The values that only one job has."""
    gaps: list[UnansweredStage] = field(default_factory=list)

    def add_gap(self, pair: Pair, stage: str, reason: str) -> None:
        """Record why a stage was not compared."""
        self.gaps.append(UnansweredStage(reason, name_experiment(pair.now.folder), stage))


def compare_pair(pair: Pair) -> Findings:
    """Compare the stages whose attempts differ in nothing but Kubernetes. The changes are not confirmed yet."""
    findings = Findings()
    experiment = pair.now.lab.experiment
    earlier = _read_observed(pair.before)
    later = _read_observed(pair.now)
    for stage in pair.now.plan.stages:
        before = earlier.get(stage.name)
        now = later.get(stage.name)
        if before is None or now is None:
            unmeasured = pair.before if now else pair.now
            findings.add_gap(pair, stage.name, f"{unmeasured.label} was not measured")
            continue
        if causes := list_other_causes(before, now, experiment):
            versions = f"{pair.before.label} and {pair.now.label}"
            advice = "so measure both again with `lab run`"
            findings.add_gap(pair, stage.name, f"{versions} also differ in {', '.join(causes)}, {advice}")
            continue
        for job, attempt in ((pair.before, before), (pair.now, now)):
            if withholds_values(attempt.shown):
                findings.add_gap(pair, stage.name, f"a starved node left some values of {job.label} unknown")
        result = diff.compare(build_attempt_side(before.shown), build_attempt_side(now.shown), experiment, Path())
        findings.one_sided += [
            (pair.before if row.a else pair.now, row) for row in result.rows if row.change == "missing"
        ]
        findings.compared += [quantity.key for quantity in result.rows if quantity.change != "missing"]
        findings.slowed += [(pair, quantity) for quantity in result.list_slowed()]
        findings.answers += result.count_answers()
        findings.momentary += sum(map(_is_momentary, result.answer_rows))
        findings.changes += _list_changes(pair, now, result)
        for file in result.unreadable:
            findings.add_gap(pair, stage.name, f"{file} cannot be read")
    return findings


def _read_observed(job: Job) -> dict[str, Pool]:
    """An incomplete attempt counts too: if a release rejects one pod, the values of the others are still wanted."""
    return {stage: reading for stage, reading in job.read_stages().items() if reading.shown.observation is not None}


def _is_momentary(quantity: Quantity) -> bool:
    return quantity.answer is not None and quantity.answer.timing is Timing.MOMENT


def _list_changes(pair: Pair, attempt: Pool, result: diff.Diff) -> list[ReleaseChange]:
    changes = []
    for quantity in result.list_changes():
        if not _is_momentary(quantity):
            further = max(1, math.ceil(MEASUREMENTS / len(quantity.b)) - 1)
            needed = 1 if quantity.rule.is_setting else further
            changes.append(ReleaseChange(pair=pair, attempt=attempt, quantity=quantity, repetitions_left=needed))
    return changes


def confirm_shared(parts: Sequence[Findings]) -> list[Findings]:
    """Confirm the settings that two experiments show alike: each is a repetition of the other.

    Without that, a new default of the kubelet, which every attempt stores, would have every experiment repeated.
    """
    settings = [{change.identity for change in part.changes if change.quantity.rule.is_setting} for part in parts]
    experiments = Counter(identity for identities in settings for identity in identities)
    confirmed = []
    for part in parts:
        changes = []
        for change in part.changes:
            is_shared = change.quantity.rule.is_setting and experiments[change.identity] > 1
            changes.append(replace(change, repetitions_left=0) if is_shared else change)
        confirmed.append(replace(part, changes=changes))
    return confirmed


def plan_repetition(findings: Findings, number: int) -> Pair | None:
    """Return the jobs that repeat the stages with a change that is not confirmed yet, for the findings of one pair."""
    pending = [change for change in findings.changes if change.repetitions_left]
    if not pending:
        return None
    return pending[0].pair.plan_repetition({change.attempt.stage for change in pending}, number)


def confirm(first: Findings, repetition: Pair | None) -> Findings:
    """Keep the changes whose two sides still do not overlap with the repetition's values. Count the others.

    A value that a complete repetition lacks, such as the exit code of a container that ended otherwise, did not repeat.
    """
    if repetition is None:
        return first
    second = compare_pair(repetition)
    incomplete = {gap.stage for gap in second.gaps}
    incomplete |= {stage.name for job in (repetition.before, repetition.now) for stage in job.plan_rest().stages}
    again = {change.quantity.key: change.quantity for change in second.changes}
    slowed = {quantity.key for _, quantity in second.slowed}
    findings = replace(
        first, changes=[], not_repeated=[*first.not_repeated], slowed=[*first.slowed], gaps=[*first.gaps]
    )
    for change in first.changes:
        key = change.quantity.key
        if not change.repetitions_left:
            findings.changes.append(change)
        elif key in again and (merged := add_measurement(change.quantity, again[key])):
            findings.changes.append(replace(change, quantity=merged, repetitions_left=change.repetitions_left - 1))
        elif key in slowed:
            findings.slowed.append((change.pair, change.quantity))
        elif key in second.compared or change.attempt.stage not in incomplete:
            findings.unconfirmed += 1
        else:
            findings.not_repeated.append(change)
    undecided = {change.attempt.stage for change in findings.not_repeated}
    findings.gaps += [gap for gap in second.gaps if gap.stage in undecided and gap not in first.gaps]
    return findings


def combine(parts: Iterable[Findings]) -> Findings:
    total = Findings()
    for part in parts:
        total.changes += part.changes
        total.compared += part.compared
        total.answers += part.answers
        total.momentary += part.momentary
        total.unconfirmed += part.unconfirmed
        total.not_repeated += part.not_repeated
        total.slowed += part.slowed
        total.one_sided += part.one_sided
        total.gaps += part.gaps
    return total
