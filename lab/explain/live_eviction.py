"""Predict the order in which the kubelet evicts a node's pods under memory pressure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from lab.explain.running import STATUSES, apply_status
from lab.manifest.workloads import Object, get_mapping
from lab.rules.defaults import parse_resource_list, read_pod
from lab.rules.pods import CRITICAL_PRIORITY, compute_eviction_request
from lab.rules.ranking import RankedPod, rank_as_kubelet

MIRROR = "kubernetes.io/config.mirror"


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
