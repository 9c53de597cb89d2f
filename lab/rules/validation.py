"""Find the reasons why an API server rejects a pod (``pkg/apis/core/validation/validation.go``)."""

from __future__ import annotations

import functools
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Any, NamedTuple

from lab.core.model import ParseError
from lab.rules.defaults import COMPUTE, HUGE_PAGES, PodResources, Requirements, aggregate, is_pod_level_resource
from lab.rules.limit_ranges import find_violations, read_constraints
from lab.rules.notation import POD_LEVEL_BLOCK, Notation, format_resource, iter_titled, iter_written
from lab.rules.qos import Behaviour
from lab.rules.quantities import parse_quantity

_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_LISTS = {"containers": "container", "initContainers": "init container"}
_FIELDS = ("requests", "limits", "claims")
_DECIDING = (
    "resources",
    *_LISTS,
    "overhead",
    "runtimeClassName",
    "priorityClassName",
    "restartPolicy",
    "restartPolicyRules",
)
_RESOURCES = ("cpu", "memory", "ephemeral-storage")


class FieldError(NamedTuple):
    """A misspelt or misindented field. ``path`` leads to its container; ``suggestion`` is the field that was meant."""

    text: str
    suggestion: str = ""
    path: tuple[str | int, ...] = ()


def is_resource_name(name: str) -> bool:
    """Return whether this is a built-in resource, or an extended one such as ``nvidia.com/gpu``."""
    return name in _RESOURCES or "/" in name or name.startswith(HUGE_PAGES)


def find_structure_error(spec: Mapping[str, Any]) -> str:
    """Return why the containers cannot be read, or an empty string."""
    for key in _LISTS:
        entries = [] if spec.get(key) is None else spec[key]
        if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
            return f"{key} must be a list of containers"
    return "" if spec.get("containers") else "a pod needs a container"


def find_validation_errors(spec: Mapping[str, Any]) -> Iterator[str]:
    """Yield the reasons why kubectl or the API server rejects a pod, regardless of its quantities.

    Covers ``validateContainerCommon`` and ``ValidateContainerResourceName`` (unchanged since 1.34), and unknown fields,
    which kubectl rejects by default since 1.27.
    """
    yield from (error.text for error in find_field_errors(spec))
    yield from find_name_errors(spec)


def find_name_errors(spec: Mapping[str, Any]) -> Iterator[str]:
    """Yield the reasons why the names of a pod's containers are invalid."""
    names = set()
    for key, kind in _LISTS.items():
        for number, entry in enumerate(spec.get(key) or (), 1):
            name = entry.get("name")
            title = f"{kind} `{name}`"
            if name in (None, ""):
                title = f"{kind} {number}"
                yield f"{title} has no name"
            elif not isinstance(name, str):
                yield f"{kind} {number}: its name must be a string; write it in quotes"
            elif name in names:
                yield f"two containers have the name `{name}`"
            # A placeholder such as ${APP} is filled in later.
            elif "$" not in name and not _LABEL.fullmatch(name):
                yield f"{title}: a name must be at most 63 characters (a-z, 0-9, `-`) and not start or end with `-`"
            names.add(str(name))


def find_field_errors(spec: Mapping[str, Any]) -> Iterator[FieldError]:
    """Yield the misspelt and misindented fields that concern resources."""
    for problem in _check_fields(spec):
        yield problem._replace(text=f"next to `containers`: {problem.text}")
    for key, kind in _LISTS.items():
        entries = spec.get(key)
        if not isinstance(entries, list):
            continue
        for index, entry in enumerate(entries):
            if not isinstance(entry, dict):
                continue
            for problem in _check_fields(entry):
                name = entry.get("name")
                title = index + 1 if name in (None, "") else f"`{name}`"
                yield problem._replace(text=f"{kind} {title}: {problem.text}", path=(key, index))


def _check_fields(owner: Mapping[str, Any]) -> Iterator[FieldError]:
    yield from _check_names(tuple(owner))
    resources = owner.get("resources")
    if not isinstance(resources, dict):
        return
    for field, value in resources.items():
        if field not in _FIELDS:
            yield FieldError(f"`resources` has no field `{field}`: quantities belong under `requests` or `limits`")
        if not isinstance(value, dict):
            continue
        for name in value:
            if not is_resource_name(str(name)):
                yield FieldError(_describe_unknown_resource(str(name)))


def _describe_unknown_resource(name: str) -> str:
    text = f"unknown resource `{name}`"
    if name.lower() in _RESOURCES:
        text += f" (did you mean `{name.lower()}`?)"
    return text


@functools.lru_cache(maxsize=1024)
def _check_names(fields: tuple[str, ...]) -> tuple[FieldError, ...]:
    problems = []
    for field in fields:
        if field in (*_FIELDS, *_RESOURCES):
            problems.append(FieldError(f"`{field}` belongs under `resources`"))
        elif correct := _correct_spelling(str(field)):
            problems.append(FieldError(f"unknown field `{field}` (did you mean `{correct}`?)", suggestion=correct))
    return tuple(problems)


@functools.lru_cache(maxsize=1024)
def _correct_spelling(field: str) -> str:
    """Return the field that was probably meant, or an empty string."""
    matches = get_close_matches(field, _DECIDING, n=1, cutoff=0.8)
    if not matches or matches[0] in (field, "containers"):
        return ""
    return matches[0]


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
    for resources in iter_written(spec):
        for claim in _list_names(resources.get("claims")):
            if claim not in _list_names(spec.get("resourceClaims")):
                yield f"claim `{claim}` is not in `resourceClaims`"


def is_windows(spec: Mapping[str, Any]) -> bool:
    """Return whether this is a Windows pod, which may not have pod-level resources."""
    return bool(spec.get("os") == {"name": "windows"})


def _list_names(entries: Any) -> list[Any]:
    if not isinstance(entries, list):
        return []
    return [entry.get("name") for entry in entries if isinstance(entry, dict)]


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
                    subject = f"{_LISTS[key]} `{entry.get('name')}`: the {format_resource(name)} limit"
                    maximum = notation.format(name, block.limits[name])
                    yield f"{subject} of {notation.format(name, limit)} is above the pod's {maximum}"
