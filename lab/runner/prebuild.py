"""Build the missing Kubernetes binaries and the node image in parallel, before any node starts."""

import os
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial

from lab.core.children import prepare_beside
from lab.core.model import Cell, LabError, NodeError
from lab.core.progress import Display
from lab.kubernetes import Kubernetes
from lab.kubernetes.binaries.build import format_build_time
from lab.nodes.contract import Provider


class NodeBuildError(NodeError):
    """This machine cannot build the image or the kernel of its nodes."""


def build_missing(
    cells: Sequence[Cell],
    kubernetes: Kubernetes,
    provider: Provider,
    log: Callable[[str], None],
    display: Display | None = None,
    *,
    with_addons: bool = False,
) -> None:
    """Build the Kubernetes binaries, node image and kernel that a run needs, unless cached or downloadable.

    Raise NodeBuildError if the build of the image or the kernel fails twice. That error ends the run, so that the
    failing build is not repeated for every Kubernetes version.
    """
    needed = dict(provider.builds())
    for cell in cells:
        needed.update(kubernetes.builds(cell))
        if with_addons:
            needed.update(kubernetes.list_addon_builds(cell))
    if not needed:
        return
    log(f"one-time build: {', '.join(needed)}; {format_build_time(sum(needed.values()))}")
    display = display or Display()
    with prepare_beside(partial(_try_to_prepare, provider, display), fork=provider.is_local):
        for cell in cells:
            with _show_build(display, f"Kubernetes {cell.version}", kubernetes.builds(cell)):
                kubernetes.prepare(cell)
            if with_addons:
                with _show_build(display, "kube-proxy and CoreDNS", kubernetes.list_addon_builds(cell)):
                    kubernetes.prepare_addons(cell)
    if provider.builds():
        try:
            _prepare(provider, display)
        except NodeError as error:
            raise NodeBuildError(str(error)) from error


def _show_build(display: Display, name: str, builds: Sequence[tuple[str, float]]) -> AbstractContextManager[None]:
    """Return a context manager that shows a progress line while the ``builds`` run.

    Each build is a pair of its name and its expected CPU seconds. The time estimate assumes that the builds get half of
    the CPUs, because Kubernetes and the node image are built at the same time.
    """
    if not builds:
        return nullcontext()
    cpus = max(1, (os.cpu_count() or 1) // 2)
    return display.build(name, sum(cpu_s for _, cpu_s in builds) / cpus)


def _try_to_prepare(provider: Provider, display: Display) -> None:
    """Build the node image and kernel, ignoring a failure: :func:`build_missing` then retries and reports it."""
    with suppress(LabError, OSError):
        _prepare(provider, display)


def _prepare(provider: Provider, display: Display) -> None:
    with _show_build(display, "node image and kernel", provider.builds()):
        provider.prepare()
