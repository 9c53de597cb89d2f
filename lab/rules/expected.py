"""The cgroup values that the kubelet and the container runtime are expected to set for a pod."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from lab.rules.cgroups import WeightFormula
from lab.rules.defaults import PodResources, Requirements, parse_resource_list
from lab.rules.pods import CgroupValues, compute_container_cgroup, compute_container_oom_score_adj, compute_pod_cgroup

CONTAINER, SIDECAR, INIT = "container", "sidecar", "init"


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


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainerValues:
    """A container's cgroup values and the ``oom_score_adj`` of its processes."""

    name: str
    kind: str
    cgroup: CgroupValues
    oom_score_adj: int


@dataclass(frozen=True, slots=True, kw_only=True)
class PodValues:
    """A pod's QoS class, cgroup values and containers, in the order of :func:`iter_containers`."""

    qos: str
    cgroup: CgroupValues
    containers: tuple[ContainerValues, ...]


def compute_expected(spec: Mapping[str, Any], resources: PodResources, qos: str, node: NodeRules) -> PodValues:
    """Return the expected values for a pod and its containers. ``resources`` must already be defaulted."""
    if not node.pod_level:
        resources = replace(resources, block=None)
    return PodValues(
        qos=qos,
        cgroup=compute_pod_cgroup(resources, qos, parse_resource_list(spec, "overhead"), node.kubelet_minor),
        containers=tuple(
            ContainerValues(
                name=name,
                kind=kind,
                cgroup=compute_container_cgroup(resources, container, node.formula),
                oom_score_adj=compute_container_oom_score_adj(
                    resources,
                    container,
                    qos,
                    node.memory_bytes,
                    priority_class=spec.get("priorityClassName") or "",
                    sidecar=kind == SIDECAR and node.protects_sidecars,
                ),
            )
            for name, kind, container in iter_containers(spec, resources)
        ),
    )


def iter_containers(spec: Mapping[str, Any], resources: PodResources) -> Iterator[tuple[str, str, Requirements]]:
    """Yield the name, kind and resources of the regular containers, then of the init containers."""
    for entry, container in zip(spec["containers"], resources.containers, strict=True):
        yield str(entry.get("name")), CONTAINER, container
    for position, entry in enumerate(spec.get("initContainers") or ()):
        kind = SIDECAR if position in resources.sidecars else INIT
        yield str(entry.get("name")), kind, resources.init_containers[position]
