"""Parse and validate a window: one period in which the cpu stage measures a pod next to a busy neighbour.

The limits for a valid window were fixed in advance, and none depends on the CPU share that the pod received.
"""

import itertools
import json
import statistics
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from lab.core.model import ParseError
from lab.parsers.cpu_times import subtract_cpu_times
from lab.parsers.lines import Record, filter_by_kind, parse_records
from lab.rules import cgroups
from lab.stages.common.other_work.contention import (
    MAX_OTHER_WORK,
    MachineLoad,
    compute_load,
    find_load_problems,
    is_too_busy,
)
from lab.stages.cpu.loads import Demand

MAX_OTHER_CORES = 0.6
"""The most cores that other programs may use during a CPU measurement, on a host without spare cores.

Each measurement stores this limit. The figure comes from benchmarks/cpu_threshold.py.
"""
MIN_BUSY = 0.95
"""A CPU measurement is invalid if the node's CPU utilisation is below this fraction.

The limit applies only if the neighbour pod is able to keep all CPUs busy.
"""
MIN_RUNNING = 0.95
"""A pod's busy processes must all be runnable for at least this fraction of a CPU measurement, or it is invalid."""
MAX_STEAL = 0.1
"""The basic limit on the fraction of CPU steal time in a valid measurement.

Old results are checked against this value. New results store a higher limit of their own, which also allows for
unrelated programs on the host. Under KVM, steal time includes the time that the node waits for the lab's control plane.
"""
MAX_STEAL_DIFFERENCE = 0.1
"""If CPU steal time differs by more than this between the measurements of two pods, the verdicts get a warning.

0.1 means ten percentage points. Each new result stores this limit with its output.
"""
MAX_OUTSIDE_PODS = 0.5
"""The most cores that a remote node may use outside its pods during a valid CPU measurement."""
MAX_OTHER_PODS = 0.02
"""The most cores that all bystander pods together may use during a valid CPU measurement.

A bystander is any pod except the measured one and its busy neighbour.
"""
MAX_GAP = 2.0
"""The longest gap between two samples of a valid CPU measurement, as a multiple of the sampling interval."""

LIMITS = ("max_outside_pods", "max_other_cores")
"""The JSON keys under which a CPU measurement stores how much background load it may have and still be valid."""
GIVEN_UP = "given_up_at_other_cores"
"""The JSON key that marks a stored CPU measurement as aborted because other programs kept the host busy.

Its value is the number of cores that those programs used.
"""
STEAL_DIFFERENCE = "max_steal_difference"
"""The JSON key under which a CPU measurement stores the largest tolerated difference in steal time between two pods."""
DEMAND = "demand"
"""The JSON key under which a CPU measurement stores how many busy processes each pod should run.

Old results lack it.
"""
USED = ("target-container", "target-pod", "neighbour-pod", "kubepods")


@dataclass(frozen=True, slots=True, kw_only=True)
class WindowUsage:
    """The CPU usage in one window, a period in which a pod is measured next to a busy neighbour pod.

    * ``cores``: the usage of each cgroup, such as ``target-pod``; None if a counter is missing
    * ``line``: the line number of the last sample in ``window-*.jsonl``
    * ``busy``: the node's CPU utilisation, from 0 to 1
    * ``steal``: steal time as a fraction of all CPU time, or of the busy time if the pods cannot use all CPUs
    * ``running``: for each pod, the fraction of samples in which all its load processes were runnable
    * ``outside_pods``: the cores that the node used for anything but pods
    """

    cores: Mapping[str, float | None]
    line: int
    seconds: float
    longest_gap_s: float
    target_class: str | None
    weights: Mapping[str, str | None]
    weights_after: Mapping[str, str | None]
    busy: float
    steal: float
    outside_pods: float | None
    running: Mapping[str, float]
    machine_load: MachineLoad | None
    max_steal: float = MAX_STEAL
    max_steal_difference: float | None = None
    demand: Demand = field(default_factory=Demand)
    neighbour_class: str | None = None


