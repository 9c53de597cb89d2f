"""Pods as a node shows them: what the API server lists, what the kernel holds, and what the formulas give.

One record for every stage that looks at pods, and for `lab try`. Pure.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from lab.core.model import Raw
from lab.core.version import Version
from lab.kubernetes.node_facts import NodeFacts, feature_gates, parse_node_facts
from lab.observe.lines import Record, of_kind, records
from lab.observe.pods import Container, ListedPod, listed_pods
from lab.rules import cgroups, qos
from lab.rules.defaults import amounts, read_pod
from lab.rules.expected import ContainerValues, NodeRules, PodValues, expected
from lab.rules.pods import CgroupNumbers, pod_request
from lab.rules.qos import Behaviour

FILES = ("cpu.weight", "cpu.max", "memory.max", "memory.min", "memory.low", "memory.high", "memory.swap.max")
COMPARED = ("cpu_weight", "cpu_max", "memory_max")
CGROUPS = "/sys/fs/cgroup"
MORE = re.compile(rf"^{CGROUPS}(/.*)/([^/:]+):(.*)$", re.MULTILINE)
NAMED = re.compile(r"^([a-zA-Z_][\w.]*) (\d+)$", re.MULTILINE)
DEFAULT_PERIOD = '"cpuCFSQuotaPeriod":"100ms"'
DOUBLED = re.compile(r'(cpu\.max[": ]+)(\d+) ([248])00000\b')
"""On a starved node the kernel doubles quota and period of a cgroup whose timer comes too late (``cfs_period_timer:
period too short, scaling up`` in its log). The share stays, and is read as the kubelet wrote it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Files:
    """What one cgroup holds; None for a file that was not read. ``more``: other files that the experiment asked for."""

    cpu_weight: int | None = None
    cpu_max: str | None = None
    memory_max: str | None = None
    memory_min: str | None = None
    memory_low: str | None = None
    memory_high: str | None = None
    memory_swap_max: str | None = None
    more: Mapping[str, Any] = field(default_factory=dict)
    source: str = ""

    @classmethod
    def of(cls, texts: Mapping[str, str | None], *, line: int | None, more: Mapping[str, Any] = {}) -> Files:
        """From the files' texts by name."""
        known: dict[str, Any] = {name.replace(".", "_"): texts.get(name) for name in FILES}
        weight = known.pop("cpu_weight")
        source = "" if line is None else f"cgroups.jsonl:{line}"
        return cls(cpu_weight=None if weight is None else int(weight), more=more, source=source, **known)

    def view(self) -> dict[str, Any]:
        """The names that claims use: files with ``_`` for ``.``."""
        values = asdict(self)
        return {key: values[key] for key in values if key not in ("more", "source")} | dict(self.more)


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainerSeen:
    """One container. ``adjusts``: ``oom_score_adj`` of each of its processes; ``oom_score``: the highest of them."""

    name: str
    kind: str
    files: Files
    adjusts: tuple[int, ...]
    oom_score: int | None
    oom_source: str
    expected: ContainerValues

    @property
    def oom_score_adj(self) -> int | None:
        """One value only when all processes agree."""
        return self.adjusts[0] if len(set(self.adjusts)) == 1 else None

    def view(self) -> dict[str, Any]:
        """The names that claims use."""
        return {
            "kind": self.kind,
            **self.files.view(),
            **self.oom_view(),
            "expected": {**_view(self.expected.cgroup), "oom_score_adj": self.expected.oom_score_adj},
        }

    def oom_view(self) -> dict[str, Any]:
        """The part about the kernel's killer."""
        return {
            "oom_score_adj_all": list(self.adjusts),
            "oom_score_adj": self.oom_score_adj,
            "oom_score": self.oom_score,
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class PodSeen:
    """One pod. ``listed`` is None for one that only the kernel had, ``path`` (its cgroup) for one that it had not."""

    name: str
    listed: ListedPod | None
    path: str | None
    files: Files
    containers: tuple[ContainerSeen, ...]
    expected: PodValues | None

    @property
    def status_class(self) -> str | None:
        """The QoS class that the API server stored."""
        return self.listed.status_class if self.listed else None

    @property
    def cgroup_class(self) -> str | None:
        """The QoS class whose slice the pod's cgroup is in."""
        return None if self.path is None else cgroups.qos_from_path(self.path)

    @property
    def slice(self) -> str | None:
        """``kubepods-burstable``; a Guaranteed pod is in ``kubepods`` itself."""
        return None if self.path is None else self.path.split("/")[-2].removesuffix(".slice")

    @property
    def first(self) -> ContainerSeen | None:
        """The first container: ``container`` in claims."""
        return self.containers[0] if self.containers else None

    def source(self, *path: str | int) -> str:
        """Where a part of it stands in the pod list; empty when it is not there."""
        return self.listed.source(*path) if self.listed else ""

    def said_source(self, container: str) -> str:
        """Where the pod list has what an init container said of itself; empty for any other."""
        for each in self.listed.containers if self.listed else ():
            if each.name == container and each.said:
                return self.source("status", "initContainerStatuses", each.position)
        return ""

    def view(self) -> dict[str, Any]:
        """The names that claims use."""
        first, wanted = self.first, self.expected
        return {
            "stored": self.listed.stored if self.listed else None,
            "status_class": self.status_class,
            "cgroup_class": self.cgroup_class,
            "cgroup_path": self.path,
            "expected_class": wanted.qos if wanted else None,
            "class": self.status_class,
            "path": self.path,
            "pod": self.files.view(),
            "container": first.files.view() if first else Files().view(),
            **(first.oom_view() if first else {"oom_score_adj_all": [], "oom_score_adj": None, "oom_score": None}),
            "expected": None
            if wanted is None
            else {
                "class": wanted.qos,
                "pod": _view(wanted.cgroup),
                "container": _view(wanted.containers[0].cgroup),
                "oom_score_adj": wanted.containers[0].oom_score_adj,
            },
            "containers": {container.name: container.view() for container in self.containers},
        }


POD_NAMES = frozenset(PodSeen(name="", listed=None, path=None, files=Files(), containers=(), expected=None).view())
CONTAINER_NAMES = frozenset({*Files().view(), "kind", "oom_score_adj_all", "oom_score_adj", "oom_score", "expected"})
"""What claims may ask a pod and a container for."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSeen:
    """The lab's pods on one node at one moment, and the slices above them."""

    pods: Mapping[str, PodSeen]
    parents: Mapping[str, Files]
    parents_expected: Mapping[str, int]
    behaviour: Behaviour
    container_formula: str


def _view(numbers: CgroupNumbers) -> dict[str, Any]:
    return {"cpu_weight": numbers.weight, "cpu_max": numbers.cpu_max, "memory_max": numbers.memory_max}


def behaviour_on(raw: Raw) -> Behaviour:
    """How this node's API server classifies pods, from what it said of itself: a stored class is the API server's."""
    version = Version.parse(json.loads(raw["apiserver-version.json"])["gitVersion"])
    gates = feature_gates(raw["gates-apiserver.txt"])
    pod_level, fix = (qos.is_on(gate, version.minor, gates) for gate in (qos.POD_LEVEL_GATE, qos.FIX_GATE))
    return qos.behaviour_for(version.minor, pod_level, fix)


def see(raw: Raw) -> NodeSeen:
    """Read pods and cgroups from the texts that every stage about pods collects."""
    if DEFAULT_PERIOD in raw.get("configz.json", DEFAULT_PERIOD):
        raw = {**raw, **{name: DOUBLED.sub(_as_written, raw[name]) for name in ("cgroups.jsonl", "pods.json")}}
    behaviour, facts = behaviour_on(raw), parse_node_facts(raw["node-facts.txt"])
    node = node_rules(facts, feature_gates(raw["gates-kubelet.txt"]))
    everywhere = listed_pods(raw["pods.json"])
    # `lab try` takes a namespace for each set of LimitRanges and quotas.
    listed = {pod.name: pod for pod in everywhere if pod.namespace == "lab" or pod.namespace.startswith("lab-try-")}
    found = records(raw["cgroups.jsonl"], "pod-cgroups")
    levels, processes = of_kind(found, "level"), of_kind(found, "process")
    more = _more(raw.get("files.txt", ""))

    def pod_seen(name: str) -> PodSeen:
        pod, mine = listed.get(name), [record for record in levels if record["pod"] == name]
        level = next((record for record in mine if record["level"] == "pod"), None)
        wanted = None if pod is None else _expected(pod, behaviour, node)
        own = [record for record in processes if record["pod"] == name]
        return PodSeen(
            name=name,
            listed=pod,
            path=level["path"] if level else None,
            files=_files(level, more),
            containers=tuple(
                _container(container, values, mine, own, more)
                for container, values in (zip(pod.containers, wanted.containers, strict=True) if pod and wanted else ())
            ),
            expected=wanted,
        )

    return NodeSeen(
        pods={
            name: pod_seen(name)
            for name in dict.fromkeys([*listed, *(record["pod"] for record in levels if record["pod"])])
        },
        parents={
            record["path"].rsplit("/", 1)[1]: _files(record, more) for record in levels if record["level"] == "parent"
        },
        parents_expected=_expected_parents(everywhere, facts.cpus),
        behaviour=behaviour,
        container_formula=f"{node.formula.name} (runc {facts.runc})",
    )


def node_rules(facts: NodeFacts, gates: Mapping[str, bool]) -> NodeRules:
    """What of a node decides the values of its pods."""
    return NodeRules(
        kubelet_minor=Version.parse(facts.kubelet).minor,
        formula=cgroups.container_weight_formula(facts.runc),
        memory_bytes=facts.memory_kib * 1024,
        pod_level=qos.is_on(qos.POD_LEVEL_GATE, Version.parse(facts.kubelet).minor, gates),
    )


def _more(text: str) -> dict[str, dict[str, Any]]:
    """Folder to name and content of other files: text, or of one with a name on each of its lines numbers by name."""
    lines: dict[tuple[str, str], list[str]] = {}
    for folder, name, line in MORE.findall(text):
        lines.setdefault((folder, name.replace(".", "_")), []).append(line)
    found: dict[str, dict[str, Any]] = {}
    for (folder, name), content in lines.items():
        # A single line such as `max 100000` has no names.
        numbers = dict(NAMED.findall("\n".join(content))) if len(content) > 1 else {}
        found.setdefault(folder, {})[name] = {
            key.replace(".", "_"): int(number) for key, number in numbers.items()
        } or content[-1]
    return found


def _as_written(found: re.Match[str]) -> str:
    return f"{found[1]}{int(found[2]) // int(found[3])} 100000"


def _files(record: Record | None, more: Mapping[str, Mapping[str, Any]]) -> Files:
    if record is None:
        return Files()
    return Files.of(record["files"], line=record["line"], more=more.get(record["path"], {}))


def _container(
    container: Container,
    values: ContainerValues,
    levels: Sequence[Record],
    processes: Sequence[Record],
    more: Mapping[str, Mapping[str, Any]],
) -> ContainerSeen:
    """Files and OOM values of one container; an init container has said them itself before it ended."""
    if container.said:
        told = dict(line.split(" ", 1) for line in container.said.splitlines())
        files, mine = Files.of(told, line=None), [{"oom_score_adj": told.get("oom_score_adj"), "oom_score": None}]
    else:
        wanted = container.id
        level = next(
            (each for each in levels if each["level"] == "container" and wanted and wanted in each["path"]), None
        )
        files = _files(level, more)
        mine = [each for each in processes if wanted and wanted in (each["cgroup"] or "")]
    scores = [int(each["oom_score"]) for each in mine if each["oom_score"] is not None]
    return ContainerSeen(
        name=container.name,
        kind=container.kind,
        files=files,
        adjusts=tuple(int(each["oom_score_adj"]) for each in mine if each["oom_score_adj"] is not None),
        oom_score=max(scores, default=None),
        oom_source=f"cgroups.jsonl:{mine[0]['line']}" if mine and "line" in mine[0] else "",
        expected=values,
    )


def _expected(pod: ListedPod, behaviour: Behaviour, node: NodeRules) -> PodValues:
    return expected(pod.spec, read_pod(pod.spec), qos.classify(pod.spec, behaviour), node)


def _expected_parents(listed: Iterable[ListedPod], cpus: int) -> dict[str, int]:
    """Weight of ``kubepods`` (all CPUs) and of both class slices (the Burstable pods' requests; the least).

    Rests on ``setCPUCgroupConfig`` (pkg/kubelet/cm/qos_container_manager_linux.go).
    """
    burstable = [pod.spec for pod in listed if pod.status_class == cgroups.BURSTABLE]
    milli = sum(int(pod_request(read_pod(spec), "cpu", amounts(spec, "overhead")) * 1000) for spec in burstable)
    return {
        "kubepods.slice": cgroups.weight_linear(cgroups.milli_cpu_to_shares(cpus * 1000)),
        "kubepods-burstable.slice": cgroups.weight_linear(cgroups.milli_cpu_to_shares(milli)),
        "kubepods-besteffort.slice": cgroups.weight_linear(2),
    }


def compared(pod: PodSeen) -> Iterator[tuple[str, Any, Any]]:
    """What was read of a pod, its value and that of its formula."""
    if pod.expected is None:
        yield pod.name, None, None
        return
    levels = [("pod", pod.files, pod.expected.cgroup)]
    for part in pod.containers:
        title = "container" if len(pod.containers) == 1 else f"container {part.name}"
        levels.append((title, part.files, part.expected.cgroup))
    for title, files, wanted in levels:
        numbers = _view(wanted)
        for file in COMPARED:
            yield f"{pod.name} {title} {file}", getattr(files, file), numbers[file]
    for part in pod.containers:
        title = "container" if len(pod.containers) == 1 else f"container {part.name}"
        yield f"{pod.name} {title} oom_score_adj", part.oom_score_adj, part.expected.oom_score_adj


def mismatches(pods: Iterable[PodSeen]) -> list[str]:
    """Every read value that differs from its formula, as ``pod level file: read, formula gives …``."""
    return [
        f"{title}: {read}, formula gives {wanted}"
        for pod in pods
        for title, read, wanted in compared(pod)
        if read is not None and read != wanted
    ]
