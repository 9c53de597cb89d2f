"""Explain how each cgroup value of a pod is calculated."""

import math
from collections.abc import Mapping
from fractions import Fraction
from typing import Any

from lab.manifest.workloads import get_mapping
from lab.rules.cgroups import BEST_EFFORT, GUARANTEED, LINEAR, LOG_QUADRATIC, QUOTA_STEP_MILLI, milli_cpu_to_shares
from lab.rules.defaults import PodResources, Requirements, parse_resource_list
from lab.rules.expected import SIDECAR, Key, NodeRules, iter_containers
from lab.rules.pods import (
    NODE_CRITICAL,
    are_all_containers_limited,
    compute_container_limits,
    compute_oom_request,
    compute_pod_limits,
    compute_pod_request,
)
from labtools.admission.notation import format_memory, format_quantity

WEIGHTS = {
    LINEAR.name: "1 + (shares - 2) x 9999 / 262142",
    LOG_QUADRATIC.name: "10^((l² + 125 l) / 612 - 7/34) with l = log2(shares)",
}
"""The conversions from CPU shares to ``cpu.weight``, by formula name."""
_FILES = {"cpu": "cpu.max", "memory": "memory.max"}


def explain_values(spec: Mapping[str, Any], pod: PodResources, qos: str, node: NodeRules) -> dict[Key, str]:
    """Return the calculation of each cgroup file and of ``oom_score_adj``, for the pod and its containers."""
    formulas = {("", file): text for file, text in _explain_pod_values(spec, pod, qos, node).items()}
    for title, kind, container in iter_containers(spec, pod):
        limits = compute_container_limits(pod, container)
        request = container.requests.get("cpu")
        from_limit = ""
        if request is None:
            request = limits["cpu"]
            if request:
                from_limit = " (request defaults to the limit)"
        formulas[title, "cpu.weight"] = f"{_format_shares(request)}{from_limit}, converted by runc"
        for name, file in _FILES.items():
            origin = "its limit" if container.limits.get(name) else "the pod-level limit"
            formulas[title, file] = f"{origin}: {_format_limit(name, limits[name])}" if limits[name] else "no limit"
        sidecar = kind == SIDECAR and node.protects_sidecars
        formulas[title, "oom_score_adj"] = _explain_oom_score_adj(spec, pod, container, qos, node, sidecar=sidecar)
    return formulas


def _explain_pod_values(spec: Mapping[str, Any], pod: PodResources, qos: str, node: NodeRules) -> dict[str, str]:
    """Return the calculation of each pod cgroup file."""
    overhead = parse_resource_list(spec, "overhead")
    if qos == BEST_EFFORT:
        return {
            "cpu.weight": "BestEffort: minimum weight, regardless of requests",
            **dict.fromkeys(_FILES.values(), "BestEffort: unlimited, regardless of limits"),
        }
    request = compute_pod_request(pod, "cpu", overhead)
    formulas = {"cpu.weight": f"{_format_shares(request)}, converted by the kubelet"}
    if init := _name_deciding_init(spec, pod, "requests", "cpu", request - overhead.get("cpu", 0)):
        formulas["cpu.weight"] += f"; the request of {init}"
    limits = compute_pod_limits(pod, qos, overhead, node.kubelet_minor)
    for name, file in _FILES.items():
        if name in limits:
            block = pod.filled_block
            origin = "the pod-level limit" if block and block.limits.get(name) else "sum of container limits"
            if init := _name_deciding_init(spec, pod, "limits", name, limits[name] - overhead.get(name, 0)):
                origin = f"the limit of {init}"
            formulas[file] = f"{origin}: {_format_limit(name, limits[name])}"
        elif not are_all_containers_limited(pod, name, node.kubelet_minor):
            unlimited = _find_unlimited_container(spec, pod, name)
            formulas[file] = f"unlimited, because `{unlimited}` has no limit"
    with_overhead = [("cpu", "cpu.weight")]
    with_overhead += [(name, _FILES[name]) for name in limits]
    for name, file in with_overhead:
        if overhead.get(name):
            formulas[file] += f"; includes {format_quantity(name, overhead[name])} of overhead"
    return formulas


def _name_deciding_init(spec: Mapping[str, Any], pod: PodResources, key: str, resource: str, total: Fraction) -> str:
    """Name the init container that needs the pod's ``total``, if the containers and sidecars together need less."""
    if resource in get_mapping(get_mapping(spec, "resources"), key):
        return ""
    running = sum(getattr(container, key).get(resource, 0) for container in pod.containers)
    sidecars = Fraction(0)
    deciding = ""
    for position, container in enumerate(pod.init_containers):
        amount = getattr(container, key).get(resource, 0)
        if position in pod.sidecars:
            sidecars += amount
        elif amount + sidecars == total and not deciding:
            deciding = f"init container `{spec['initContainers'][position].get('name')}`"
            deciding += " plus earlier sidecars" if sidecars else ""
    return deciding if total > running + sidecars else ""


def _find_unlimited_container(spec: Mapping[str, Any], pod: PodResources, resource: str) -> str:
    for name, _, container in iter_containers(spec, pod):
        if not container.limits.get(resource):
            return name
    return ""


def format_legend(node: NodeRules) -> str:
    return (
        f"One CPU is 1024 shares. The kubelet converts a pod's shares to a weight with {WEIGHTS[LINEAR.name]}, "
        f"runc a container's with {WEIGHTS[node.formula.name]}, so the same request gives two weights."
    )


def _format_limit(name: str, limit: Fraction) -> str:
    if name != "cpu":
        return format_memory(math.ceil(limit))
    text = format_quantity(name, limit)
    if limit * 1000 % QUOTA_STEP_MILLI != 0:
        text += f", rounded up to a multiple of {QUOTA_STEP_MILLI}m for systemd"
    return text


def _format_shares(request: Fraction) -> str:
    shares = milli_cpu_to_shares(math.ceil(request * 1000))
    return f"{format_quantity('cpu', request)} CPU = {shares} shares"


def _explain_oom_score_adj(
    spec: Mapping[str, Any], pod: PodResources, container: Requirements, qos: str, node: NodeRules, *, sidecar: bool
) -> str:
    if spec.get("priorityClassName") == NODE_CRITICAL:
        return f"{NODE_CRITICAL}: always -997"
    if qos == GUARANTEED:
        return f"{qos}: always -997"
    if qos == BEST_EFFORT:
        return f"{qos}: always 1000"
    request, share = compute_oom_request(pod, container, sidecar=sidecar)
    text = f"1000 - 1000 x {format_memory(request + share)} / {format_memory(node.memory_bytes)}, clamped to 3..999"
    if sidecar and request > container.requests.get("memory", 0):
        text += "; a sidecar uses at least the smallest container request"
    if share:
        text += f"; includes {format_memory(share)} of the pod-level request"
    return text
