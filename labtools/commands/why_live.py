"""`lab why --live POD`: print what a pod has on its node."""

from collections.abc import Iterator, Sequence

from lab.core.formatting import count, format_gib, format_mib, format_percent
from lab.core.texts import printable
from lab.manifest.workloads import Workload
from lab.rules.cgroups import LINEAR
from lab.terminal import console
from labtools.cluster.client import ClusterReader
from labtools.why.live import Candidate, CgroupComparison, LiveReport, add_node_evidence, inspect_pod
from labtools.why.selection import PodSelection
from labtools.why.tree import format_pair

SHOWN_CANDIDATES = 10


def inspect_named_pod(selection: PodSelection, pod: Workload, kubectl_flags: Sequence[str]) -> LiveReport:
    """Read the node of a stored pod, and add what it reports to the pod's incidents."""
    report = inspect_pod(pod.owner, ClusterReader(None, None, flags=kubectl_flags))
    selection.update_incidents(lambda incidents: add_node_evidence(incidents, report, pod.name))
    return report


def show_report(report: LiveReport, workload: Workload) -> None:
    """Print the report. The pod's incidents have been printed before it."""
    console.show("")
    if node := report.node:
        size = f"{count(node.cpus, 'CPU')}, {format_gib(node.memory_bytes)}"
        console.show(printable(f"Node {node.name}: {size}, kubelet {node.version}, {node.runtime}"), "bold")
    if sentence := _describe_absent_kills(report, workload):
        console.show(sentence)
    if report.cgroups:
        rows: list[list[str]] = []
        for entry in report.cgroups:
            rows += _format_rows(entry)
        console.show_table(["", "computed", "actual", ""], rows)
    if report.weight_formula == LINEAR.name:
        console.show("This node's runtime uses the linear formula for container weights, as runc before 1.3.2.", "dim")
    if report.is_critical:
        console.show("The kubelet does not evict this pod: it is static or has a system-critical priority.")
    elif report.eviction_order and report.eviction_position:
        place = f"{report.eviction_position} of {len(report.eviction_order)}"
        console.show(f"\nEviction order under memory pressure, at current usage: {place}", "bold")
        _show_order(report.eviction_order, workload)
    for gap in report.missing:
        reason = f"Requires permission to {gap.permission}" if gap.permission else f"Reason: {gap.reason}"
        console.show(printable(f"Not shown: {gap.what}. {reason}."), "yellow")


def _describe_absent_kills(report: LiveReport, workload: Workload) -> str:
    """Say where no OOM kill was found. A killed child process is only in the kubelet's counter."""
    has_kills = report.last_oom_kill or any(entry.oom_events for entry in report.cgroups)
    is_waiting = workload.status.get("phase") == "Pending" and not any(entry.container for entry in report.cgroups)
    if has_kills or is_waiting:
        return ""
    if not report.has_oom_counters:
        return "Cannot tell whether processes were OOM-killed: the status shows none, but the counter was not read."
    # The kubelet does not count a kill by the node in the victim's cgroup.
    started = str(workload.status.get("startTime") or "")
    if times := [time for time in report.system_ooms or () if time >= started]:
        return printable(f"Cannot tell whether a process was OOM-killed: the node ran out of memory at {max(times)}.")
    if report.system_ooms is None:
        return "No OOM kill in the kubelet's counters or the pod's status, but they miss a process that the node kills."
    return (
        "No OOM kill in the kubelet's counters, which restart with a container or the kubelet, or in the pod's status, "
        "which keeps only each container's last termination. The node has no SystemOOM event since the pod's start, "
        "but events expire, by default after an hour."
    )


def _format_rows(entry: CgroupComparison) -> Iterator[list[str]]:
    yield [f"container {entry.container}" if entry.container else "pod"]
    for file, computed in entry.computed.items():
        actual = entry.actual[file]
        mark = "" if actual in (None, computed) else "≠"
        yield [f"  {file}", *format_pair(file, computed, actual), mark]
    if throttling := entry.throttling:
        share = throttling.throttled_periods / throttling.periods
        yield ["  CPU throttled", "", f"{format_percent(share)} of {throttling.periods} periods"]
    if entry.oom_events:
        yield ["  OOM kills", "", str(entry.oom_events)]
    yield ["  working set", "", _format_size(entry.working_set_bytes)]


def _show_order(order: Sequence[Candidate], workload: Workload) -> None:
    rows = []
    for index, pod in enumerate(order):
        is_own = pod.namespace == workload.namespace and pod.name == workload.name
        if is_own or index < SHOWN_CANDIDATES:
            row = [
                str(pod.position),
                f"{pod.namespace}/{pod.name}",
                str(pod.priority),
                _format_size(pod.working_set_bytes),
                _format_size(pod.request_bytes),
                "this pod" if is_own else "",
            ]
            rows.append(row)
    console.show_table(["", "pod", "priority", "working set", "request", ""], rows)
    if len(rows) < len(order):
        console.show(f"{len(order) - len(rows)} more (--json).", "dim")
    if any(pod.working_set_bytes is None for pod in order):
        console.show("The kubelet ranks pods without statistics first.", "dim")


def _format_size(size: int | None) -> str:
    return "-" if size is None else format_mib(size)
