"""Suggest changes to requests and limits that may raise a pod's QoS class."""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any

from lab.core.formatting import MIB
from lab.rules.cgroups import BEST_EFFORT, GUARANTEED
from lab.rules.defaults import COMPUTE, PodResources, Requirements, aggregate, read_pod
from lab.rules.expected import REGULAR_CONTAINER, iter_containers
from lab.rules.qos import classify_requirements
from labtools.admission.limit_ranges import Constraint
from labtools.admission.notation import CONTAINER_KINDS, POD_LEVEL_BLOCK, Notation

EXAMPLES = {"cpu": Fraction(1, 10), "memory": Fraction(128 << 20)}
"""Quantities to suggest if the pod specifies none."""
_LIMIT_EFFECTS = {"cpu": "throttled at its CPU limit", "memory": "OOM-killed at its memory limit"}
_ZERO = Fraction(0)


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceChange:
    """Requests and limits to set at ``path`` in a pod spec, such as ``("initContainers", 0, "resources")``.

    A change without quantities removes the key. ``whole`` is the resulting value, including existing entries.
    ``is_example`` means that the user has to choose a quantity, as for ``new_limits``, which the pod lacks.
    """

    path: tuple[str | int, ...]
    title: str
    requests: Mapping[str, Fraction] = field(default_factory=dict)
    limits: Mapping[str, Fraction] = field(default_factory=dict)
    whole: Mapping[str, Any] = field(default_factory=dict)
    is_example: bool = False
    new_limits: tuple[str, ...] = ()


def describe_limits(changes: Iterable[ResourceChange]) -> str:
    """Return what the new limits do to a container; empty if there are none."""
    names: set[str] = set()
    for change in changes:
        names.update(change.new_limits)
    effects = [text for name, text in _LIMIT_EFFECTS.items() if name in names]
    if not effects:
        return ""
    return f"Choose new limits from peak usage: a container is {' and '.join(effects)}."


def spell_out(spec: Mapping[str, Any], change: ResourceChange, notation: Notation) -> ResourceChange:
    """Return the change with ``whole`` filled in, in the user's units."""
    if not (change.requests or change.limits):
        return change
    owner: Any = spec
    for step in change.path[:-1]:
        owner = owner[step]
    whole = dict(owner.get("resources") or {})
    for kind, quantities in (("requests", change.requests), ("limits", change.limits)):
        if quantities:
            texts = {name: notation.format(name, quantity) for name, quantity in quantities.items()}
            whole[kind] = {**(whole.get(kind) or {}), **texts}
    return replace(change, whole=whole)


def apply_changes(spec: Mapping[str, Any], changes: Sequence[ResourceChange]) -> dict[str, Any]:
    changed = dict(spec)
    for change in changes:
        *parents, key = change.path
        parent: Any = changed
        for step in parents:
            # Copy only the nodes along the path.
            child = parent[step]
            parent[step] = list(child) if isinstance(child, list | tuple) else dict(child)
            parent = parent[step]
        if change.whole:
            parent[key] = change.whole
        else:
            parent.pop(key, None)
    return changed


def suggest_budget(pod: PodResources, constraints: Sequence[Constraint]) -> ResourceChange:
    """Suggest pod-level resources that cover each container's limits, or else its requests, up to the maximum."""
    unlimited = []
    for name in COMPUTE:
        if not all(container.limits.get(name) for container in pod.all_containers):
            unlimited.append(name)
    totals = aggregate(pod.with_containers(_make_guaranteed), "limits")
    if totals.get("memory", _ZERO).denominator != 1:
        # A sum with 1.2Gi could only be written in millibytes.
        totals["memory"] = Fraction(math.ceil(totals["memory"] / MIB) * MIB)
    totals = _cap(totals, [bound for bound in constraints if bound.level == "Pod"])
    return ResourceChange(
        path=("resources",),
        title=POD_LEVEL_BLOCK,
        requests=totals,
        limits=totals,
        is_example=bool(unlimited),
        new_limits=tuple(unlimited),
    )


def _make_guaranteed(container: Requirements) -> Requirements:
    quantities = {}
    for name in COMPUTE:
        quantities[name] = container.limits.get(name) or container.requests.get(name) or EXAMPLES[name]
    return Requirements(requests=quantities, limits=quantities)


