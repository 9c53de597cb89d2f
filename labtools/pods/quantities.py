"""Find placeholders and invalid quantities in a pod spec."""

import re
from collections.abc import Iterator
from typing import Any

from lab.core.model import ParseError
from lab.manifest.read import KeyPath
from lab.manifest.workloads import get_mapping
from lab.rules.quantities import parse_quantity

_PLACEHOLDER = re.compile(r"\W*[$<@%#{(\[]|__|[A-Z][A-Z0-9_]{2,}\b|.*(?:\$[({]|\{\{)")
"""``${CPU}``, ``$(CPU)``, ``{{ cpu }}``, ``<cpu>``, ``@CPU@``, ``%CPU%``, ``__CPU__`` and ``CPU_REQUEST``."""


def fill_placeholders(spec: dict[str, Any], first: int = 1) -> bool:
    """Replace each distinct placeholder with a distinct quantity from ``first`` on, and return whether there were any.

    A placeholder for the whole of ``spec.resources`` is kept, because it may be empty.
    """
    quantities: dict[str, str] = {}
    for path, owner in _find_resource_owners(spec):
        if path and _is_placeholder(owner["resources"]):
            owner["resources"] = {"requests": owner["resources"]}
        resources = owner["resources"]
        if not isinstance(resources, dict):
            continue
        for key in ("requests", "limits"):
            if _is_placeholder(resources.get(key)):
                resources[key] = {"cpu": resources[key]}
            for name, value in get_mapping(resources, key).items():
                if _is_placeholder(value):
                    unused = str(first + len(quantities))
                    resources[key][name] = quantities.setdefault(value, unused)
    return bool(quantities)


def find_mapping_placeholder(spec: dict[str, Any]) -> KeyPath | None:
    """Return the path of the first placeholder for a whole ``resources``, ``requests`` or ``limits``."""
    for path, owner in _find_resource_owners(spec):
        if _is_placeholder(owner["resources"]):
            return (*path, "resources")
        for key in ("requests", "limits"):
            if _is_placeholder(get_mapping(owner, "resources").get(key)):
                return (*path, "resources", key)
    return None


def remove_placeholders(spec: dict[str, Any]) -> None:
    """Remove the request and the limit of a resource wherever one of them is a placeholder."""
    for _, owner in _find_resource_owners(spec):
        lists = [owner["resources"].get(key) or {} for key in ("requests", "limits")]
        names = []
        for entries in lists:
            names += [name for name, value in entries.items() if _is_placeholder(value)]
        for name in names:
            for entries in lists:
                entries.pop(name, None)


def find_invalid_quantity(spec: dict[str, Any]) -> tuple[KeyPath, Any] | None:
    for path, owner in _find_resource_owners(spec):
        for key in ("requests", "limits"):
            entries = get_mapping(get_mapping(owner, "resources"), key)
            for name, value in entries.items():
                if value is None:
                    continue
                try:
                    parse_quantity(str(value).strip())
                except ParseError:
                    return (*path, "resources", key, name), value
    return None


def _find_resource_owners(spec: dict[str, Any]) -> Iterator[tuple[KeyPath, dict[str, Any]]]:
    if spec.get("resources") is not None:
        yield (), spec
    for key in ("initContainers", "containers"):
        containers = spec.get(key)
        if not isinstance(containers, list):
            continue
        for index, container in enumerate(containers):
            if isinstance(container, dict) and container.get("resources") is not None:
                yield (key, index), container


def _is_placeholder(value: Any) -> bool:
    return isinstance(value, str) and _PLACEHOLDER.match(value.strip()) is not None
