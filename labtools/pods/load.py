"""Load all workloads of an input at once, for `lab try`."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from lab.core.model import UsageError
from lab.manifest.workloads import ScopeWarning, Workload
from labtools.pods.finder import PodFinder
from labtools.unjudged.unevaluated import format_groups, format_problems

NO_PODS = "no pod or pod template found; if an operator creates the pods, use `kubectl get pods -o yaml | lab why -`"


def list_version_warnings(minors: Sequence[int]) -> tuple[ScopeWarning, ...]:
    """Return a warning if a chart renders a workload like this only for some versions."""
    versions = ", ".join(f"1.{minor}" for minor in minors)
    return (ScopeWarning(f"the chart renders it like this only for Kubernetes {versions}"),) if minors else ()


def collect_workloads(finder: PodFinder, workloads: Iterable[Workload], source: str) -> list[Workload]:
    """Return a workload for each placement. Raise UsageError if there is none, or a part is unreadable."""
    found = list(workloads)
    placed = place_workloads(finder, found)
    require_workloads(finder, found, placed, source)
    finder.skip_context()
    return placed


def place_workloads(finder: PodFinder, workloads: Sequence[Workload]) -> list[Workload]:
    """Return a workload for each placement. Call ``finder.skip_context`` afterwards."""
    placed: list[Workload] = []
    for workload in workloads:
        placements = finder.place(workload.item.file, workload.namespace, workload.kind, workload.name)
        for placement in placements:
            placed_workload = replace(
                workload,
                number=len(placed) + 1,
                context=placement.context,
                placed_in=placement.namespace,
                warnings=placement.warnings + list_version_warnings(workload.minors),
            )
            placed.append(placed_workload)
    return placed


def require_workloads(finder: PodFinder, found: Sequence[Workload], placed: Sequence[Workload], source: str) -> None:
    """Raise UsageError if a part of the input is unreadable, or if no workload is left."""
    errors = [text for text, is_harmless in format_problems(finder.account.problems) if not is_harmless]
    if errors:
        raise UsageError("\n".join(errors))
    if found and not placed:
        raise UsageError(f"{source}: no pod is in the namespace of -n; correct it, or omit it")
    if not placed:
        lines = [f"{source}: {NO_PODS}"]
        lines += [line for line, _ in format_groups(finder.account.unevaluated)]
        raise UsageError("\n".join(lines))
