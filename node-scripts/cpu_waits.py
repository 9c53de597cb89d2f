"""Print, once a second, how long the node, its services and each pod have run and have waited for a CPU.

It only reads counters, so no stamp covers it. It ends when its output is closed.
"""

from __future__ import annotations

import glob
import os
import re
import time

from labnode import CGROUPS, emit, keyed, read

INTERVAL_S = 1.0
PODS = (f"{CGROUPS}/kubepods.slice/*-pod*.slice", f"{CGROUPS}/kubepods.slice/*/*-pod*.slice")


def read_pressure_usec(folder: str, kind: str) -> int | None:
    """Return the time in which some tasks of a cgroup, or all of them (``full``), waited for a CPU."""
    match = re.search(rf"^{kind} .* total=(\d+)", read(f"{folder}/cpu.pressure") or "", re.MULTILINE)
    return int(match[1]) if match else None


def sample_pod(folder: str) -> list[int | None]:
    """Return the microseconds that a pod has run and waited, and the periods in which a limit throttled it."""
    stat = read(f"{folder}/cpu.stat")
    throttled = keyed(stat, "nr_throttled") or 0
    for file in glob.glob(f"{folder}/*/cpu.stat"):
        throttled += keyed(read(file), "nr_throttled") or 0
    return [keyed(stat, "usage_usec"), read_pressure_usec(folder, "full"), throttled]


def sample() -> None:
    """Print one line with all counters."""
    pods = {}
    for pattern in PODS:
        for folder in glob.glob(pattern):
            uid = folder.removesuffix(".slice").rpartition("-pod")[2]
            pods[uid.replace("_", "-")] = sample_pod(folder)
    emit(
        "node",
        stat=(read("/proc/stat") or "").partition("\n")[0],
        services_usec=read_pressure_usec(f"{CGROUPS}/system.slice", "some"),
        cpus=os.cpu_count(),
        pods=pods,
    )


if __name__ == "__main__":
    while True:
        sample()
        time.sleep(INTERVAL_S)
