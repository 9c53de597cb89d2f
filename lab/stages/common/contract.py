"""The interface of a stage, which is one kind of measurement, such as ``cpu`` or ``quota``.

Only ``Stage.collect`` does I/O. It saves the raw output unparsed, so the lab can later check an edited claim in
CLAIM.md against an attempt, without a node.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal

from lab.core.blame import Blame
from lab.core.model import Cell, Raw, Stamp, sha256_text
from lab.core.node_scripts import hash_scripts
from lab.experiment.model import Experiment
from lab.experiment.schema import NodeSettings
from lab.stages.common.admissions import judged_fields, placement
from lab.stages.common.other_work.contention import MAX_OTHER_WORK
from lab.stages.common.pod_use import StagePods
from lab.stages.common.values.declarations import Record, Value
from lab.stages.common.values.notes import Note
from lab.stages.common.values.tables import Columns, Labels, Table

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from lab.core.reads import Read
    from lab.parsers.starvation import Starvation
    from lab.stages.common.collecting.context import StageContext


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """The command-line flags from which stages derive their parameters, such as the number of repetitions."""

    quick: bool = False
    reps: int = 3
    order: Literal["alternate", "random"] = "alternate"


@dataclass(frozen=True, slots=True, kw_only=True)
class Setup:
    """The input of ``Stage.validate``: what a run is about to measure.

    ``cells`` are the Kubernetes versions with their feature gates. ``expressions`` has the expressions of this stage's
    claims in CLAIM.md. ``node`` has the CPUs and memory of a local node, and is None for a remote node.
    """

    experiment: Experiment
    cells: Sequence[Cell]
    expressions: Sequence[str] = ()
    node: NodeSettings | None = None


@dataclass(frozen=True, kw_only=True)
class Disturbance[ObservationT = Any]:
    """An influence from outside the node, such as CPU steal time, that changed the measured values.

    The size of the influence is known only within bounds. So ``alternatives`` lists several sets of values that an
    undisturbed node might have given. A claim in CLAIM.md is UNKNOWN if it passes on some sets and fails on others.
    """

    cause: str
    remedy: str
    alternatives: Sequence[ObservationT]
    is_severe: bool = False
    """Whether the disturbance is so serious that all verdicts of the stage get a warning.

    An example is much more CPU steal time for one pod than for another. A milder disturbance affects only the verdicts
    that it could have changed.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class Sampling[ObservationT = Any]:
    """How reports show the values that a stage has recorded over time, such as a pod's memory in each second."""

    is_present: Callable[[ObservationT], bool]
    list_values: Callable[[ObservationT], Iterable[Value]]
    """Returns a row of `lab export` for each sample. Tables and `lab diff` do not get these."""
    draw: Callable[[Figure, Columns, Labels, Set[str]], float]
    """Draws the chart that replaces ``Stage.chart``, and returns its height in inches.

    The last argument has the identifiers that CLAIM.md uses, such as the names of pods.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class Stage[ObservationT = Any](StagePods):
    """One kind of measurement, such as ``cpu``. ``contributing/stages.md`` has a complete example.

    A stage needs ``name``, ``pods`` and the required fields below. All other fields have defaults.

    The *observation* is an attempt's raw output as ``parse`` returns
    it. The *stamp* holds the hashes of an attempt's inputs: reports do not mix attempts with different stamps.
    """

    # Required.
    title: str
    """The heading in reports, such as "QoS class: spec.resources, status and cgroup path"."""
    version: int
    """The version of ``collect``. Increment it after a change, so that reports do not mix old and new results."""
    scripts: tuple[str, ...]
    """The files of ``node-scripts/`` that the stage runs. Their hashes are stored with each result."""
    manifests: Callable[[Experiment], dict[str, str]]
    """Returns the YAML of everything that the stage applies, by name. A hash of each text is stored with the result.

    ``StageContext.render`` refuses any other case.
    """
    collect: Callable[[StageContext], None]
    """Measures on the node and saves the raw output. No other function of a stage does I/O."""
    parse: Callable[[Raw], ObservationT]
    """Parses the raw output into the stage's measured values (the *observation*), with None for each missing value.

    The function raises ParseError if the raw output is malformed. It never reads the experiment, which may have been
    edited since the measurement.
    """
    record: Record[ObservationT]
    """Declares the names and units of the measured values, for claims in CLAIM.md, `lab diff` and `lab export`."""
    tables: Callable[[ObservationT, Labels], list[Table]]
    """Returns the tables of the values measured on one Kubernetes version, for all reports. It never raises."""
    notes: Callable[[ObservationT, Labels], Sequence[str | Note]]
    """Returns the notes below the stage's tables, such as why the API server refused a pod. It never raises."""
    seconds: Callable[[Experiment, Options], float]
    """Estimates how many seconds ``collect`` takes, for the plan of a run."""

    # Further inputs. All but ``validate`` and ``configure`` are part of the stamp.
    settings: Callable[[Experiment], dict[str, Any]] | None = None
    """Returns the stage's settings from the experiment's configuration file (cases.toml), such as the pods to compare.

    The settings are stored with each result, because they can change a measurement without changing a manifest. Without
    this function, the lab stores the list of the stage's pods.
    """
    params: Callable[[Options], dict[str, Any]] = lambda options: {}
    """Returns the stage's ``ctx.params``, such as ``{"reps": 3}``, for the given command-line flags."""
    extra_scripts: Callable[[Experiment], tuple[str, ...]] = lambda experiment: ()
    """Returns the node scripts that only some experiments need."""
    partial_versions: Callable[[Experiment], dict[str, int]] = lambda experiment: {}
    """Like ``version``, for a change that affects only some experiments. Returns the version of each affected part."""
    validate: Callable[[Setup], None] = lambda setup: None
    """Raises UsageError if the experiment cannot be measured. It is called before a node starts."""
    configure: Callable[[Experiment], Stage[Any]] | None = None
    """Returns an adjusted copy of the stage for an experiment that runs its pods' real images instead of busybox.

    Without this function, the stage is the same in both cases.
    """

    # Reporting.
    remarks: Callable[[ObservationT], Sequence[str | Note]] = lambda observation: []
    """Returns further notes, such as the formula used. They appear in the summary, but not at the end of a run."""
    tables_for_claims: Callable[[ObservationT, Labels, Set[str]], list[Table]] | None = None
    """An alternative to ``tables`` for a stage that measures too many values to show them all.

    If a stage sets this function, reports call it instead of ``tables``. Its third argument has the identifiers that
    CLAIM.md uses, such as ``oom_score_adj``, so that the function can add those values to its usual tables.
    """
    chart: Callable[[Axes, Columns, Labels], None] | None = None
    """Draws the stage's chart. Without it, the picture shows the main tables."""
    has_chart_file: bool = True
    """Whether ``summary.md`` shows the chart, from a file beside it. The page and ``--plots`` always have it."""
    sampling: Sampling[ObservationT] | None = None
    """For a stage that can record values over time. ``summary.md`` always shows their chart."""
    pooled_values: Callable[[ObservationT, bool], Iterable[Value]] | None = None
    """For a stage that ``--reps`` repeats as whole attempts. Returns the values that `lab diff` compares across them.

    The second argument is False if the attempt has a failure that is left out, such as a lost connection.
    Without this function, `lab diff` and `lab export` read one attempt, which has all repetitions.
    """
    format_upgrades: Callable[[ObservationT, Labels], str] = lambda observation, labels: ""
    """Returns a Markdown table of the pods before and after each upgrade of the node, if there was one."""
    explain_missing: Callable[[ObservationT], str] = lambda observation: ""
    """Returns a clause that says why some measured values are None, or an empty string if the cause is unknown."""
    blame_giving_up: Callable[[ObservationT], Blame | None] = lambda observation: None
    """For a stage that repeats invalid measurements: returns why it stopped trying, or None if it did not."""
    describe_disturbance: Callable[[ObservationT], str] = lambda observation: ""
    """Returns a short text on what disturbed the measurement, such as "CPU steal time was 15%", or an empty string."""
    find_disturbance: Callable[[ObservationT], Disturbance[ObservationT] | None] = lambda observation: None
    """Returns estimates of what the stage would have measured without a disturbance such as CPU steal time.

    The claims in CLAIM.md are checked on those estimates too. The function returns None if there was no disturbance.
    """
    find_starvation: Callable[[ObservationT, Read], Starvation | None] | None = None
    """Returns the evidence that other work starved the node in the step or window of a value, or in an earlier one.

    Only a stage whose values may depend on the node's speed has it. :mod:`lab.results.pool` says what follows.
    """

    # Scheduling: when and where the stage runs, and whether it has to run again.
    quiet: bool = False
    """Whether the stage needs the host to be otherwise idle. Other local nodes then wait while the stage measures."""
    max_other_cores: float = MAX_OTHER_WORK
    """For a stage that needs an idle machine: how many CPU cores unrelated programs may use during a measurement.

    The limit rises by half a core for each core that the node does not need. For example, with ``max_other_cores=0.1``
    and two spare cores, the limit is 1.1 cores.
    """
    fits_one_core: bool = False
    """Whether a local node may be pinned to one core for this stage. Leave it False if the pods compete for CPU."""
    measures_time: bool = True
    """Whether a pause of the run, for example on a suspended laptop, makes the stage's measurement invalid."""
    needs_connection: bool = False
    """Whether the stage needs an unbroken connection to the node. If so, an SSH outage invalidates the measurement."""
    checkpoint: str = ""
    """The name of an output file. Once the stage has saved this file, its output is worth keeping if interrupted.

    Ctrl-C or a node fault normally discards a measurement. If the file exists, the lab keeps the measurement and marks
    it as failed.
    """
    is_final: Callable[[ObservationT], bool] = lambda observation: False
    """Returns whether the pods caused the gaps of a measurement, so that an UNKNOWN counts and is not measured again.

    For example, a pod that is never scheduled will never have cgroup values.
    """

    @property
    def repeats(self) -> bool:
        """Whether ``--reps`` changes what the stage does."""
        return self.params(Options(reps=1)) != self.params(Options(reps=2))

    def view(self, observation: ObservationT) -> dict[str, Any]:
        """Return the measured values as a claim in CLAIM.md reads them, such as ``{"pods": {"web": {...}}}``."""
        return self.record.build_view(observation)

    def values(self, observation: ObservationT) -> list[Value]:
        """Return the measured values as a flat list, for tables, `lab export` and `lab diff`."""
        return self.record.list_values(observation)

    def has_samples(self, observation: ObservationT | None) -> bool:
        """Return whether an attempt has recorded values over time."""
        return observation is not None and self.sampling is not None and self.sampling.is_present(observation)

    def stamp(
        self,
        experiment: Experiment,
        scripts: Mapping[str, str],
        options: Options,
        distro: str = "upstream",
    ) -> Stamp:
        """Return the stamp, which identifies the inputs of a measurement. Reports do not mix different stamps.

        The stamp has the hashes of the stage's scripts and manifests, the version of its code, and the command-line
        options and settings from cases.toml that affect it.
        """
        names = [*self.scripts, *self.extra_scripts(experiment)]
        inputs: dict[str, Any] = {"stage": self.name, "collect_version": self.version}
        inputs |= {f"collect_version/{part}": number for part, number in self.partial_versions(experiment).items()}
        inputs |= hash_scripts(names, distro, scripts, experiment.edited_scripts)
        inputs |= {f"param/{name}": value for name, value in self.params(options).items()}
        return Stamp(inputs=inputs | self.hash_inputs(experiment))

    def hash_inputs(self, experiment: Experiment) -> dict[str, Any]:
        """Return the hashes of the stage's manifests, together with the stage's settings from cases.toml.

        Both are stored with each result, so that reports do not mix results from before and after an edit.
        """
        if self not in experiment.stage_inputs:
            experiment.stage_inputs[self] = self._hash_loaded_files(experiment)
        return dict(experiment.stage_inputs[self])

    def _hash_loaded_files(self, experiment: Experiment) -> dict[str, Any]:
        manifests = self.manifests(experiment)
        inputs: dict[str, Any] = {f"manifest/{name}": sha256_text(text) for name, text in manifests.items()}
        inputs |= placement.hash_namespaces(self, experiment)
        inputs |= judged_fields.hash_judged_fields(self, experiment)
        inputs |= self.list_settings(experiment)
        inputs |= {f"kubelet/{name}": value for name, value in experiment.kubelet.items()}
        inputs |= {f"hugepages/{size}": count for size, count in experiment.node.hugepages.items()}
        if parameters := experiment.node.kernel_parameters:
            inputs["kernel_parameters"] = " ".join(parameters)
        if experiment.node.contention:
            inputs["contention"] = True
        if program := experiment.program:
            inputs[f"program/{program.name}"] = program.digest
        return inputs

    def list_settings(self, experiment: Experiment) -> dict[str, Any]:
        """Return the stage's settings from cases.toml, such as the ordered list of its pods.

        The settings are stored with each result, because they can change a measurement without changing any manifest.
        """
        objects = {f"stages/{self.name}.objects": list(experiment.select_objects(self.name))}
        if self.settings:
            return objects | self.settings(experiment)
        # The order decides which pod gets which CPU, and which one no longer fits on the node or in a quota.
        return objects | {f"stages/{self.name}.pods": list(self.pods(experiment))}
