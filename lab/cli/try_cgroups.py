"""Print the cgroup settings and CPU shares that `lab try` measured."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from lab.cli import console, try_quotas, try_substitutions
from lab.cli.why_tree import show_caveats, show_tree
from lab.core.formatting import MIB, format_gib
from lab.core.model import EXIT_OK, EXIT_UNKNOWN, combine_exit_codes
from lab.core.texts import printable
from lab.explain import tree
from lab.explain.why import explain
from lab.kubernetes.node_facts import parse_feature_gates, parse_node_facts
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.observe.node import NodeSnapshot, build_node_rules
from lab.results.reading import Reading
from lab.rules.expected import PodTree
from lab.rules.qos import select_behaviour
from lab.stages.common.admission import read_admissions
from lab.stages.common.context import REJECTED
from lab.stages.kernel import read_failures


def show(workloads: Sequence[Workload], titles: Mapping[str, str], readings: Mapping[str, Sequence[Reading]]) -> int:
    """Print the readings, which are grouped by stage. Return an exit code."""
    codes = [_show_pod(workload, titles[make_pod_name(workload)], readings["kernel"]) for workload in workloads]
    try_quotas.show(workloads, readings["kernel"])
    if "cpu" in readings:
        console.show("")
        codes.append(_show_cpu(workloads, readings["cpu"]))
    _show_substitutions(titles, readings["kernel"])
    memory = float(readings["kernel"][0].environment.must_agree["memory_class"].split()[0]) * MIB
    console.show(f"oom_score_adj is for a node with {format_gib(memory)}; see `lab why --node-memory`.", "dim")
    return combine_exit_codes(codes)


def _show_pod(workload: Workload, title: str, readings: Sequence[Reading]) -> int:
    """Print a pod's cgroups on each version, or why it did not run. Return an exit code."""
    console.show(f"\n{printable(title)}", "bold")
    show_caveats(workload)
    pod_name = make_pod_name(workload)
    errors = [read_failures(run.raw()).get(pod_name, "") for run in readings]
    messages: dict[tuple[str, str], list[str]] = {}
    for run, error in zip(readings, errors, strict=True):
        admission = read_admissions(run.raw()).get(pod_name)
        lines = []
        if admission:
            deciding = try_substitutions.list_deciding(workload, admission, try_substitutions.CGROUP_VALUES)
            lines = [(text, "yellow") for text in (*admission.remarks, *deciding)]
        if error and admission and admission.qos:
            lines.append((f"admitted as {admission.qos}", "bold"))
        for line in [*lines, (error, "red")] if error else lines:
            messages.setdefault(line, []).append(run.cell.version)
    for (text, style), versions in messages.items():
        console.show(f"{' and '.join(versions)}: {printable(text)}", style)
    running = [run for run, error in zip(readings, errors, strict=True) if not error]
    if running:
        names = [run.cell.version for run in running]
        nodes = [run.observation for run in running if isinstance(run.observation, NodeSnapshot)]
        trees = [tree.build_observed(node.pods[pod_name]) for node in nodes]
        differing, unexpected = show_tree(names, trees, expected=[_compute_tree(workload, run) for run in running])
        if len(names) > 1:
            summary = f"{differing} value{'s differ' if differing > 1 else ' differs'}."
            console.show(summary if differing else f"The same on {' and '.join(names)}.", "bold")
        if unexpected:
            console.show(
                "`lab why` computes the marked values incorrectly: please report this with your manifest.", "red"
            )
    return EXIT_UNKNOWN if any(error and not error.startswith(REJECTED) for error in errors) else EXIT_OK


def _show_substitutions(titles: Mapping[str, str], readings: Sequence[Reading]) -> None:
    admissions = [entry for run in readings for entry in read_admissions(run.raw()).items()]
    console.show("")
    try_substitutions.show({titles[name]: pod.substitutions for name, pod in admissions if pod.qos})


def _compute_tree(workload: Workload, reading: Reading) -> PodTree:
    """Compute the tree of `lab why` for this node's feature gates, runc version and memory."""
    raw, cell = reading.raw(), reading.cell
    node = build_node_rules(parse_node_facts(raw["node-facts.txt"]), parse_feature_gates(raw["gates-kubelet.txt"]))
    behaviour = select_behaviour(cell.minor, parse_feature_gates(raw["gates-apiserver.txt"]))
    return explain(workload, cell.minor, behaviour, node).tree


def _show_cpu(workloads: Sequence[Workload], attempts: Sequence[Reading]) -> int:
    views = [(attempt.view or {}).get("pods", {}) for attempt in attempts]
    rows, code = [], EXIT_OK
    for workload in workloads:
        cores = [view.get(make_pod_name(workload), {}).get("cores") for view in views]
        rows.append([printable(workload.title), *("not measured" if n is None else f"{n:.2f} cores" for n in cores)])
        code = EXIT_UNKNOWN if None in cores else code
    console.show_table(["CPU next to a busy neighbour", *(attempt.cell.version for attempt in attempts)], rows)
    return code
