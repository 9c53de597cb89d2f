"""Combine the API server's pod list, the node's cgroup files and the expected values into one snapshot."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.core.model import Raw
from lab.core.version import Version
from lab.kubernetes.node_facts import NodeFacts, parse_feature_gates, parse_node_facts
from lab.observe.inside import FILE, Inside, Sourced, observe_inside, parse_inside
from lab.observe.lines import Record, add_sources, filter_by_kind, parse_records
from lab.observe.pods import Container, ListedPod, parse_pod_list
from lab.rules import cgroups, qos
from lab.rules.cgroups import CPU_MAX, MEMORY_MAX, OOM, WEIGHT, Files
from lab.rules.defaults import parse_resource_list, read_pod
from lab.rules.expected import NodeRules, PodTree, compute_expected
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour

FILES = (WEIGHT, CPU_MAX, MEMORY_MAX, "memory.min", "memory.low", "memory.high", "memory.swap.max")
COMPARED = (WEIGHT, CPU_MAX, MEMORY_MAX)
CGROUPS = "/sys/fs/cgroup"
EXTRA_FILE_LINE = re.compile(rf"^{CGROUPS}(/.*)/([^/:]+):(.*)$")
KEYED_VALUE = re.compile(r"^([a-zA-Z_][\w.]*) (\d+)$")
DEFAULT_PERIOD = '"cpuCFSQuotaPeriod":"100ms"'
DOUBLED = re.compile(r'(cpu\.max[": ]+)(\d+) ([248])00000\b')
"""Under CPU starvation the kernel doubles a cgroup's quota and period (``cfs_period_timer: period too short, scaling
up``). The ratio is unchanged, so such values are scaled back to the period that the kubelet set."""
AdditionalFile = Sourced | dict[str, Sourced]


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedCgroup:
    """A cgroup that was read at ``source``. ``more`` holds the additional files that the experiment requests."""

    files: Files = field(default_factory=lambda: dict.fromkeys(FILES))
    more: Mapping[str, AdditionalFile] = field(default_factory=dict)
    source: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedContainer:
    """A container, with the ``oom_score_adj`` of each process and the highest ``oom_score``."""

    name: str
    kind: str
    cgroup: ObservedCgroup
    oom_score_adjs: tuple[int, ...]
    oom_score: int | None
    oom_source: str
    expected: Files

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
    inside: Inside = field(default_factory=Inside)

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
        return None if self.path is None else self.path.split("/")[-2].removesuffix(".slice")

    @property
    def first(self) -> ObservedContainer | None:
        """The first container: ``container`` in claims."""
        return self.containers[0] if self.containers else None

    def source(self, *path: str | int) -> str:
        """Return the ``file:line`` of a field in the pod list, or an empty string."""
        return self.listed.source(*path) if self.listed else ""

    def locate_termination_message(self, name: str) -> str:
        """Return the ``file:line`` of the status with an init container's termination message, or an empty string."""
        for container in self.listed.containers if self.listed else ():
            if container.name == name and container.termination_message:
                return self.source(*container.path)
        return ""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSnapshot:
    """The lab's pods and their parent slices on one node at one point in time."""

    pods: Mapping[str, ObservedPod]
    parents: Mapping[str, ObservedCgroup]
    parents_expected: Mapping[str, int]
    behaviour: Behaviour
    container_formula: str


def detect_behaviour(raw: Raw) -> Behaviour:
    """Return the API server's QoS behaviour, from its reported version and feature gates."""
    version = Version.parse(json.loads(raw["apiserver-version.json"])["gitVersion"])
    gates = parse_feature_gates(raw["gates-apiserver.txt"])
    pod_level, fix = (qos.is_gate_enabled(gate, version.minor, gates) for gate in (qos.POD_LEVEL_GATE, qos.FIX_GATE))
    return qos.select_stored_behaviour(version.minor, pod_level, fix)


