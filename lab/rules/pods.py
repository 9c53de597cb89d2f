"""Compute cgroup values and effective requests from defaulted resources, as the kubelets of 1.36 to 1.38 do."""

import math
from collections.abc import Mapping
from fractions import Fraction
from typing import Any

from lab.rules import cgroups
from lab.rules.cgroups import BEST_EFFORT, CPU_MAX, GUARANTEED, MEMORY_MAX, WEIGHT, Files, WeightFormula
from lab.rules.defaults import COMPUTE, PodResources, Requirements, aggregate, is_pod_level_resource

Overhead = Mapping[str, Fraction]
NODE_CRITICAL = "system-node-critical"
"""The PriorityClass whose pods are OOM-killed last, regardless of QoS class."""
CRITICAL_PRIORITY = 2_000_000_000
"""The lowest priority of a critical pod (``IsCriticalPod``). Only the two system PriorityClasses can reach it."""
_ZERO = Fraction(0)


def compute_pod_cgroup(pod: PodResources, qos: str, overhead: Overhead, kubelet_minor: int) -> Files:
    """Return a pod's cgroup values (``ResourceConfigForPod``, ``pkg/kubelet/cm/helpers_linux.go``).

    ``overhead`` comes from the RuntimeClass. Negative quantities, which the API server rejects, are treated as zero.
    """
    request = _ZERO if qos == BEST_EFFORT else compute_pod_request(pod, "cpu", overhead)
    shares = cgroups.milli_cpu_to_shares(_round_up(request * 1000))
    limits = compute_pod_limits(pod, qos, overhead, kubelet_minor)
    return {
        WEIGHT: cgroups.compute_linear_weight(shares),
        CPU_MAX: cgroups.compute_cpu_max(_round_up(limits.get("cpu", _ZERO) * 1000)),
        MEMORY_MAX: cgroups.compute_memory_max(_round_up(limits.get("memory", _ZERO))),
    }


def compute_pod_limits(pod: PodResources, qos: str, overhead: Overhead, kubelet_minor: int) -> dict[str, Fraction]:
    """Return the limits of a pod's cgroup, omitting unlimited resources."""
    if qos == BEST_EFFORT:
        return {}
    limits = aggregate(pod, "limits")
    block = pod.filled_block
    if block is not None:
        limits |= {name: limit for name, limit in block.limits.items() if is_pod_level_resource(name)}
    # This matters only for a pod that was posted with a class that is not its own.
    trusts_class = qos == GUARANTEED and kubelet_minor < 38
    enforced = {}
    for name in COMPUTE:
        if not limits.get(name):
            continue
        has_pod_level_limit = block is not None and block.limits.get(name)
        if trusts_class or has_pod_level_limit or are_all_containers_limited(pod, name, kubelet_minor):
            enforced[name] = limits[name] + overhead.get(name, _ZERO)
    return enforced


def compute_container_cgroup(pod: PodResources, container: Requirements, formula: WeightFormula) -> Files:
    """Return a container's cgroup values (``calculateLinuxResources``, ``kuberuntime_container_linux.go``).

    Without a CPU request the weight comes from the limit. An explicit request of zero gives the minimum weight.
    """
    limits = compute_container_limits(pod, container)
    request = container.requests.get("cpu", limits["cpu"])
    shares = cgroups.milli_cpu_to_shares(_round_up(request * 1000))
    return {
        WEIGHT: formula.weight(shares),
        CPU_MAX: cgroups.compute_cpu_max(_round_up(limits["cpu"] * 1000)),
        MEMORY_MAX: cgroups.compute_memory_max(_round_up(limits["memory"])),
    }


def compute_container_limits(pod: PodResources, container: Requirements) -> dict[str, Fraction]:
    """Return a container's limits, falling back to the pod-level limits and then to 0 (unlimited)."""
    limits: Mapping[str, Fraction] = {} if pod.filled_block is None else pod.filled_block.limits
    return {name: container.limits.get(name) or limits.get(name, _ZERO) for name in COMPUTE}


