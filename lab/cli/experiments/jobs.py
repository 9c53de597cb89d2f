"""Decide what each experiment still has to measure on a version, or why it cannot run there."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.claims import language
from lab.cli.planning import make_plan
from lab.cli.provider_options import NodeFlags
from lab.cli.run_options import Flags
from lab.core.model import EXIT_OK, Cell, LabError, UsageError
from lab.results.reading import Reading, read
from lab.runner.estimate import estimate_duration
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.schedule import count_parallel_nodes, find_reusable
from lab.runner.validation import explain_uncommitted, validate

BUNDLED_NAME = "bundled"


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """One experiment on one version. ``plan`` has the stages about which it claims something there."""

    folder: Path
    version: str
    """As it was given, which may be a folder of binaries."""
    plan: Plan
    lab: Lab

    @property
    def cell(self) -> Cell:
        """The version that it measures."""
        return self.plan.cells[0]

    @property
    def title(self) -> str:
        """Such as ``swap on v1.38.0``."""
        return f"{name_experiment(self.folder)} on {self.cell.label}"

    def list_finished(self) -> list[Reading]:
        """Return the user's own attempts that are current and complete. The reference does not count."""
        attempts = [attempt for attempt in find_reusable(self.plan, self.lab) if not attempt.is_reference]
        return [read(attempt, self.lab.claims) for attempt in attempts]

    def plan_rest(self) -> Plan:
        """Return the plan of the stages that are not finished."""
        finished = {reading.stage for reading in self.list_finished()}
        stages = tuple(stage for stage in self.plan.stages if stage.name not in finished)
        return replace(self.plan, stages=stages, only_missing=False)

    def estimate_s(self) -> float:
        """Estimate the duration of those stages."""
        return estimate_duration(self.plan_rest(), self.lab)

    def count_parallel(self) -> int:
        """Return how many such nodes `lab run` would start at a time."""
        if any(stage.quiet for stage in self.plan_rest().stages):
            return 1
        node = self.lab.experiment.node
        return count_parallel_nodes(node.memory_mib, node.cpus)


@dataclass(frozen=True, slots=True)
class Skipped:
    """An experiment that cannot run on a version. Its ``exit_code`` is 0 unless something is wrong with it."""

    title: str
    reason: str
    exit_code: int


class _Unsuitable(LabError):
    """Nothing is wrong with an experiment, but it is not about this version or needs another command."""

    exit_code = EXIT_OK


def name_experiment(folder: Path) -> str:
    """Return the name of the experiment in a folder that is relative to the root of the clone."""
    return folder.name or BUNDLED_NAME


def list_folders() -> list[Path]:
    """Return the bundled experiment and those in ``experiments/``, relative to the working directory."""
    folders = [path for path in sorted(Path("experiments").glob("*/")) if not path.name.startswith((".", "_"))]
    return [Path(), *folders]


def plan_jobs(versions: Sequence[str], artifacts: Path | None) -> tuple[list[Job], list[Skipped]]:
    """Return a job for each experiment and version, or else the reason against it."""
    jobs = []
    skipped = []
    for folder in list_folders():
        for version in versions:
            try:
                jobs.append(_plan_job(folder, version, artifacts))
            except LabError as error:
                skipped.append(Skipped(f"{name_experiment(folder)} on {version}", str(error), error.exit_code))
    return jobs, skipped


def _plan_job(folder: Path, version: str, artifacts: Path | None) -> Job:
    flags = Flags(folder=folder, versions=[version], missing=True, artifacts=artifacts)
    plan, lab = make_plan(flags, NodeFlags(provider="local", given={}), warns=False)
    (cell,) = plan.cells
    claimed = {claim.stage for claim in lab.claims.claims if language.applies(claim, cell)}
    if not claimed:
        raise _Unsuitable("none of its claims applies to this version")
    if missing := claimed - {stage.name for stage in plan.stages}:
        raise _Unsuitable(f"its claims need a stage that `lab run` skips by default: {', '.join(sorted(missing))}")
    if "steps" in claimed and not lab.experiment.steps:
        raise _Unsuitable("it needs an upgrade path: see its CLAIM.md")
    if not all(archive.exists() for archive in lab.experiment.images.values()):
        raise _Unsuitable("its images are not built: see its CLAIM.md")
    stages = tuple(stage for stage in plan.stages if stage.name in claimed)
    plan = replace(plan, stages=stages, reuses_other_releases=False)
    validate(plan, lab)
    if uncommitted := explain_uncommitted(plan, lab):
        raise UsageError(uncommitted)
    job = Job(folder=folder, version=version, plan=plan, lab=lab)
    # Damaged results must stop only this experiment.
    job.list_finished()
    return job
