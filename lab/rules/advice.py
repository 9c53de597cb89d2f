"""Suggest changes to requests and limits that may raise a pod's QoS class."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any

from lab.core.formatting import MIB
from lab.rules.cgroups import BEST_EFFORT
from lab.rules.defaults import COMPUTE, PodResources, Requirements, aggregate, read_pod
from lab.rules.expected import CONTAINER, iter_containers
from lab.rules.limit_ranges import Constraint
from lab.rules.notation import KINDS, POD_LEVEL, Notation

EXAMPLES = {"cpu": Fraction(1, 10), "memory": Fraction(128 << 20)}
"""Quantities to suggest if the pod specifies none."""
_LIMIT_EFFECTS = {"cpu": "throttled at its CPU limit", "memory": "OOM-killed at its memory limit"}
_ZERO = Fraction(0)


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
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


def describe_limits(changes: Iterable[Change]) -> str:
    """Return what the new limits do to a container; empty if there are none."""
    names = {name for change in changes for name in change.new_limits}
    effects = [text for name, text in _LIMIT_EFFECTS.items() if name in names]
    return f"Choose new limits from peak usage: a container is {' and '.join(effects)}." if effects else ""


def spell_out(spec: Mapping[str, Any], change: Change, notation: Notation) -> Change:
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


def apply_changes(spec: Mapping[str, Any], changes: Sequence[Change]) -> dict[str, Any]:
    """Return a copy of the spec with the ``whole`` of each change pasted in."""
    changed = dict(spec)
    for change in changes:
        *parents, key = change.path
        parent: Any = changed
        for step in parents:
            # Copy only the nodes along the path.
            parent[step] = list(parent[step]) if isinstance(parent[step], list | tuple) else dict(parent[step])
            parent = parent[step]
        if change.whole:
            parent[key] = change.whole
        else:
            parent.pop(key, None)
    return changed


def suggest_budget(pod: PodResources, constraints: Sequence[Constraint]) -> Change:
    """Suggest pod-level resources that cover each container's limits, or else its requests, up to the maximum."""
    parts = pod.all_containers
    new = tuple(name for name in COMPUTE if not all(part.limits.get(name) for part in parts))

    def make_guaranteed(part: Requirements) -> Requirements:
        quantities = {name: part.limits.get(name) or part.requests.get(name) or EXAMPLES[name] for name in COMPUTE}
        return Requirements(requests=quantities, limits=quantities)

    totals = aggregate(pod.with_containers(make_guaranteed), "limits")
    if totals.get("memory", _ZERO).denominator != 1:
        # A sum with 1.2Gi could only be written in millibytes.
        totals["memory"] = Fraction(math.ceil(totals["memory"] / MIB) * MIB)
    totals = _cap(totals, [bound for bound in constraints if bound.scope == "Pod"])
    return Change(
        path=("resources",), title=POD_LEVEL, requests=totals, limits=totals, is_example=bool(new), new_limits=new
    )


def suggest_changes(
    spec: Mapping[str, Any], pod: PodResources, block: Requirements | None, qos: str, constraints: Sequence[Constraint]
) -> Iterator[list[Change]]:
    """Yield sets of changes that may raise the class, smallest first. The caller verifies them."""
    original, examples = read_pod(spec), _cap(EXAMPLES, constraints)
    removal = Change(path=("resources",), title=POD_LEVEL)
    if block is not None and pod.filled_block is None:
        yield [removal]
    elif block is not None:
        declared = original.block or Requirements(requests={}, limits={})
        requests, container_limits = aggregate(pod, "requests"), [entry.limits for entry in pod.containers]
        floor = {name: max(values.get(name, _ZERO) for values in (requests, *container_limits)) for name in COMPUTE}
        yield [_suggest_guaranteed(("resources",), POD_LEVEL, declared, block, floor, examples, is_pod_level=True)]
        return
    containers = list(iter_containers(spec, pod))
    originals = list(iter_containers(spec, original))
    changes = []
    for position, ((name, kind, container), (_, _, declared)) in enumerate(zip(containers, originals, strict=True)):
        key, index = (
            ("containers", position) if kind == CONTAINER else ("initContainers", position - len(pod.containers))
        )
        title, path = f"{KINDS[kind]} `{name}`", (key, index, "resources")
        if qos == BEST_EFFORT:
            limits = {name: examples[name] for name in COMPUTE if name in declared.limits}
            changes = [
                Change(
                    path=path, title=title, requests=examples, limits=limits, is_example=True, new_limits=tuple(limits)
                )
            ]
            break
        if not all(0 < container.limits.get(name, _ZERO) == container.requests.get(name) for name in COMPUTE):
            changes.append(_suggest_guaranteed(path, title, declared, container, {}, examples))
    yield changes
    if block is not None:
        yield [removal, *changes]


def _suggest_guaranteed(
    path: tuple[str | int, ...],
    title: str,
    declared: Requirements,
    defaulted: Requirements,
    floor: Mapping[str, Fraction],
    examples: Mapping[str, Fraction],
    *,
    is_pod_level: bool = False,
) -> Change:
    """Add missing limits and raise the requests to match. Omit container requests that default to the limit."""
    requests, limits = {}, {}
    for name in COMPUTE:
        known = defaulted.limits.get(name) or max(defaulted.requests.get(name, _ZERO), floor.get(name, _ZERO))
        limit = known or examples[name]
        is_equal = defaulted.requests.get(name) == limit
        if not defaulted.limits.get(name) or not (is_equal or is_pod_level or name in declared.requests):
            limits[name] = limit
        if not is_equal and (is_pod_level or name in declared.requests):
            requests[name] = limit
    new = tuple(name for name in COMPUTE if not defaulted.limits.get(name))
    return Change(path=path, title=title, requests=requests, limits=limits, is_example=bool(new), new_limits=new)


def _cap(quantities: Mapping[str, Fraction], constraints: Sequence[Constraint]) -> dict[str, Fraction]:
    """Lower the quantities to the maximums among the constraints."""
    return {
        name: min([quantity, *(bound.value for bound in constraints if (bound.key, bound.resource) == ("max", name))])
        for name, quantity in quantities.items()
    }
