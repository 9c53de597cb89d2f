"""Parse a pod's resources and apply the API server's defaults, which precede QoS classification.

1. Decoding: missing container requests default to the limits (``SetDefaults_Pod``, ``pkg/apis/core/v1/defaults.go``).
   Up to 1.36, pod-level resources are defaulted here. Quantities are then rounded up (``SetDefaults_ResourceList``).
2. Mutating admission: LimitRanges add container defaults (``plugin/pkg/admission/limitranger/admission.go``).
3. Registry: since 1.37, pod-level resources are defaulted here (``DefaultPodLevelResources``, ``pkg/api/pod/util.go``).

A LimitRange therefore affects pod-level resources only since 1.37. An empty ``spec.resources`` is never defaulted.
"""

import enum
import functools
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Any, Literal

from lab.core.model import ParseError
from lab.rules.quantities import parse_quantity

COMPUTE = ("cpu", "memory")
"""The resources that determine the QoS class (``supportedQoSComputeResources``)."""

HUGE_PAGES = "hugepages-"

ResourceList = Mapping[str, Fraction]


class PodLevelDefaults(enum.Enum):
    """How the API server treats ``spec.resources`` before it computes the QoS class."""

    DROPPED = "gate PodLevelResources off: the API server drops the field (dropDisabledPodLevelResources)"
    AT_DECODING = "defaulted while the pod is decoded, before admission: up to 1.36"
    AT_CREATE = "defaulted after admission: since 1.37, gate PodLevelResourcesFixDefaulting"
    AT_CREATE_WITHOUT_ZEROS = "the same, but a container's CPU or memory limit of 0 counts as unset: since 1.38"


@dataclass(frozen=True, slots=True, kw_only=True)
class Requirements:
    """Requests and limits of a container or pod, in cores and bytes. A zero quantity differs from an absent one."""

    requests: ResourceList
    limits: ResourceList


@dataclass(frozen=True, slots=True, kw_only=True)
class PodResources:
    """The inputs of QoS classification. Ephemeral containers cannot have resources and are omitted.

    ``sidecars`` holds indexes into ``init_containers``. ``block`` is ``spec.resources``: None if absent or null, and
    two empty mappings if it is present but empty.
    """

    containers: tuple[Requirements, ...]
    init_containers: tuple[Requirements, ...]
    sidecars: frozenset[int]
    block: Requirements | None

    @property
    def all_containers(self) -> tuple[Requirements, ...]:
        """Init containers, including sidecars, followed by regular containers."""
        return self.init_containers + self.containers

    @property
    def filled_block(self) -> Requirements | None:
        """``spec.resources`` if it sets a supported resource, even to zero (``IsPodLevelResourcesSet``)."""
        block = self.block
        if block is None:
            return None
        names = (*block.requests, *block.limits)
        return block if any(map(is_pod_level_resource, names)) else None

    def with_containers(self, change: Callable[[Requirements], Requirements]) -> PodResources:
        return PodResources(
            containers=tuple(map(change, self.containers)),
            init_containers=tuple(map(change, self.init_containers)),
            sidecars=self.sidecars,
            block=self.block,
        )


def apply_defaults(
    spec: Mapping[str, Any], pod_level: PodLevelDefaults, limit_ranges: Sequence[Mapping[str, Any]] = ()
) -> PodResources:
    """Return the defaulted resources of a pod, without validating them. Raise ParseError for malformed input.

    The first LimitRange that names a resource wins. In the API server, the order of several LimitRanges is undefined.
    """
    pod = read_pod(spec).with_containers(_default_container_requests)
    if pod.block and pod_level is PodLevelDefaults.AT_DECODING:
        pod = replace(pod, block=_default_at_decoding(pod))
    elif pod.block and pod_level is PodLevelDefaults.DROPPED:
        pod = replace(pod, block=None)
    pod = pod.with_containers(_round_up)
    if pod.block is not None:
        pod = replace(pod, block=_round_up(pod.block))
    for limit_range in limit_ranges:
        defaults = read_limit_range_defaults(limit_range)
        pod = pod.with_containers(functools.partial(_merge_defaults, defaults))
    if pod.block and pod_level is PodLevelDefaults.AT_CREATE:
        pod = replace(pod, block=_default_at_create(pod))
    elif pod.block and pod_level is PodLevelDefaults.AT_CREATE_WITHOUT_ZEROS:
        pod = replace(pod, block=_default_at_create(pod.with_containers(_drop_zero_limits)))
    return pod


