"""What this machine's CPUs do besides running a local node."""

import os
import time
from collections import Counter
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

lazy import psutil

from lab.core.texts import printable

LEAST_NAMED_CORES = 0.05


def read_cpu_times(cpus: Collection[int] = ()) -> str:
    """Return a ``cpu`` line of /proc/stat, by default for this process's CPUs. Work on others disturbs no node."""
    return sum_cpu_times(Path("/proc/stat").read_text(), cpus or os.sched_getaffinity(0))


def sum_cpu_times(stat: str, cpus: Collection[int]) -> str:
    """Return a ``cpu`` line of /proc/stat for these CPUs. If a container renumbers them, it covers all."""
    ticks_by_name = {}
    for line in stat.splitlines():
        name, *ticks = line.split()
        ticks_by_name[name] = ticks
    names = [f"cpu{cpu}" for cpu in cpus]
    if any(name not in ticks_by_name for name in names):
        names = ["cpu"]
    rows = [ticks_by_name[name] for name in names]
    totals = [sum(map(int, column)) for column in zip(*rows, strict=True)]
    return " ".join(["cpu", *map(str, totals)])


def count_free_cores(vcpus: int) -> int:
    """Return how many of the CPUs that this process may use are left beside so many virtual ones."""
    return max(0, len(os.sched_getaffinity(0)) - vcpus)


@dataclass(frozen=True, slots=True)
class BusyProcess:
    name: str
    pid: int
    cores: float


def find_busiest(seconds: float = 1.0) -> BusyProcess | None:
    """Watch the processes that share this one's CPUs, except its own. A container hides those of its host."""
    lab_pids = {os.getpid(), *(child.pid for child in psutil.Process().children(recursive=True))}
    before_s, _ = _read_processes()
    time.sleep(seconds)
    after_s, names = _read_processes()
    for pid, cpu_s in (after_s - before_s).most_common():
        cores = cpu_s / seconds
        if cores >= LEAST_NAMED_CORES and pid not in lab_pids and _shares_cpus(pid):
            return BusyProcess(names[pid], pid, cores)
    return None


def describe_busiest(process: BusyProcess | None) -> str:
    if process is None:
        return "no process that the lab can see accounts for it"
    return f"the busiest process is {printable(process.name)} (PID {process.pid}, {process.cores:.1f} cores)"


def _read_processes() -> tuple[Counter[int], dict[int, str]]:
    """Return the CPU seconds and the names by PID. A name can change, as that of a kernel worker does."""
    seconds: Counter[int] = Counter()
    names = {}
    for process in psutil.process_iter(["name", "cpu_times"]):
        if times := process.info["cpu_times"]:
            seconds[process.pid] = times.user + times.system
            names[process.pid] = process.info["name"] or "?"
    return seconds, names


def _shares_cpus(pid: int) -> bool:
    # The process may have exited.
    with suppress(OSError):
        return not os.sched_getaffinity(pid).isdisjoint(os.sched_getaffinity(0))
    return False
