"""Explain a pod's QoS class, suggest changes that raise it, and validate its resources."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any

from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, GUARANTEED
from lab.rules.defaults import (
    COMPUTE,
    HUGE_PAGES,
    PodLevelDefaults,
    PodResources,
    Requirements,
    aggregate,
    apply_defaults,
    is_pod_level_resource,
    read_pod,
)
from lab.rules.expected import CONTAINER, INIT, SIDECAR, iter_containers
from lab.rules.qos import Behaviour, classify, get_deciding_block

CLASSES = (BEST_EFFORT, BURSTABLE, GUARANTEED)
EXAMPLES = {"cpu": Fraction(1, 10), "memory": Fraction(128 << 20)}
"""Quantities to suggest if the pod specifies none."""
POD_LEVEL = "the pod-level block `resources`"
_KINDS = {CONTAINER: "container", SIDECAR: "sidecar", INIT: "init container"}
_TITLES = {"cpu": "CPU", "memory": "memory"}
_BINARY = ("Gi", 30), ("Mi", 20), ("Ki", 10)
_ZERO = Fraction(0)


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """Requests and limits to set at ``path`` in a pod spec, such as ``("initContainers", 0, "resources")``.

    A change without quantities removes the key. ``whole`` is the resulting value, including existing entries.
    ``is_example`` means that a quantity is a placeholder because the pod has none to derive it from.
    """

    path: tuple[str | int, ...]
    title: str
    requests: Mapping[str, Fraction] = field(default_factory=dict)
    limits: Mapping[str, Fraction] = field(default_factory=dict)
    whole: Mapping[str, Any] = field(default_factory=dict)
    is_example: bool = False

    def written(self) -> dict[str, dict[str, str]]:
        """Return the quantities in manifest notation."""
        by_kind = {"requests": self.requests, "limits": self.limits}
        return {
            kind: {name: format_quantity(name, quantity) for name, quantity in quantities.items()}
            for kind, quantities in by_kind.items()
            if quantities
        }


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
    spec: Mapping[str, Any], behaviour: Behaviour, limit_ranges: Sequence[Mapping[str, Any]] = ()
) -> Reason:
    """Explain the class of a pod spec before defaulting. Raise ParseError if it is malformed."""
    qos = classify(spec, behaviour, limit_ranges)
    pod = apply_defaults(spec, behaviour.defaults, limit_ranges)
    block = get_deciding_block(pod, behaviour)
    if block is None:
        because = tuple(_explain_containers(spec, pod, qos))
    elif pod.filled_block is None:
        parts = pod.all_containers
        has_resources = any(part.requests.get(name) or part.limits.get(name) for part in parts for name in COMPUTE)
        effect = "hides what the containers request" if has_resources else "decides, and sets nothing"
        because = (f"the empty `resources` next to `containers` {effect}",)
    else:
        because = (_explain_pod_level(block, read_pod(spec).block, qos),)
    if qos == GUARANTEED:
        return Reason(qos=qos, because=because, higher="")

    def classify_after(changes: Sequence[Change]) -> str:
        """Return the class after the changes, or the current class if the API server would reject them."""
        changed = apply_changes(spec, changes)
        return (
            qos
            if find_resource_errors(changed, behaviour.defaults, limit_ranges)
            else classify(changed, behaviour, limit_ranges)
        )

    options = _suggest_changes(spec, pod, block, qos)
    fix = next((option for option in options if CLASSES.index(classify_after(option)) > CLASSES.index(qos)), [])
    budget = _suggest_budget(pod)
    return Reason(
        qos=qos,
        because=because,
        higher=classify_after(fix) if fix else CLASSES[CLASSES.index(qos) + 1],
        changes=tuple(_merge_with_spec(spec, change) for change in fix),
        budget=_merge_with_spec(spec, budget) if block is None and classify_after([budget]) == GUARANTEED else None,
    )


def _merge_with_spec(spec: Mapping[str, Any], change: Change) -> Change:
    if not change.written():
        return change
    value: Any = apply_changes(spec, [change])
    for step in change.path:
        value = value[step]
    return replace(change, whole=value)


def _suggest_budget(pod: PodResources) -> Change:
    """Suggest pod-level resources that cover each container's limits, or else its requests."""
    parts = pod.all_containers
    is_example = not all(part.limits.get(name) or part.requests.get(name) for part in parts for name in COMPUTE)

    def make_guaranteed(part: Requirements) -> Requirements:
        quantities = {name: part.limits.get(name) or part.requests.get(name) or EXAMPLES[name] for name in COMPUTE}
        return Requirements(requests=quantities, limits=quantities)

    totals = aggregate(pod.with_containers(make_guaranteed), "limits")
    return Change(path=("resources",), title=POD_LEVEL, requests=totals, limits=totals, is_example=is_example)


