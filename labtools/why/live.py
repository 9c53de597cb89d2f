"""Report what a pod has on its node, and its eviction rank. A failed request removes only its part of the report."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from lab.core.formatting import format_percent
from lab.core.model import ParseError
from lab.core.version import parse_minor
from lab.manifest.workloads import Object, get_mapping
from lab.rules.cgroups import CPU_MAX, LINEAR, LOG_QUADRATIC, OOM, WEIGHT, Files, WeightFormula
from lab.rules.defaults import parse_resource_list, read_pod
from lab.rules.expected import NodeRules, compute_expected
from lab.rules.pods import CRITICAL_PRIORITY, compute_eviction_request
from lab.rules.ranking import RankedPod, rank_as_kubelet
from lab.rules.statuses import is_start_failure
from labtools.cluster.client import ClusterReader, KubectlError, NodeInfo
from labtools.cluster.kubelet_stats import CadvisorCgroup, Throttling, find_cgroup, parse_cgroups, parse_working_sets
from labtools.why.incidents import Incident, IncidentKind, read_incidents
from labtools.why.running import STATUSES, apply_status
from labtools.why.tree import format_value

WorkingSets = Mapping[str, Mapping[str, int]]
"""Bytes by pod UID and container name."""
PROXY = "get nodes/proxy"
KUBELET_PARTS = "actual weights and limits, CPU throttling, killed processes, working set and eviction order"
MIRROR = "kubernetes.io/config.mirror"
HEAVY_THROTTLING = 0.25
"""The share of throttled periods at which the CPUThrottlingHigh alert of kubernetes-mixin fires."""
MIN_PERIODS = 50
"""Five seconds of activity. Almost every container is throttled while it starts."""
SAME_TIME_S = 30


@dataclass(frozen=True, slots=True)
class OomKill:
    container: str
    time: str | None
    restarts: int


@dataclass(frozen=True, slots=True)
class StartEvent:
    """The kubelet's newest event about why a pod does not start."""

    reason: str
    message: str


@dataclass(frozen=True, slots=True)
class MissingPart:
    """A missing part of the report. ``permission`` is set if the request was forbidden."""

    what: str
    reason: str
    permission: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class CgroupComparison:
    """The cgroup of a running container, or of the pod if ``container`` is None."""

    container: str | None
    computed: Files
    actual: Files
    throttling: Throttling | None
    oom_events: int | None = None
    working_set_bytes: int | None


@dataclass(slots=True, kw_only=True)
class LiveReport:
    """A pod on its node. The field names are the JSON keys."""

    node: NodeInfo | None = None
    last_oom_kill: OomKill | None
    system_ooms: list[str] | None = None
    """When the node ran out of memory. Read only for a pod that runs or has an OOM kill."""
    start_failure: StartEvent | None = None
    """Read only for a pending pod whose status does not say why it waits."""
    cgroups: list[CgroupComparison] = field(default_factory=list)
    weight_formula: str | None = None
    is_critical: bool
    eviction_position: int | None = None
    eviction_order: list[Candidate] | None = None
    missing: list[MissingPart] = field(default_factory=list)

    @property
    def has_oom_counters(self) -> bool:
        """Whether containers run, and the kubelet has reported the OOM kills in each of them."""
        counters = [entry.oom_events for entry in self.cgroups if entry.container]
        return bool(counters) and None not in counters


def inspect_pod(pod: Object, reader: ClusterReader) -> LiveReport:
    """Report on a stored pod. ``reader`` must cover all namespaces."""
    report = LiveReport(last_oom_kill=find_last_oom_kill(pod), is_critical=is_critical(pod))
    node = pod["spec"].get("nodeName")
    if node:
        report.node = _fetch(report, "the node's size and version", "get nodes", lambda: reader.get_node(node))
    if node and (report.last_oom_kill or pod["status"].get("phase") == "Running"):
        report.system_ooms = _fetch(
            report,
            "whether the node ran out of memory",
            "list events in all namespaces",
            lambda: reader.list_system_ooms(node),
        )
    if not node:
        report.missing.append(MissingPart(KUBELET_PARTS, "the pod is not scheduled"))
        return report
    if pod["status"].get("phase") in ("Succeeded", "Failed"):
        report.missing.append(MissingPart(KUBELET_PARTS, "the pod has terminated"))
        return report

    incidents = read_incidents(pod, pod["status"])
    if pod["status"].get("phase") == "Pending" and all(item.kind is IncidentKind.NOT_READY for item in incidents):
        report.start_failure = _fetch(
            report, "why the pod does not start", "list events", lambda: _find_start_failure(pod, reader)
        )

    def read_usage() -> WorkingSets:
        return parse_working_sets(reader.query_kubelet(node, "stats/summary"))

    usage = _fetch(report, KUBELET_PARTS, PROXY, read_usage)
    if usage is not None:
        _add_cgroups(report, pod, reader, usage)
        _add_eviction_order(report, pod, reader, usage)
    return report


