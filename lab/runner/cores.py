"""Divide the cores of this machine between local nodes, or let the nodes take turns on them."""

from __future__ import annotations

import math
import multiprocessing
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

Cpus = frozenset[int]
SPARE_FRACTION = 0.25
"""The share of the cores that the default leaves to the user's other work."""
TURN_S = 60.0
"""The longest wait for a turn. The node that has it may be stuck, or its process killed."""


class Turns:
    """Limits how many forked processes do CPU-bound work at once. Without ``count``, there is no limit."""

    def __init__(self, count: int | None = None) -> None:
        self._semaphore = None if count is None else multiprocessing.get_context("fork").Semaphore(count)

    @contextmanager
    def take(self) -> Iterator[None]:
        """Wait for a turn and hold it for the block."""
        semaphore = self._semaphore if self._semaphore and self._semaphore.acquire(timeout=TURN_S) else None
        try:
            yield
        finally:
            if semaphore:
                semaphore.release()


def share(vcpus: int, nodes: int) -> Turns:
    """Return the turns for local nodes that run in parallel: as many as have a CPU for each virtual CPU."""
    count = max(1, len(os.sched_getaffinity(0)) // vcpus)
    return Turns(count if count < nodes else None)


def list_cores() -> list[Cpus]:
    """Return the CPUs that this process may use, by physical core. Threads of one core slow each other down."""
    cores: dict[str, set[int]] = {}
    for cpu in sorted(os.sched_getaffinity(0)):
        file = Path(f"/sys/devices/system/cpu/cpu{cpu}/topology/thread_siblings_list")
        cores.setdefault(file.read_text() if file.exists() else str(cpu), set()).add(cpu)
    return list(map(frozenset, cores.values()))


def divide(cores: Sequence[Cpus], vcpus: int, nodes: int, *, keeps_spare: bool) -> tuple[Cpus, ...]:
    """Return disjoint sets of one core per virtual CPU for up to ``nodes`` nodes; none unless two fit."""
    usable = cores[math.ceil(len(cores) * SPARE_FRACTION) :] if keeps_spare else cores
    count = min(nodes, len(usable) // vcpus)
    sets = (Cpus().union(*usable[index * vcpus : (index + 1) * vcpus]) for index in range(count))
    return tuple(sets) if count > 1 else ()
