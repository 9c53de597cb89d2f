"""Measure in rounds, each of which depends on the results of the one before.

The requested versions and their baselines come first. Only their attempts show which software their nodes had, so
further baselines can follow. The stages that differ are repeated last. Every round reads what is stored, so an
interrupted command continues where it stopped. The survey goes through all rounds before the other experiments start.

The baseline of the oldest requested version is the newest earlier release that the lab pins or the user has measured.
Each other version is compared with the one before it, and builds of one version in the order given.

A setting, such as a class or a response of the API server, is a change if a repetition or another experiment has the
same two values. A race can decide any other value, so it is measured five times, and is a change if the two versions
never overlap. The repetitions are stored in ``build/experiments/repetitions/``, and decide no claim.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path

from lab.core.formatting import count
from lab.core.model import EXIT_OK, Cell, LabError
from lab.release_check import changes
from lab.release_check.changes import Findings
from lab.release_check.jobs import Job, Purpose, Skipped, name_experiment
from lab.release_check.pairs import Pair
from lab.release_check.running import JobRunner
from lab.terminal import console


class Rounds:
    """``started`` has the jobs that ran, and ``unavailable`` the earlier releases whose binaries cannot be had."""

    def __init__(self) -> None:
        self.runner = JobRunner()
        self.started: list[Job] = []
        self.unavailable: list[Skipped] = []
        self._tried: dict[tuple[Path, Cell, Path | None], set[str]] = {}
        self._has_binaries: dict[Cell, bool] = {}

    def measure_versions(self, jobs: Sequence[Job], pairs: Sequence[Pair], skipped: int) -> None:
        """Measure the requested versions, and the baselines that they lack."""
        requested = {(job.folder, job.cell) for job in jobs}
        baselines = [pair.before for pair in pairs]
        unfinished = self._queue(jobs)
        missing = self._queue(job for job in baselines if (job.folder, job.cell) not in requested)
        rest = self.runner.describe_rest() if unfinished or missing else "nothing is missing"
        console.say(f"{count(len(jobs) - len(unfinished), 'run')} finished earlier, {skipped} cannot start, {rest}")
        if missing:
            console.say(f"that includes {_describe_baselines(missing)}")
        self.runner.run()
        if missing := self._queue(baselines):
            console.say(f"also measuring {_describe_baselines(missing)}: {self.runner.describe_rest()}")
            self.runner.run()

    def confirm_changes(self, pairs: Sequence[Pair], known: Sequence[Findings] = ()) -> list[Findings]:
        """Repeat the stages that differ on both versions, and return the findings of each pair.

        ``known`` are the findings of other pairs, which are confirmed already and come first in the result.
        """
        findings = changes.confirm_shared([*known, *map(changes.compare_pair, pairs)])
        for number in range(1, changes.MEASUREMENTS):
            repetitions = [changes.plan_repetition(part, number) for part in findings]
            self._repeat([pair for pair in repetitions if pair], number)
            findings = list(map(changes.confirm, findings, repetitions, strict=True))
        return findings

    def _repeat(self, pairs: Sequence[Pair], number: int) -> None:
        if self._queue(job for pair in pairs for job in (pair.before, pair.now)):
            names = ", ".join(dict.fromkeys(name_experiment(pair.now.folder) for pair in pairs))
            console.say(f"repetition {number}, to confirm the differences in {names}: {self.runner.describe_rest()}")
            self.runner.run()

    def _queue(self, jobs: Iterable[Job]) -> list[Job]:
        """Queue and return the unfinished jobs, except those whose stages another job has measured or tried."""
        queued = []
        for job in jobs:
            tried = self._tried.setdefault((job.folder, job.cell, job.results), set())
            stages = {stage.name for stage in job.plan_rest().stages}
            if stages - tried and self._prepare(job):
                tried |= stages
                self.started.append(job)
                queued.append(job)
        self.runner.add(queued)
        return queued

    def _prepare(self, job: Job) -> bool:
        """Without its binaries, every job of a version would fail in the same way. Claims need no earlier release."""
        if job.cell not in self._has_binaries:
            self._has_binaries[job.cell] = True
            try:
                job.lab.kubernetes.prepare(job.cell)
            except LabError as error:
                if job.purpose is Purpose.CLAIMS:
                    raise
                self._has_binaries[job.cell] = False
                self.unavailable.append(Skipped(job.cell.label, str(error), EXIT_OK))
        return self._has_binaries[job.cell]


def _describe_baselines(jobs: Sequence[Job]) -> str:
    versions = ", ".join(dict.fromkeys(job.cell.label for job in jobs))
    return f"{count(len(jobs), 'baseline')} on {versions}, which no stored attempt on such a node provides"
