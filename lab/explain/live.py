"""Report what a pod has on its node, and its eviction rank. A failed request removes only its part of the report."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TypeVar

from lab.cluster.client import ClusterReader, KubectlError, NodeInfo
from lab.cluster.kubelet_stats import Cgroup, Throttling, find_cgroup, parse_cgroups, parse_working_sets
from lab.core.model import ParseError
from lab.core.version import parse_minor
from lab.explain.incidents import Incident, Kind, read_incidents
from lab.explain.running import STATUSES, apply_status
from lab.explain.tree import format_value
from lab.manifest.workloads import Object, get_mapping
from lab.rules.cgroups import CPU_MAX, LINEAR, LOG_QUADRATIC, OOM, WEIGHT, Files, WeightFormula
from lab.rules.defaults import parse_resource_list, read_pod
from lab.rules.expected import NodeRules, compute_expected
from lab.rules.pods import CRITICAL_PRIORITY, compute_eviction_request
from lab.rules.ranking import RankedPod, rank_as_kubelet

T = TypeVar("T")
PROXY = "get nodes/proxy"
KUBELET_PARTS = "actual weights and limits, CPU throttling, working set and eviction order"
MIRROR = "kubernetes.io/config.mirror"
HEAVY_THROTTLING = 0.25
"""The share of throttled periods at which the CPUThrottlingHigh alert of kubernetes-mixin fires."""
MIN_PERIODS = 50
"""Five seconds of activity. Almost every container is throttled while it starts."""
SAME_TIME_S = 30


@dataclass(frozen=True, slots=True)
class OomKill:
    """An OOM kill in a container's status."""

    container: str
    time: str | None
    restarts: int


@dataclass(frozen=True, slots=True)
class Gap:
    """A missing part of the report. ``permission`` is set if the request was forbidden."""

    what: str
    reason: str
    permission: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """The cgroup of a running container, or of the pod if ``container`` is None."""

    container: str | None
    computed: Files
    actual: Files
    throttling: Throttling | None
    working_set_bytes: int | None


@dataclass(slots=True, kw_only=True)
class LiveReport:
    """A pod on its node. The field names are the JSON keys."""

    node: NodeInfo | None = None
    last_oom_kill: OomKill | None
    system_ooms: list[str] | None = None
    """When the node ran out of memory. Read only for a pod with an OOM kill."""
    cgroups: list[Comparison] = field(default_factory=list)
    weight_formula: str | None = None
    is_critical: bool
    eviction_position: int | None = None
    eviction_order: list[Candidate] | None = None
    missing: list[Gap] = field(default_factory=list)


