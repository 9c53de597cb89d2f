"""Turn the limits of a search into the ``resources`` of a pod spec."""

import copy
import math
from collections.abc import Mapping

from lab.core.formatting import MIB
from lab.core.model import JSON
from lab.manifest.workloads import list_containers
from lab.rules.quantities import parse_memory_bytes
from labtools.tryout.limits.trials import Target, read_limit_mib, read_mib
from labtools.tryout.rounds import POD_LEVEL, Round

Limits = Mapping[Target, float]


def list_changes(first: Round, limits: Limits, pod: str) -> dict[str, dict[str, str]]:
    """Return the new memory ``requests`` and ``limits`` of a pod by container, for those that change."""
    changes = {}
    for target, limit_mib in limits.items():
        if target.pod != pod or target.container == POD_LEVEL:
            continue
        if limit_mib != read_limit_mib(first, target):
            changes[target.container] = _build_change(first, target, limit_mib)
    if pod_change := _build_pod_change(first, limits, pod, changes):
        changes[POD_LEVEL] = pod_change
    return changes


def _build_pod_change(
    first: Round, limits: Limits, pod: str, changes: Mapping[str, Mapping[str, str]]
) -> dict[str, str]:
    """Return the pod-level values that change. They must leave the containers the room that they had."""
    whole = Target(pod, POD_LEVEL)
    change = {}
    if whole in limits:
        written_mib = read_limit_mib(first, whole)
        needed_mib = written_mib + _sum_increases(first, pod, changes, "limits")
        limit_mib = max(limits[whole], needed_mib)
        if limit_mib != written_mib:
            change = _build_change(first, whole, limit_mib)
    follows_limit = bool(change) and change["requests"] == change["limits"]
    request_mib = read_mib(first, whole, "requests")
    added_mib = _sum_increases(first, pod, changes, "requests")
    if request_mib and added_mib and not follows_limit:
        change["requests"] = f"{math.ceil(request_mib + added_mib)}Mi"
    return change


def _sum_increases(first: Round, pod: str, changes: Mapping[str, Mapping[str, str]], kind: str) -> float:
    total_mib = 0.0
    for name, change in changes.items():
        written_mib = read_mib(first, Target(pod, name), kind) or 0
        total_mib += max(0, parse_memory_bytes(change[kind]) / MIB - written_mib)
    return total_mib


def _build_change(first: Round, target: Target, limit_mib: float) -> dict[str, str]:
    """Keep the QoS class: a request that equalled the limit follows it, and any other request stays.

    The request is always written, because it would otherwise default to the new limit instead of a LimitRange's value.
    """
    limit = f"{math.ceil(limit_mib)}Mi"
    request_mib = read_mib(first, target, "requests")
    if request_mib is None or request_mib == read_mib(first, target, "limits"):
        return {"requests": limit, "limits": limit}
    written = first.get_resources(target.pod, target.container)
    return {"requests": written["requests"]["memory"], "limits": limit}


def apply_changes(spec: JSON, changes: Mapping[str, Mapping[str, str]]) -> JSON:
    """Return a copy of a pod spec with the changes of :func:`list_changes`."""
    changed = dict(copy.deepcopy(spec))
    owners = {POD_LEVEL: changed}
    owners |= {container["name"]: container for container in list_containers(changed)}
    for name, change in changes.items():
        owners[name]["resources"] = merge_memory(owners[name].get("resources"), change)
    return changed


def merge_memory(resources: JSON | None, change: Mapping[str, str]) -> JSON:
    merged = dict(resources or {})
    for kind, quantity in change.items():
        merged[kind] = {**(merged.get(kind) or {}), "memory": quantity}
    return merged