def suggest_changes(
    spec: Mapping[str, Any], pod: PodResources, block: Requirements | None, qos: str, constraints: Sequence[Constraint]
) -> Iterator[list[ResourceChange]]:
    """Yield sets of changes that may raise the class, smallest first. The caller verifies them."""
    original = read_pod(spec)
    examples = _cap(EXAMPLES, constraints)
    removal = ResourceChange(path=("resources",), title=POD_LEVEL_BLOCK)
    if block is not None and pod.filled_block is None:
        yield [removal]
    elif block is not None:
        declared = original.block or Requirements(requests={}, limits={})
        floor = _compute_pod_level_floor(pod)
        yield [
            _suggest_guaranteed(("resources",), POD_LEVEL_BLOCK, declared, block, floor, examples, is_pod_level=True)
        ]
        return
    changes = _suggest_container_changes(spec, pod, original, qos, examples)
    yield changes
    if block is not None:
        yield [removal, *changes]


def _compute_pod_level_floor(pod: PodResources) -> dict[str, Fraction]:
    """Return the lowest pod-level limits that cover the containers' requests and each of their limits."""
    requests = aggregate(pod, "requests")
    floor = {}
    for name in COMPUTE:
        limits = [container.limits.get(name, _ZERO) for container in pod.all_containers]
        floor[name] = max([requests.get(name, _ZERO), *limits])
    return floor


def _suggest_container_changes(
    spec: Mapping[str, Any], pod: PodResources, original: PodResources, qos: str, examples: Mapping[str, Fraction]
) -> list[ResourceChange]:
    """Give one container of a BestEffort pod requests, or make each container of another pod Guaranteed."""
    containers = list(iter_containers(spec, pod))
    originals = [resources for _, _, resources in iter_containers(spec, original)]
    changes = []
    for position, (name, kind, container) in enumerate(containers):
        declared = originals[position]
        title = f"{CONTAINER_KINDS[kind]} `{name}`"
        if kind == REGULAR_CONTAINER:
            path = ("containers", position, "resources")
        else:
            path = ("initContainers", position - len(pod.containers), "resources")
        if qos == BEST_EFFORT:
            limits = {resource: examples[resource] for resource in COMPUTE if resource in declared.limits}
            burstable = ResourceChange(
                path=path, title=title, requests=examples, limits=limits, is_example=True, new_limits=tuple(limits)
            )
            return [burstable]
        if classify_requirements(container) != GUARANTEED:
            changes.append(_suggest_guaranteed(path, title, declared, container, {}, examples))
    return changes


def _suggest_guaranteed(
    path: tuple[str | int, ...],
    title: str,
    declared: Requirements,
    defaulted: Requirements,
    floor: Mapping[str, Fraction],
    examples: Mapping[str, Fraction],
    *,
    is_pod_level: bool = False,
) -> ResourceChange:
    """Add missing limits and raise the requests to match. Omit container requests that default to the limit."""
    requests = {}
    limits = {}
    for name in COMPUTE:
        request = defaulted.requests.get(name, _ZERO)
        existing_limit = defaulted.limits.get(name)
        needed = max(request, floor.get(name, _ZERO))
        limit = existing_limit or needed or examples[name]
        is_equal = defaulted.requests.get(name) == limit
        needs_request = is_pod_level or name in declared.requests
        if not existing_limit or not (is_equal or needs_request):
            limits[name] = limit
        if needs_request and not is_equal:
            requests[name] = limit
    new = tuple(name for name in COMPUTE if not defaulted.limits.get(name))
    return ResourceChange(
        path=path, title=title, requests=requests, limits=limits, is_example=bool(new), new_limits=new
    )


def _cap(quantities: Mapping[str, Fraction], constraints: Sequence[Constraint]) -> dict[str, Fraction]:
    """Lower the quantities to the maximums among the constraints."""
    capped = dict(quantities)
    for bound in constraints:
        if bound.key == "max" and bound.resource in capped:
            capped[bound.resource] = min(capped[bound.resource], bound.value)
    return capped