def parse_window(
    text: str, load: str | None, params: Mapping[str, Any], target: str | None = None
) -> tuple[WindowUsage | None, tuple[str, ...]]:
    """Parse one CPU measurement, and return (usage, reasons why the measurement is invalid).

    The usage is None if the output is unusable; no error is raised. The reasons are empty for a valid measurement.

    ``text`` is the output of cpu_window.py. ``load`` is stored JSON with the host's CPU load and the thresholds for a
    valid measurement. ``target`` is the expected pod UID, if known.
    """
    try:
        record = json.loads(load or "{}")
        if GIVEN_UP in record:
            return None, (f"other work on this machine used {record[GIVEN_UP]:.2f} cores",)
        entries = parse_records(text, "cpu-window", 2)
        end = entries[-1]
        if not end["ok"]:
            return None, (end["reason"],)
        measured = entries[0]["options"]["target"]
        if target not in (None, measured):
            return None, (f"the window belongs to another pod, {measured}",)
        if len(filter_by_kind(entries, "sample")) < 2:
            return None, ("fewer than two samples",)
        if not record:
            return None, ("the load of this machine was not recorded",)
        usage = _compute_usage(entries, record["snapshots"], Demand(**record.get(DEMAND, {})))
        usage = replace(usage, max_steal=float(record.get("max_steal", MAX_STEAL)))
        if STEAL_DIFFERENCE in record:
            usage = replace(usage, max_steal_difference=float(record[STEAL_DIFFERENCE]))
        limits = {name: record[name] for name in LIMITS if name in record}
        return usage, find_problems(usage, params, **limits)
    except (ParseError, ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        return None, (f"{type(error).__name__}: {error}",)


def was_machine_busy(usage: WindowUsage | None, load: str | None) -> bool:
    """Return whether other work or steal time exceeded its limit. ``load`` is as for :func:`parse_window`."""
    with suppress(AttributeError, TypeError, ValueError):
        record = json.loads(load or "{}")
        if usage is None:
            return GIVEN_UP in record
        limit = record.get("max_other_cores", MAX_OTHER_WORK)
        return usage.steal > usage.max_steal or bool(usage.machine_load and is_too_busy(usage.machine_load, limit))
    return False


def _compute_usage(entries: Sequence[Record], snapshots: Sequence[Mapping[str, Any]], demand: Demand) -> WindowUsage:
    samples = filter_by_kind(entries, "sample")
    before = filter_by_kind(entries, "before")[0]
    after = filter_by_kind(entries, "after")[0]
    first = samples[0]
    last = samples[-1]
    seconds = last["mono"] - first["mono"]
    offset = _estimate_clock_offset(entries, snapshots)
    times = subtract_cpu_times(first["stat"], last["stat"])
    busy = round(1 - times.idle_s / times.total_s, 4)
    steal = round(times.stolen_s / times.total_s, 4)
    if not demand.fills_node:
        # An idle CPU has no steal time, and would hide that of the others.
        steal = round(steal / max(busy, 1 / demand.cpus), 4)
    cores = {}
    for name, start in first["usage_usec"].items():
        cores[name] = _to_cores(start, last["usage_usec"].get(name), seconds)
    return WindowUsage(
        cores=cores,
        line=last["line"],
        seconds=round(seconds, 3),
        longest_gap_s=_find_longest_gap(samples),
        target_class=cgroups.parse_qos_from_path(before["paths"]["target-pod"]),
        neighbour_class=cgroups.parse_qos_from_path(before["paths"].get("neighbour-pod", "")),
        demand=demand,
        weights=before["weights"],
        weights_after=after["weights"],
        busy=busy,
        steal=steal,
        outside_pods=_compute_outside_pods(times.working_s, seconds, cores.get("kubepods")),
        running={
            "target": _compute_running_fraction(samples, "target", demand.target),
            "neighbour": _compute_running_fraction(samples, "neighbour", demand.neighbour),
        },
        machine_load=compute_load(snapshots, first["t"] + offset, last["t"] + offset),
    )


def _estimate_clock_offset(entries: Sequence[Record], snapshots: Sequence[Mapping[str, Any]]) -> float:
    """Return the seconds to add to the node's clock to get the time of the machine that runs the lab.

    The node recorded its ``entries`` between the machine's first and last ``snapshots``. The estimate is the smallest
    shift of the node's timestamps that is consistent with this order.
    """
    min_offset: float = snapshots[0]["wall"] - entries[0]["t"]
    max_offset: float = snapshots[-1]["wall"] - entries[-1]["t"]
    return min(max(0.0, min_offset), max_offset)


def _find_longest_gap(samples: Sequence[Record]) -> float:
    gaps_s: list[float] = [later["mono"] - earlier["mono"] for earlier, later in itertools.pairwise(samples)]
    return round(max(gaps_s), 3)


def _compute_outside_pods(working_s: float, seconds: float, in_pods: float | None) -> float | None:
    if in_pods is None:
        return None
    outside = working_s / seconds - in_pods
    return round(max(0.0, outside), 4)


def _compute_running_fraction(samples: Sequence[Record], name: str, processes: int) -> float:
    running = [sample for sample in samples if sample["running"][name] >= processes]
    return round(len(running) / len(samples), 4)


def _to_cores(start: int | None, end: int | None, seconds: float) -> float | None:
    if start is None or end is None:
        return None
    return round((end - start) / 1e6 / seconds, 4)


def compute_steal_difference(steal_by_pod: Mapping[str, Sequence[float]]) -> float:
    """Return the difference between the highest and the lowest of the pods' median fractions of CPU steal time."""
    medians = [statistics.median(fractions) for fractions in steal_by_pod.values()]
    return round(max(medians) - min(medians), 4)


def find_problems(
    usage: WindowUsage,
    params: Mapping[str, Any],
    max_outside_pods: float | None = None,
    max_other_cores: float = MAX_OTHER_WORK,
) -> tuple[str, ...]:
    """Return the reasons why a CPU measurement is invalid, if any, such as ``CPU steal time was 45.0%``."""
    cores = {name: used for name, used in usage.cores.items() if used is not None}
    unread = [name for name in USED if name not in cores]
    if unread:
        return (f"usage was not read: {', '.join(unread)}",)
    reasons = [f"the usage of {name} decreased" for name in USED if cores[name] < 0]
    if usage.demand.fills_node and usage.busy < MIN_BUSY:
        reasons.append(f"CPU was busy only {usage.busy:.0%} of the window")
    for name, fraction in usage.running.items():
        if fraction < MIN_RUNNING:
            reasons.append(f"the {name} was runnable in only {fraction:.0%} of the samples")
    if usage.steal > usage.max_steal:
        reasons.append(f"CPU steal time was {usage.steal:.1%}")
    if max_outside_pods is not None and (usage.outside_pods or 0) > max_outside_pods:
        reasons.append(f"the node used {usage.outside_pods:.2f} cores outside the pods")
    others = cores["kubepods"] - cores["target-pod"] - cores["neighbour-pod"]
    if others > MAX_OTHER_PODS:
        reasons.append(f"other pods used {others:.3f} cores")
    if usage.weights != usage.weights_after:
        reasons.append("a cgroup weight changed in the window")
    # The last sample may be slightly early, but none may be missing.
    too_short = usage.seconds < params["window_s"] - params["interval_s"] / 2
    if too_short or usage.longest_gap_s > MAX_GAP * params["interval_s"]:
        reasons.append(f"sampled {usage.seconds} s with a gap of {usage.longest_gap_s} s")
    return (*reasons, *find_load_problems(usage.machine_load, max_other_cores))
