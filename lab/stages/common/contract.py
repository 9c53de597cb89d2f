"""The interface of a stage, and helpers for implementing it.

Only ``collect`` does I/O. It saves raw output before anything parses it, so a stored attempt can always be re-judged.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Generic, Literal

from typing_extensions import TypeVar

from lab.core.model import Cell, Raw, Stamp, sha256_text
from lab.experiment import Experiment
from lab.experiment.schema import NodeSettings
from lab.stages.common.declarations import Record, Value

if TYPE_CHECKING:
    from matplotlib.axes import Axes

    from lab.stages.common.context import StageContext

ObservationT = TypeVar("ObservationT", default=Any)
Labels = Mapping[str, str]
"""Display labels by pod name, in display order."""
Columns = Sequence[tuple[str, Any]]
"""The label and the observation of every cell in a figure."""
Tone = Literal["good", "bad", "bad-if-changed", ""]
"""How reports highlight a value. ``bad-if-changed`` is bad only if a version without that tone has another value."""
Section = Literal["main", "details", "diagnostics"]
"""Where reports show a table. Details support the result; diagnostics describe the conditions of the measurement."""
UNKNOWN = "unknown"
"""The text of a value that was not measured."""
MAX_OTHER_WORK = 0.1
"""The cores that anything except the node and its control plane may use while durations are measured."""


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


@dataclass(frozen=True, slots=True, kw_only=True)
class Measurement:
    """A number that varies between runs. Versions within ``tolerance`` of each other are shown as one range."""

    value: float
    tolerance: float
    template: str
    unit: str = ""

    def format(self, values: Sequence[float]) -> str:
        """Format the range of several values of this quantity, such as ``0.06 to 0.08 cores``."""
        text = _join_ends(values, self.template, " to ")
        return f"{text} {self.unit}".strip()


@dataclass(frozen=True, slots=True)
class Entry:
    """One value of a table, formatted. ``column`` is empty in a table with a single value per row and version.

    Reports omit a row or a column in which every entry ``is_default``, such as ``memory.min`` of 0.
    """

    row: tuple[str, ...]
    text: str
    column: str = ""
    tone: Tone = ""
    is_default: bool = False
    measurement: Measurement | None = None

    @classmethod
    def from_measurement(
        cls, row: tuple[str, ...], measurement: Measurement | None, column: str, tone: Tone = ""
    ) -> Entry:
        """Return the entry of a measurement, which is None if it is missing."""
        if measurement is None:
            return cls(row, UNKNOWN, column)
        text = measurement.format([measurement.value])
        return cls(row, text, column, tone, measurement=measurement)

    @property
    def is_known(self) -> bool:
        """Whether the value was measured."""
        return self.text != UNKNOWN

    def agrees_with(self, other: Entry) -> bool:
        """Return whether two versions have the same value, or measurements that differ only by noise."""
        if self.measurement is None or other.measurement is None:
            return self.text == other.text
        distance = abs(self.measurement.value - other.measurement.value)
        tolerance = max(self.measurement.tolerance, other.measurement.tolerance)
        return self.measurement.unit == other.measurement.unit and distance <= tolerance


@dataclass(frozen=True, slots=True)
class Table:
    """One version's share of a table. ``index`` has the headers of the entries' ``row``.

    Versions that differ get a column each, or a row each if the table ``has_versions_in_rows``.
    """

    index: tuple[str, ...]
    entries: Sequence[Entry]
    section: Section = "main"
    caption: str = ""
    has_versions_in_rows: bool = False

    @classmethod
    def from_diagnostics(cls, texts: Mapping[str, str]) -> Table:
        """Return a table of diagnostics with a row per key."""
        entries = [Entry((name,), text) for name, text in texts.items()]
        return cls(("Diagnostic",), entries, section="diagnostics")


@dataclass(frozen=True, kw_only=True)
class Disturbance(Generic[ObservationT]):
    """Something outside the node that changed the values by an amount that is known only within bounds.

    ``alternatives`` could have been observed without it. A claim is UNKNOWN unless they all give it the same verdict.
    """

    cause: str
    remedy: str
    alternatives: Sequence[ObservationT]
    keeps_verdicts: bool = False
    """Whether the attempt is from a release without this rule. Such a claim then gets a warning instead."""
    is_severe: bool = False
    """Whether every verdict gets the warning."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stage(Generic[ObservationT]):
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

    name: str
    title: str
    version: int
    scripts: tuple[str, ...]
    pods: Callable[[Experiment], tuple[str, ...]]
    manifests: Callable[[Experiment], dict[str, str]]
    collect: Callable[[StageContext], None]
    parse: Callable[[Raw], ObservationT]
    record: Record[ObservationT]
    tables: Callable[[ObservationT, Labels], list[Table]]
    notes: Callable[[ObservationT, Labels], list[str]]
    seconds: Callable[[Experiment, Options], float]
    settings: Callable[[Experiment], dict[str, Any]] | None = None
    params: Callable[[Options], dict[str, Any]] = lambda options: {}
    validate: Callable[[Setup], None] = lambda setup: None
    extra_scripts: Callable[[Experiment], tuple[str, ...]] = lambda experiment: ()
    """The node scripts that only some experiments need."""
    quiet: bool = False
    max_other_cores: float = MAX_OTHER_WORK
    """The cores that other work may use while a ``quiet`` stage measures."""
    measures_time: bool = True
    """Whether a pause of the run invalidates an attempt."""
    checkpoint: str = ""
    """A raw file. Once it is saved, the attempt is stored even after a signal or a fault of the node, as failed."""
    tables_for_claims: Callable[[ObservationT, Labels, Set[str]], list[Table]] | None = None
    """Replaces ``tables`` in reports, if the stage has too many values to show all. It gets the names in the claims."""
    explain_missing: Callable[[ObservationT], str] = lambda observation: ""
    """Says in one clause why values are None, if the observation shows that."""
    find_disturbance: Callable[[ObservationT], Disturbance[ObservationT] | None] = lambda observation: None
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
        replacements: Mapping[str, Sequence[str]] | None = None,
    ) -> Stamp:
        """Return the stamp of the stage's inputs. ``replacements`` maps a script to a distribution's own scripts."""
        replacements = replacements or {}
        names: list[str] = []
        for script in self.scripts:
            names += replacements.get(script, [script])
        names += self.extra_scripts(experiment)
        inputs: dict[str, Any] = {"stage": self.name, "collect_version": self.version}
        inputs |= {f"script/{name}": sha256_text(scripts[name]) for name in names}
        inputs |= {f"param/{name}": value for name, value in self.params(options).items()}
        return Stamp(inputs=inputs | self.hash_inputs(experiment))

    def hash_inputs(self, experiment: Experiment) -> dict[str, Any]:
        """Return the part of the stamp that follows from the experiment's files."""
        manifests = self.manifests(experiment)
        inputs: dict[str, Any] = {f"manifest/{name}": sha256_text(text) for name, text in manifests.items()}
        inputs |= self.list_settings(experiment)
        inputs |= {f"kubelet/{name}": value for name, value in experiment.kubelet.items()}
        inputs |= {f"hugepages/{size}": count for size, count in experiment.node.hugepages.items()}
        if parameters := experiment.node.kernel_parameters:
            inputs["kernel_parameters"] = " ".join(parameters)
        if experiment.node.contention:
            inputs["contention"] = True
        if program := experiment.program:
            inputs[f"program/{program.name}"] = program.digest()
        return inputs

    def list_settings(self, experiment: Experiment) -> dict[str, Any]:
        """Return the inputs that say how the stage uses the manifests, by their key in cases.toml."""
        objects = {f"stages/{self.name}.objects": list(experiment.select_objects(self.name))}
        if self.settings:
            return objects | self.settings(experiment)
        # The order decides which pod gets which CPU, and which one no longer fits on the node or in a quota.
        return objects | {f"stages/{self.name}.pods": list(self.pods(experiment))}


def label_pods(pods: Mapping[str, Any], labels: Labels) -> list[tuple[str, str]]:
    """Return the name and label of every pod in the experiment's order, with unknown pods last."""
    known = [(name, label) for name, label in labels.items() if name in pods]
    unknown = [(name, name) for name in pods if name not in labels]
    return known + unknown


def format_known(value: object) -> str:
    """Format a value that is None if it was not measured."""
    if value is None:
        return UNKNOWN
    if isinstance(value, float):
        return f"{value:g}"
    return str(value)


def format_range(samples: Sequence[float | None], template: str = "{:.1f}") -> str:
    """Format the lowest and the highest of the known samples, or one value if they look the same."""
    known = [value for value in samples if value is not None]
    if not known:
        return UNKNOWN
    return _join_ends(known, template, "-")


def _join_ends(values: Sequence[float], template: str, separator: str) -> str:
    lowest = template.format(min(values))
    highest = template.format(max(values))
    if lowest == highest:
        return lowest
    return f"{lowest}{separator}{highest}"
