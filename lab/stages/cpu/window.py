"""One window of the CPU stage from its raw texts, and whether it counts. Pure.

The limits were declared beforehand, and none of them looks at the share of the pod.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.model import ParseError
from lab.observe.lines import Record, of_kind, records
from lab.rules import cgroups

MIN_BUSY = 0.95
"""Least part of all CPU time that must be used in a window that counts."""
MIN_RUNNING = 0.95
"""Least part of the samples in which every busy process of target and neighbour was runnable."""
MAX_STEAL = 0.01
MAX_OTHER_WORK = 0.1
"""Most cores of this machine that anything but the node and its control plane may have used."""
MAX_VCPU_WAIT = 0.1
"""Results of the first release do not say what the node used, but how long its virtual CPUs waited for a core: at most
this part of the window."""
MAX_OTHER_PODS = 0.02
"""Most cores that pods other than target and neighbour may have used together."""
MAX_GAP = 2.0
"""Longest distance of two samples, in sampling intervals."""

NEIGHBOURS = 2
"""Busy processes of the neighbour on the usual node; on a larger one as many as it has CPUs. The target has one."""
USED = ("target-container", "target-pod", "neighbour-pod", "kubepods")
TICKS = 100
"""Clock ticks a second in /proc/stat (USER_HZ), the same on every x86-64 and ARM machine."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MachineLoad:
    """What this machine did during a window, in cores.

    ``other_cores`` is what all but the node and its control plane used; None when the node is elsewhere.
    ``stolen_cores`` is what its own host gave to others, where it is a virtual machine: nobody here can quiet that.
    A control-plane process that ended in between is None in ``control_plane_cores``. ``vcpu_wait`` is the longest that
    a virtual CPU of the node waited for a core, as a part of the window; only old results have it.
    """

    seconds: float
    control_plane_cores: Mapping[str, float | None]
    node_cores: float | None
    other_cores: float | None
    stolen_cores: float
    vcpu_wait: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Usage:
    """What was measured in one window. ``cores`` by cgroup are None where a counter was not there.

    ``line`` is that of the last sample. ``busy``, ``steal`` and ``pressure_some`` are parts of the window; ``running``
    is the part of the samples in which all busy processes of target and neighbour were runnable.
    """

    cores: Mapping[str, float | None]
    line: int
    seconds: float
    samples: int
    longest_gap_s: float
    target_class: str | None
    weights: Mapping[str, str | None]
    weights_after: Mapping[str, str | None]
    pods: Mapping[str, int]
    busy: float
    steal: float
    running: Mapping[str, float]
    pressure_some: float | None
    sampler_cores: float
    controller: MachineLoad | None


