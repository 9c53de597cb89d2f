"""Why an API server refuses a pod for how it is written: names of containers, and fields that are none. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import Any

from lab.rules.defaults import HUGE_PAGES

_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_LISTS = {"containers": "container", "initContainers": "init container"}
_FIELDS = ("requests", "limits", "claims")
_RESOURCES = ("cpu", "memory", "ephemeral-storage")
"""Beside huge pages, and names with a domain such as ``nvidia.com/gpu``."""


def miswritten(spec: Mapping[str, Any]) -> Iterator[str]:
    """Sentences on what kubectl or the API server does not take of a pod, whatever the amounts are.

    These are ``validateContainerCommon`` and ``ValidateContainerResourceName``, the same since 1.34, and unknown
    fields, which kubectl has refused by default since 1.27.
    """
    yield from (f"next to `containers`: {problem}" for problem in _misplaced(spec))
    known = set()
    for key, kind in _LISTS.items():
        for number, entry in enumerate(spec.get(key) or (), 1):
            name = entry.get("name")
            title = f"{kind} `{name}`"
            if name in (None, ""):
                title = f"{kind} {number}"
                yield f"{title} has no name"
            elif not isinstance(name, str):
                yield f"{kind} {number}: its name must be text; write it in quotes"
            elif name in known:
                yield f"two containers have the name `{name}`"
            # A placeholder such as ${APP} is filled in later.
            elif "$" not in name and not _LABEL.fullmatch(name):
                yield f"{title}: a name is made of up to 63 of a-z, 0-9 and `-`, with no `-` at either end"
            known.add(str(name))
            yield from (f"{title}: {problem}" for problem in _misplaced(entry))


def _misplaced(holder: Mapping[str, Any]) -> Iterator[str]:
    """Amounts of a pod or a container that are not where they count."""
    for field in holder:
        if field in (*_FIELDS, *_RESOURCES):
            yield f"`{field}` belongs below `resources`"
        elif field != "resources" and get_close_matches(str(field), ["resources"], 1, 0.8):
            yield f"there is no field `{field}`, but `resources`"
    resources = holder.get("resources")
    for field, value in resources.items() if isinstance(resources, dict) else ():
        if field not in _FIELDS:
            yield f"`resources` has no field `{field}`: amounts stand below `requests` or `limits`"
        for name in value if isinstance(value, dict) else ():
            if "/" not in str(name) and name not in _RESOURCES and not str(name).startswith(HUGE_PAGES):
                meant = str(name).lower()
                yield f"there is no resource `{name}`" + (f", but `{meant}`" if meant in _RESOURCES else "")
