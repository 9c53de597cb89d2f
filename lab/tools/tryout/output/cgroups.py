"""Print the cgroup settings and CPU shares that `lab try` measured."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from lab.core.formatting import MIB, format_gib
from lab.core.model import EXIT_OK, EXIT_UNKNOWN, combine_exit_codes
from lab.core.texts import printable
from lab.kubernetes.node_facts import parse_feature_gates, parse_node_facts
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.observe.node import NodeSnapshot, build_node_rules
from lab.results.reading import Reading
from lab.rules.defaults import read_pod
from lab.rules.downward_api import find_node_sized_variables
from lab.rules.expected import PodTree
from lab.rules.qos import select_behaviour
from lab.stages.common.admission import read_admissions
from lab.stages.cpu import steal
from lab.stages.cpu.observation import Shares, explain_missing
from lab.stages.kernel import read_failures
from lab.terminal import console
from lab.tools.tryout.output import quotas, substitutions
from lab.tools.why import tree
from lab.tools.why.computing import explain
from lab.tools.why.terminal import show_caveats, show_tree


def show(workloads: Sequence[Workload], titles: Mapping[str, str], readings: Mapping[str, Sequence[Reading]]) -> int:
    """Print the readings, which are grouped by stage. Return an exit code."""
    runs = readings["kernel"]
    codes = []
    for workload in workloads:
        title = titles[make_pod_name(workload)]
        codes.append(_show_pod(workload, title, runs))
    quotas.show(workloads, runs)
    if "cpu" in readings:
        console.show("")
        codes.append(_show_cpu(workloads, readings["cpu"]))
    _show_substitutions(titles, runs)
    memory_class = runs[0].environment.must_agree["memory_class"]
    memory = float(memory_class.split()[0]) * MIB
    console.show(f"oom_score_adj is for a node with {format_gib(memory)}; see `lab why --node-memory`.", "dim")
    return combine_exit_codes(codes)


def _show_pod(workload: Workload, title: str, readings: Sequence[Reading]) -> int:
    """Print a pod's cgroups on each version, or why it did not run. Return an exit code."""
    console.show(f"\n{printable(title)}", "bold")
    show_caveats(workload)
    code = EXIT_OK
    running = []
    versions_by_message: dict[tuple[str, str], list[str]] = {}
    for run in readings:
        failure = read_failures(run.raw()).get(make_pod_name(workload))
        if failure is None:
            running.append(run)
        elif not failure.is_rejection:
            code = EXIT_UNKNOWN
        error = failure.text if failure else ""
        for message in _list_messages(workload, run, error):
            versions_by_message.setdefault(message, []).append(run.cell.version)
    for (text, style), versions in versions_by_message.items():
        console.show(f"{' and '.join(versions)}: {printable(text)}", style)
    if running:
        _show_trees(workload, running)
    return code


def _list_messages(workload: Workload, run: Reading, error: str) -> list[tuple[str, str]]:
    """Return the text and style of each line about a pod on one version."""
    messages = []
    admission = read_admissions(run.raw()).get(make_pod_name(workload))
    if admission:
        deciding = substitutions.list_deciding(workload, admission, substitutions.CGROUP_VALUES)
        for text in admission.remarks + deciding:
            messages.append((text, "yellow"))
    if isinstance(run.observation, NodeSnapshot) and not error:
        if listed := run.observation.pods[make_pod_name(workload)].listed:
            messages += [(text, "yellow") for text in find_node_sized_variables(listed.spec, read_pod(listed.spec))]
    if error and admission and admission.qos:
        messages.append((f"admitted as {admission.qos}", "bold"))
    if error:
        messages.append((error, "red"))
    return messages


def _show_trees(workload: Workload, running: Sequence[Reading]) -> None:
    versions = [run.cell.version for run in running]
    observed = []
    for run in running:
        if isinstance(run.observation, NodeSnapshot):
            pod = run.observation.pods[make_pod_name(workload)]
            observed.append(tree.build_observed(pod))
    expected = [_compute_tree(workload, run) for run in running]
    differing, unexpected = show_tree(versions, observed, expected=expected)
    if len(versions) > 1:
        console.show(_describe_differences(differing, versions), "bold")
    if unexpected:
        console.show("`lab why` computes the marked values incorrectly: please report this with your manifest.", "red")


def _describe_differences(differing: int, versions: Sequence[str]) -> str:
    if differing == 0:
        return f"The same on {' and '.join(versions)}."
    if differing == 1:
        return "1 value differs."
    return f"{differing} values differ."


def _show_substitutions(titles: Mapping[str, str], readings: Sequence[Reading]) -> None:
    by_title = {}
    for run in readings:
        for name, admission in read_admissions(run.raw()).items():
            if admission.qos:
                by_title[titles[name]] = admission
    console.show("")
    substitutions.show(by_title)


def _compute_tree(workload: Workload, reading: Reading) -> PodTree:
    """Compute the tree of `lab why` for this node's feature gates, runc version and memory."""
    raw = reading.raw()
    minor = reading.cell.minor
    facts = parse_node_facts(raw["node-facts.txt"])
    node = build_node_rules(facts, parse_feature_gates(raw["gates-kubelet.txt"]))
    behaviour = select_behaviour(minor, parse_feature_gates(raw["gates-apiserver.txt"]))
    return explain(workload, minor, behaviour, node).tree


def _show_cpu(workloads: Sequence[Workload], readings: Sequence[Reading]) -> int:
    code = EXIT_OK
    rows = []
    for workload in workloads:
        row = [printable(workload.title)]
        for run in readings:
            cores = _read_cores(run, make_pod_name(workload))
            if cores is None:
                row.append("not measured")
                code = EXIT_UNKNOWN
            else:
                row.append(f"{cores:.2f} cores")
        rows.append(row)
    versions = [run.cell.version for run in readings]
    console.show_table(["CPU next to a busy neighbour", *versions], rows)
    for run in readings:
        if cause := _explain_missing_cpu(run):
            console.show(printable(f"Not measured on {run.cell.version}: {cause}."), "yellow")
        elif isinstance(run.observation, Shares) and (note := steal.write_note(run.observation)):
            console.show(f"On {run.cell.version}, {note}.", "yellow")
    if code != EXIT_OK:
        console.show("Remove the cause, and repeat the command.", "yellow")
    return code


def _explain_missing_cpu(reading: Reading) -> str:
    if reading.problem or not isinstance(reading.observation, Shares):
        return reading.problem
    return explain_missing(reading.observation)


def _read_cores(reading: Reading, pod: str) -> float | None:
    pods = (reading.view or {}).get("pods", {})
    cores: float | None = pods.get(pod, {}).get("cores")
    return cores
