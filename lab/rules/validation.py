"""Find the errors in the structure and the names of a pod (``pkg/apis/core/validation/validation.go``)."""

import functools
import re
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import Any, NamedTuple

from lab.rules.defaults import HUGE_PAGES

_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
CONTAINER_LISTS = {"containers": "container", "initContainers": "init container"}
_FIELDS = ("requests", "limits", "claims")
_DECIDING = (
    "resources",
    *CONTAINER_LISTS,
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
    for key in CONTAINER_LISTS:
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
    for key, kind in CONTAINER_LISTS.items():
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
    for key, kind in CONTAINER_LISTS.items():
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