def inspect_pod(pod: Object, reader: ClusterReader) -> LiveReport:
    """Report on a stored pod. ``reader`` must cover all namespaces."""
    report = LiveReport(last_oom_kill=find_last_oom_kill(pod), is_critical=is_critical(pod))

    def fetch(what: str, permission: str, request: Callable[[], T]) -> T | None:
        try:
            return request()
        except (KubectlError, ParseError) as error:
            report.missing.append(Gap(what, str(error), permission if "(Forbidden)" in str(error) else None))
            return None

    node = pod["spec"].get("nodeName")
    if node:
        report.node = fetch("the node's size and version", "get nodes", lambda: reader.get_node(node))
    incidents = read_incidents(pod, pod["status"])
    if node and any(incident.kind is Kind.OOM_KILL for incident in incidents):
        what = "whether the node ran out of memory"
        report.system_ooms = fetch(what, "list events in all namespaces", lambda: reader.list_system_ooms(node))
    if not node or pod["status"].get("phase") in ("Succeeded", "Failed"):
        report.missing.append(Gap(KUBELET_PARTS, "the pod has terminated" if node else "the pod is not scheduled"))
        return report
    usage = fetch(KUBELET_PARTS, PROXY, lambda: parse_working_sets(reader.query_kubelet(node, "stats/summary")))
    if usage is None:
        return report

    what = "actual weights and limits, and CPU throttling"
    cgroups = fetch(what, PROXY, lambda: parse_cgroups(reader.query_kubelet(node, "metrics/cadvisor")))
    version = report.node.version if report.node else fetch("cgroups", "get /version", reader.get_version)
    if version:
        by_formula = {
            formula.name: list(
                _compare(pod, parse_minor(version), formula, cgroups or {}, usage.get(get_node_uid(pod), {}))
            )
            for formula in (LOG_QUADRATIC, LINEAR)
        }
        matches = {
            name: sum(row.actual[WEIGHT] == row.computed[WEIGHT] for row in rows) for name, rows in by_formula.items()
        }
        best = max(matches, key=lambda name: matches[name])
        report.cgroups = by_formula[best]
        report.weight_formula = best if len(set(matches.values())) > 1 else None
    if cgroups is not None and any(None in row.actual.values() for row in report.cgroups):
        reason = "cAdvisor does not report them, as for a new or sandboxed container, or weights with cgroup v1"
        report.missing.append(Gap("some actual values", reason))

    report.eviction_order = fetch(
        "eviction order", "list pods in all namespaces", lambda: predict_order(reader.list_pods(node=node), usage)
    )
    positions = {(entry.namespace, entry.name): entry.position for entry in report.eviction_order or ()}
    report.eviction_position = positions.get((pod["metadata"]["namespace"], pod["metadata"]["name"]))
    return report


def add_node_evidence(incidents: Sequence[Incident], report: LiveReport, pod: str) -> list[Incident]:
    """Return a pod's incidents with what its node reports: shortages of memory and heavy throttling."""
    result = []
    for incident in incidents:
        times = [time for time in report.system_ooms or () if _is_same_time(time, incident.time)]
        if times:
            result.append(incident._replace(node_shortage=f"it has a SystemOOM event at {times[0]}"))
        else:
            result.append(incident)
    throttled = list(filter(None, (_read_throttling(entry, pod) for entry in report.cgroups)))
    # The pod's cgroup matters if its containers share a limit, or if the throttled one is not running now.
    of_containers = [incident for incident in throttled if incident.container]
    return [*result, *(of_containers or throttled)]


def _read_throttling(entry: Comparison, pod: str) -> Incident | None:
    throttling = entry.throttling
    if throttling is None or throttling.periods < MIN_PERIODS:
        return None
    share = throttling.throttled_periods / throttling.periods
    if share < HEAVY_THROTTLING:
        return None
    limit = format_value(("", CPU_MAX), entry.actual[CPU_MAX] or entry.computed[CPU_MAX])
    return Incident(
        kind=Kind.THROTTLING,
        pod=pod,
        container=entry.container,
        reason=f"{share:.1%} of {throttling.periods} periods",
        message=f"It waits at its limit of {limit}. Raise or remove the CPU limit if that makes it too slow.",
    )


def _is_same_time(first: str, second: str | None) -> bool:
    try:
        difference = datetime.fromisoformat(first) - datetime.fromisoformat(second or "")
    except (ValueError, TypeError):
        return False
    return abs(difference.total_seconds()) <= SAME_TIME_S


def find_last_oom_kill(pod: Object) -> OomKill | None:
    """Return the latest OOM kill among the current and previous states of the containers."""
    kills = [
        OomKill(name, end.get("finishedAt"), status.get("restartCount", 0))
        for name, status in index_statuses(pod).items()
        for state in ("state", "lastState")
        if (end := get_mapping(get_mapping(status, state), "terminated")).get("reason") == "OOMKilled"
    ]
    return max(kills, key=lambda kill: kill.time or "", default=None)


