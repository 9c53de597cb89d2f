"""Combine the API server's pod list, the node's cgroup files and the expected values into one snapshot."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.core.model import JSON, Raw
from lab.core.old_rules import OldRule
from lab.core.partial_text import UnknownPart
from lab.core.version import Version
from lab.kubernetes.node_facts import NodeFacts, parse_feature_gates, parse_node_facts
from lab.parsers.cgroup_files import CgroupFile, parse_cgroup_files
from lab.parsers.inside import INSIDE_FILE, Sourced, parse_inside, read_variables, read_volumes, read_write
from lab.parsers.lines import Record, add_sources, filter_by_kind, parse_records
from lab.parsers.pods import Container, ListedPod, parse_pod_list
from lab.parsers.raw_lines import RawLine
from lab.rules import cgroups, qos
from lab.rules.cgroups import CPU_MAX, MEMORY_MAX, OOM, WEIGHT, Files
from lab.rules.defaults import parse_resource_list, read_pod
from lab.rules.expected import NodeRules, PodTree, compute_expected
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour
from lab.rules.quantities import parse_quantity

FILES = tuple(cgroups.UNITS)
COMPARED = (WEIGHT, CPU_MAX, MEMORY_MAX)
QUOTA = re.compile(r'(cpu\.max[": ]+)(\d+) (\d+)\b')
DOUBLINGS = (2, 4, 8)
"""Under CPU starvation the kernel doubles a cgroup's quota and period (``cfs_period_timer: period too short, scaling
up``). The ratio is unchanged, so such values are scaled back to the period that the kubelet set."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedCgroup:
    """A cgroup that was read at ``source``. ``more`` holds the additional files that the experiment requests."""

    files: Files = field(default_factory=lambda: dict.fromkeys(FILES))
    more: Mapping[str, CgroupFile] = field(default_factory=dict)
    source: RawLine = ""
    usage_doubt: UnknownPart | None = None
    """Why the files that show its usage are unknown."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedContainer:
    """A container, with the ``oom_score_adj`` of each process and the highest ``oom_score``."""

    name: str
    kind: str
    cgroup: ObservedCgroup
    oom_score_adjs: tuple[int, ...]
    oom_score: int | None
    oom_source: RawLine
    expected: Files
    env: dict[str, Sourced]
    write: Sourced | None
    """None unless its load writes."""
    is_alone: bool

    @property
    def title(self) -> str:
        """The start of its quantities, which omits the name of a pod's only container."""
        return "container" if self.is_alone else f"container {self.name}"

    @property
    def oom_score_adj(self) -> int | None:
        """The value shared by all processes, or None if they differ."""
        return self.oom_score_adjs[0] if len(set(self.oom_score_adjs)) == 1 else None


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedPod:
    """A pod. ``listed`` is None if the API server does not list it; ``path`` is None if it has no cgroup."""

    name: str
    listed: ListedPod | None
    path: str | None
    cgroup: ObservedCgroup
    containers: tuple[ObservedContainer, ...]
    expected: PodTree | None
    volumes: Mapping[str, Mapping[str, Sourced]] = field(default_factory=dict)

    @property
    def status_class(self) -> str | None:
        """The QoS class that the API server stored."""
        return self.listed.status.qos_class if self.listed else None

    @property
    def cgroup_class(self) -> str | None:
        """The QoS class whose slice the pod's cgroup is in."""
        return None if self.path is None else cgroups.parse_qos_from_path(self.path)

    @property
    def slice(self) -> str | None:
        """The parent slice, such as ``kubepods-burstable``; ``kubepods`` for a Guaranteed pod."""
        if self.path is None:
            return None
        parent = self.path.split("/")[-2]
        return parent.removesuffix(".slice")

    @property
    def first(self) -> ObservedContainer | None:
        """The first container: ``container`` in claims."""
        return self.containers[0] if self.containers else None

    def source(self, *path: str | int) -> RawLine:
        """Return the ``file:line`` of a field in the pod list, or an empty string."""
        return self.listed.source(*path) if self.listed else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSnapshot:
    """The lab's pods and their parent slices on one node at one point in time."""

    pods: Mapping[str, ObservedPod]
    parents: Mapping[str, ObservedCgroup]
    parents_expected: Mapping[str, int]
    behaviour: Behaviour
    container_formula: cgroups.WeightFormula
    runc_version: str
    has_reserved_memory: bool = False


