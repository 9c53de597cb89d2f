"""The interface of a stage.

Only ``collect`` does I/O. It saves raw output before anything parses it, so a stored attempt can always be re-judged.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Generic, Literal

from typing_extensions import TypeVar

from lab.core.model import Cell, Raw, Stamp, sha256_text
from lab.core.node_scripts import hash_scripts
from lab.experiment.model import Experiment
from lab.experiment.schema import NodeSettings
from lab.stages.common.admissions import policies
from lab.stages.common.other_work.contention import MAX_OTHER_WORK
from lab.stages.common.pod_use import StagePods
from lab.stages.common.values.declarations import Record, Value
from lab.stages.common.values.tables import Columns, Labels, Table

if TYPE_CHECKING:
    from matplotlib.axes import Axes

    from lab.stages.common.collecting.context import StageContext

ObservationT = TypeVar("ObservationT", default=Any)


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """The command-line flags from which stages derive their parameters, such as the number of repetitions."""

    quick: bool = False
    reps: int = 3
    order: Literal["alternate", "random"] = "alternate"


@dataclass(frozen=True, slots=True, kw_only=True)
class Setup:
    """The input of ``Stage.validate``: what a run is about to measure.

    ``cells`` are the Kubernetes versions with their feature gates. ``expressions`` are those of the claims about this
    stage. ``node`` has the CPUs and memory of a local node, and is None for a remote one.
    """

    experiment: Experiment
    cells: Sequence[Cell]
    expressions: Sequence[str] = ()
    node: NodeSettings | None = None


@dataclass(frozen=True, kw_only=True)
class Disturbance(Generic[ObservationT]):
    """An influence from outside the node, such as CPU steal time, that changed the measured values.

    Its size is known only within bounds, so ``alternatives`` lists observations that could have been made without it. A
    claim is UNKNOWN if it passes on some of them and fails on others.
    """

    cause: str
    remedy: str
    alternatives: Sequence[ObservationT]
    keeps_verdicts: bool = False
    """Whether a claim that the disturbance could have decided gets only a warning instead of UNKNOWN.

    This is true for results that were measured before the lab accounted for disturbances.
    """
    is_severe: bool = False
    """Whether the disturbance is so large that every claim gets a warning, even if its verdict is certain."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stage(StagePods, Generic[ObservationT]):
    """One kind of measurement, such as ``cpu``. ``contributing/stages.md`` has a complete example.

    A stage needs ``name``, ``pods`` and the required fields below; all others have defaults. The *observation* is what
    ``parse`` returns. The *stamp* is the hash of the inputs of an attempt: results with different stamps are not mixed.
    """

    # Required.
    title: str
    """The heading in reports, such as "QoS class: spec.resources, status and cgroup path"."""
    version: int
    """Part of the stamp. Increment it when ``collect`` changes."""
    scripts: tuple[str, ...]
    """The files of ``node-scripts/`` that the stage runs. Their hashes are part of the stamp."""
    manifests: Callable[[Experiment], dict[str, str]]
    """Returns the YAML of everything that the stage applies, by name. Its hashes are part of the stamp."""
    collect: Callable[[StageContext], None]
    """Measures on the node and saves the raw output. No other function of a stage does I/O."""
    parse: Callable[[Raw], ObservationT]
    """Returns the observation, with None for missing values. Raises ParseError if the raw output is malformed.

    It never reads the experiment, which may have been edited since the measurement.
    """
    record: Record[ObservationT]
    """Declares the values of the observation, under the names that claims, `lab diff` and `lab export` use."""
    tables: Callable[[ObservationT, Labels], list[Table]]
    """Returns one version's part of the tables in all reports. It never raises."""
    notes: Callable[[ObservationT, Labels], list[str]]
    """Returns the sentences below the tables, such as a value that no formula explains. It never raises."""
    seconds: Callable[[Experiment, Options], float]
    """Estimates the duration of ``collect``, for the plan."""

    # Further inputs. All but ``validate`` and ``configure`` are part of the stamp.
    settings: Callable[[Experiment], dict[str, Any]] | None = None
    """Returns the values of cases.toml that change the measurement but no manifest. The default is the pods' order."""
    params: Callable[[Options], dict[str, Any]] = lambda options: {}
    """Returns the parameters that follow from the flags, such as ``{"reps": 3}``. They become ``ctx.params``."""
    extra_scripts: Callable[[Experiment], tuple[str, ...]] = lambda experiment: ()
    """Returns the node scripts that only some experiments need."""
    validate: Callable[[Setup], None] = lambda setup: None
    """Raises UsageError if the experiment cannot be measured. It is called before a node starts."""
    configure: Callable[[Experiment], Stage[Any]] | None = None
    """Returns the variant of the stage to run if the experiment sets ``real_images``."""

    # Reporting.
    remarks: Callable[[ObservationT], list[str]] = lambda observation: []
    """Returns further notes, such as the formula used. The summary shows them, but the end of a run does not."""
    tables_for_claims: Callable[[ObservationT, Labels, Set[str]], list[Table]] | None = None
    """Replaces ``tables`` if the stage has too many values to show all. It also gets the names that claims use."""
    chart: Callable[[Axes, Columns, Labels], None] | None = None
    """Draws the stage's chart. Without it, the chart shows the first table."""
    format_upgrades: Callable[[ObservationT, Labels], str] = lambda observation, labels: ""
    """Returns a Markdown table of the pods before and after each upgrade of the node, if there was one."""
    explain_missing: Callable[[ObservationT], str] = lambda observation: ""
    """Returns one clause that says why values are None, if the observation shows that."""
    describe_disturbance: Callable[[ObservationT], str] = lambda observation: ""
    """Returns one clause that says what outside the node has visibly changed the values, if anything has."""
    find_disturbance: Callable[[ObservationT], Disturbance[ObservationT] | None] = lambda observation: None
    """Returns the values that might have been measured without an outside influence. Claims are checked on each."""

    # Scheduling: when and where the stage runs, and whether it has to run again.
    quiet: bool = False
    """Whether the stage needs this machine for itself. Other local nodes then wait while it measures."""
    max_other_cores: float = MAX_OTHER_WORK
    """How many cores other programs on this machine may use while a ``quiet`` stage measures.

    They may also use half of the cores that the node does not need.
    """
    fits_one_core: bool = False
    """Whether a local node may be pinned to one core for this stage. It is not, if the pods are meant to compete."""
    measures_time: bool = True
    """Whether an attempt is invalid if the run was paused during it, for example because the laptop was suspended."""
    needs_connection: bool = False
    """Whether the lab polls the node for the result, so that an outage of the SSH connection counts as a pause too."""
    checkpoint: str = ""
    """The name of a raw file. Once it is saved, the attempt is stored as failed even after Ctrl-C or a node fault."""
    is_final: Callable[[ObservationT], bool] = lambda observation: False
    """Returns whether measuring again would leave the same values missing, as for a pod that has no node."""

    def view(self, observation: ObservationT) -> dict[str, Any]:
        """Return the measured values under the names by which claims read them, such as ``{"pods": {...}}``."""
        return self.record.build_view(observation)

    def values(self, observation: ObservationT) -> list[Value]:
        """Return the measured values as a flat list, for tables, `lab export` and `lab diff`."""
        return self.record.list_values(observation)

    def stamp(
        self,
        experiment: Experiment,
        scripts: Mapping[str, str],
        options: Options,
        distro: str = "upstream",
    ) -> Stamp:
        """Return the stamp of the stage: its version, parameters, settings, and hashes of scripts and manifests.

        Results with different stamps are not mixed in a report.
        """
        names = [*self.scripts, *self.extra_scripts(experiment)]
        inputs: dict[str, Any] = {"stage": self.name, "collect_version": self.version}
        inputs |= hash_scripts(names, distro, scripts, experiment.edited_scripts)
        inputs |= {f"param/{name}": value for name, value in self.params(options).items()}
        return Stamp(inputs=inputs | self.hash_inputs(experiment))

    def hash_inputs(self, experiment: Experiment) -> dict[str, Any]:
        """Return the part of the stamp that follows from the experiment's files."""
        if self not in experiment.stage_inputs:
            experiment.stage_inputs[self] = self._hash_loaded_files(experiment)
        inputs = dict(experiment.stage_inputs[self])
        if program := experiment.program:
            inputs[f"program/{program.name}"] = program.digest()
        return inputs

    def _hash_loaded_files(self, experiment: Experiment) -> dict[str, Any]:
        moves = policies.find_moves(self, experiment)
        manifests = {
            name: text + policies.format_moves(name, moves) for name, text in self.manifests(experiment).items()
        }
        inputs: dict[str, Any] = {f"manifest/{name}": sha256_text(text) for name, text in manifests.items()}
        inputs |= self.list_settings(experiment)
        inputs |= {f"kubelet/{name}": value for name, value in experiment.kubelet.items()}
        inputs |= {f"hugepages/{size}": count for size, count in experiment.node.hugepages.items()}
        if parameters := experiment.node.kernel_parameters:
            inputs["kernel_parameters"] = " ".join(parameters)
        if experiment.node.contention:
            inputs["contention"] = True
        return inputs

    def list_settings(self, experiment: Experiment) -> dict[str, Any]:
        """Return the settings of cases.toml that belong in the stamp, by key, such as ``stages/class.pods``.

        They say which objects and pods the stage uses, and in which order. The hashes of the manifests do not show
        that.
        """
        objects = {f"stages/{self.name}.objects": list(experiment.select_objects(self.name))}
        if self.settings:
            return objects | self.settings(experiment)
        # The order decides which pod gets which CPU, and which one no longer fits on the node or in a quota.
        return objects | {f"stages/{self.name}.pods": list(self.pods(experiment))}