def read_pod(spec: Mapping[str, Any]) -> PodResources:
    """Parse the resources of a pod spec without defaulting. Raise ParseError if it is malformed."""
    init_containers = _get_list(spec, "initContainers")
    block = spec.get("resources")
    return PodResources(
        containers=tuple(_parse_requirements(item.get("resources")) for item in _get_list(spec, "containers")),
        init_containers=tuple(_parse_requirements(item.get("resources")) for item in init_containers),
        sidecars=frozenset(
            position for position, item in enumerate(init_containers) if item.get("restartPolicy") == "Always"
        ),
        block=None if block is None else _parse_requirements(block),
    )


def parse_resource_list(resources: Mapping[str, Any], key: str) -> dict[str, Fraction]:
    """Parse ``resources[key]``, which may be absent or null. Raise ParseError for an invalid quantity.

    A null quantity is omitted, as by ``kubectl apply``. Surrounding whitespace is ignored, as by the API server.
    """
    items = require_mapping(resources, key).items()
    return {str(name): parse_quantity(str(value).strip()) for name, value in items if value is not None}


def is_pod_level_resource(name: str) -> bool:
    """Return whether ``spec.resources`` supports the resource (``IsSupportedPodLevelResource``, 1.33 to 1.38)."""
    return name in COMPUTE or name.startswith(HUGE_PAGES)