def detect_behaviour(raw: Raw) -> Behaviour:
    """Return the API server's QoS behaviour, from its reported version and feature gates."""
    version = Version.parse(json.loads(raw["apiserver-version.json"])["gitVersion"])
    gates = parse_feature_gates(raw["gates-apiserver.txt"])
    pod_level = qos.is_gate_enabled(qos.POD_LEVEL_GATE, version.minor, gates)
    fix = qos.is_gate_enabled(qos.FIX_GATE, version.minor, gates)
    return qos.select_stored_behaviour(version.minor, pod_level, fix)


def parse_snapshot(raw: Raw, prefix: str = "", usage_doubt: UnknownPart | None = None) -> NodeSnapshot:
    """Parse pods and cgroups from a stage's raw output. The names of the stored files start with ``prefix``."""
    behaviour = detect_behaviour(raw)
    facts = parse_node_facts(raw["node-facts.txt"])
    config = json.loads(raw.get("configz.json", "{}")).get("kubeletconfig", {})
    node = build_node_rules(facts, parse_feature_gates(raw["gates-kubelet.txt"]), config)
    raw = _restore_periods(raw, node.quota_period_us)
    all_pods = parse_pod_list(raw["pods.json"], f"{prefix}pods.json", counts_as_written=OldRule.WRITTEN_RESTARTS in raw)
    records = parse_records(raw["cgroups.jsonl"], "pod-cgroups")
    records = add_sources(records, f"{prefix}cgroups.jsonl")
    extra = parse_cgroup_files(raw.get("files.txt", ""), f"{prefix}files.txt")
    for level in filter_by_kind(records, "level"):
        level["more"] = extra.get(level["path"], {})
        level["usage_doubt"] = usage_doubt
    inside = parse_inside(raw.get(INSIDE_FILE), prefix + INSIDE_FILE)

    listed = {pod.name: pod for pod in all_pods if pod.is_measured}
    names_on_node = [record["pod"] for record in records if record.get("pod")]
    pods = {}
    for name in [*listed, *names_on_node]:
        if name not in pods:
            pods[name] = _observe_pod(name, listed.get(name), records, inside, behaviour, node)
    return NodeSnapshot(
        pods=pods,
        parents=_observe_parents(records),
        parents_expected=_compute_parent_weights(all_pods, facts.cpus * 1000 - _compute_reserved_milli(config)),
        behaviour=behaviour,
        container_formula=node.formula,
        runc_version=facts.runc,
        has_reserved_memory=any("memory" in config.get(key, ()) for key in ("kubeReserved", "systemReserved")),
    )


def _observe_pod(
    name: str,
    pod: ListedPod | None,
    records: Sequence[Record],
    inside: Sequence[Record],
    behaviour: Behaviour,
    node: NodeRules,
) -> ObservedPod:
    levels = [record for record in filter_by_kind(records, "level") if record["pod"] == name]
    processes = [record for record in filter_by_kind(records, "process") if record["pod"] == name]
    level = next((record for record in levels if record["level"] == "pod"), None)
    path = level["path"] if level else None
    cgroup = _parse_cgroup(level)
    if pod is None:
        return ObservedPod(name=name, listed=None, path=path, cgroup=cgroup, containers=(), expected=None)

    expected = compute_expected(pod.spec, read_pod(pod.spec), qos.classify(pod.spec, behaviour), node)
    containers = []
    for container, branch in zip(pod.containers, expected.branches, strict=True):
        containers.append(_observe_container(pod, container, branch.files, levels, processes, inside))
    return ObservedPod(
        name=name,
        listed=pod,
        path=path,
        cgroup=cgroup,
        containers=tuple(containers),
        expected=expected,
        volumes=read_volumes(pod, inside),
    )


