"""Find quantities that an API server accepts but that are probably mistakes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from lab.rules.defaults import PodResources
from lab.rules.notation import Notation, is_in_bytes, iter_titled, iter_written

_WITHOUT_BYTE_UNIT = re.compile(r"([0-9.]+)m?")


def find_unit_mistakes(spec: Mapping[str, Any], pod: PodResources, notation: Notation) -> Iterator[str]:
    """Yield a warning for each size below 1Mi that is written in bytes or millibytes, such as ``memory: 512m``."""
    for title, resources in iter_titled(spec, pod):
        for kind, quantities in (("request", resources.requests), ("limit", resources.limits)):
            for name, size in quantities.items():
                if not is_in_bytes(name) or not 0 < size < 1 << 20:
                    continue
                is_duplicate = kind == "request" and size == resources.limits.get(name)
                if not is_duplicate and (match := _WITHOUT_BYTE_UNIT.fullmatch(notation.format(name, size))):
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
        for name, value in (resources.get(kind) or {}).items()
        if value is None
    )
    if names:
        yield (
            f"no value for {', '.join(names)}: omitted here, as by `kubectl apply`; "
            "`kubectl create` and server-side apply read it as 0"
        )
