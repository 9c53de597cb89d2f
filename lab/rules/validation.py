"""Validate a pod's container names and the spelling and placement of its resource fields."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import Any

from lab.rules.defaults import HUGE_PAGES

_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_LISTS = {"containers": "container", "initContainers": "init container"}
_FIELDS = ("requests", "limits", "claims")
_DECIDING = (
    "resources", *_LISTS, "overhead", "runtimeClassName", "priorityClassName", "restartPolicy", "restartPolicyRules",
)  # fmt: skip
_RESOURCES = ("cpu", "memory", "ephemeral-storage")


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
    yield from (message for _, message in find_field_errors(spec))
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


def find_field_errors(spec: Mapping[str, Any]) -> Iterator[tuple[tuple[str | int, ...], str]]:
    """Yield the misspelt and misindented fields that concern resources, each with the path of its container."""
    for problem in _check_fields(spec):
        yield (), f"next to `containers`: {problem}"
    for key, kind in _LISTS.items():
        entries = spec.get(key)
        for index, entry in enumerate(entries if isinstance(entries, list) else ()):
            for problem in _check_fields(entry) if isinstance(entry, dict) else ():
                title = index + 1 if entry.get("name") in (None, "") else f"`{entry['name']}`"
                yield (key, index), f"{kind} {title}: {problem}"


def _check_fields(owner: Mapping[str, Any]) -> Iterator[str]:
    yield from _check_names(tuple(owner))
    resources = owner.get("resources")
    for field, value in resources.items() if isinstance(resources, dict) else ():
        if field not in _FIELDS:
            yield f"`resources` has no field `{field}`: quantities belong under `requests` or `limits`"
        for name in value if isinstance(value, dict) else ():
            if not is_resource_name(str(name)):
                lowercase = str(name).lower()
                yield f"unknown resource `{name}`" + f" (did you mean `{lowercase}`?)" * (lowercase in _RESOURCES)


@functools.lru_cache(maxsize=1024)
def _check_names(fields: tuple[str, ...]) -> tuple[str, ...]:
    problems = []
    for field in fields:
        if field in (*_FIELDS, *_RESOURCES):
            problems.append(f"`{field}` belongs under `resources`")
        elif correct := _correct_spelling(str(field)):
            problems.append(f"unknown field `{field}` (did you mean `{correct}`?)")
    return tuple(problems)


@functools.lru_cache(maxsize=1024)
def _correct_spelling(field: str) -> str:
    """Return the field that was probably meant, or an empty string."""
    matches = get_close_matches(field, _DECIDING, 1, 0.8)
    return "" if not matches or matches[0] in (field, "containers") else matches[0]
