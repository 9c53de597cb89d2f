"""Find the values that differ from the earlier release, and keep those that repetitions confirm.

For example, ``memory.swap.max`` of a pod's cgroup is ``max`` on the earlier release and 0 on the new one, and an
evicted container ends with ``Error`` on one and ``ContainerStatusUnknown`` on the other. Both versions are measured
again, and both values differ as before. That confirms the first, which is a setting. The second is the outcome of a
race in the kubelet, and one of the further repetitions shows that. It is then only counted.
"""

from __future__ import annotations

import math
import os
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from lab.cli.experiments.jobs import Job, name_experiment, withholds_values
from lab.cli.experiments.pairs import Pair
from lab.core.formatting import group_pairs
from lab.report import diff
from lab.report.sides import Key, build_attempt_side
from lab.results.contrast import list_other_causes
from lab.results.reading import Reading
from lab.stages import by_name
from lab.stages.common.declarations import Value

MEASUREMENTS = 5
"""How often a value other than a setting must differ. A fair coin differs in the same way once in 8 pairs of two
measurements, and once in 512 pairs of five. The shipped experiments have about ten values that races decide."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """A value that differs from the earlier release. ``value`` is as ``attempt`` measured it on the new version."""

    pair: Pair
    attempt: Reading
    quantity: diff.Quantity
    value: Value
    repetitions_left: int

    @property
    def owner(self) -> str:
        """The experiment and the pod, such as ``swap: burstable``."""
        return f"{name_experiment(self.pair.now.folder)}: {self.value.pod or 'the node'}"

    @property
    def evidence(self) -> str:
        """The raw line of the value, or else the folder of the attempt."""
        path = self.attempt.path / "raw" / self.value.source if self.value.source else self.attempt.path
        return os.path.relpath(path)


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """All changes of one quantity. The ``example`` has the most common pair of values."""

    example: Change
    pods: int


@dataclass(frozen=True, slots=True)
class Gap:
    """A stage of an experiment whose values have no answer."""

    reason: str
    experiment: str
    stage: str


@dataclass(slots=True, kw_only=True)
class Findings:
    """What comparing some pairs found. The numbers count values."""

    changes: list[Change] = field(default_factory=list)
    compared: list[Key] = field(default_factory=list)
    unconfirmed: int = 0
    not_repeated: list[Change] = field(default_factory=list)
    one_sided: int = 0
    gaps: list[Gap] = field(default_factory=list)

    def add_gap(self, pair: Pair, stage: str, reason: str) -> None:
        """Record why a stage was not compared."""
        self.gaps.append(Gap(reason, name_experiment(pair.now.folder), stage))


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
            if withholds_values(attempt):
                findings.add_gap(pair, stage.name, f"a starved node left some values of {job.label} unknown")
        result = diff.compare(build_attempt_side(before), build_attempt_side(now), experiment)
        findings.one_sided += result.count("missing")
        findings.compared += [quantity.key for quantity in result.rows if quantity.change != "missing"]
        findings.changes += _list_changes(pair, now, result)
    return findings


def _read_observed(job: Job) -> dict[str, Reading]:
    """An incomplete attempt counts too: if a release rejects one pod, the values of the others are still wanted."""
    return {stage: reading for stage, reading in job.read_stages().items() if reading.observation is not None}


def _list_changes(pair: Pair, attempt: Reading, result: diff.Diff) -> list[Change]:
    values = _index_values(attempt)
    per_attempt = max((len(quantity.b) for quantity in result.rows), default=1)
    further = max(1, math.ceil(MEASUREMENTS / per_attempt) - 1)
    changes = []
    for quantity in result.rows:
        if quantity.change == "changed":
            needed = 1 if quantity.rule.is_setting else further
            value = values[quantity.key]
            changes.append(Change(pair=pair, attempt=attempt, quantity=quantity, value=value, repetitions_left=needed))
    return changes


def _index_values(attempt: Reading) -> dict[Key, Value]:
    values = by_name[attempt.stage].values(attempt.observation)
    measured = [value for value in values if value.value is not None]
    return {(attempt.stage, value.pod, value.quantity): value for value in measured}


def plan_repetition(findings: Findings, number: int) -> Pair | None:
    """Return the jobs that repeat the stages with a change that is not confirmed yet, for the findings of one pair."""
    pending = [change for change in findings.changes if change.repetitions_left]
    if not pending:
        return None
    return pending[0].pair.plan_repetition({change.attempt.stage for change in pending}, number)


def confirm(first: Findings, repetition: Pair | None) -> Findings:
    """Keep the changes that the repetition shows in the same way. Count the others.

    A value that a complete repetition lacks, such as the exit code of a container that ended otherwise, did not repeat.
    """
    if repetition is None:
        return first
    second = compare_pair(repetition)
    incomplete = {gap.stage for gap in second.gaps}
    incomplete |= {stage.name for job in (repetition.before, repetition.now) for stage in job.plan_rest().stages}
    again = {change.quantity.key: change.quantity for change in second.changes}
    findings = replace(first, changes=[], not_repeated=[*first.not_repeated], gaps=[*first.gaps])
    for change in first.changes:
        key = change.quantity.key
        if not change.repetitions_left:
            findings.changes.append(change)
        elif key in again and diff.is_same_change(change.quantity, again[key]):
            findings.changes.append(replace(change, repetitions_left=change.repetitions_left - 1))
        elif key in second.compared or change.attempt.stage not in incomplete:
            findings.unconfirmed += 1
        else:
            findings.not_repeated.append(change)
    undecided = {change.attempt.stage for change in findings.not_repeated}
    findings.gaps += [gap for gap in second.gaps if gap.stage in undecided and gap not in first.gaps]
    return findings


def combine(parts: Iterable[Findings]) -> Findings:
    """Return the findings of several pairs."""
    total = Findings()
    for part in parts:
        total.changes += part.changes
        total.compared += part.compared
        total.unconfirmed += part.unconfirmed
        total.not_repeated += part.not_repeated
        total.one_sided += part.one_sided
        total.gaps += part.gaps
    return total


def list_rows(changes: Sequence[Change]) -> list[Row]:
    """Return a row for each quantity, whatever its experiment, step or container. Those with most pods come first."""
    by_subject = group_pairs((change.value.subject, change) for change in changes)
    rows = map(_build_row, by_subject.values())
    return sorted(rows, key=lambda row: -row.pods)


def _build_row(changes: Sequence[Change]) -> Row:
    by_values = group_pairs(((change.quantity.a, change.quantity.b), change) for change in changes)
    most_common = max(by_values.values(), key=len)
    pods = {change.owner for change in changes if change.value.pod}
    return Row(example=most_common[0], pods=len(pods))