def compute_container_oom_score_adj(
    pod: PodResources, container: Requirements, qos: str, capacity_bytes: int, *, priority_class: str, sidecar: bool
) -> int:
    """Return a container's ``oom_score_adj`` (``GetContainerOOMScoreAdjust``, ``pkg/kubelet/qos/policy.go``)."""
    if priority_class == NODE_CRITICAL:
        return cgroups.GUARANTEED_OOM_SCORE_ADJ
    request, share = compute_oom_request(pod, container, sidecar=sidecar)
    return cgroups.compute_oom_score_adj(qos, request + share, capacity_bytes)


def compute_oom_request(pod: PodResources, container: Requirements, *, sidecar: bool) -> tuple[int, int]:
    """Return the bytes that determine ``oom_score_adj``: the container's request and its share of the pod's.

    The pod-level request in excess of the container requests is divided equally. A sidecar uses at least the smallest
    request of a regular container, so that it is not killed first.
    """
    request = _round_up(container.requests.get("memory", _ZERO))
    share = 0
    block = pod.filled_block
    if block is not None and block.requests.get("memory"):
        requested = aggregate(pod, "requests").get("memory", _ZERO)
        surplus = _round_up(block.requests["memory"]) - _round_up(requested)
        share = surplus // len(pod.all_containers)
    if sidecar:
        smallest = min(regular.requests.get("memory", _ZERO) for regular in pod.containers)
        request = max(request, _round_up(smallest))
    return request, share


def compute_pod_request(pod: PodResources, name: str, overhead: Overhead) -> Fraction:
    """Return the effective request for a resource (``PodRequests``, ``k8s.io/component-helpers/resource``)."""
    block = pod.filled_block
    if block is not None and name in block.requests:
        request = block.requests[name]
    else:
        request = aggregate(pod, "requests").get(name, _ZERO)
    return request + overhead.get(name, _ZERO)


def compute_eviction_request(pod: PodResources, overhead: Overhead) -> int:
    """Return the memory request in bytes that the eviction ranking compares with a pod's usage.

    Follows ``GetResourceRequestQuantity`` (``pkg/api/v1/resource/helpers.go``), which ignores the containers if any
    pod-level resource is set, and adds the overhead only to a non-zero request.
    """
    block = pod.filled_block
    request = compute_pod_request(pod, "memory", {}) if block is None else block.requests.get("memory", _ZERO)
    return _round_up(request + overhead.get("memory", _ZERO)) if request else 0


def are_all_containers_limited(pod: PodResources, name: str, kubelet_minor: int) -> bool:
    """Return whether the containers have the limits required for a limit on the pod's cgroup.

    Since 1.37 every container needs one. Up to 1.36 an init container needs none if a preceding sidecar has one,
    because ``PodLimits`` passes their sum to its callback.
    """
    if kubelet_minor >= 37:
        return all(container.limits.get(name) for container in pod.all_containers)
    sidecars = _ZERO
    for position, container in enumerate(pod.init_containers):
        limit = container.limits.get(name, _ZERO)
        if limit + sidecars == 0:
            return False
        if position in pod.sidecars:
            sidecars += limit
    return all(container.limits.get(name) for container in pod.containers)


def _round_up(quantity: Fraction) -> int:
    return max(0, math.ceil(quantity))


def will_restart(
    container: Mapping[str, Any], spec: Mapping[str, Any], exit_code: int | None, *, is_init: bool
) -> bool:
    """Return whether the kubelet starts a container again after this exit code. ``spec`` is that of its pod.

    Follows ``ContainerShouldRestart`` (pkg/api/v1/pod/util.go). Every action of a restart rule is a restart.
    """
    for rule in container.get("restartPolicyRules") or ():
        codes = rule.get("exitCodes") or {}
        is_listed = exit_code in (codes.get("values") or ())
        if is_listed == (codes.get("operator") == "In"):
            return True
    policy = container.get("restartPolicy") or spec.get("restartPolicy")
    if exit_code == 0:
        return policy == "Always" and not is_init
    return policy != "Never"