def _observe_parents(records: Sequence[Record]) -> dict[str, ObservedCgroup]:
    parents = {}
    for record in filter_by_kind(records, "level"):
        if record["level"] == "parent":
            name = record["path"].rsplit("/", 1)[1]
            parents[name] = _parse_cgroup(record)
    return parents


def build_node_rules(facts: NodeFacts, gates: Mapping[str, bool], config: JSON | None = None) -> NodeRules:
    """Return the properties of a node that affect the cgroup values of its pods. ``config`` is the kubelet's."""
    config = config or {}
    minor = Version.parse(facts.kubelet).minor
    has_exclusive_cpus = config.get("cpuManagerPolicy") == "static"
    return NodeRules(
        kubelet_minor=minor,
        formula=cgroups.select_weight_formula(facts.runc),
        memory_bytes=facts.memory_kib * 1024,
        pod_level=qos.is_gate_enabled(qos.POD_LEVEL_GATE, minor, gates),
        enforces_cpu_limits=config.get("cpuCFSQuota", True),
        quota_period_us=_parse_period_us(config.get("cpuCFSQuotaPeriod", "100ms")),
        exempts_exclusive_cpus=has_exclusive_cpus and gates.get("DisableCPUQuotaWithExclusiveCPUs", minor >= 33),
        pod_level_managers=gates.get("PodLevelResourceManagers", False),
    )


def _parse_period_us(period: str) -> int:
    """Parse a duration from ``1ms`` to ``1s``, which is the range that the kubelet accepts."""
    seconds = parse_quantity(period.removesuffix("s"))
    return int(seconds * 1_000_000)


def _compute_reserved_milli(config: JSON) -> int:
    """Return the millicores that the kubelet withholds from ``kubepods`` (``enforceNodeAllocatableCgroups``)."""
    if "pods" not in config.get("enforceNodeAllocatable", ()):
        return 0
    return sum_reserved_milli(config)


def sum_reserved_milli(config: Mapping[str, Any]) -> int:
    """Return the millicores that a kubelet configuration takes from the node's allocatable CPU."""
    if cpu_list := config.get("reservedSystemCPUs"):
        return _count_cpus(cpu_list) * 1000
    reserved = [config.get(key, {}).get("cpu", "0") for key in ("kubeReserved", "systemReserved")]
    return sum(int(parse_quantity(cpus) * 1000) for cpus in reserved)


def _count_cpus(cpu_list: str) -> int:
    """Count the CPUs of a list such as ``0,2-3``."""
    cpus: set[int] = set()
    for part in cpu_list.split(","):
        first, _, last = part.partition("-")
        cpus.update(range(int(first), int(last or first) + 1))
    return len(cpus)


def _restore_periods(raw: Raw, period_us: int) -> Raw:
    """Undo the kernel's doubling of the kubelet's period."""
    factors = {period_us * factor: factor for factor in DOUBLINGS}
    # A cgroup also has the default period if the kubelet's setting was ignored, which must stay visible.
    factors.pop(cgroups.QUOTA_PERIOD_US, None)

    def restore(match: re.Match[str]) -> str:
        label, quota, period = match.groups()
        factor = factors.get(int(period), 1)
        return f"{label}{int(quota) // factor} {int(period) // factor}"

    restored = dict(raw)
    for name in ("cgroups.jsonl", "pods.json"):
        restored[name] = QUOTA.sub(restore, raw[name])
    return restored


def _parse_files(contents: Mapping[str, str | None]) -> Files:
    files: dict[str, Any] = {name: contents.get(name) for name in FILES}
    if files[WEIGHT] is not None:
        files[WEIGHT] = int(files[WEIGHT])
    return files


def _parse_cgroup(record: Record | None) -> ObservedCgroup:
    if record is None:
        return ObservedCgroup()
    return ObservedCgroup(
        files=_parse_files(record["files"]),
        more=record["more"],
        source=record["source"],
        usage_doubt=record["usage_doubt"],
    )


