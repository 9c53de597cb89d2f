"""Find quantities that an API server accepts but that are probably mistakes."""

import re
from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from typing import Any

from lab.core.formatting import MIB, format_number
from lab.manifest.workloads import get_mapping
from lab.rules.defaults import PodLevelDefaults, PodResources, apply_defaults
from labtools.admission.notation import Notation, get_name, is_in_bytes, iter_titled, iter_written

_WITHOUT_BYTE_UNIT = re.compile(r"([0-9.]+)m?")


def find_unit_mistakes(spec: Mapping[str, Any], pod: PodResources, notation: Notation) -> Iterator[str]:
    """Yield a warning for each quantity with an implausible unit, such as ``memory: 512m`` or ``cpu: 500M``."""
    for title, resources in iter_titled(spec, pod):
        for kind, quantities in (("request", resources.requests), ("limit", resources.limits)):
            for name, size in quantities.items():
                repeats_limit = kind == "request" and size == resources.limits.get(name)
                if _is_plausible(name, size) or repeats_limit:
                    continue
                written = notation.format(name, size)
                if mistake := _describe_unit_mistake(name, kind, size, written):
                    yield f"{title}: {mistake}"


def _is_plausible(name: str, size: Fraction) -> bool:
    if is_in_bytes(name):
        return size <= 0 or size >= MIB
    return name != "cpu" or size < 10**6


def _describe_unit_mistake(name: str, kind: str, size: Fraction, written: str) -> str:
    if name == "cpu":
        return f"the CPU {kind} of {written} is {int(size):,} CPUs; the suffix for millicores is m"
    match = _WITHOUT_BYTE_UNIT.fullmatch(written)
    if match is None:
        return ""
    text = f"the {name} {kind} of {written} is {format_number(float(size), digits=10)} bytes"
    if name == "memory" and kind == "limit":
        text += ", too little to start a container"
    return f"{text}; use a unit such as Mi or Gi, as in {match[1]}Mi"


def find_zero_storage_limit(pod: PodResources) -> Iterator[str]:
    """Yield one warning if the pod's storage limits total 0 (``podEphemeralStorageLimitEviction``)."""
    limits = [item.limits["ephemeral-storage"] for item in pod.all_containers if "ephemeral-storage" in item.limits]
    if limits and not any(limits):
        yield (
            "an ephemeral-storage limit of 0 is enforced: the kubelet evicts the pod as soon as it uses any storage, "
            "even for its log; remove the limit, or raise it"
        )


def find_blank_quantities(spec: Mapping[str, Any]) -> Iterator[str]:
    """Yield one warning if requests or limits have no value, because clients treat them differently."""
    names: dict[str, None] = {}
    for resources in iter_written(spec):
        if not isinstance(resources, dict):
            continue
        for kind in ("requests", "limits"):
            for name, value in get_mapping(resources, kind).items():
                if value is None:
                    names[f"{kind}.{name}"] = None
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
