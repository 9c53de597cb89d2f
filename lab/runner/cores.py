"""The cores of this machine: measure their use, and divide them between local nodes."""

import math
import os
import time
from collections.abc import Sequence
from pathlib import Path

from lab.nodes.local import load
from lab.parsers.cpu_times import subtract_cpu_times

Cpus = frozenset[int]
SPARE_FRACTION = 0.25
"""The share of this machine's cores that local nodes leave free, unless ``--parallel`` is given."""


def list_cores() -> list[Cpus]:
    """Return the CPUs that this process may use, grouped by physical core, such as ``[{0, 2}, {1, 3}]``.

    The grouping matters because the hardware threads of one core slow each other down.
    """
    cores: dict[str, set[int]] = {}
    for cpu in sorted(os.sched_getaffinity(0)):
        file = Path(f"/sys/devices/system/cpu/cpu{cpu}/topology/thread_siblings_list")
        siblings = file.read_text() if file.exists() else str(cpu)
        cores.setdefault(siblings, set()).add(cpu)
    return [frozenset(cpus) for cpus in cores.values()]


def measure_use(sets: Sequence[Cpus], seconds: float) -> dict[Cpus, float]:
    """Watch this machine for ``seconds``, and return the average number of busy CPUs in each of the CPU ``sets``.

    For example, ``{0, 1}`` maps to 1.5 if CPU 0 was always busy and CPU 1 was busy half of the time.
    """
    started_s = time.monotonic()
    before = {cpus: load.read_cpu_times(cpus) for cpus in sets}
    time.sleep(seconds)
    elapsed_s = time.monotonic() - started_s
    return {cpus: subtract_cpu_times(before[cpus], load.read_cpu_times(cpus)).working_s / elapsed_s for cpus in sets}


def divide(cores: Sequence[Cpus], vcpus: int, nodes: int, *, keeps_spare: bool) -> tuple[Cpus, ...]:
    """Divide the cores between at most ``nodes`` nodes, and return a set of CPUs to pin each node to.

    Each node gets ``vcpus`` physical cores. With ``keeps_spare``, a quarter of the cores (rounded up) stay free. If
    fewer than two nodes fit, there is nothing to divide, and the result is empty.
    """
    spare = math.ceil(len(cores) * SPARE_FRACTION) if keeps_spare else 0
    usable = cores[spare:]
    count = min(nodes, len(usable) // vcpus)
    if count < 2:
        return ()
    sets = []
    for index in range(count):
        own_cores = usable[index * vcpus : (index + 1) * vcpus]
        sets.append(Cpus().union(*own_cores))
    return tuple(sets)
