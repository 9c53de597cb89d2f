"""Check the constraints of LimitRanges, following ``PodValidateLimitFunc`` of the LimitRanger admission plugin."""

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from typing import Any, Literal, NamedTuple

from lab.core.formatting import format_number
from lab.rules.defaults import (
    COMPUTE,
    PodResources,
    Requirements,
    aggregate,
    is_pod_level_resource,
    list_limit_range_items,
    parse_resource_list,
)
from lab.rules.qos import Behaviour
from labtools.admission.notation import POD_LEVEL_BLOCK, Notation, format_resource, get_name, iter_titled


class Constraint(NamedTuple):
    """One ``min``, ``max`` or ``maxLimitRequestRatio`` (``key``) per ``Container`` or ``Pod`` (``level``)."""

    limit_range: str
    level: str
    key: str
    resource: str
    value: Fraction


def read_constraints(limit_ranges: Sequence[Mapping[str, Any]]) -> list[Constraint]:
    """Return the constraints on containers and pods. Raise ParseError if a LimitRange is malformed."""
    constraints = []
    for limit_range in limit_ranges:
        name = get_name(limit_range)
        for item in list_limit_range_items(limit_range):
            for key in ("min", "max", "maxLimitRequestRatio"):
                for resource, value in parse_resource_list(item, key).items():
                    constraints.append(Constraint(name, item["type"], key, resource, value))
    return constraints


def find_violations(
    spec: Mapping[str, Any],
    pod: PodResources,
    behaviour: Behaviour,
    constraints: Sequence[Constraint],
    notation: Notation,
) -> Iterator[str]:
    """Yield the constraints that a defaulted pod violates. Overhead does not count."""
    if not constraints:
        return
    containers = [(title, resources) for title, resources in iter_titled(spec, pod) if title != POD_LEVEL_BLOCK]
    totals = Requirements(requests=_sum(pod, "requests", behaviour), limits=_sum(pod, "limits", behaviour))
    subjects = {"Container": containers, "Pod": [("the pod", totals)]}
    for constraint in constraints:
        for title, resources in subjects[constraint.level]:
            if problem := _check(constraint, resources, notation):
                yield f"{title} has {problem}, but {describe_constraint(constraint, notation)}"


def describe_constraint(constraint: Constraint, notation: Notation) -> str:
    """Return a clause such as ``LimitRange small sets a max of 1Gi per Pod``."""
    if constraint.key in ("min", "max"):
        bound = notation.format(constraint.resource, constraint.value)
    else:
        bound = format_number(float(constraint.value), digits=6)
    return f"LimitRange {constraint.limit_range} sets a {constraint.key} of {bound} per {constraint.level}"


def _sum(pod: PodResources, kind: Literal["requests", "limits"], behaviour: Behaviour) -> dict[str, Fraction]:
    """Follow ``podRequests`` and ``podLimits``. Pod-level huge pages count since 1.38."""
    pod_level = {} if pod.block is None else getattr(pod.block, kind)
    totals = aggregate(pod, kind)
    for name, quantity in pod_level.items():
        if name in COMPUTE or (behaviour is Behaviour.SINCE_1_38 and is_pod_level_resource(name)):
            totals[name] = quantity
    return totals


def _check(constraint: Constraint, resources: Requirements, notation: Notation) -> str:
    name = constraint.resource
    title = format_resource(name)
    request = resources.requests.get(name)
    limit = resources.limits.get(name)
    if constraint.key == "maxLimitRequestRatio":
        if not request:
            return f"no {title} request"
        if not limit:
            return f"no {title} limit"
        ratio = limit / request
        if ratio > constraint.value:
            return f"a {title} limit of {format_number(float(ratio), digits=6)} times its request"
        return ""
    is_min = constraint.key == "min"
    if is_min and request is None:
        return f"no {title} request"
    if not is_min and limit is None:
        return f"no {title} limit"
    for kind, quantity in (("limit", limit), ("request", request)):
        if quantity is None:
            continue
        is_violated = quantity < constraint.value if is_min else quantity > constraint.value
        if is_violated:
            return f"a {kind} of {notation.format(name, quantity)} {title}"
    return ""