def apply_changes(spec: Mapping[str, Any], changes: Sequence[Change]) -> dict[str, Any]:
    """Return a copy of the spec with the changes applied."""
    changed = dict(spec)
    for change in changes:
        *parents, key = change.path
        parent: Any = changed
        for step in parents:
            # Copy only the nodes along the path.
            parent[step] = list(parent[step]) if isinstance(parent[step], list | tuple) else dict(parent[step])
            parent = parent[step]
        if not (change.requests or change.limits):
            parent.pop(key, None)
            continue
        old = parent.get(key) or {}
        merged = {kind: {**(old.get(kind) or {}), **quantities} for kind, quantities in change.written().items()}
        parent[key] = {**old, **merged}
    return changed


def find_resource_errors(
    spec: Mapping[str, Any], pod_level: PodLevelDefaults, limit_ranges: Sequence[Mapping[str, Any]] = ()
) -> list[str]:
    """Return the reasons why the API server would reject the pod's resources.

    ``validateResourceRequirements``, ``validatePodResources`` and ``validatePodResourceConsistency``
    (``pkg/apis/core/validation/validation.go``, the same at v1.36.5 and v1.37.1), for CPU and memory.
    """
    pod = apply_defaults(spec, pod_level, limit_ranges)
    owners = [(f"{_KINDS[kind]} `{name}`", resources) for name, kind, resources in iter_containers(spec, pod)]
    block = pod.block
    if block is not None:
        owners.append((POD_LEVEL, block))
    errors = []
    for title, resources in owners:
        for name in COMPUTE:
            request, limit = resources.requests.get(name, _ZERO), resources.limits.get(name)
            if min(request, limit or _ZERO) < 0:
                errors.append(f"{title}: an amount of {_TITLES[name]} is below zero")
            elif limit is not None and request > limit:
                requested, maximum = format_quantity(name, request), format_quantity(name, limit)
                errors.append(f"{title}: the {_TITLES[name]} request of {requested} is above the limit of {maximum}")
        errors += [f"{title}: {problem}" for problem in _validate_other_resources(resources)]
    if block is None:
        return errors
    if unsupported := [name for name in {**block.requests, **block.limits} if not is_pod_level_resource(name)]:
        errors.append(f"{POD_LEVEL} may not have {', '.join(unsupported)}")
    if (spec.get("resources") or {}).get("claims") is not None:
        errors.append(f"{POD_LEVEL} may not have claims")
    for name, total in aggregate(pod, "requests").items():
        if name in block.requests and total > block.requests[name]:
            pod_text, sum_text = format_quantity(name, block.requests[name]), format_quantity(name, total)
            errors.append(
                f"{POD_LEVEL}: the {_get_title(name)} request of {pod_text} is below the {sum_text} of the containers"
            )
    for entry, resources in zip(spec["containers"], pod.containers, strict=True):
        title = f"container `{entry.get('name')}`"
        for name, limit in resources.limits.items():
            if name in block.limits and limit > block.limits[name]:
                limit_text, pod_text = format_quantity(name, limit), format_quantity(name, block.limits[name])
                errors.append(f"{title}: the {_get_title(name)} limit of {limit_text} is above the pod's {pod_text}")
    return errors


def _validate_other_resources(resources: Requirements) -> Iterator[str]:
    """Yield errors for extended resources and huge pages, which cannot be overcommitted."""
    names = {**resources.requests, **resources.limits}
    for name in names:
        is_device = "/" in name and not name.startswith("kubernetes.io/")
        if (is_device or name.startswith(HUGE_PAGES)) and resources.requests.get(name, _ZERO) != resources.limits.get(
            name
        ):
            yield f"{name} needs a limit that is as high as its request"
    if any(name.startswith(HUGE_PAGES) for name in names) and not any(name in COMPUTE for name in names):
        yield "huge pages need an amount of CPU or memory beside them"


def format_quantity(name: str, quantity: Fraction) -> str:
    """Format a quantity in manifest notation: ``500m``, ``2``, ``256Mi``."""
    if name in COMPUTE[1:] or name.startswith("hugepages-"):
        for suffix, bits in _BINARY:
            if quantity and quantity % (1 << bits) == 0:
                return f"{quantity / (1 << bits)}{suffix}"
    if quantity.denominator == 1:
        return str(quantity)
    return f"{quantity * 1000}m" if 1000 % quantity.denominator == 0 else f"{quantity * 10**9}n"


def _get_title(name: str) -> str:
    return _TITLES.get(name, name)