def _find_start_failure(pod: Object, reader: ClusterReader) -> StartEvent | None:
    metadata = pod["metadata"]
    for event in reversed(reader.list_warnings(metadata["namespace"], metadata["uid"])):
        if is_start_failure(str(event.get("reason"))):
            return StartEvent(event["reason"], str(event.get("message") or ""))
    return None


def _fetch[T](report: LiveReport, what: str, permission: str, request: Callable[[], T]) -> T | None:
    """Return the result of a request. If it fails, record the gap in the report and return None."""
    try:
        return request()
    except (KubectlError, ParseError) as error:
        reason = str(error)
        is_forbidden = "(Forbidden)" in reason
        report.missing.append(MissingPart(what, reason, permission if is_forbidden else None))
        return None


def _add_cgroups(report: LiveReport, pod: Object, reader: ClusterReader, usage: WorkingSets) -> None:
    def read_cgroups() -> dict[str, CadvisorCgroup]:
        return parse_cgroups(reader.query_kubelet(pod["spec"]["nodeName"], "metrics/cadvisor"))

    cgroups = _fetch(report, "actual weights and limits, CPU throttling and killed processes", PROXY, read_cgroups)
    version: str | None
    if report.node:
        version = report.node.version
    else:
        version = _fetch(report, "cgroups", "get /version", reader.get_version)
    if version:
        own_usage = usage.get(get_node_uid(pod), {})
        report.weight_formula, report.cgroups = _select_formula(pod, parse_minor(version), cgroups or {}, own_usage)
    if cgroups is not None and any(None in row.actual.values() for row in report.cgroups):
        reason = "cAdvisor does not report them, as for a new or sandboxed container, or weights with cgroup v1"
        report.missing.append(MissingPart("some actual values", reason))


def _select_formula(
    pod: Object, minor: int, cgroups: Mapping[str, CadvisorCgroup], usage: Mapping[str, int]
) -> tuple[str | None, list[CgroupComparison]]:
    """Return the name of the formula that gives more of the actual weights, None for a tie, and its comparisons."""
    quadratic = list(_compare(pod, minor, LOG_QUADRATIC, cgroups, usage))
    linear = list(_compare(pod, minor, LINEAR, cgroups, usage))
    quadratic_matches = _count_equal_weights(quadratic)
    linear_matches = _count_equal_weights(linear)
    if linear_matches > quadratic_matches:
        return LINEAR.name, linear
    if quadratic_matches > linear_matches:
        return LOG_QUADRATIC.name, quadratic
    return None, quadratic


def _count_equal_weights(rows: Iterable[CgroupComparison]) -> int:
    return sum(row.actual[WEIGHT] == row.computed[WEIGHT] for row in rows)


def _add_eviction_order(report: LiveReport, pod: Object, reader: ClusterReader, usage: WorkingSets) -> None:
    def rank_pods() -> list[Candidate]:
        return predict_order(reader.list_pods(node=pod["spec"]["nodeName"]), usage)

    report.eviction_order = _fetch(report, "eviction order", "list pods in all namespaces", rank_pods)
    positions = {(entry.namespace, entry.name): entry.position for entry in report.eviction_order or ()}
    metadata = pod["metadata"]
    report.eviction_position = positions.get((metadata["namespace"], metadata["name"]))


def add_node_evidence(incidents: Sequence[Incident], report: LiveReport, pod: str) -> list[Incident]:
    """Return a pod's incidents with what its node reports: killed processes, shortages, throttling, failed starts."""
    result = []
    for incident in incidents:
        times = [time for time in report.system_ooms or () if _is_same_time(time, incident.time)]
        if times:
            result.append(incident._replace(node_shortage=f"it has a SystemOOM event at {times[0]}"))
        else:
            result.append(incident)
    if failure := report.start_failure:
        result.append(
            Incident(kind=IncidentKind.START_FAILURE, pod=pod, reason=failure.reason, message=failure.message)
        )
    for entry in report.cgroups:
        if entry.container and entry.oom_events:
            result.append(
                Incident(kind=IncidentKind.OOM_KILL, pod=pod, container=entry.container, oom_events=entry.oom_events)
            )
    throttled = []
    for entry in report.cgroups:
        if throttling := _read_throttling(entry, pod):
            throttled.append(throttling)
    # The pod's cgroup matters if its containers share a limit, or if the throttled one is not running now.
    of_containers = [incident for incident in throttled if incident.container]
    result += of_containers or throttled
    return result


def _read_throttling(entry: CgroupComparison, pod: str) -> Incident | None:
    throttling = entry.throttling
    if throttling is None or throttling.periods < MIN_PERIODS:
        return None
    share = throttling.throttled_periods / throttling.periods
    if share < HEAVY_THROTTLING:
        return None
    limit = format_value(CPU_MAX, entry.actual[CPU_MAX] or entry.computed[CPU_MAX])
    return Incident(
        kind=IncidentKind.THROTTLING,
        pod=pod,
        container=entry.container,
        reason=f"{format_percent(share)} of {throttling.periods} periods",
        message=f"It waits at its limit of {limit}. Raise or remove the CPU limit if that makes it too slow.",
    )


