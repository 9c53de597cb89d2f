"""What `lab try` measured of one pod on each version."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from lab.core.formatting import group_pairs
from lab.core.texts import printable
from lab.kubernetes.node_facts import parse_feature_gates, parse_node_facts
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.parsers.node import NodeSnapshot, build_node_rules
from lab.results.reading import Reading
from lab.rules.defaults import read_pod
from lab.rules.expected import PodTree
from lab.rules.qos import select_behaviour
from lab.stages.common.admissions.records import Admission, read_admissions
from lab.stages.common.collecting.context import REJECTED
from lab.workload_stages.pod_history.downward_api import find_node_sized_variables
from labtools.tryout.kernel_stage import read_failures
from labtools.tryout.output import substitutions
from labtools.tryout.output.table import TableLine
from labtools.why import tree
from labtools.why.computing import explain
from labtools.why.terminal import list_caveats


@dataclass(frozen=True, slots=True, kw_only=True)
class VersionResult:
    """A pod on one version. It has either a ``failure`` or its trees."""

    messages: Sequence[TableLine]
    failure: str | None = None
    observed: PodTree | None = None
    computed: PodTree | None = None
    """What `lab why` says."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MeasuredPod:
    title: str
    caveats: Sequence[TableLine]
    results: Mapping[str, VersionResult]

    @property
    def trees(self) -> dict[str, PodTree]:
        return {version: result.observed for version, result in self.results.items() if result.observed}

    @property
    def notes(self) -> tuple[TableLine, ...]:
        """Its caveats, warnings and errors. Versions share a line that they have in common."""
        pairs = [(line, version) for version, result in self.results.items() for line in result.messages]
        messages = [
            TableLine(f"{' and '.join(versions)}: {printable(line.text)}", line.style)
            for line, versions in group_pairs(pairs).items()
        ]
        return (*self.caveats, *messages)

    @property
    def has_failed_to_start(self) -> bool:
        """Whether a version did not run it for another reason than a rejection, which is an answer."""
        failures = [result.failure for result in self.results.values() if result.failure is not None]
        return any(not failure.startswith(REJECTED) for failure in failures)

    @property
    def is_computed_wrongly(self) -> bool:
        """Whether `lab why` contradicts a value that is shown."""
        keys = tree.list_keys(list(self.trees.values()))
        for result in self.results.values():
            if result.observed and any(tree.contradicts(result.computed, result.observed, key) for key in keys):
                return True
        return False

    @property
    def has_other_values(self) -> bool:
        """Whether its trees differ, or a value could not be read on every version."""
        trees = list(self.trees.values())
        return any(len({observed.value(key) for observed in trees}) > 1 for key in tree.list_keys(trees))


def read_pods(
    workloads: Sequence[Workload], titles: Mapping[str, str], readings: Sequence[Reading]
) -> list[MeasuredPod]:
    """Return the pods in the order of the input."""
    by_version = {run.cell.version: list(_iter_results(workloads, run)) for run in readings}
    pods = []
    for index, workload in enumerate(workloads):
        caveats = [TableLine(text, style) for text, style in list_caveats(workload)]
        results = {version: results[index] for version, results in by_version.items()}
        pods.append(MeasuredPod(title=titles[make_pod_name(workload)], caveats=caveats, results=results))
    return pods


def _iter_results(workloads: Sequence[Workload], run: Reading) -> Iterator[VersionResult]:
    failures = read_failures(run.raw())
    admissions = read_admissions(run.raw())
    for workload in workloads:
        name = make_pod_name(workload)
        yield _read_result(workload, run, admissions.get(name), failures.get(name))


def _read_result(workload: Workload, run: Reading, admission: Admission | None, failure: str | None) -> VersionResult:
    messages = []
    if admission:
        deciding = substitutions.list_deciding(workload, admission, substitutions.CGROUP_VALUES)
        messages += [TableLine(text, "yellow") for text in admission.remarks + deciding]
    if failure is not None:
        if admission and admission.qos:
            messages.append(TableLine(f"admitted as {admission.qos}", "bold"))
        messages.append(TableLine(failure, "red"))
        return VersionResult(messages=messages, failure=failure)
    assert isinstance(run.observation, NodeSnapshot)
    pod = run.observation.pods[make_pod_name(workload)]
    if listed := pod.listed:
        messages += [
            TableLine(text, "yellow") for text in find_node_sized_variables(listed.spec, read_pod(listed.spec))
        ]
    return VersionResult(messages=messages, observed=tree.build_observed(pod), computed=_compute_tree(workload, run))


def _compute_tree(workload: Workload, reading: Reading) -> PodTree:
    """Compute the tree of `lab why` for this node's feature gates, runc version and memory."""
    raw = reading.raw()
    minor = reading.cell.minor
    facts = parse_node_facts(raw["node-facts.txt"])
    node = build_node_rules(facts, parse_feature_gates(raw["gates-kubelet.txt"]))
    behaviour = select_behaviour(minor, parse_feature_gates(raw["gates-apiserver.txt"]))
    return explain(workload, minor, behaviour, node).tree
