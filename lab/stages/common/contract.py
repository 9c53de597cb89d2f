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
    """The flags from which stages derive their sampling parameters."""

    quick: bool = False
    reps: int = 3
    order: Literal["alternate", "random"] = "alternate"


@dataclass(frozen=True, slots=True, kw_only=True)
class Setup:
    """The input of ``Stage.validate``. ``expressions`` are from the stage's claims; ``node`` is None unless local."""

    experiment: Experiment
    cells: Sequence[Cell]
    expressions: Sequence[str] = ()
    node: NodeSettings | None = None


@dataclass(frozen=True, kw_only=True)
class Disturbance(Generic[ObservationT]):
    """Something outside the node that changed the values by an amount that is known only within bounds.

    ``alternatives`` could have been observed without it. A claim is UNKNOWN if they disagree on whether it passes.
    """

    cause: str
    remedy: str
    alternatives: Sequence[ObservationT]
    keeps_verdicts: bool = False
    """Whether the attempt is from a release without this rule. Such a claim then gets a warning instead."""
    is_severe: bool = False
    """Whether every verdict gets the warning."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stage(StagePods, Generic[ObservationT]):
    """One kind of measurement.

    The stamp covers ``version`` (increment it when ``collect`` changes), ``scripts``, ``manifests``, ``settings`` and
    ``params``. ``settings`` returns what the experiment decides besides the content of its manifests and its objects;
    the default is the order of the pods.
    ``validate`` raises UsageError before a node starts. ``seconds`` estimates the duration. A ``quiet`` stage needs
    exclusive use of this machine.

    ``parse`` reads only raw output, never the current experiment, and raises ParseError if it is malformed. ``record``
    declares the measured values. Both use None for missing values. ``tables`` and ``notes`` feed all reports and never
    raise. The stage's plot shows its first table, unless it has a ``chart``.
    """

    title: str
    version: int
    scripts: tuple[str, ...]
    manifests: Callable[[Experiment], dict[str, str]]
    collect: Callable[[StageContext], None]
    parse: Callable[[Raw], ObservationT]
    record: Record[ObservationT]
    tables: Callable[[ObservationT, Labels], list[Table]]
    notes: Callable[[ObservationT, Labels], list[str]]
    seconds: Callable[[Experiment, Options], float]
    remarks: Callable[[ObservationT], list[str]] = lambda observation: []
    """Notes that the end of a run leaves out: a verdict gives them if its claim depends on them."""
    settings: Callable[[Experiment], dict[str, Any]] | None = None
    params: Callable[[Options], dict[str, Any]] = lambda options: {}
    validate: Callable[[Setup], None] = lambda setup: None
    extra_scripts: Callable[[Experiment], tuple[str, ...]] = lambda experiment: ()
    """The node scripts that only some experiments need."""
    quiet: bool = False
    max_other_cores: float = MAX_OTHER_WORK
    """The cores that other work may use while a ``quiet`` stage measures."""
    fits_one_core: bool = False
    """Whether its node may be confined to one core of this machine, unless its pods are meant to compete."""
    measures_time: bool = True
    """Whether a pause of the run invalidates an attempt."""
    needs_connection: bool = False
    """Whether the lab's own watching is the result, so that an outage of the SSH connection is a pause too."""
    checkpoint: str = ""
    """A raw file. Once it is saved, the attempt is stored even after a signal or a fault of the node, as failed."""
    tables_for_claims: Callable[[ObservationT, Labels, Set[str]], list[Table]] | None = None
    """Replaces ``tables`` in reports, if the stage has too many values to show all. It gets the names in the claims."""
    explain_missing: Callable[[ObservationT], str] = lambda observation: ""
    """Says in one clause why values are None, if the observation shows that."""
    is_final: Callable[[ObservationT], bool] = lambda observation: False
    """Whether the same pods would leave the same values missing in another attempt."""
    find_disturbance: Callable[[ObservationT], Disturbance[ObservationT] | None] = lambda observation: None
    describe_disturbance: Callable[[ObservationT], str] = lambda observation: ""
    """Says in one clause what outside the node has changed the values visibly, if anything has."""
    chart: Callable[[Axes, Columns, Labels], None] | None = None
    format_upgrades: Callable[[ObservationT, Labels], str] = lambda observation, labels: ""
    """Returns a Markdown table of the pods along an upgrade path, if the observation has one."""
    configure: Callable[[Experiment], Stage[Any]] | None = None
    """Returns the stage as an experiment with real images needs it."""

    def view(self, observation: ObservationT) -> dict[str, Any]:
        """Return the names available to claims."""
        return self.record.build_view(observation)

    def values(self, observation: ObservationT) -> list[Value]:
        """Return a row for every value."""
        return self.record.list_values(observation)

    def stamp(
        self,
        experiment: Experiment,
        scripts: Mapping[str, str],
        options: Options,
        distro: str = "upstream",
    ) -> Stamp:
        """Return the stamp of the stage's inputs."""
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
        """Return the inputs that say how the stage uses the manifests, by their key in cases.toml."""
        objects = {f"stages/{self.name}.objects": list(experiment.select_objects(self.name))}
        if self.settings:
            return objects | self.settings(experiment)
        # The order decides which pod gets which CPU, and which one no longer fits on the node or in a quota.
        return objects | {f"stages/{self.name}.pods": list(self.pods(experiment))}
