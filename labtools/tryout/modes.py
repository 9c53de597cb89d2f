"""The modes of `lab try` on the lab's own clusters. Each owns its stage, its output and its exit codes.

An input without pods needs none of that: its answer is that of the API servers.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import ClassVar

from lab.core.model import EXIT_OK, EXIT_UNKNOWN, JSON, Interrupted, UsageError
from lab.core.texts import printable
from lab.experiment.model import Experiment
from lab.experiment.substitution.real_rows import VOLUME_PERIOD
from lab.manifest.autoscalers import AUTOSCALER
from lab.manifest.workloads import ACCOUNT, PROGRAM_KINDS, Workload
from lab.results.reading import Reading
from lab.stages import by_name
from lab.stages.common.contract import Stage
from lab.stages.cpu.stage import compute_required_cpus
from lab.terminal import console
from lab.workload_stages.watch.helm_hooks import is_installed, list_hooks
from labtools.tryout import sizing
from labtools.tryout.kernel_stage import TRY_STAGE
from labtools.tryout.limits.stage import LIFE_STAGE, SAMPLING_STAGE, SEARCH_STAGE, build_extended_stage
from labtools.tryout.output import cgroups, images, limit
from labtools.tryout.output.pod_changes import PodChanges
from labtools.tryout.rounds import EXTENSION_FILE


@dataclass(frozen=True, slots=True, kw_only=True)
class Shown:
    """What a mode prints: the readings of some workloads by stage, and their titles by pod name."""

    workloads: Sequence[Workload]
    titles: Mapping[str, str]
    readings: Mapping[str, Sequence[Reading]]
    changes: Sequence[PodChanges] = ()
    counted: Sequence[Workload] = ()
    """The further workloads that the quotas have counted."""
    is_stored: bool = False
    """Whether the raw output stays after the command."""


@dataclass(frozen=True, kw_only=True)
class Mode(ABC):
    """One way to run the pods. It ``keeps`` its cluster or not, and loads the images in its ``archives``."""

    keeps: bool = False
    archives: Mapping[str, str] = field(default_factory=dict)
    duration_s: int | None = None

    runs_images: ClassVar[bool] = False
    compares: ClassVar[bool] = True
    """Whether it takes several versions."""
    context_kinds: ClassVar[tuple[str, ...]] = (AUTOSCALER,)
    """The further kinds of objects that its pods need, or that count them."""
    rejection_code: ClassVar[int] = EXIT_OK
    """The exit code for a pod that is invalid."""

    @property
    def needs_pods(self) -> bool:
        """Whether an input without pods is an error."""
        return True

    @property
    def prefers_one_version(self) -> bool:
        """Whether the default is the newest version alone."""
        return self.keeps or not self.compares

    @property
    def takes_turns(self) -> bool:
        """Whether its pods need not run at the same time."""
        return False

    def select(self, workloads: list[Workload]) -> list[Workload]:
        """Return the workloads to run, and name the others."""
        return workloads

    def build_tables(self) -> dict[str, JSON]:
        """Return the tables that an experiment would have in ``cases.toml``."""
        return {"node": {"real_images": self.runs_images}}

    def measure_needs(
        self, experiment: Experiment, workloads: Sequence[Workload], most_cpus: int | None
    ) -> sizing.Size:
        """Return the least size of the node, whatever the pods request."""
        return sizing.Size(cpus=1)

    def enlarge(self, experiment: Experiment, workloads: Sequence[Workload]) -> Experiment:
        """Return the experiment with the memory that the mode wants beyond that."""
        return experiment

    @abstractmethod
    def list_stages(self, workloads: Sequence[Workload]) -> tuple[Stage, ...]:
        """Return its stages. The first one creates the pods."""

    def show(self, shown: Shown) -> int:
        """Print the answer, which by default is the pods' cgroups, and return its exit code."""
        return cgroups.show(shown.workloads, shown.titles, shown.readings, shown.changes, shown.counted)

    def show_unfinished(self, shown: Shown, error: BaseException) -> None:  # noqa: B027
        """Print what a run had measured when an error ended it, if that is worth anything."""


