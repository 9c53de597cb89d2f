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
        if self._semaphore is None:
            yield
            return
        has_turn = self._semaphore.acquire(timeout=TURN_S)
        try:
            yield
        finally:
            if has_turn:
                self._semaphore.release()


def share(vcpus: int, nodes: int) -> Turns:
    """Return the turns for local nodes that run in parallel: as many as have a CPU for each virtual CPU."""
    count = max(1, len(os.sched_getaffinity(0)) // vcpus)
    return Turns(count if count < nodes else None)


def list_cores() -> list[Cpus]:
    """Return the CPUs that this process may use, by physical core. Threads of one core slow each other down."""
    cores: dict[str, set[int]] = {}
    for cpu in sorted(os.sched_getaffinity(0)):
        file = Path(f"/sys/devices/system/cpu/cpu{cpu}/topology/thread_siblings_list")
        siblings = file.read_text() if file.exists() else str(cpu)
        cores.setdefault(siblings, set()).add(cpu)
    return [frozenset(cpus) for cpus in cores.values()]


def divide(cores: Sequence[Cpus], vcpus: int, nodes: int, *, keeps_spare: bool) -> tuple[Cpus, ...]:
    """Return disjoint sets of one core per virtual CPU for up to ``nodes`` nodes; none unless two fit.

    With ``keeps_spare``, SPARE_FRACTION of the cores stay free. Two nodes with two CPUs each then need six cores, and
    otherwise four.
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
