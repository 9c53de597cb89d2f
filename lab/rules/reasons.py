"""Explain a pod's QoS class and select the changes that raise it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from lab.rules.advice import Change, apply_changes, spell_out, suggest_budget, suggest_changes
from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, GUARANTEED
from lab.rules.defaults import COMPUTE, PodResources, Requirements, apply_defaults, read_pod
from lab.rules.expected import iter_containers
from lab.rules.limit_ranges import read_constraints
from lab.rules.notation import KINDS, POD_LEVEL, Notation, format_resource
from lab.rules.qos import Behaviour, classify_defaulted, get_deciding_block
from lab.rules.validation import find_resource_errors

CLASSES = (BEST_EFFORT, BURSTABLE, GUARANTEED)
_ZERO = Fraction(0)


@dataclass(frozen=True, slots=True, kw_only=True)
class Reason:
    """A pod's QoS class, the clauses that explain it, and the ``changes`` that lead to the ``higher`` class.

    ``higher`` is empty for a Guaranteed pod, and ``changes`` is empty if there is no simple fix. ``budget`` is an
    alternative that reaches Guaranteed with pod-level resources alone.
    """

    qos: str
    because: tuple[str, ...]
    higher: str
    changes: tuple[Change, ...] = ()
    budget: Change | None = None


def explain_class(
    spec: Mapping[str, Any],
    behaviour: Behaviour,
    limit_ranges: Sequence[Mapping[str, Any]] = (),
    *,
    advise: bool = True,
) -> Reason:
    """Explain the class of a pod spec before defaulting. Raise ParseError if it is malformed."""
    pod = apply_defaults(spec, behaviour.defaults, limit_ranges)
    qos = classify_defaulted(pod, behaviour)
    notation = Notation(spec, limit_ranges)
    block = get_deciding_block(pod, behaviour)
    if block is None:
        because = tuple(_explain_containers(spec, pod, qos, notation))
    elif pod.filled_block is None:
        because = (_explain_empty_block(pod),)
    else:
        because = (_explain_pod_level(block, read_pod(spec).block, qos, notation),)
    if qos == GUARANTEED or not advise:
        return Reason(qos=qos, because=because, higher="")

    def classify_after(changes: Sequence[Change]) -> str:
        """Return the class after the changes, or the current class if the API server would reject them."""
        changed = apply_changes(spec, changes)
        defaulted = apply_defaults(changed, behaviour.defaults, limit_ranges)
        is_rejected = any(find_resource_errors(changed, defaulted, limit_ranges))
        return qos if is_rejected else classify_defaulted(defaulted, behaviour)

    constraints = read_constraints(limit_ranges)
    candidate = spell_out(spec, suggest_budget(pod, constraints), notation)
    budget = candidate if block is None and classify_after([candidate]) == GUARANTEED else None
    for option in suggest_changes(spec, pod, block, qos, constraints):
        changes = tuple(spell_out(spec, change, notation) for change in option)
        higher = classify_after(changes)
        if CLASSES.index(higher) > CLASSES.index(qos):
            return Reason(qos=qos, because=because, higher=higher, changes=changes, budget=budget)
    if budget:
        # The maximum per pod leaves no room for more container limits, but the containers can share it.
        return Reason(qos=qos, because=because, higher=GUARANTEED, changes=(budget,))
    return Reason(qos=qos, because=because, higher=CLASSES[CLASSES.index(qos) + 1])


def _explain_empty_block(pod: PodResources) -> str:
    subject = "the empty `resources` next to `containers`"
    for container in pod.all_containers:
        if any(container.requests.get(name) or container.limits.get(name) for name in COMPUTE):
            return f"{subject} hides what the containers request"
    return f"{subject} determines the class"


def _explain_best_effort(containers: Sequence[tuple[str, str, Requirements]]) -> Iterator[str]:
    if len(containers) > 1:
        subject = "no container has"
    elif containers:
        container_name, _, _ = containers[0]
        subject = f"container `{container_name}` has no"
    else:
        subject = "it has no"
    yield f"{subject} CPU or memory requests or limits"
    names: list[str] = []
    for _, _, container in containers:
        names += [*container.requests, *container.limits]
    if any(name in COMPUTE for name in names):
        yield "a quantity of 0 counts as unset"
    others = dict.fromkeys(name for name in names if name not in COMPUTE)
    if others:
        verb = "do" if len(others) > 1 else "does"
        yield f"{', '.join(others)} {verb} not count"


def _explain_containers(spec: Mapping[str, Any], pod: PodResources, qos: str, notation: Notation) -> Iterator[str]:
    containers = list(iter_containers(spec, pod))
    if qos == BEST_EFFORT:
        yield from _explain_best_effort(containers)
    elif qos == GUARANTEED:
        yield "every container has CPU and memory limits and equal requests"
    else:
        for name, kind, container in containers:
            if gaps := _describe_gaps(container, notation):
                yield f"{KINDS[kind]} `{name}` {gaps}"


def _explain_pod_level(block: Requirements, declared: Requirements | None, qos: str, notation: Notation) -> str:
    if qos == BEST_EFFORT:
        return f"{POD_LEVEL} determines the class and sets no CPU or memory above 0"
    if qos == GUARANTEED:
        return f"{POD_LEVEL} has CPU and memory limits and equal requests"
    requests = {} if declared is None else declared.requests
    defaulted = [name for name in COMPUTE if name not in requests]
    return f"{POD_LEVEL} {_describe_gaps(block, notation, defaulted)}"


def _describe_gaps(resources: Requirements, notation: Notation, defaulted: Sequence[str] = ()) -> str:
    """Describe why these resources are not Guaranteed. ``defaulted`` lists requests derived from the containers."""
    unlimited = []
    below = []
    for name in COMPUTE:
        limit = resources.limits.get(name)
        if not limit:
            unlimited.append(format_resource(name))
        elif resources.requests.get(name, _ZERO) != limit:
            below.append(name)
    parts = []
    if unlimited:
        noun = "limits" if len(unlimited) > 1 else "limit"
        parts.append(f"has no {' and '.join(unlimited)} {noun}")
    if below:
        comparisons = ", ".join(_compare_with_limit(resources, name, notation) for name in below)
        if all(name in defaulted for name in below):
            noun = "higher limits" if len(below) > 1 else "a higher limit"
            parts.append(f"has {noun} than its containers request ({comparisons})")
        else:
            noun = "limits" if len(below) > 1 else "limit"
            parts.append(f"requests less than its {noun} ({comparisons})")
    return " and ".join(parts)


def _compare_with_limit(resources: Requirements, name: str, notation: Notation) -> str:
    request = notation.format(name, resources.requests.get(name, _ZERO))
    limit = notation.format(name, resources.limits[name])
    return f"{format_resource(name)} {request} < {limit}"
