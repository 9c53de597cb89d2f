"""Find quantities that an API server accepts but that are probably mistakes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from lab.rules.defaults import PodLevelDefaults, PodResources, apply_defaults
from lab.rules.notation import Notation, get_name, is_in_bytes, iter_titled, iter_written

_WITHOUT_BYTE_UNIT = re.compile(r"([0-9.]+)m?")


def find_unit_mistakes(spec: Mapping[str, Any], pod: PodResources, notation: Notation) -> Iterator[str]:
    """Yield a warning for each quantity with an implausible unit, such as ``memory: 512m`` or ``cpu: 500M``."""
    for title, resources in iter_titled(spec, pod):
        for kind, quantities in (("request", resources.requests), ("limit", resources.limits)):
            for name, size in quantities.items():
                is_plausible = not 0 < size < 1 << 20 if is_in_bytes(name) else name != "cpu" or size < 10**6
                if is_plausible or (kind == "request" and size == resources.limits.get(name)):
                    continue
                written = notation.format(name, size)
                if name == "cpu":
                    yield f"{title}: the CPU {kind} of {written} is {int(size):,} CPUs; the suffix for millicores is m"
                elif match := _WITHOUT_BYTE_UNIT.fullmatch(written):
                    effect = ", too little to start a container" if (name, kind) == ("memory", "limit") else ""
                    yield (
                        f"{title}: the {name} {kind} of {match[0]} is {float(size):.10g} bytes{effect}; "
                        f"use a unit such as Mi or Gi, as in {match[1]}Mi"
                    )


def find_blank_quantities(spec: Mapping[str, Any]) -> Iterator[str]:
    """Yield one warning if requests or limits have no value, because clients treat them differently."""
    names = dict.fromkeys(
        f"{kind}.{name}"
        for resources in iter_written(spec)
        for kind in ("requests", "limits")
        if isinstance(resources, dict) and isinstance(resources.get(kind), dict)
        for name, value in resources[kind].items()
        if value is None
    )
    if names:
        yield (
            f"no value for {', '.join(names)}: omitted here, as by `kubectl apply`; "
            "`kubectl create` and server-side apply read it as 0"
        )


def find_conflicting_defaults(spec: Mapping[str, Any], limit_ranges: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield one warning if the pod's defaults depend on the order of the LimitRanges."""
    if len(limit_ranges) > 1:
        pods = [apply_defaults(spec, PodLevelDefaults.DROPPED, [first, *limit_ranges]) for first in limit_ranges]
        if any(pod != pods[0] for pod in pods):
            yield (
                f"LimitRanges {', '.join(map(get_name, limit_ranges))} have conflicting defaults; "
                "the first is used here, but the API server may use any"
            )
