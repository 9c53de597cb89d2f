"""Check the constraints of LimitRanges, following ``PodValidateLimitFunc`` of the LimitRanger admission plugin."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from typing import Any, Literal, NamedTuple

from lab.rules.defaults import (
    COMPUTE,
    PodResources,
    Requirements,
    aggregate,
    list_limit_range_items,
    parse_resource_list,
)
from lab.rules.notation import POD_LEVEL, Notation, format_resource, get_name, iter_titled


class Constraint(NamedTuple):
    """One ``min``, ``max`` or ``maxLimitRequestRatio`` (``key``) per ``Container`` or ``Pod`` (``scope``)."""

    limit_range: str
    scope: str
    key: str
    resource: str
    value: Fraction


def read_constraints(limit_ranges: Sequence[Mapping[str, Any]]) -> list[Constraint]:
    """Return the constraints on containers and pods. Raise ParseError if a LimitRange is malformed."""
    return [
        Constraint(get_name(limit_range), item["type"], key, resource, value)
        for limit_range in limit_ranges
        for item in list_limit_range_items(limit_range)
        for key in ("min", "max", "maxLimitRequestRatio")
        for resource, value in parse_resource_list(item, key).items()
    ]


def find_violations(
    spec: Mapping[str, Any], pod: PodResources, constraints: Sequence[Constraint], notation: Notation
) -> Iterator[str]:
    """Yield the constraints that a defaulted pod violates. Overhead does not count."""
    if not constraints:
        return
    subjects = {
        "Container": [entry for entry in iter_titled(spec, pod) if entry[0] != POD_LEVEL],
        "Pod": [("the pod", Requirements(requests=_sum(pod, "requests"), limits=_sum(pod, "limits")))],
    }
    for constraint in constraints:
        for title, resources in subjects[constraint.scope]:
            if problem := _check(constraint, resources, notation):
                limit_range, scope, key, name, value = constraint
                bound = notation.format(name, value) if key in ("min", "max") else f"{float(value):g}"
                yield f"{title} has {problem}, but LimitRange {limit_range} sets a {key} of {bound} per {scope}"


def _sum(pod: PodResources, kind: Literal["requests", "limits"]) -> dict[str, Fraction]:
    pod_level = {} if pod.block is None else getattr(pod.block, kind)
    return aggregate(pod, kind) | {name: pod_level[name] for name in COMPUTE if name in pod_level}


def _check(constraint: Constraint, resources: Requirements, notation: Notation) -> str:
    name, title = constraint.resource, format_resource(constraint.resource)
    request, limit = resources.requests.get(name), resources.limits.get(name)
    if constraint.key == "maxLimitRequestRatio":
        if not request or not limit:
            return f"no {title} {'limit' if request else 'request'}"
        ratio = limit / request
        return f"a {title} limit of {float(ratio):g} times its request" if ratio > constraint.value else ""
    is_min = constraint.key == "min"
    if (request if is_min else limit) is None:
        return f"no {title} {'request' if is_min else 'limit'}"
    for kind, quantity in (("limit", limit), ("request", request)):
        if quantity is not None and (quantity < constraint.value if is_min else quantity > constraint.value):
            return f"a {kind} of {notation.format(name, quantity)} {title}"
    return ""