def _is_same_time(first: str, second: str | None) -> bool:
    try:
        difference = datetime.fromisoformat(first) - datetime.fromisoformat(second or "")
    except ValueError, TypeError:
        return False
    return abs(difference.total_seconds()) <= SAME_TIME_S


def find_last_oom_kill(pod: Object) -> OomKill | None:
    """Return the latest OOM kill among the current and previous states of the containers."""
    kills = []
    for incident in read_incidents(pod, get_mapping(pod, "status")):
        if incident.kind is IncidentKind.OOM_KILL:
            kills.append(OomKill(str(incident.container), incident.time, incident.restarts or 0))
    return max(kills, key=lambda kill: kill.time or "", default=None)


def _compare(
    pod: Object, minor: int, formula: WeightFormula, cgroups: Mapping[str, CadvisorCgroup], usage: Mapping[str, int]
) -> Iterator[CgroupComparison]:
    # The node's memory affects only oom_score_adj, which the kubelet does not report.
    rules = NodeRules(kubelet_minor=minor, formula=formula, memory_bytes=1, pod_level=minor >= 34)
    spec = build_allocated_spec(pod)
    statuses = index_statuses(pod)
    tree = compute_expected(spec, read_pod(spec), pod["status"]["qosClass"], rules)
    levels = [("", get_node_uid(pod), tree.files)]
    for branch in tree.branches:
        status = statuses.get(branch.name, {})
        if "running" in get_mapping(status, "state"):
            _, _, container_id = status.get("containerID", "").rpartition("/")
            levels.append((branch.name, container_id, branch.files))
    for name, identifier, files in levels:
        computed = {file: value for file, value in files.items() if file != OOM}
        cgroup = find_cgroup(cgroups, identifier) or CadvisorCgroup(dict.fromkeys(computed), None)
        yield CgroupComparison(
            container=name or None,
            computed=computed,
            actual=cgroup.files,
            throttling=cgroup.throttling,
            oom_events=cgroup.oom_events,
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


def predict_order(pods: Iterable[Object], working_sets: WorkingSets) -> list[Candidate]:
    """Rank the pods that can be evicted. The kubelet puts those without statistics first, by priority.

    During a resize, the request that counts is the one that the kubelet has allocated.
    """
    candidates = {}
    for pod in pods:
        if not is_critical(pod):
            candidates[get_node_uid(pod)] = _build_candidate(pod, working_sets)
    order: list[Candidate] = []
    for uids in _rank(candidates):
        position = len(order) + 1
        order += [replace(candidates[uid], position=position) for uid in sorted(uids)]
    return order


def _build_candidate(pod: Object, working_sets: WorkingSets) -> Candidate:
    resources = read_pod(build_allocated_spec(pod))
    overhead = parse_resource_list(pod["spec"], "overhead")
    usage = working_sets.get(get_node_uid(pod), {})
    return Candidate(
        namespace=pod["metadata"]["namespace"],
        name=pod["metadata"]["name"],
        priority=pod["spec"].get("priority", 0),
        request_bytes=compute_eviction_request(resources, overhead),
        working_set_bytes=usage.get(""),
    )


def _rank(candidates: Mapping[str, Candidate]) -> Iterator[Iterable[str]]:
    """Yield the UIDs in the order of eviction, those that tie together."""
    measured = []
    unmeasured: dict[int, list[str]] = {}
    for uid, candidate in candidates.items():
        if candidate.working_set_bytes is None:
            unmeasured.setdefault(candidate.priority, []).append(uid)
            continue
        ranked = RankedPod(
            name=uid,
            qos="",
            memory_request_bytes=candidate.request_bytes,
            usage_bytes=candidate.working_set_bytes,
            priority=candidate.priority,
        )
        measured.append(ranked)
    for priority in sorted(unmeasured):
        yield unmeasured[priority]
    yield from rank_as_kubelet(measured)


def is_critical(pod: Object) -> bool:
    """Return whether the kubelet exempts a pod from eviction (``IsCriticalPod``)."""
    is_mirror = MIRROR in get_mapping(pod["metadata"], "annotations")
    return is_mirror or pod["spec"].get("priority", 0) >= CRITICAL_PRIORITY


def get_node_uid(pod: Object) -> str:
    """Return a pod's UID on its node, which differs for the mirror of a static pod."""
    annotations = get_mapping(pod["metadata"], "annotations")
    return str(annotations.get(MIRROR) or pod["metadata"].get("uid"))


def index_statuses(pod: Object) -> dict[str, Object]:
    status = get_mapping(pod, "status")
    by_name = {}
    for key in STATUSES.values():
        for entry in status.get(key) or ():
            by_name[entry["name"]] = entry
    return by_name


def build_allocated_spec(pod: Object) -> Object:
    """Return the spec with the resources that the kubelet has admitted, without any pending resize."""
    spec, _ = apply_status(pod["spec"], get_mapping(pod, "status"))
    statuses = index_statuses(pod)
    for key in STATUSES:
        for container in spec.get(key, ()):
            status = statuses.get(container["name"], {})
            # While a resize is in progress, the allocation is ahead of the actual resources.
            if allocated := status.get("allocatedResources"):
                container.setdefault("resources", {})["requests"] = allocated
    return spec