def list_limit_range_items(limit_range: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the items of a LimitRange that concern pods. Raise ParseError if it is malformed."""
    items = _get_list(require_mapping(limit_range, "spec"), "limits")
    return [item for item in items if item.get("type") in ("Container", "Pod")]


def read_limit_range_defaults(limit_range: Mapping[str, Any]) -> Requirements:
    """Return the container defaults of a LimitRange. Raise ParseError if it is malformed.

    Within an item, ``default`` falls back to ``max``, and ``defaultRequest`` to ``default`` and then ``min``
    (``SetDefaults_LimitRangeItem``). Later items override earlier ones (``defaultContainerResourceRequirements``).
    """
    requests: dict[str, Fraction] = {}
    limits: dict[str, Fraction] = {}
    for item in list_limit_range_items(limit_range):
        if item.get("type") != "Container":
            continue
        default = {**parse_resource_list(item, "max"), **parse_resource_list(item, "default")}
        requests |= {**parse_resource_list(item, "min"), **default, **parse_resource_list(item, "defaultRequest")}
        limits |= default
    return _round_up(Requirements(requests=requests, limits=limits))


def _default_container_requests(container: Requirements) -> Requirements:
    return Requirements(requests={**container.limits, **container.requests}, limits=container.limits)


def _drop_zero_limits(container: Requirements) -> Requirements:
    """Follow ``omitPartiallySetCPUMemLimits`` (``k8s.io/component-helpers/resource``, 1.38)."""
    limits = {name: limit for name, limit in container.limits.items() if limit or name not in COMPUTE}
    return replace(container, limits=limits)


def _merge_defaults(defaults: Requirements, container: Requirements) -> Requirements:
    """Follow ``mergeContainerResources`` of the LimitRanger admission plugin."""
    return Requirements(
        requests={**defaults.requests, **container.requests}, limits={**defaults.limits, **container.limits}
    )


def _default_at_decoding(pod: PodResources) -> Requirements | None:
    """Default pod-level resources as 1.34.4, 1.35.4 and 1.36.3 do: requests only if there are limits.

    The alpha feature in 1.33 also defaulted the limit of huge pages that had a pod-level request.
    """
    block = pod.block
    if block is None or not (block.requests or block.limits):
        return block
    block = _default_huge_pages(block, pod)
    return _default_requests(block, pod) if block.limits else block


def _default_at_create(pod: PodResources) -> Requirements | None:
    """Follow ``DefaultPodLevelResources`` (1.37.2), which also applies if there are no limits."""
    block = pod.block
    if block is None or not (block.requests or block.limits):
        return block
    block = _default_huge_pages(block, pod)
    block = _default_requests(block, pod)
    return _default_limits(block, pod)


def _default_huge_pages(block: Requirements, pod: PodResources) -> Requirements:
    """Follow ``defaultHugePagePodLimits`` (since 1.37 ``defaultHugePagePodLevelLimits``)."""
    huge_pages = {
        name: limit
        for name, limit in aggregate(pod, "limits").items()
        if name.startswith(HUGE_PAGES) and name not in block.requests
    }
    return replace(block, limits={**huge_pages, **block.limits})


def _default_requests(block: Requirements, pod: PodResources) -> Requirements:
    """Follow ``defaultPodRequests`` (since 1.37 ``defaultPodLevelRequests``): container requests, else the limit."""
    supported = {name: quantity for name, quantity in block.limits.items() if is_pod_level_resource(name)}
    requested = {name: quantity for name, quantity in aggregate(pod, "requests").items() if name in COMPUTE}
    return replace(block, requests={**supported, **requested, **block.requests})


def _default_limits(block: Requirements, pod: PodResources) -> Requirements:
    """Follow ``defaultPodLevelLimits`` (1.37), ignoring ephemeral containers, which a new pod cannot have."""
    totals = aggregate(pod, "limits")
    added = {}
    for name, request in block.requests.items():
        if not is_pod_level_resource(name) or name in block.limits or name not in totals:
            continue
        if all(name in container.limits for container in pod.all_containers):
            added[name] = max(request, totals[name])
    return replace(block, limits={**block.limits, **added})


def aggregate(pod: PodResources, kind: Literal["requests", "limits"]) -> dict[str, Fraction]:
    """Return the effective requests or limits of all containers (``k8s.io/component-helpers/resource/helpers.go``).

    Containers and sidecars are summed. The result is at least that of any init container plus the sidecars before it.
    """
    total: dict[str, Fraction] = {}
    for container in pod.containers:
        _add(total, getattr(container, kind))
    sidecars: dict[str, Fraction] = {}
    peak: dict[str, Fraction] = {}
    for position, container in enumerate(pod.init_containers):
        if position in pod.sidecars:
            _add(total, getattr(container, kind))
            _add(sidecars, getattr(container, kind))
        else:
            running = dict(sidecars)
            _add(running, getattr(container, kind))
            _raise_to(peak, running)
    _raise_to(total, peak)
    return total


def _add(total: dict[str, Fraction], resources: ResourceList) -> None:
    for name, quantity in resources.items():
        total[name] = total[name] + quantity if name in total else quantity


def _raise_to(total: dict[str, Fraction], floor: ResourceList) -> None:
    for name, quantity in floor.items():
        total[name] = max(total.get(name, quantity), quantity)


def _round_up(resources: Requirements) -> Requirements:
    return Requirements(
        requests={name: _round_to_milli(quantity) for name, quantity in resources.requests.items()},
        limits={name: _round_to_milli(quantity) for name, quantity in resources.limits.items()},
    )


def _round_to_milli(quantity: Fraction) -> Fraction:
    """Round away from zero to thousandths (``Quantity.RoundUp``)."""
    if 1000 % quantity.denominator == 0:
        return quantity
    milli = quantity * 1000
    rounded = math.ceil(milli) if quantity > 0 else math.floor(milli)
    return Fraction(rounded, 1000)


def _parse_requirements(resources: Any) -> Requirements:
    if resources is None:
        return Requirements(requests={}, limits={})
    if not isinstance(resources, Mapping):
        raise ParseError("resources is not a mapping", str(resources))
    return Requirements(
        requests=parse_resource_list(resources, "requests"), limits=parse_resource_list(resources, "limits")
    )


def _get_list(parent: Mapping[str, Any], key: str) -> Sequence[Mapping[str, Any]]:
    items = parent.get(key)
    if items is None:
        return []
    if not isinstance(items, list | tuple) or not all(isinstance(item, Mapping) for item in items):
        raise ParseError(f"{key} is not a list of mappings", str(items))
    return items


def require_mapping(parent: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    """Return ``parent[key]``, which may be absent or null. Raise ParseError if it is not a mapping."""
    value = parent.get(key)
    if value is None:
        return {}
    if not isinstance(value, Mapping):
        raise ParseError(f"{key} is not a mapping", str(value))
    return value


def select_defaulting(spec: Mapping[str, Any], limit_ranges: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    if not limit_ranges:
        return []
    plain = apply_defaults(spec, PodLevelDefaults.DROPPED)
    return [obj for obj in limit_ranges if apply_defaults(spec, PodLevelDefaults.DROPPED, [obj]) != plain]
