"""The requests and limits of the measured pods, from the pod lists in the raw output, and their loads."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from lab.core.model import Cell, ParseError, Raw
from lab.parsers.pods import ListedPod, parse_pod_list
from lab.report.analysis import Analysis
from lab.report.tables.grids import Grid
from lab.report.tables.pivot import merge_tables
from lab.results.recipe import PodRecipe, Recipe, read_recipe
from lab.rules.expected import REGULAR_CONTAINER
from lab.stages.common.values.settings import format_settings
from lab.stages.common.values.tables import Entry, Labels, Table, label_pods

POD_LIST = re.compile(r"(\d+-)?pods(-.+)?\.json")
OWN_PODS = ("probe",)
"""The pods that a stage starts only to check the node."""
NONE = "none"
NOT_RECORDED = "not recorded"
SCHEDULED = "through the scheduler"
DEFAULT_LOADS = {"cpu": "none, so the stage keeps it busy"}
"""What the first container of a pod without a load runs, in the stages in which it does not just sleep."""


def build_pod_grids(analysis: Analysis) -> dict[str, Grid]:
    """Return a grid for every stage that has pods which no earlier stage has, in the order of the stages."""
    grids = {}
    shown = {name for name in OWN_PODS if name not in analysis.labels}
    for stage in analysis.measured_stages:
        by_cell = {}
        table = analysis.group.tables[stage]
        for attempt in table.attempts:
            listed = _read_pods(attempt.shown.raw())
            pods = {name: pod for name, pod in listed.items() if name not in shown}
            if pods:
                by_cell[attempt.cell] = pods
        if by_cell:
            grids[stage] = _build_grid(
                by_cell, read_recipe(table.attempts[0].shown, table, analysis.experiment), stage, analysis
            )
        for pods in by_cell.values():
            shown.update(pods)
    return grids


def _read_pods(raw: Raw) -> dict[str, ListedPod]:
    """Return every pod as it was first listed, that is, before any resize."""
    files = [name for name in raw if POD_LIST.fullmatch(name)]
    files.sort(key=_get_file_order)
    pods: dict[str, ListedPod] = {}
    for file in files:
        try:
            listed = parse_pod_list(raw[file], file)
        except ParseError:
            # The stage reports damaged output that it depends on.
            continue
        for pod in listed:
            if pod.is_measured:
                pods.setdefault(pod.name, pod)
    return pods


def _get_file_order(name: str) -> tuple[list[int], str]:
    numbers = [int(number) for number in re.findall(r"\d+", name)]
    return numbers, name


def _build_grid(
    by_cell: Mapping[Cell, Mapping[str, ListedPod]], recipe: Recipe | None, stage: str, analysis: Analysis
) -> Grid:
    index: tuple[str, ...] = ("Pod",)
    for pods in by_cell.values():
        if any(len(pod.containers) > 1 for pod in pods.values()):
            index = ("Pod", "Container")
    tables = {}
    for cell, pods in by_cell.items():
        entries = _list_entries(pods, analysis.labels, index, recipe, DEFAULT_LOADS.get(stage, NONE))
        tables[cell] = Table(
            index,
            entries,
            caption="Requests and limits, as the API server stored them",
            has_versions_in_rows=True,
        )
    return merge_tables(tables, analysis.group.cells)


def _list_entries(
    pods: Mapping[str, ListedPod], labels: Labels, index: Sequence[str], recipe: Recipe | None, default_load: str
) -> list[Entry]:
    entries = []
    for name, label in label_pods(pods, labels):
        pod = pods[name]
        written = recipe.pods.get(name, PodRecipe()) if recipe else None
        for position, container in enumerate(pod.containers):
            title = container.name
            if container.kind != REGULAR_CONTAINER:
                title += f" ({container.kind})"
            row = (label, title) if "Container" in index else (label,)
            block = _format_block(pod.spec.get("resources")) if position == 0 else ""
            resources = container.spec.get("resources") or {}
            entries += [
                Entry(row, name, "Name", is_default=label == name),
                Entry(row, block, "Pod-level `resources`", is_default=block in (NONE, "")),
                Entry(row, _format_quantities(resources.get("requests")), "Container requests"),
                Entry(row, _format_quantities(resources.get("limits")), "Container limits"),
            ]
            load = _format_load(written, container.name, default_load if position == 0 else NONE)
            placement = _describe_placement(written) if position == 0 else ""
            priority = str(pod.spec.get("priorityClassName", NONE)) if position == 0 else ""
            entries += [
                Entry(row, priority, "PriorityClass", is_default=priority in (NONE, "")),
                Entry(row, load, "Load", is_default=load == NONE),
                Entry(row, placement, "Reaches the node", is_default=placement in (SCHEDULED, "")),
            ]
    return entries


def _format_load(written: PodRecipe | None, container: str, default: str) -> str:
    if written is None:
        return NOT_RECORDED
    return ", ".join(format_settings(written.loads.get(container, {}))) or default


def _describe_placement(written: PodRecipe | None) -> str:
    if written is None:
        return NOT_RECORDED
    if written.static:
        return "as a static pod, without the scheduler"
    if written.bound:
        return "bound, without the scheduler"
    return SCHEDULED if written.scheduled else "never: it is not scheduled"


def _format_block(block: Mapping[str, Any] | None) -> str:
    if block is None:
        return NONE
    parts = []
    for kind in ("requests", "limits"):
        if block.get(kind):
            parts.append(f"{kind}: {_format_quantities(block[kind])}")
    return "; ".join(parts) or "{}"


def _format_quantities(quantities: Mapping[str, Any] | None) -> str:
    """Format a resource list: ``100m CPU, 256Mi, 1Gi ephemeral-storage``."""
    if not quantities:
        return NONE
    suffixes = {"cpu": "CPU", "memory": ""}
    parts = []
    for name, quantity in quantities.items():
        suffix = suffixes.get(name, name)
        parts.append(f"{quantity} {suffix}".strip())
    return ", ".join(parts)
