"""Format quantities and container names for messages and advice."""

import functools
from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from typing import Any

from lab.manifest.workloads import list_containers
from lab.rules.defaults import HUGE_PAGES, PodResources, Requirements, list_limit_range_items, parse_resource_list
from lab.rules.expected import INIT, REGULAR_CONTAINER, SIDECAR, iter_containers

POD_LEVEL_BLOCK = "the pod-level block `resources`"
CONTAINER_KINDS = {REGULAR_CONTAINER: "container", SIDECAR: "sidecar", INIT: "init container"}
_BYTE_UNITS = {"Gi": 1 << 30, "G": 10**9, "Mi": 1 << 20, "M": 10**6, "Ki": 1 << 10}


class Notation:
    """Formats quantities as a pod spec or its LimitRanges spell them, so that ``1.2Gi`` stays ``1.2Gi``."""

    def __init__(self, spec: Mapping[str, Any], limit_ranges: Sequence[Mapping[str, Any]] = ()) -> None:
        self._spec = spec
        self._limit_ranges = limit_ranges

    def format(self, name: str, quantity: Fraction) -> str:
        """Return the user's spelling of a quantity, or the usual one for a computed quantity."""
        return self._spellings.get((name, quantity)) or format_quantity(name, quantity)

    @functools.cached_property
    def _spellings(self) -> dict[tuple[str, Fraction], str]:
        spellings = {}
        for parent, key in self._list_resource_lists():
            for name, quantity in parse_resource_list(parent, key).items():
                spellings[name, quantity] = str(parent[key].get(name, "")).strip()
        return spellings

    def _list_resource_lists(self) -> list[tuple[Mapping[str, Any], str]]:
        """Return the parent and key of each one. The pod's own come last, so that their spelling wins."""
        lists = []
        for limit_range in self._limit_ranges:
            for item in list_limit_range_items(limit_range):
                lists += [(item, key) for key in ("min", "max", "defaultRequest", "default")]
        for resources in iter_written(self._spec):
            lists += [(resources, "requests"), (resources, "limits")]
        return lists


def iter_written(spec: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    """Yield the unparsed ``resources`` of a well-formed pod spec and of its containers."""
    for owner in (spec, *list_containers(spec)):
        yield owner.get("resources") or {}


def iter_titled(spec: Mapping[str, Any], pod: PodResources) -> Iterator[tuple[str, Requirements]]:
    """Yield the title and resources of every container, then those of the pod-level block."""
    for name, kind, resources in iter_containers(spec, pod):
        yield f"{CONTAINER_KINDS[kind]} `{name}`", resources
    if pod.block is not None:
        yield POD_LEVEL_BLOCK, pod.block


def is_in_bytes(name: str) -> bool:
    return name in ("memory", "ephemeral-storage") or name.startswith(HUGE_PAGES)


def format_quantity(name: str, quantity: Fraction) -> str:
    """Format a quantity in manifest notation: ``500m``, ``2``, ``256Mi``."""
    if quantity.denominator != 1:
        if 1000 % quantity.denominator == 0:
            return f"{quantity * 1000}m"
        return f"{quantity * 10**9}n"
    if quantity and is_in_bytes(name):
        for suffix, size in _BYTE_UNITS.items():
            if quantity.numerator % size == 0:
                return f"{quantity.numerator // size}{suffix}"
    return str(quantity)


def format_memory(size: int) -> str:
    """Format a size in bytes as a quantity."""
    return format_quantity("memory", Fraction(size))


def format_resource(name: str) -> str:
    return "CPU" if name == "cpu" else name


def get_name(obj: Mapping[str, Any]) -> str:
    """Return an object's name, or ``(unnamed)``."""
    metadata = obj.get("metadata")
    name = metadata.get("name") if isinstance(metadata, Mapping) else None
    return str(name or "(unnamed)")