def _observe_container(
    pod: ListedPod,
    container: Container,
    expected: Files,
    levels: Sequence[Record],
    processes: Sequence[Record],
    inside: Sequence[Record],
) -> ObservedContainer:
    """Collect a container's values. An init container reports them in its termination message."""
    container_id = container.status.id
    if container.termination_message:
        lines = container.termination_message.splitlines()
        reported = dict(line.split(" ", 1) for line in lines if " " in line)
        cgroup = ObservedCgroup(files=_parse_files(reported), source=pod.source(*container.path))
        tasks: list[Record] = [
            {"oom_score_adj": reported.get("oom_score_adj"), "oom_score": None, "source": cgroup.source}
        ]
    elif container_id:
        cgroup = _parse_cgroup(_find_container_level(container_id, levels))
        tasks = [task for task in processes if container_id in (task["cgroup"] or "")]
    else:
        cgroup = ObservedCgroup()
        tasks = []
    scores = _list_numbers(tasks, "oom_score")
    return ObservedContainer(
        name=container.name,
        kind=container.kind,
        cgroup=cgroup,
        oom_score_adjs=tuple(_list_numbers(tasks, "oom_score_adj")),
        oom_score=max(scores, default=None),
        oom_source=tasks[0]["source"] if tasks else "",
        expected=expected,
        env=read_variables(pod, container, inside),
        write=read_write(pod, container, inside),
        is_alone=len(pod.containers) == 1,
    )


def _find_container_level(container_id: str, levels: Sequence[Record]) -> Record | None:
    for record in levels:
        if container_id in record["path"] and record["level"] == "container":
            return record
    return None


def _list_numbers(tasks: Sequence[Record], key: str) -> list[int]:
    return [int(task[key]) for task in tasks if task[key] is not None]


def _compute_parent_weights(listed: Iterable[ListedPod], allocatable_milli: int) -> dict[str, int]:
    """Follow ``setCPUCgroupConfig`` (``pkg/kubelet/cm/qos_container_manager_linux.go``)."""
    burstable_milli = 0
    for pod in listed:
        is_active = "nodeName" in pod.spec and not pod.status.is_finished
        if is_active and pod.status.qos_class == cgroups.BURSTABLE:
            resources = read_pod(pod.spec)
            overhead = parse_resource_list(pod.spec, "overhead")
            burstable_milli += int(compute_pod_request(resources, "cpu", overhead) * 1000)
    shares = {
        "kubepods.slice": cgroups.milli_cpu_to_shares(allocatable_milli),
        "kubepods-burstable.slice": cgroups.milli_cpu_to_shares(burstable_milli),
        "kubepods-besteffort.slice": 2,
    }
    return {name: cgroups.compute_linear_weight(value) for name, value in shares.items()}


def compare_with_expected(pod: ObservedPod) -> Iterator[tuple[str, Any, Any]]:
    """Yield the label, measured value and expected value of each setting of a pod."""
    if pod.expected is None:
        yield pod.name, None, None
        return
    containers = {f"{pod.name} {container.title}": container for container in pod.containers}
    yield from _compare_files(f"{pod.name} pod", pod.cgroup, pod.expected.files)
    for title, container in containers.items():
        yield from _compare_files(title, container.cgroup, container.expected)
    for title, container in containers.items():
        yield f"{title} {OOM}", container.oom_score_adj, container.expected[OOM]


def _compare_files(title: str, cgroup: ObservedCgroup, expected: Files) -> Iterator[tuple[str, Any, Any]]:
    for file in COMPARED:
        name = file.replace(".", "_")
        yield f"{title} {name}", cgroup.files[file], expected[file]


def list_mismatches(pods: Iterable[ObservedPod]) -> list[str]:
    """Describe every measured value that differs from its expected value."""
    mismatches = []
    for pod in pods:
        for title, measured, computed in compare_with_expected(pod):
            if measured is not None and not _agree(measured, computed):
                mismatches.append(f"{title}: {measured}, formula gives {computed}")
    return mismatches


def _agree(measured: object, computed: object) -> bool:
    """Compare two values. Without a quota, the period in ``cpu.max`` has no effect."""
    return measured == computed or all(str(value).startswith("max ") for value in (measured, computed))