class Cgroups(Mode):
    """The default: the pods only sleep, and the lab reads their cgroups."""

    @property
    def needs_pods(self) -> bool:
        return self.keeps

    @property
    def takes_turns(self) -> bool:
        return not self.keeps

    def list_stages(self, workloads: Sequence[Workload]) -> tuple[Stage, ...]:
        return (TRY_STAGE,)


class Cpu(Mode):
    """``--cpu``: each pod also competes with a busy neighbour."""

    def measure_needs(
        self, experiment: Experiment, workloads: Sequence[Workload], most_cpus: int | None
    ) -> sizing.Size:
        if len({experiment.cases[name].namespace for name in experiment.pods}) > 1:
            raise UsageError("--cpu needs pods with the same LimitRanges: select one namespace with -n")
        return sizing.Size(cpus=max(compute_required_cpus(experiment).values()))

    def list_stages(self, workloads: Sequence[Workload]) -> tuple[Stage, ...]:
        return TRY_STAGE, by_name["cpu"]


class Watch(Mode):
    """``--real-images``: the pods run their own programs."""

    runs_images = True
    context_kinds = (*PROGRAM_KINDS, ACCOUNT, AUTOSCALER)
    rejection_code = EXIT_UNKNOWN

    def select(self, workloads: list[Workload]) -> list[Workload]:
        """Leave out the Helm hooks that an installation does not run, unless the input has nothing else."""
        installed = [workload for workload in workloads if is_installed(workload)]
        if not installed:
            return workloads
        for workload in workloads:
            if not is_installed(workload):
                hooks = ", ".join(list_hooks(workload))
                text = f"Skipped {workload.title}: it is a Helm hook ({hooks}), which an installation does not run."
                console.show(printable(text), "yellow")
        return installed

    def build_tables(self) -> dict[str, JSON]:
        kubelet = {"volumeStatsAggPeriod": VOLUME_PERIOD}
        watch = {"duration_s": self.duration_s} if self.duration_s else {}
        return super().build_tables() | {"kubelet": kubelet, "stages": {"watch": watch}}

    def measure_needs(
        self, experiment: Experiment, workloads: Sequence[Workload], most_cpus: int | None
    ) -> sizing.Size:
        """The programs may use all that their limits allow."""
        limits = sizing.measure_limits(workloads)
        return sizing.Size(max(1, min(limits.cpus, most_cpus or limits.cpus)), limits.memory_mib)

    def list_stages(self, workloads: Sequence[Workload]) -> tuple[Stage, ...]:
        """Kept pods go on running. Others are deleted after ``--duration``, or else once every pod has settled."""
        if self.keeps:
            return (SAMPLING_STAGE,)
        if self.duration_s:
            return (LIFE_STAGE,)
        return (build_extended_stage(workloads),)

    def show(self, shown: Shown) -> int:
        return images.show(shown.workloads, shown.titles, shown.readings)

    def show_unfinished(self, shown: Shown, error: BaseException) -> None:
        """Print the answer of each version whose watch was extended until the run was interrupted."""
        readings = [reading for reading in shown.readings["watch"] if EXTENSION_FILE in reading.raw()]
        if readings and isinstance(error, Interrupted):
            versions = " and ".join(reading.cell.label for reading in readings)
            console.show(f"\nInterrupted. This is the answer so far, on {versions}.", "bold")
            images.show(shown.workloads, shown.titles, {"watch": readings})


class FindLimit(Watch):
    """``--find-limit``: rounds of the watch with other memory limits, on one version."""

    compares = False

    def enlarge(self, experiment: Experiment, workloads: Sequence[Workload]) -> Experiment:
        return sizing.add_room_to_grow(experiment, workloads)

    def list_stages(self, workloads: Sequence[Workload]) -> tuple[Stage, ...]:
        return (SEARCH_STAGE,)

    def show(self, shown: Shown) -> int:
        return limit.show(shown.workloads, shown.titles, shown.readings)

    def show_unfinished(self, shown: Shown, error: BaseException) -> None:
        """Print the rounds that the search had finished."""
        for reading in shown.readings["watch"]:
            limit.show_unfinished(shown.titles, reading, is_kept=shown.is_stored)