def parse_window(
    text: str, load: str | None, params: Mapping[str, Any], target: str | None = None
) -> tuple[Usage | None, tuple[str, ...]]:
    """What was measured in one window, and why it does not count (empty: it counts).

    ``target`` is the UID of the pod that the window must be of; None: of any. Texts that cannot be read make a window
    that does not count, with the reason; they never void the other windows.
    """
    try:
        found = records(text, "cpu-window", 2)
        if not found[-1]["ok"]:
            return None, (found[-1]["reason"],)
        if target not in (None, found[0]["options"]["target"]):
            return None, (f"the window is of another pod, {found[0]['options']['target']}",)
        if len(of_kind(found, "sample")) < 2:
            return None, ("fewer than two samples",)
        usage = _measured(found, json.loads(load or "")["snapshots"])
        return usage, why_not(usage, params)
    except (ParseError, ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        return None, (f"{type(error).__name__}: {error}",)


def _measured(found: Sequence[Record], snapshots: Sequence[Mapping[str, Any]]) -> Usage:
    samples, before, after = of_kind(found, "sample"), of_kind(found, "before")[0], of_kind(found, "after")[0]
    first, last = samples[0], samples[-1]
    seconds = last["mono"] - first["mono"]
    # The node's clock to this machine's: the same, but for what the snapshots around the program rule out.
    least, most = snapshots[0]["wall"] - found[0]["t"], snapshots[-1]["wall"] - found[-1]["t"]
    offset = min(max(0.0, least), most)
    busy, steal = _cpu_time(first["stat"], last["stat"])
    return Usage(
        cores={
            name: _cores(start, last["usage_usec"].get(name), seconds) for name, start in first["usage_usec"].items()
        },
        line=last["line"],
        seconds=round(seconds, 3),
        samples=len(samples),
        longest_gap_s=round(max(b["mono"] - a["mono"] for a, b in itertools.pairwise(samples)), 3),
        target_class=cgroups.qos_from_path(before["paths"]["target-pod"]),
        weights=before["weights"],
        weights_after=after["weights"],
        pods=after["pods"],
        busy=busy,
        steal=steal,
        running={
            name: round(sum(record["running"][name] >= wanted for record in samples) / len(samples), 4)
            for name, wanted in (("target", 1), ("neighbour", NEIGHBOURS))
        },
        pressure_some=_pressure(first["pressure"], last["pressure"], seconds),
        sampler_cores=round((last["own_s"] - first["own_s"]) / seconds, 4),
        controller=load_between(snapshots, first["t"] + offset, last["t"] + offset),
    )


def _cores(start: int | None, end: int | None, seconds: float) -> float | None:
    return None if start is None or end is None else round((end - start) / 1e6 / seconds, 4)


def _cpu_time(first: str, last: str) -> tuple[float, float]:
    """Parts of all CPU time: busy (not idle, not waiting for I/O) and stolen; fields of /proc/stat's cpu line."""
    begin, end = ([int(word) for word in line.split()[1:9]] for line in (first, last))
    spent = [after - before for before, after in zip(begin, end, strict=True)]
    total = sum(spent)
    return round(1 - (spent[3] + spent[4]) / total, 4), round(spent[7] / total, 4)


def _pressure(first: str, last: str, seconds: float) -> float | None:
    """Part of the window in which some task waited for a CPU; None without pressure information."""
    totals = [int(text.rpartition("total=")[2]) for text in (first, last) if "total=" in text]
    return round((totals[1] - totals[0]) / 1e6 / seconds, 4) if len(totals) == 2 else None


def load_between(snapshots: Sequence[Mapping[str, Any]], start: float, end: float) -> MachineLoad | None:
    """What this machine did over the narrowest snapshots that enclose ``start`` to ``end``; None if none do."""
    before = [entry for entry in snapshots if entry["wall"] <= start]
    after = [entry for entry in snapshots if entry["wall"] >= end]
    if not before or not after or after[0]["wall"] <= before[-1]["wall"]:
        return None
    first, last = before[-1], after[0]
    seconds = last["wall"] - first["wall"]

    def rate(then: float | None, now: float | None) -> float | None:
        return None if then is None or now is None else round((now - then) / seconds, 4)

    plane = {
        name: rate(first["control_plane_s"].get(name), last["control_plane_s"].get(name))
        for name in sorted({*first["control_plane_s"], *last["control_plane_s"]})
    }
    spent = [
        (int(now) - int(then)) / TICKS / seconds
        for then, now in zip(first["stat"].split()[1:9], last["stat"].split()[1:9], strict=True)
    ]
    idle, waiting, stolen = spent[3], spent[4], spent[7]
    known = sum(cores for cores in plane.values() if cores is not None)
    waited: float | None = None
    if "vcpus" in first:
        node = None
        waits = [(last["vcpus"][name]["wait_ns"] - then["wait_ns"]) / 1e9 for name, then in first["vcpus"].items()]
        waited = round(max(waits) / seconds, 4) if waits else None
    else:
        node = rate(first["node_s"], last["node_s"])
    return MachineLoad(
        seconds=round(seconds, 2),
        control_plane_cores=plane,
        node_cores=node,
        other_cores=None if node is None else round(sum(spent) - idle - waiting - stolen - node - known, 4),
        stolen_cores=round(stolen, 4),
        vcpu_wait=waited,
    )


def why_not(usage: Usage, params: Mapping[str, Any]) -> tuple[str, ...]:
    """Reasons declared beforehand for which a window does not count."""
    cores = {name: used for name in USED if (used := usage.cores.get(name)) is not None}
    if unread := [name for name in USED if name not in cores]:
        return (f"usage was not read: {', '.join(unread)}",)
    reasons = [f"the usage of {name} ran backwards" for name in USED if cores[name] < 0]
    if usage.busy < MIN_BUSY:
        reasons.append(f"CPU was busy only {usage.busy:.0%} of the window")
    reasons += [
        f"the {name} was runnable in only {part:.0%} of the samples"
        for name, part in usage.running.items()
        if part < MIN_RUNNING
    ]
    if usage.steal > MAX_STEAL:
        reasons.append(f"steal {usage.steal:.1%}")
    others = cores["kubepods"] - cores["target-pod"] - cores["neighbour-pod"]
    if others > MAX_OTHER_PODS:
        reasons.append(f"other pods used {others:.3f} cores")
    if usage.weights != usage.weights_after:
        reasons.append("a cgroup weight changed in the window")
    # The last sample may come a moment early: what matters is that none is missing.
    too_short = usage.seconds < params["window_s"] - params["interval_s"] / 2
    if too_short or usage.longest_gap_s > MAX_GAP * params["interval_s"]:
        reasons.append(f"sampled {usage.seconds} s with a gap of {usage.longest_gap_s} s")
    return (*reasons, *_disturbed(usage.controller))


def _disturbed(load: MachineLoad | None) -> list[str]:
    """What else this machine did, where that was too much or is not known."""
    if load is None:
        return ["the load of this machine was not recorded for the whole window"]
    reasons = []
    if (load.other_cores or 0) > MAX_OTHER_WORK:
        reasons.append(f"other work on this machine used {load.other_cores:.2f} cores")
    if (load.vcpu_wait or 0) > MAX_VCPU_WAIT:
        reasons.append(f"a virtual CPU waited {load.vcpu_wait:.1%} of the window for a core of this machine")
    if gone := [name for name, used in load.control_plane_cores.items() if used is None]:
        reasons.append(f"control plane not read: {', '.join(gone)}")
    return reasons
