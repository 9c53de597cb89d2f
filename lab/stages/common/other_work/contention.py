"""Keep CPU measurements fair: check the load on the lab's machine, and vary the order in which pods are measured."""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.parsers.cpu_times import subtract_cpu_times
from lab.stages.common.values.tables import HUNDREDTHS, format_range

MAX_OTHER_WORK = 0.1
"""How many CPU cores all programs except the node and its control plane may use during a timing measurement."""
FREE_CORE_SHARE = 0.5
"""Unrelated programs may use this fraction of the host's spare cores without invalidating a measurement.

A core is spare if the node does not need it: a host with 6 cores has 4 spare cores beside a node with 2 CPUs.
"""
MAX_VCPU_WAIT = 0.1
"""An old measurement is invalid if a virtual CPU of the node waited for a host core for more than this fraction of it.

New measurements do not record this waiting time.
"""
NEIGHBOURS = 2
"""The minimum number of busy processes in the neighbour, the pod that competes with the measured pod for CPU.

On a node with more CPUs than this, the neighbour by default runs one process per CPU.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class MachineLoad:
    """The CPU usage on the machine that runs the lab during one period of measurement, in cores.

    * ``control_plane_cores``: the usage of each control plane process, or None for a process that exited
    * ``other_cores``: the usage of unrelated programs, or None if the node is remote
    * ``stolen_cores``: CPU steal time
    * ``free_cores``: not a usage, but how many more CPUs the machine has than the node
    """

    seconds: float
    control_plane_cores: Mapping[str, float | None]
    other_cores: float | None
    stolen_cores: float | None
    free_cores: int = 0
    vcpu_wait: float | None = None


def compute_load(snapshots: Sequence[Mapping[str, Any]], start: float, end: float) -> MachineLoad | None:
    """Return the CPU usage on the lab's machine from ``start`` to ``end``, which are Unix times.

    ``snapshots`` are readings of the CPU counters. The usage is computed from the last reading before the period and
    the first reading after it. Return None if either reading is missing.
    """
    before = [entry for entry in snapshots if entry["wall"] <= start]
    after = [entry for entry in snapshots if entry["wall"] >= end]
    if not before or not after:
        return None
    first = before[-1]
    last = after[0]
    if last["wall"] <= first["wall"]:
        return None
    seconds = last["wall"] - first["wall"]
    plane = _compute_plane_cores(first["control_plane_s"], last["control_plane_s"], seconds)
    if "stat" not in first and first["node_s"] is None:
        return MachineLoad(
            seconds=round(seconds, 2),
            control_plane_cores=plane,
            other_cores=None,
            stolen_cores=None,
        )
    times = subtract_cpu_times(first["stat"], last["stat"])
    working = times.working_s / seconds
    node_cores = None
    vcpu_wait = None
    if "vcpus" in first:
        vcpu_wait = _compute_vcpu_wait(first, last, seconds)
    else:
        node_cores = _compute_rate(first["node_s"], last["node_s"], seconds)
    other_cores = None
    if node_cores is not None:
        plane_cores = sum(cores for cores in plane.values() if cores is not None)
        other_cores = round(working - node_cores - plane_cores, 4)
    return MachineLoad(
        seconds=round(seconds, 2),
        control_plane_cores=plane,
        other_cores=other_cores,
        stolen_cores=round(times.stolen_s / seconds, 4),
        free_cores=first.get("free_cores", 0),
        vcpu_wait=vcpu_wait,
    )


def _compute_rate(then: float | None, now: float | None, seconds: float) -> float | None:
    if then is None or now is None:
        return None
    return round((now - then) / seconds, 4)


def _compute_plane_cores(
    then: Mapping[str, float], now: Mapping[str, float], seconds: float
) -> dict[str, float | None]:
    names = sorted({*then, *now})
    return {name: _compute_rate(then.get(name), now.get(name), seconds) for name in names}


def _compute_vcpu_wait(first: Mapping[str, Any], last: Mapping[str, Any], seconds: float) -> float | None:
    waits_s: list[float] = []
    for name, then in first["vcpus"].items():
        now = last["vcpus"][name]
        waits_s.append((now["wait_ns"] - then["wait_ns"]) / 1e9)
    return round(max(waits_s) / seconds, 4) if waits_s else None


def compute_allowance(max_other_cores: float, free_cores: int) -> float:
    """Return how many cores other programs may use: ``max_other_cores`` plus half of ``free_cores``.

    ``free_cores`` is the number of cores that the node does not need.
    """
    return max_other_cores + FREE_CORE_SHARE * free_cores


def is_too_busy(load: MachineLoad, max_other_cores: float) -> bool:
    """Return whether other programs used more CPU than ``max_other_cores`` plus half of the machine's spare cores."""
    return (load.other_cores or 0) > compute_allowance(max_other_cores, load.free_cores)


def find_load_problems(load: MachineLoad | None, max_other_cores: float = MAX_OTHER_WORK) -> list[str]:
    """Return the reasons why the load of this machine invalidates a measurement."""
    if load is None:
        return ["the load of this machine was not recorded for the whole window"]
    reasons = []
    if is_too_busy(load, max_other_cores):
        reasons.append(f"other work on this machine used {load.other_cores:.2f} cores")
    if (load.vcpu_wait or 0) > MAX_VCPU_WAIT:
        reasons.append(f"a virtual CPU waited {load.vcpu_wait:.1%} of the window for a core of this machine")
    exited = [name for name, used in load.control_plane_cores.items() if used is None]
    if exited:
        reasons.append(f"control plane not read: {', '.join(exited)}")
    return reasons


def summarize_load(loads: Sequence[MachineLoad]) -> dict[str, str]:
    """Return table rows on the host's CPU usage, such as ``{"host: other processes (cores)": "0.02-0.10"}``.

    Return no rows if any of the ``loads`` lacks ``other_cores``, as is the case for a remote node.
    """
    others = [max(0.0, load.other_cores) for load in loads if load.other_cores is not None]
    if not others or len(others) < len(loads):
        return {}
    samples: dict[str, Sequence[float | None]] = {
        "control plane": [_sum_plane_cores(load) for load in loads],
        "other processes": others,
        "CPU steal time": [load.stolen_cores for load in loads],
    }
    return {f"host: {name} (cores)": format_range(cores, HUNDREDTHS) for name, cores in samples.items()}


def _sum_plane_cores(load: MachineLoad) -> float:
    return sum(cores for cores in load.control_plane_cores.values() if cores is not None)


def order_pods(names: Sequence[str], repetition: int, mode: str, seed: int) -> list[str]:
    """Return the order in which the pods are measured in a ``repetition``, counted from 0.

    The mode ``alternate`` reverses the order in every second repetition. Any other mode shuffles it, using ``seed``.
    """
    turn = list(names)
    if mode == "alternate":
        return turn if repetition % 2 == 0 else turn[::-1]
    random.Random(f"{seed}/{repetition}").shuffle(turn)
    return turn
