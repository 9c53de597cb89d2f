"""Load all workloads of an input at once, for `lab try` and experiments."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from lab.core.model import UsageError
from lab.manifest.workloads import ScopeWarning, Workload
from lab.tools.common.unevaluated import format_groups, format_problems, suggest_rendering
from lab.tools.inputs.walk import Walker

NO_PODS = "no pod or pod template found; if an operator creates the pods, use `kubectl get pods -o yaml | lab why -`"


def list_version_warnings(minors: Sequence[int]) -> tuple[ScopeWarning, ...]:
    """Return a warning if a chart renders a workload like this only for some versions."""
    versions = ", ".join(f"1.{minor}" for minor in minors)
    return (ScopeWarning(f"the chart renders it like this only for Kubernetes {versions}"),) if minors else ()


def collect_workloads(walker: Walker, workloads: Iterable[Workload], source: str) -> list[Workload]:
    """Return a workload for each placement. Raise UsageError if there is none, or a part is unreadable."""
    found = list(workloads)
    placed = place_workloads(walker, found)
    require_workloads(walker, found, placed, source)
    walker.skip_context()
    return placed


def place_workloads(walker: Walker, workloads: Sequence[Workload]) -> list[Workload]:
    """Return a workload for each placement. Call ``walker.skip_context`` afterwards."""
    placed: list[Workload] = []
    for workload in workloads:
        placements = walker.place(workload.item.file, workload.namespace, workload.kind, workload.name)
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


def require_workloads(walker: Walker, found: Sequence[Workload], placed: Sequence[Workload], source: str) -> None:
    """Raise UsageError if a part of the input is unreadable, or if no workload is left."""
    errors = [text for text, is_harmless in format_problems(walker.problems) if not is_harmless]
    if errors:
        raise UsageError("\n".join(errors))
    if found and not placed:
        raise UsageError(f"{source}: no pod is in the namespace of -n; correct it, or omit it")
    if not placed:
        lines = [f"{source}: {NO_PODS}"]
        lines += [line for line, _ in format_groups(walker.unevaluated)]
        if suggestion := suggest_rendering(walker.unevaluated):
            lines += ["", suggestion.strip()]
        raise UsageError("\n".join(lines))
