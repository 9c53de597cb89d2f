"""Amounts of a pod spec that are no quantities: placeholders, which something fills in later, and typing errors."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from lab.core.model import ParseError
from lab.manifest.read import KeyPath
from lab.rules.quantities import parse_quantity

_PLACEHOLDER = re.compile(r"\W*[$<@%#{(\[]|__|[A-Z][A-Z0-9_]{2,}\b|.*(?:\$[({]|\{\{)")
"""``${CPU}``, ``$(CPU)``, ``{{ cpu }}``, ``<cpu>``, ``@CPU@``, ``%CPU%``, ``__CPU__`` and ``CPU_REQUEST``."""


def fill_placeholders(spec: dict[str, Any]) -> bool:
    """Put amounts for placeholders, one for each name; whether there were any.

    Whatever they stand for, a container asks for something then. A pod-level block that is a placeholder stays.
    """
    known: dict[str, str] = {}
    for path, holder in _holders(spec):
        if path and _is_placeholder(holder["resources"]):
            holder["resources"] = {"requests": holder["resources"]}
        resources = holder["resources"]
        for key in ("requests", "limits") if isinstance(resources, dict) else ():
            if _is_placeholder(resources.get(key)):
                resources[key] = {"cpu": resources[key]}
            amounts = resources.get(key)
            for name, value in amounts.items() if isinstance(amounts, dict) else ():
                if _is_placeholder(value):
                    amounts[name] = known.setdefault(value, str(len(known) + 1))
    return bool(known)


def wrong_amount(spec: dict[str, Any]) -> tuple[KeyPath, Any] | None:
    """Path and value of the first amount that is no quantity."""
    for path, holder in _holders(spec):
        for key in ("requests", "limits"):
            amounts = holder["resources"].get(key) if isinstance(holder["resources"], dict) else None
            for name, value in amounts.items() if isinstance(amounts, dict) else ():
                try:
                    parse_quantity(str(value).strip() if value is not None else 0)
                except ParseError:
                    return (*path, "resources", key, name), value
    return None


def _holders(spec: dict[str, Any]) -> Iterator[tuple[KeyPath, dict[str, Any]]]:
    """The pod and its containers, where they have ``resources``."""
    if spec.get("resources") is not None:
        yield (), spec
    for key in ("initContainers", "containers"):
        containers = spec.get(key)
        for index, each in enumerate(containers if isinstance(containers, list) else ()):
            if isinstance(each, dict) and each.get("resources") is not None:
                yield (key, index), each


def _is_placeholder(value: Any) -> bool:
    return isinstance(value, str) and _PLACEHOLDER.match(value.strip()) is not None
