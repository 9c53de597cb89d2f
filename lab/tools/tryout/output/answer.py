"""Print the answer that the flags of `lab try` ask for."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.results.reading import Reading
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.run import read_results
from lab.terminal import console
from lab.tools.tryout import adhoc, namespaces
from lab.tools.tryout.output import cgroups, images, limit
from lab.tools.tryout.pod_changes import PodChanges
from lab.tools.tryout.rounds import EXTENSION_FILE


def show(
    workloads: Sequence[Workload],
    by_stage: Mapping[str, Sequence[Reading]],
    changes: Sequence[PodChanges],
    *,
    real_images: bool,
    find_limit: bool,
) -> int:
    """Print the pods, after the list of their ``changes`` between the versions. Return an exit code."""
    workloads = namespaces.merge_warnings(adhoc.add_namespace_warnings(workloads))
    titles = choose_titles(workloads)
    if find_limit:
        return limit.show(workloads, titles, by_stage)
    if real_images:
        return images.show(workloads, titles, by_stage)
    return cgroups.show(workloads, titles, by_stage, changes)


def show_unfinished_search(workloads: Sequence[Workload], plan: Plan, lab: Lab, *, is_kept: bool) -> None:
    """Print the rounds that a search had finished when it was interrupted or failed."""
    for reading in read_results(plan, lab, ()):
        limit.show_unfinished(choose_titles(workloads), reading, is_kept=is_kept)


def show_unfinished_watch(workloads: Sequence[Workload], plan: Plan, lab: Lab) -> None:
    """Print the answer of each version whose pods were watched until the run was interrupted."""
    readings = [reading for reading in read_results(plan, lab, ()) if EXTENSION_FILE in reading.raw()]
    readings.sort(key=lambda reading: plan.cells.index(reading.cell))
    if readings:
        versions = " and ".join(reading.cell.label for reading in readings)
        console.show(f"\nInterrupted. This is the answer so far, on {versions}.", "bold")
        show(workloads, {"watch": readings}, (), real_images=True, find_limit=False)


def choose_titles(workloads: Sequence[Workload]) -> dict[str, str]:
    """Return a distinct title by pod name. Workloads with the same kind and name get their location."""
    counts = Counter(workload.title for workload in workloads)
    titles = {}
    for workload in workloads:
        if counts[workload.title] == 1:
            title = workload.title
        elif workload.namespace:
            title = f"{workload.origin} in {workload.namespace}"
        else:
            title = workload.origin
        titles[make_pod_name(workload)] = title
    # One object can have several pod templates.
    repeated = Counter(titles.values())
    for workload in workloads:
        name = make_pod_name(workload)
        if repeated[titles[name]] > 1:
            titles[name] += f", pod {workload.number}"
    return titles