def parse_snapshot(raw: Raw, prefix: str = "") -> NodeSnapshot:
    """Parse pods and cgroups from a stage's raw output. The names of the stored files start with ``prefix``."""
    if DEFAULT_PERIOD in raw.get("configz.json", DEFAULT_PERIOD):
        raw = {**raw, **{name: DOUBLED.sub(_restore_period, raw[name]) for name in ("cgroups.jsonl", "pods.json")}}
    behaviour, facts = detect_behaviour(raw), parse_node_facts(raw["node-facts.txt"])
    node = build_node_rules(facts, parse_feature_gates(raw["gates-kubelet.txt"]))
    all_pods = parse_pod_list(raw["pods.json"], f"{prefix}pods.json")
    listed = {pod.name: pod for pod in all_pods if pod.is_measured}
    parsed = add_sources(parse_records(raw["cgroups.jsonl"], "pod-cgroups"), f"{prefix}cgroups.jsonl")
    levels, processes = filter_by_kind(parsed, "level"), filter_by_kind(parsed, "process")
    extra = _parse_extra_files(raw.get("files.txt", ""), f"{prefix}files.txt")
    inside = parse_inside(raw.get(FILE), prefix + FILE)

    def observe_pod(name: str) -> ObservedPod:
        pod, pod_levels = listed.get(name), [record for record in levels if record["pod"] == name]
        level = next((record for record in pod_levels if record["level"] == "pod"), None)
        computed = (
            compute_expected(pod.spec, read_pod(pod.spec), qos.classify(pod.spec, behaviour), node) if pod else None
        )
        pod_processes = [record for record in processes if record["pod"] == name]
        pairs = zip(pod.containers, computed.branches, strict=True) if pod and computed else ()
        return ObservedPod(
            name=name,
            listed=pod,
            path=level["path"] if level else None,
            cgroup=_parse_cgroup(level, extra),
            containers=tuple(
                _observe_container(container, branch.files, pod_levels, pod_processes, extra)
                for container, branch in pairs
            ),
            expected=computed,
            inside=observe_inside(pod, inside) if pod else Inside(),
        )

    names = dict.fromkeys([*listed, *(record["pod"] for record in parsed if record.get("pod"))])
    return NodeSnapshot(
        pods={name: observe_pod(name) for name in names},
        parents={
            record["path"].rsplit("/", 1)[1]: _parse_cgroup(record, extra)
            for record in levels
            if record["level"] == "parent"
        },
        parents_expected=_compute_parent_weights(all_pods, facts.cpus),
        behaviour=behaviour,
        container_formula=f"{node.formula.name} (runc {facts.runc})",
    )


def build_node_rules(facts: NodeFacts, gates: Mapping[str, bool]) -> NodeRules:
    """Return the properties of a node that affect the cgroup values of its pods."""
    return NodeRules(
        kubelet_minor=Version.parse(facts.kubelet).minor,
        formula=cgroups.select_weight_formula(facts.runc),
        memory_bytes=facts.memory_kib * 1024,
        pod_level=qos.is_gate_enabled(qos.POD_LEVEL_GATE, Version.parse(facts.kubelet).minor, gates),
    )


def _parse_extra_files(text: str, file: str) -> dict[str, dict[str, AdditionalFile]]:
    """Return file contents by cgroup and name."""
    lines: dict[tuple[str, str], list[Sourced]] = {}
    for number, line in enumerate(text.splitlines(), start=1):
        if match := EXTRA_FILE_LINE.match(line):
            folder, name, content = match.groups()
            lines.setdefault((folder, name.replace(".", "_")), []).append(Sourced(content, f"{file}:{number}"))
    files: dict[str, dict[str, AdditionalFile]] = {}
    for (folder, name), own_lines in lines.items():
        files.setdefault(folder, {})[name] = _parse_extra_file(own_lines)
    return files


def _parse_extra_file(lines: Sequence[Sourced]) -> AdditionalFile:
    """Return a mapping for a flat-keyed file such as ``cpu.stat``, and otherwise the last line."""
    # A single line such as `max 100000` has no keys.
    if len(lines) == 1:
        return lines[0]
    numbers = {}
    for line in lines:
        if match := KEYED_VALUE.match(str(line.value)):
            numbers[match[1].replace(".", "_")] = Sourced(int(match[2]), line.source)
    return numbers or lines[-1]


