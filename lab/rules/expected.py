"""The cgroup values that the kubelet and the container runtime are expected to set for a pod."""

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Any

from lab.rules.cgroups import (
    BEST_EFFORT,
    BURSTABLE,
    CPU_MAX,
    GUARANTEED,
    OOM,
    QUOTA_PERIOD_US,
    Files,
    WeightFormula,
    compute_cpu_max,
)
from lab.rules.defaults import PodResources, Requirements, parse_resource_list
from lab.rules.pods import (
    compute_container_cgroup,
    compute_container_limits,
    compute_container_oom_score_adj,
    compute_pod_cgroup,
    compute_pod_limits,
)
from lab.rules.qos import classify_requirements

REGULAR_CONTAINER = "container"
SIDECAR = "sidecar"
INIT = "init"
CLASS = "QoS class"
SLICE = "slice"
SLICES = {BURSTABLE: "burstable", BEST_EFFORT: "besteffort"}
"""Guaranteed pods are directly under kubepods."""

Key = tuple[str, str]
"""A container (empty for the pod itself) and a file."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeRules:
    """The properties of a node that affect the cgroup values of its pods.

    ``formula`` is that of its runc and ``memory_bytes`` its capacity. ``pod_level`` is the kubelet's PodLevelResources
    feature gate; if it is disabled, the kubelet ignores ``spec.resources``.
    """

    kubelet_minor: int
    formula: WeightFormula
    memory_bytes: int
    pod_level: bool = True
    enforces_cpu_limits: bool = True
    """The kubelet's ``cpuCFSQuota``."""
    quota_period_us: int = QUOTA_PERIOD_US
    exempts_exclusive_cpus: bool = False
    """Whether the CPU manager assigns exclusive CPUs, and these have no quota (kubernetes#127525)."""
    pod_level_managers: bool = False
    """Whether the CPU manager also serves pods with ``spec.resources``."""

    @property
    def protects_sidecars(self) -> bool:
        """Whether a sidecar's ``oom_score_adj`` is capped at that of the containers (kubernetes#128029)."""
        return self.kubelet_minor >= 32


@dataclass(frozen=True, slots=True)
class Branch:
    """A container in a :class:`PodTree`."""

    name: str
    kind: str
    files: Files


@dataclass(frozen=True, slots=True, kw_only=True)
class PodTree:
    """The cgroups of a pod, computed or read. ``parent`` is the slice of its class, empty for none."""

    qos: str | None
    parent: str | None
    files: Files
    branches: tuple[Branch, ...]

    def value(self, key: Key) -> int | str | None:
        container, file = key
        if container:
            for branch in self.branches:
                if branch.name == container:
                    return branch.files.get(file)
            return None
        if file == CLASS:
            return self.qos
        if file == SLICE:
            return self.parent
        return self.files.get(file)


def compute_expected(spec: Mapping[str, Any], resources: PodResources, qos: str, node: NodeRules) -> PodTree:
    """Return a pod's cgroups, in the order of :func:`iter_containers`. ``resources`` must already be defaulted."""
    if not node.pod_level:
        resources = replace(resources, block=None)
    branches = []
    for name, kind, container in iter_containers(spec, resources):
        oom_score_adj = compute_container_oom_score_adj(
            resources,
            container,
            qos,
            node.memory_bytes,
            priority_class=spec.get("priorityClassName") or "",
            sidecar=kind == SIDECAR and node.protects_sidecars,
        )
        files = compute_container_cgroup(resources, container, node.formula)
        limit = compute_container_limits(resources, container)["cpu"]
        cpu_max = _compute_quota(limit, node, is_exempt=_is_exempt(resources, container, qos, node))
        branches.append(Branch(name, kind, {**files, CPU_MAX: cpu_max, OOM: oom_score_adj}))
    overhead = parse_resource_list(spec, "overhead")
    files = compute_pod_cgroup(resources, qos, overhead, node.kubelet_minor)
    if pod_limit := compute_pod_limits(resources, qos, overhead, node.kubelet_minor).get("cpu"):
        is_exempt = any(_is_exempt(resources, container, qos, node) for container in resources.all_containers)
        files = {**files, CPU_MAX: _compute_quota(pod_limit, node, is_exempt=is_exempt)}
    return PodTree(qos=qos, parent=SLICES.get(qos, ""), files=files, branches=tuple(branches))


def _compute_quota(limit: Fraction, node: NodeRules, *, is_exempt: bool) -> str:
    """Return ``cpu.max`` under the kubelet's settings."""
    if is_exempt or not node.enforces_cpu_limits or limit <= 0:
        return compute_cpu_max(0, node.quota_period_us)
    return compute_cpu_max(math.ceil(limit * 1000), node.quota_period_us)


def _is_exempt(pod: PodResources, container: Requirements, qos: str, node: NodeRules) -> bool:
    """Return whether exclusive CPUs replace a container's quota (``guaranteedCPUs``, ``policy_static.go``)."""
    if not node.exempts_exclusive_cpus or qos != GUARANTEED:
        return False
    if pod.filled_block is not None and not node.pod_level_managers:
        return False
    return classify_requirements(container) == GUARANTEED and container.requests["cpu"].denominator == 1


def iter_containers(spec: Mapping[str, Any], resources: PodResources) -> Iterator[tuple[str, str, Requirements]]:
    """Yield the name, kind and resources of the regular containers, then of the init containers."""
    for entry, container in zip(spec["containers"], resources.containers, strict=True):
        yield str(entry.get("name")), REGULAR_CONTAINER, container
    for position, entry in enumerate(spec.get("initContainers") or ()):
        kind = SIDECAR if position in resources.sidecars else INIT
        yield str(entry.get("name")), kind, resources.init_containers[position]
