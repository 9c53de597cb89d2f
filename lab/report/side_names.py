"""Resolve the two arguments of `lab diff` to sides."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import product
from pathlib import Path

from lab.core.model import Cell, UsageError
from lab.report.analysis import Analysis
from lab.report.sides import Side, build_side, load_published
from lab.results.choice import get_sort_key


def load_sides(names: Sequence[str], results: Path, read: Callable[[Path], Sequence[Analysis]]) -> list[Side]:
    """Load results folders, ``[FOLDER:]VERSION``, cells or TOML files. ``read`` loads the analyses of a folder.

    Each side is from the first environment that has it, unless the user has measured both in another one.
    """
    options = [_list_options(name, results, read) for name in names]
    for pair in product(*options):
        is_own = not any(side.is_reference or side.is_published for side, _ in pair)
        is_alike = all(facts == pair[0][1] for _, facts in pair)
        if is_own and is_alike:
            return [side for side, _ in pair]
    return [side for (side, _), *_ in options]


def _list_options(
    name: str, results: Path, read: Callable[[Path], Sequence[Analysis]]
) -> list[tuple[Side, Mapping[str, str]]]:
    """Return what a name can stand for, with its environment, in the order of the summary."""
    if name.endswith(".toml"):
        return [(load_published(Path(name)), {})]
    if Path(name).is_dir():
        folder = name
        selector = ""
    else:
        folder, _, selector = name.rpartition(":")
    analyses = read(Path(folder) if folder else results)
    options = []
    for first in analyses:
        if first.group.is_superseded:
            continue
        related = [analysis for analysis in analyses if analysis.group.facts == first.group.facts]
        of_owner = [analysis for analysis in related if analysis.group.origin == first.group.origin]
        known = sorted(set(_list_cells(of_owner)), key=get_sort_key)
        cells = _select_cells(selector, known) if selector else list(dict.fromkeys([*known, *_list_cells(related)]))
        if cells:
            title = cells[0].label if len(cells) == 1 else name
            side = build_side(title, related, cells)
            elsewhere = _describe_own_elsewhere(first, cells, analyses)
            options.append((replace(side, origins=[*side.origins, *elsewhere]), first.group.facts))
    if options:
        return options
    labels = dict.fromkeys(cell.label for cell in _list_cells(analyses))
    available = ", ".join(labels) or "none"
    raise UsageError(
        f"{name}: no such results; available: {available}. Specify one of these, a folder of results, "
        "FOLDER:VERSION, or a TOML file with published numbers"
    )


def _describe_own_elsewhere(shown: Analysis, cells: Sequence[Cell], analyses: Sequence[Analysis]) -> list[str]:
    """Name the user's results of these cells from other environments, which no comparison mixes in."""
    sentences = []
    for analysis in analyses:
        group = analysis.group
        if group.facts != shown.group.facts and not group.is_reference and set(cells) & set(group.cells):
            sentences.append(f"Not shown here, but in the summary: {analysis.describe_run()}")
    return sentences


def _list_cells(analyses: Sequence[Analysis]) -> list[Cell]:
    cells = []
    for analysis in analyses:
        cells.extend(analysis.group.cells)
    return cells


def _select_cells(selector: str, cells: Sequence[Cell]) -> list[Cell]:
    """Return the exact match, or the newest patch of a minor version such as ``1.36``."""
    label = "v" + selector.removeprefix("v")
    if exact := [cell for cell in cells if selector == cell.name or label == cell.label]:
        return exact
    patches = [cell for cell in cells if not cell.changes and label == f"v1.{cell.minor}"]
    patches.sort(key=get_sort_key)
    return patches[-1:]
