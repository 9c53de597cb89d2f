"""What has to be built before the first node can boot: said at once, then built side by side.

Everything is built where it is needed, too; this only saves the time that one would wait for the other.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from multiprocessing import get_context

from lab.core.model import Cell, Interrupted, LabError
from lab.core.progress import Display
from lab.core.signals import interrupt_on_signal
from lab.kubernetes import Kubernetes
from lab.nodes.contract import Provider


def build_missing(
    cells: Sequence[Cell],
    kubernetes: Kubernetes,
    provider: Provider,
    say: Callable[[str], None],
    display: Display | None = None,
) -> None:
    """Build what the cells need on such nodes; nothing happens where all of it is there or can be downloaded."""
    needed = dict([*provider.builds(), *(build for cell in cells for build in kubernetes.builds(cell))])
    if not needed:
        return
    cpus = os.cpu_count() or 1
    minutes = max(1, round(sum(needed.values()) / cpus / 60))
    say(f"to be built first, once: {', '.join(needed)}; about {minutes} min on {cpus} CPUs")
    display = display or Display()
    beside = get_context("fork").Process(target=_prepare, args=(provider, display))
    beside.start()
    try:
        for cell in cells:
            with _row(display, f"Kubernetes {cell.version}", kubernetes.builds(cell)):
                kubernetes.prepare(cell, provider.name)
        beside.join()
    finally:
        beside.terminate()
        beside.join()


def _row(display: Display, name: str, builds: Sequence[tuple[str, float]]) -> AbstractContextManager[None]:
    """Return the progress row of some builds. They share the CPUs with the other process."""
    cpus = max(1, (os.cpu_count() or 1) // 2)
    return display.build(name, sum(cpu_s for _, cpu_s in builds) / cpus) if builds else nullcontext()


def _prepare(provider: Provider, display: Display) -> None:
    """In a process of its own, which a signal ends together with what it has started."""
    with interrupt_on_signal():
        try:
            with _row(display, "node image and kernel", provider.builds()):
                provider.prepare()
        except (LabError, Interrupted):
            # Whoever boots a node comes upon it again, and reports it.
            return
