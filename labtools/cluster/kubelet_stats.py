"""Parse the kubelet's ``/stats/summary`` and ``/metrics/cadvisor``."""

import json
import math
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from lab.core.model import ParseError
from lab.rules.cgroups import CPU_MAX, MAX_SHARES, MEMORY_MAX, MIN_SHARES, WEIGHT, Files

_SAMPLE = re.compile(r"^container_((?:spec|cpu_cfs|oom)_\w+)\{(.*)\} (\S+)(?: -?\d+)?$", re.MULTILINE)
_LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')
_SHARES = "spec_cpu_shares"


@dataclass(frozen=True, slots=True)
class Throttling:
    """CPU throttling since a cgroup was created. ``periods`` counts those in which it ran."""

    periods: int
    throttled_periods: int


@dataclass(frozen=True, slots=True)
class CadvisorCgroup:
    files: Files
    throttling: Throttling | None
    oom_events: int | None = None
    """How often the kernel has killed a process in it."""


def parse_working_sets(text: str) -> dict[str, dict[str, int]]:
    """Return bytes by pod UID and container name, which is empty for the pod itself. Raise ParseError if malformed."""
    try:
        pods = json.loads(text)["pods"] or ()
        return {pod["podRef"]["uid"]: _read_working_sets(pod) for pod in pods}
    except ValueError, LookupError, TypeError, AttributeError, OverflowError:
        raise ParseError("unexpected response from /stats/summary", text) from None


def _read_working_sets(pod: Mapping[str, Any]) -> dict[str, int]:
    containers = pod.get("containers") or ()
    sizes = {}
    for entry in (pod, *containers):
        memory = entry.get("memory") or {}
        size = memory.get("workingSetBytes")
        if size is not None:
            sizes[entry.get("name", "")] = int(size)
    return sizes


def parse_cgroups(text: str) -> dict[str, CadvisorCgroup]:
    """Return the cgroups by path. Samples that are not finite numbers are left out."""
    samples: dict[str, dict[str, float]] = {}
    for metric, labels, value in _SAMPLE.findall(text):
        with suppress(ValueError, KeyError):
            number = float(value)
            if math.isfinite(number):
                path = dict(_LABEL.findall(labels))["id"]
                samples.setdefault(path, {})[metric] = number
    shares = {int(values[_SHARES]) for values in samples.values() if values.get(_SHARES)}
    weights = {value: recover_weight(value) for value in shares}
    # With cgroup v1 the shares are real, and only by chance do some of them look like converted weights.
    if None in weights.values():
        weights = {}
    return {path: _build_cgroup(values, weights) for path, values in samples.items()}


def recover_weight(shares: int) -> int | None:
    """Invert cAdvisor's ``convertCPUWeightToCPULimit``. Return None if no ``cpu.weight`` gives these shares."""
    span = MAX_SHARES - MIN_SHARES
    # The division rounds up.
    steps = -((MIN_SHARES - shares) * 9999 // span)
    if not 0 <= steps <= 9999:
        return None
    converted = MIN_SHARES + steps * span // 9999
    return steps + 1 if converted == shares else None


def find_cgroup(cgroups: Mapping[str, CadvisorCgroup], identifier: str) -> CadvisorCgroup | None:
    """Return the cgroup of a pod UID or container ID. Names are ambiguous after a restart."""
    for path, cgroup in cgroups.items():
        name = path.rpartition("/")[2].replace("_", "-")
        if identifier and identifier in name and "conmon" not in name:
            return replace(cgroup, oom_events=_count_kills(cgroups, path))
    return None


def _count_kills(cgroups: Mapping[str, CadvisorCgroup], path: str) -> int | None:
    """The kubelet counts a kill only in the victim's own cgroup. With crun, that is a child of the container's.

    The sum is a lower bound. It comes from the kernel's log, which leaves out reports in a burst, it starts again with
    the kubelet, and it lacks a kill for which the whole node ran out of memory.
    """
    counts = [cgroup.oom_events for name, cgroup in cgroups.items() if f"{name}/".startswith(f"{path}/")]
    known = [count for count in counts if count is not None]
    return sum(known) if known else None


def _build_cgroup(values: Mapping[str, float], weights: Mapping[int, int | None]) -> CadvisorCgroup:
    counts = {metric: int(value) for metric, value in values.items()}
    # cAdvisor omits an unlimited quota, and reports unlimited memory as 0.
    quota = counts.get("spec_cpu_quota") or "max"
    period = counts.get("spec_cpu_period")
    memory = counts.get("spec_memory_limit_bytes")
    files = {
        WEIGHT: weights.get(counts.get(_SHARES, 0)),
        CPU_MAX: f"{quota} {period}" if period else None,
        MEMORY_MAX: None if memory is None else str(memory or "max"),
    }
    periods = counts.get("cpu_cfs_periods_total")
    throttled = counts.get("cpu_cfs_throttled_periods_total")
    throttling = None
    if periods and throttled is not None:
        throttling = Throttling(periods, throttled)
    return CadvisorCgroup(files, throttling, counts.get("oom_events_total"))
