"""Pair each job with the same experiment on an earlier version, whose values are its baseline."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path

from lab.core.model import EXIT_OK, Cell, LabError
from lab.core.version import RELEASE, Version, rank_version
from lab.kubernetes.binaries.releases import KNOWN
from lab.release_check.jobs import Job, Purpose, Skipped, name_experiment, plan_companion

REPETITIONS = Path("build/experiments/repetitions")
"""Among an experiment's own results, a repetition would replace the attempt that it checks, and its verdicts."""


@dataclass(frozen=True, slots=True)
class Pair:
    """One experiment on two versions."""

    before: Job
    now: Job

    def plan_repetition(self, stages: Collection[str], number: int) -> Pair:
        """Return the jobs that measure some stages again on both versions."""
        selected = tuple(stage for stage in self.now.plan.stages if stage.name in stages)
        first = replace(self.now, plan=replace(self.now.plan, stages=selected))
        results = REPETITIONS / str(number) / name_experiment(first.folder)
        before = plan_companion(first, self.before.version, Purpose.REPETITION, results)
        now = plan_companion(first, self.now.version, Purpose.REPETITION, results)
        return Pair(replace(before, number=number), replace(now, number=number))


def plan_pairs(jobs: Sequence[Job]) -> tuple[list[Pair], list[Skipped]]:
    """Return a pair for each job, or else the reason against it.

    A version is compared with the requested one before it, and the oldest with the newest earlier release.
    """
    requested = sorted({job.cell.version: job.version for job in jobs}.items(), key=lambda item: rank_version(item[0]))
    previous = {later: typed for (_, typed), (later, _) in pairwise(requested)}
    releases = _list_releases(jobs)
    pairs = []
    unpaired = []
    for job in jobs:
        earlier = [release for release in releases if release < Version.parse(job.cell.version)]
        if job.cell.version not in previous and not earlier:
            unpaired.append(Skipped(job.cell.label, "the lab knows no earlier release", EXIT_OK))
            continue
        version = previous.get(job.cell.version) or max(earlier).text
        try:
            pairs.append(Pair(plan_companion(job, version, Purpose.BASELINE), job))
        except LabError as error:
            unpaired.append(Skipped(f"{name_experiment(job.folder)} on {version}", str(error), EXIT_OK))
    return pairs, unpaired


def _list_releases(jobs: Iterable[Job]) -> set[Version]:
    """Return the releases that the lab pins, or that the user has measured."""
    cells: list[Cell] = []
    for job in jobs:
        cells += [attempt.cell for attempt in job.lab.store.attempts() if not attempt.is_reference]
    versions = [*KNOWN["upstream"], *(cell.version for cell in cells)]
    return {Version.parse(version) for version in versions if RELEASE.fullmatch(version)}