def _explain_containers(spec: Mapping[str, Any], pod: PodResources, qos: str) -> Iterator[str]:
    containers = list(iter_containers(spec, pod))
    if qos == BEST_EFFORT:
        subject = f"container `{containers[0][0]}` has no" if containers else "it has no"
        yield f"{'no container has' if len(containers) > 1 else subject} CPU or memory requests or limits"
        names = [name for _, _, container in containers for name in (*container.requests, *container.limits)]
        if any(name in COMPUTE for name in names):
            yield "an amount of 0 counts as none"
        if others := dict.fromkeys(name for name in names if name not in COMPUTE):
            yield f"{', '.join(others)} {'do' if len(others) > 1 else 'does'} not count"
    elif qos == GUARANTEED:
        yield "every container has CPU and memory limits, and requests as much"
    else:
        for name, kind, container in containers:
            if gaps := _describe_gaps(container):
                yield f"{_KINDS[kind]} `{name}` {gaps}"


def _explain_pod_level(block: Requirements, declared: Requirements | None, qos: str) -> str:
    if qos == BEST_EFFORT:
        return f"{POD_LEVEL} decides, and sets no CPU or memory above 0"
    if qos == GUARANTEED:
        return f"{POD_LEVEL} has CPU and memory limits, and requests as much"
    requests = {} if declared is None else declared.requests
    return f"{POD_LEVEL} {_describe_gaps(block, [name for name in COMPUTE if name not in requests])}"


def _describe_gaps(resources: Requirements, defaulted: Sequence[str] = ()) -> str:
    """Describe why these resources are not Guaranteed. ``defaulted`` lists requests derived from the containers."""
    unlimited = [_TITLES[name] for name in COMPUTE if not resources.limits.get(name)]
    parts = [f"has no {' and '.join(unlimited)} limit{'s' * (len(unlimited) > 1)}"] if unlimited else []
    below = [
        name
        for name in COMPUTE
        if resources.limits.get(name) and resources.requests.get(name, _ZERO) != resources.limits[name]
    ]
    if below:
        comparisons = [
            f"{_TITLES[name]} {format_quantity(name, resources.requests.get(name, _ZERO))} < "
            f"{format_quantity(name, resources.limits[name])}"
            for name in below
        ]
        plural = "s" * (len(below) > 1)
        if all(name in defaulted for name in below):
            subject = f"has {'' if plural else 'a '}higher limit{plural}"
            parts.append(f"{subject} than its containers request ({', '.join(comparisons)})")
        else:
            parts.append(f"requests less than its limit{plural} ({', '.join(comparisons)})")
    return " and ".join(parts)


def _suggest_changes(
    spec: Mapping[str, Any], pod: PodResources, block: Requirements | None, qos: str
) -> Iterator[list[Change]]:
    """Yield sets of changes that may raise the class, smallest first. The caller verifies them."""
    original = read_pod(spec)
    removal = Change(path=("resources",), title=POD_LEVEL)
    if block is not None and pod.filled_block is None:
        yield [removal]
    elif block is not None:
        declared = original.block or Requirements(requests={}, limits={})
        requests, container_limits = aggregate(pod, "requests"), [entry.limits for entry in pod.containers]
        floor = {name: max(values.get(name, _ZERO) for values in (requests, *container_limits)) for name in COMPUTE}
        yield [_suggest_guaranteed(("resources",), POD_LEVEL, declared, block, floor, is_pod_level=True)]
        return
    containers = list(iter_containers(spec, pod))
    originals = list(iter_containers(spec, original))
    changes = []
    for position, ((name, kind, container), (_, _, declared)) in enumerate(zip(containers, originals, strict=True)):
        key, index = (
            ("containers", position) if kind == CONTAINER else ("initContainers", position - len(pod.containers))
        )
        title, path = f"{_KINDS[kind]} `{name}`", (key, index, "resources")
        if qos == BEST_EFFORT:
            limits = {name: EXAMPLES[name] for name in COMPUTE if name in declared.limits}
            changes = [Change(path=path, title=title, requests=EXAMPLES, limits=limits, is_example=True)]
            break
        if _describe_gaps(container):
            changes.append(_suggest_guaranteed(path, title, declared, container, {}))
    yield changes
    if block is not None:
        yield [removal, *changes]


def _suggest_guaranteed(
    path: tuple[str | int, ...],
    title: str,
    declared: Requirements,
    defaulted: Requirements,
    floor: Mapping[str, Fraction],
    *,
    is_pod_level: bool = False,
) -> Change:
    """Add missing limits and raise the requests to match. Omit container requests that default to the limit."""
    requests, limits, is_example = {}, {}, False
    for name in COMPUTE:
        known = defaulted.limits.get(name) or max(defaulted.requests.get(name, _ZERO), floor.get(name, _ZERO))
        limit, is_example = known or EXAMPLES[name], is_example or not known
        is_equal = defaulted.requests.get(name) == limit
        if not defaulted.limits.get(name) or not (is_equal or is_pod_level or name in declared.requests):
            limits[name] = limit
        if not is_equal and (is_pod_level or name in declared.requests):
            requests[name] = limit
    return Change(path=path, title=title, requests=requests, limits=limits, is_example=is_example)
