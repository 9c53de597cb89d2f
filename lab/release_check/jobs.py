"""Decide what each experiment still has to measure on a version, or why it cannot run there."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from functools import cache
from pathlib import Path

from lab.claims import language
from lab.core.model import EXIT_OK, Cell, LabError, UsageError
from lab.core.presence import exists
from lab.results.cached import CachedStore
from lab.results.contrast import list_other_causes
from lab.results.pool import Pool, pool
from lab.results.reading import Reading
from lab.results.standing import State
from lab.runner import cores
from lab.runner.cells import make_cells
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.schedule import assess_plan, count_parallel_nodes, drop_measured, find_current
from lab.runner.validation import explain_uncommitted, require_releases, validate_settings
from lab.stages import by_name

BUNDLED_NAME = "bundled"
SURVEY = Path("experiments/survey")
PlanRun = Callable[[Path, str], tuple[Plan, Lab]]
"""Plans all stages of the experiment in a folder on a version, as `lab run` does on local nodes."""


class Purpose(Enum):
    """Why a job runs. The value is its mark in messages."""

    CLAIMS = ""
    BASELINE = " (baseline)"
    REPETITION = " (repetition {number})"


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """One experiment on one version. ``plan`` has the stages about which it claims something there."""

    folder: Path
    version: str
    """As it was given, which may be a folder of binaries."""
    plan: Plan
    lab: Lab
    open_store: Callable[[Path], CachedStore]
    """Returns the same store whenever a folder is asked for."""
    results: Path | None = None
    """Where its attempts are stored, if not among the experiment's results."""
    purpose: Purpose = Purpose.CLAIMS
    serves: Job | None = None
    """For a baseline or a repetition, the job whose values it is compared with."""
    number: int = 0
    """Which repetition it is."""

    @property
    def cell(self) -> Cell:
        return self.plan.cells[0]

    @property
    def label(self) -> str:
        """Such as ``v1.38.0`` or ``v1.37.1 (baseline)``."""
        return f"{self.cell.label}{self.purpose.value.format(number=self.number)}"

    @property
    def title(self) -> str:
        """Such as ``swap on v1.38.0``."""
        return f"{name_experiment(self.folder)} on {self.label}"

    def list_finished(self) -> list[Pool]:
        """Return the attempts that are current and complete, and that serve its purpose."""
        return self._select(find_current(self.plan, self.lab))

    def read_stages(self) -> dict[str, Pool]:
        """Return the finished attempt of each stage, or else the user's current one that is incomplete."""
        readings = {reading.stage: reading for reading in self.list_finished()}
        failed = [standing for standing in assess_plan(self.plan, self.lab) if standing.state is State.FAILED]
        incomplete = [standing.attempt for standing in failed if standing.attempt and standing.stage not in readings]
        return readings | {reading.stage: reading for reading in self._select(incomplete)}

    def _select(self, readings: Sequence[Pool]) -> list[Pool]:
        served = self.serves.read_stages() if self.serves and readings else {}
        if self.purpose is Purpose.REPETITION:
            # Repetitions decide no claim, and those of an earlier check lie in the same folder.
            readings = [pool(reading.members[:1]) for reading in readings]
        return [reading for reading in readings if self._accepts(reading, served.get(reading.stage))]

    def _accepts(self, reading: Pool, served: Pool | None) -> bool:
        """Return whether an attempt serves the job's purpose. ``served`` is the attempt that it is compared with.

        Claims need the user's own attempt. A repetition must be newer than ``served``. A baseline must differ from it
        in nothing but Kubernetes, unless it is newer: a further run would then get the same node again.
        """
        if self.purpose is Purpose.CLAIMS:
            return not reading.is_reference
        if served is None:
            return True
        is_newer = not reading.is_reference and reading.members[0].started_unix > served.members[0].started_unix
        if self.purpose is Purpose.REPETITION:
            return is_newer
        return is_newer or not list_other_causes(reading, served, self.lab.experiment)

    def plan_rest(self) -> Plan:
        """Return the plan of the stages that are not finished, or whose verdicts or values a starved node left open."""
        results = self.list_finished()
        finished = {result.stage for result in results if not withholds_values(result.members[0])}
        if self.purpose is Purpose.CLAIMS:
            finished -= {result.stage for result in results if result.is_unconfirmed}
            # No further attempt ends an UNKNOWN that counts.
            failed = [standing for standing in assess_plan(self.plan, self.lab) if standing.state is State.FAILED]
            finished |= {standing.stage for standing in failed if not standing.needs_run}
        stages = tuple(stage for stage in self.plan.stages if stage.name not in finished)
        return replace(self.plan, stages=stages)

    def count_parallel(self) -> int:
        """Return how many such nodes have cores of their own. Nodes that share cores hide each other's values."""
        if any(stage.quiet for stage in self.plan_rest().stages):
            return 1
        node = self.lab.experiment.node
        fitting = count_parallel_nodes(node.memory_mib, node.cpus)
        return len(cores.divide(cores.list_cores(), node.cpus, fitting, keeps_spare=False)) or 1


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


