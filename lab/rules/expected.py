"""The cgroup values that the kubelet and the container runtime are expected to set for a pod."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, OOM, Files, WeightFormula
from lab.rules.defaults import PodResources, Requirements, parse_resource_list
from lab.rules.pods import compute_container_cgroup, compute_container_oom_score_adj, compute_pod_cgroup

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
        """Return one value of the tree."""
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
        branches.append(Branch(name, kind, {**files, OOM: oom_score_adj}))
    overhead = parse_resource_list(spec, "overhead")
    files = compute_pod_cgroup(resources, qos, overhead, node.kubelet_minor)
    return PodTree(qos=qos, parent=SLICES.get(qos, ""), files=files, branches=tuple(branches))


def iter_containers(spec: Mapping[str, Any], resources: PodResources) -> Iterator[tuple[str, str, Requirements]]:
    """Yield the name, kind and resources of the regular containers, then of the init containers."""
    for entry, container in zip(spec["containers"], resources.containers, strict=True):
        yield str(entry.get("name")), REGULAR_CONTAINER, container
    for position, entry in enumerate(spec.get("initContainers") or ()):
        kind = SIDECAR if position in resources.sidecars else INIT
        yield str(entry.get("name")), kind, resources.init_containers[position]