def _compare(
    pod: Object, minor: int, formula: WeightFormula, cgroups: Mapping[str, Cgroup], usage: Mapping[str, int]
) -> Iterator[Comparison]:
    # The node's memory affects only oom_score_adj, which the kubelet does not report.
    rules = NodeRules(kubelet_minor=minor, formula=formula, memory_bytes=1, pod_level=minor >= 34)
    spec, statuses = build_allocated_spec(pod), index_statuses(pod)
    tree = compute_expected(spec, read_pod(spec), pod["status"]["qosClass"], rules)
    levels = [("", get_node_uid(pod), tree.files)]
    for branch in tree.branches:
        status = statuses.get(branch.name, {})
        if "running" in get_mapping(status, "state"):
            levels.append((branch.name, status.get("containerID", "").rpartition("/")[2], branch.files))
    for name, identifier, files in levels:
        computed = {file: value for file, value in files.items() if file != OOM}
        cgroup = find_cgroup(cgroups, identifier) or Cgroup(dict.fromkeys(computed), None)
        yield Comparison(
            container=name or None,
            computed=computed,
            actual=cgroup.files,
            throttling=cgroup.throttling,
            working_set_bytes=usage.get(name),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """A pod in the eviction order. Pods that tie share a ``position``; the first is 1."""

    position: int = 1
    namespace: str
    name: str
    priority: int
    request_bytes: int
    working_set_bytes: int | None


def predict_order(pods: Iterable[Object], working_sets: Mapping[str, Mapping[str, int]]) -> list[Candidate]:
    """Rank the pods that can be evicted. The kubelet puts those without statistics first, by priority."""
    candidates = {
        get_node_uid(pod): Candidate(
            namespace=pod["metadata"]["namespace"],
            name=pod["metadata"]["name"],
            priority=pod["spec"].get("priority", 0),
            request_bytes=compute_eviction_request(
                read_pod(build_allocated_spec(pod)), parse_resource_list(pod["spec"], "overhead")
            ),
            working_set_bytes=working_sets.get(get_node_uid(pod), {}).get(""),
        )
        for pod in pods
        if not is_critical(pod)
    }
    measured = []
    unmeasured: dict[int, list[str]] = {}
    for uid, pod in candidates.items():
        if (usage := pod.working_set_bytes) is None:
            unmeasured.setdefault(pod.priority, []).append(uid)
        else:
            request = pod.request_bytes
            measured.append(
                RankedPod(name=uid, qos="", memory_request_bytes=request, usage_bytes=usage, priority=pod.priority)
            )
    order: list[Candidate] = []
    for group in (*(uids for _, uids in sorted(unmeasured.items())), *rank_as_kubelet(measured)):
        order += [replace(candidates[uid], position=len(order) + 1) for uid in sorted(group)]
    return order


def is_critical(pod: Object) -> bool:
    """Return whether the kubelet exempts a pod from eviction (``IsCriticalPod``)."""
    return MIRROR in get_mapping(pod["metadata"], "annotations") or pod["spec"].get("priority", 0) >= CRITICAL_PRIORITY


def get_node_uid(pod: Object) -> str:
    """Return a pod's UID on its node, which differs for the mirror of a static pod."""
    return str(get_mapping(pod["metadata"], "annotations").get(MIRROR) or pod["metadata"].get("uid"))


def index_statuses(pod: Object) -> dict[str, Object]:
    """Return the statuses of containers and init containers by name."""
    status = get_mapping(pod, "status")
    return {entry["name"]: entry for key in STATUSES.values() for entry in status.get(key) or ()}


def build_allocated_spec(pod: Object) -> Object:
    """Return the spec with the resources that the kubelet has admitted, without any pending resize."""
    spec, _ = apply_status(pod["spec"], get_mapping(pod, "status"))
    statuses = index_statuses(pod)
    for container in (entry for key in STATUSES for entry in spec.get(key, ())):
        # While a resize is in progress, the allocation is ahead of the actual resources.
        if allocated := statuses.get(container["name"], {}).get("allocatedResources"):
            container.setdefault("resources", {})["requests"] = allocated
    return spec