def _restore_period(match: re.Match[str]) -> str:
    return f"{match[1]}{int(match[2]) // int(match[3])} 100000"


def _parse_files(contents: Mapping[str, str | None]) -> Files:
    weight = contents.get(WEIGHT)
    return {**{name: contents.get(name) for name in FILES}, WEIGHT: None if weight is None else int(weight)}


def _parse_cgroup(record: Record | None, extra: Mapping[str, Mapping[str, Any]]) -> ObservedCgroup:
    if record is None:
        return ObservedCgroup()
    return ObservedCgroup(
        files=_parse_files(record["files"]), more=extra.get(record["path"], {}), source=record["source"]
    )


def _observe_container(
    container: Container,
    expected: Files,
    levels: Sequence[Record],
    processes: Sequence[Record],
    extra: Mapping[str, Mapping[str, Any]],
) -> ObservedContainer:
    """Collect a container's values. An init container reports them in its termination message."""
    if container.termination_message:
        reported = dict(line.split(" ", 1) for line in container.termination_message.splitlines() if " " in line)
        cgroup = ObservedCgroup(files=_parse_files(reported))
        tasks = [{"oom_score_adj": reported.get("oom_score_adj"), "oom_score": None}]
    else:
        container_id = container.status.id
        matches = (record for record in levels if container_id and container_id in record["path"])
        cgroup = _parse_cgroup(next((record for record in matches if record["level"] == "container"), None), extra)
        tasks = [task for task in processes if container_id and container_id in (task["cgroup"] or "")]
    scores = [int(task["oom_score"]) for task in tasks if task["oom_score"] is not None]
    return ObservedContainer(
        name=container.name,
        kind=container.kind,
        cgroup=cgroup,
        oom_score_adjs=tuple(int(task["oom_score_adj"]) for task in tasks if task["oom_score_adj"] is not None),
        oom_score=max(scores, default=None),
        oom_source=str(tasks[0].get("source", "")) if tasks else "",
        expected=expected,
    )


def _compute_parent_weights(listed: Iterable[ListedPod], cpus: int) -> dict[str, int]:
    """Follow ``setCPUCgroupConfig`` (``pkg/kubelet/cm/qos_container_manager_linux.go``)."""
    burstable = [pod.spec for pod in listed if pod.status.qos_class == cgroups.BURSTABLE]
    milli = sum(
        int(compute_pod_request(read_pod(spec), "cpu", parse_resource_list(spec, "overhead")) * 1000)
        for spec in burstable
    )
    return {
        "kubepods.slice": cgroups.compute_linear_weight(cgroups.milli_cpu_to_shares(cpus * 1000)),
        "kubepods-burstable.slice": cgroups.compute_linear_weight(cgroups.milli_cpu_to_shares(milli)),
        "kubepods-besteffort.slice": cgroups.compute_linear_weight(2),
    }


def compare_with_expected(pod: ObservedPod) -> Iterator[tuple[str, Any, Any]]:
    """Yield the label, measured value and expected value of each setting of a pod."""
    if pod.expected is None:
        yield pod.name, None, None
        return
    containers = {
        "container" if len(pod.containers) == 1 else f"container {item.name}": item for item in pod.containers
    }
    levels = [(title, container.cgroup, container.expected) for title, container in containers.items()]
    for title, cgroup, expected in [("pod", pod.cgroup, pod.expected.files), *levels]:
        for file in COMPARED:
            yield f"{pod.name} {title} {file.replace('.', '_')}", cgroup.files[file], expected[file]
    for title, container in containers.items():
        yield f"{pod.name} {title} {OOM}", container.oom_score_adj, container.expected[OOM]


def list_mismatches(pods: Iterable[ObservedPod]) -> list[str]:
    """Describe every measured value that differs from its expected value."""
    return [
        f"{title}: {measured}, formula gives {computed}"
        for pod in pods
        for title, measured, computed in compare_with_expected(pod)
        if measured is not None and measured != computed
    ]
