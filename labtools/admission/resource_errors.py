"""Find the reasons why an API server rejects a pod's resources (``pkg/apis/core/validation/validation.go``)."""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from lab.core.model import ParseError
from lab.manifest.workloads import list_mappings
from lab.rules.defaults import COMPUTE, HUGE_PAGES, PodResources, Requirements, aggregate, is_pod_level_resource
from lab.rules.qos import Behaviour
from lab.rules.quantities import parse_quantity
from lab.rules.validation import CONTAINER_LISTS
from labtools.admission.limit_ranges import find_violations, read_constraints
from labtools.admission.notation import POD_LEVEL_BLOCK, Notation, format_resource, iter_titled, iter_written


def find_resource_errors(
    spec: Mapping[str, Any], pod: PodResources, behaviour: Behaviour, limit_ranges: Sequence[Mapping[str, Any]] = ()
) -> Iterator[str]:
    """Yield the errors in ``pod``, the defaulted resources of ``spec``, including violated LimitRanges."""
    notation = Notation(spec, limit_ranges)
    for title, resources in iter_titled(spec, pod):
        yield from (f"{title}: {problem}" for problem in _check_requirements(resources, notation))
    if pod.block is not None:
        yield from _check_pod_level(spec, pod, pod.block, notation)
        yield from _check_container_limits(spec, pod, pod.block, behaviour, notation)
    yield from find_violations(spec, pod, behaviour, read_constraints(limit_ranges), notation)


def find_version_errors(spec: Mapping[str, Any], minor: int) -> Iterator[str]:
    """Yield the errors in a well-formed spec that only some versions report, with default feature gates."""
    if minor < 32 and spec.get("resources") is not None:
        yield "`resources` next to `containers` is an unknown field before 1.32; only --validate=false or warn drops it"
    # 1.34 does not validate this field.
    if minor != 34:
        yield from _check_restart_policies(spec, minor)
    if minor >= 34:
        yield from _check_claims(spec)


def _check_restart_policies(spec: Mapping[str, Any], minor: int) -> Iterator[str]:
    policies = ("Always", "Never", "OnFailure") if minor > 34 else ("Always",)
    for container in spec.get("initContainers") or ():
        policy = container.get("restartPolicy")
        if policy is not None and policy not in policies:
            yield f"init container `{container.get('name')}`: invalid restartPolicy `{policy}`; a sidecar has `Always`"


def _check_claims(spec: Mapping[str, Any]) -> Iterator[str]:
    declared = [claim.get("name") for claim in list_mappings(spec, "resourceClaims")]
    for resources in iter_written(spec):
        for claim in list_mappings(resources, "claims"):
            if claim.get("name") not in declared:
                yield f"claim `{claim.get('name')}` is not in `resourceClaims`"


def is_windows(spec: Mapping[str, Any]) -> bool:
    """Return whether this is a Windows pod, which may not have pod-level resources."""
    return bool(spec.get("os") == {"name": "windows"})


def _check_requirements(resources: Requirements, notation: Notation) -> Iterator[str]:
    """Follow ``validateResourceRequirements``. Extended resources and huge pages cannot be overcommitted."""
    quantities = {**resources.limits, **resources.requests}
    for name, request in quantities.items():
        limit = resources.limits.get(name)
        title = format_resource(name)
        is_extended = "/" in name and "kubernetes.io/" not in name
        is_huge = name.startswith(HUGE_PAGES)
        if request < 0 or (limit or 0) < 0:
            yield f"the {title} request or limit is negative"
        elif (is_extended or is_huge) and request != limit:
            yield f"{name} needs a limit equal to its request"
        elif limit is not None and request > limit:
            requested = notation.format(name, request)
            maximum = notation.format(name, limit)
            yield f"the {title} request of {requested} is above the limit of {maximum}"
        elif is_extended and request.denominator != 1:
            yield f"{name} must be an integer, not {notation.format(name, request)}"
        elif is_huge and not _is_whole_pages(name, math.ceil(request)):
            yield f"{name} must be a multiple of the page size, not {notation.format(name, request)}"
    has_compute = any(name in quantities for name in COMPUTE)
    if not has_compute and any(name.startswith(HUGE_PAGES) for name in quantities):
        yield "huge pages require a CPU or memory request or limit"


def _is_whole_pages(name: str, size: int) -> bool:
    try:
        page = parse_quantity(name.removeprefix(HUGE_PAGES))
    except ParseError:
        return False
    return page > 0 and page.denominator == 1 and size % page == 0


def _check_pod_level(
    spec: Mapping[str, Any], pod: PodResources, block: Requirements, notation: Notation
) -> Iterator[str]:
    """Follow ``validatePodResources`` and ``validatePodResourceConsistency``."""
    if is_windows(spec):
        yield f"a Windows pod may not have {POD_LEVEL_BLOCK}"
    names = {**block.requests, **block.limits}
    unsupported = [name for name in names if not is_pod_level_resource(name)]
    if unsupported:
        yield f"{POD_LEVEL_BLOCK} may not have {', '.join(unsupported)}"
    if spec["resources"].get("claims") is not None:
        yield f"{POD_LEVEL_BLOCK} may not have claims"
    for name, total in aggregate(pod, "requests").items():
        if name in block.requests and total > block.requests[name]:
            request = f"{format_resource(name)} request of {notation.format(name, block.requests[name])}"
            yield f"{POD_LEVEL_BLOCK}: the {request} is below the {notation.format(name, total)} of the containers"


def _check_container_limits(
    spec: Mapping[str, Any], pod: PodResources, block: Requirements, behaviour: Behaviour, notation: Notation
) -> Iterator[str]:
    """Yield the limits that exceed the pod's. Those of init containers and sidecars count since 1.38."""
    checked = {"containers": pod.containers}
    if behaviour is Behaviour.SINCE_1_38:
        checked["initContainers"] = pod.init_containers
    for key, containers in checked.items():
        for entry, resources in zip(spec.get(key) or (), containers, strict=True):
            for name, limit in resources.limits.items():
                if name in block.limits and limit > block.limits[name]:
                    subject = f"{CONTAINER_LISTS[key]} `{entry.get('name')}`: the {format_resource(name)} limit"
                    maximum = notation.format(name, block.limits[name])
                    yield f"{subject} of {notation.format(name, limit)} is above the pod's {maximum}"