def withholds_values(attempt: Reading) -> bool:
    """Return whether a starved node left a compared value unknown, which it can do although all claims hold.

    Durations do not count, because a few slow seconds are enough to make one unknown.
    """
    values = by_name[attempt.stage].values(attempt.observation)
    return any(value.is_withheld and value.rule.is_compared and value.unit != "s" for value in values)


def list_folders() -> list[Path]:
    """Return the bundled experiment and those in ``experiments/``, relative to the working directory."""
    folders = [path for path in sorted(Path("experiments").glob("*/")) if not path.name.startswith((".", "_"))]
    return [Path(), *folders]


def plan_jobs(versions: Sequence[str], plan_run: PlanRun) -> tuple[list[Job], list[Skipped]]:
    """Return a job for each experiment and version, or else the reason against it."""
    jobs = []
    skipped = []
    open_store = cache(CachedStore)
    for folder in list_folders():
        for version in versions:
            try:
                jobs.append(_plan_job(folder, version, plan_run, open_store))
            except LabError as error:
                skipped.append(Skipped(f"{name_experiment(folder)} on {version}", str(error), error.exit_code))
    return jobs, skipped


def plan_companion(job: Job, version: str, purpose: Purpose, results: Path | None = None) -> Job:
    """Return a job that measures the stages of another one on some version, as its baseline or its repetition."""
    cells = make_cells(job.lab.kubernetes.releases, job.cell.distro, version, [], [])
    plan = replace(job.plan, cells=cells)
    lab = replace(job.lab, store=job.open_store(results)) if results else job.lab
    _validate(plan, lab)
    return replace(job, version=version, plan=plan, lab=lab, results=results, purpose=purpose, serves=job)


def _validate(plan: Plan, lab: Lab) -> None:
    """Stored results of a release serve even if its server no longer has it."""
    validate_settings(plan, lab)
    require_releases(drop_measured(plan, find_current(plan, lab)), lab)


def _plan_job(folder: Path, version: str, plan_run: PlanRun, open_store: Callable[[Path], CachedStore]) -> Job:
    plan, lab = plan_run(folder, version)
    lab = replace(lab, store=open_store(lab.store.root))
    (cell,) = plan.cells
    claimed = {claim.stage for claim in lab.claims.claims if language.applies(claim, cell)}
    if not claimed:
        raise _Unsuitable("none of its claims applies to this version")
    if missing := claimed - {stage.name for stage in plan.stages}:
        raise _Unsuitable(f"its claims need a stage that `lab run` skips by default: {', '.join(sorted(missing))}")
    if "steps" in claimed and not lab.experiment.steps:
        raise _Unsuitable("it needs an upgrade path: see its CLAIM.md")
    if not all(exists(archive) for archive in lab.experiment.images.values()):
        raise _Unsuitable("its images are not built: see its CLAIM.md")
    stages = tuple(stage for stage in plan.stages if stage.name in claimed)
    plan = replace(plan, stages=stages)
    _validate(plan, lab)
    if uncommitted := explain_uncommitted(plan, lab):
        raise UsageError(uncommitted)
    # Damaged results must stop only this experiment.
    lab.store.attempts()
    return Job(folder=folder, version=version, plan=plan, lab=lab, open_store=open_store)
