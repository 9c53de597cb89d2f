"""Pivot the tables that a stage describes for each version into grids, which every kind of report shows."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

import pandas as pd

from lab.core.model import Cell
from lab.report.finding import PLACEHOLDER, Finding
from lab.stages.common.contract import Entry, Table

MAX_COLUMNS = 8
"""The number of value columns that fit on a page."""


@dataclass(frozen=True, slots=True)
class Column:
    """The entries of versions with equal values, by row. A row that does not apply to them has none."""

    title: str
    versions: str
    entries: Mapping[tuple[str, ...], Entry]

    @property
    def header(self) -> str:
        """The title and the versions, on separate lines."""
        return "\n".join(filter(None, (self.title, self.versions)))


@dataclass(frozen=True, slots=True, kw_only=True)
class Grid:
    """A table of several versions. ``index`` has the headers of the row names."""

    index: tuple[str, ...]
    keys: Sequence[tuple[str, ...]]
    columns: Sequence[Column]

    def iter_rows(self) -> Iterator[tuple[list[str], list[Entry]]]:
        """Yield the names and the entries of every row. Names that repeat those above are blank."""
        above: tuple[str, ...] = ()
        for key in self.keys:
            if any(key in column.entries for column in self.columns):
                names = ["" if key[:size] == above[:size] else name for size, name in enumerate(key, start=1)]
                yield names, [column.entries.get(key, Entry(key, PLACEHOLDER)) for column in self.columns]
                above = key

    def to_text(self) -> tuple[list[str], list[list[str]]]:
        """Return the header and the rows."""
        rows = [[*names, *(entry.text for entry in entries)] for names, entries in self.iter_rows()]
        return [*self.index, *(column.header for column in self.columns)], rows

    def split(self, fits: Callable[[Grid], bool] = lambda grid: len(grid.columns) <= MAX_COLUMNS) -> list[Grid]:
        """Distribute the columns over as many grids as it takes for each to fit."""
        parts: list[Grid] = []
        for column in self.columns:
            if parts and fits(wider := replace(self, columns=[*parts[-1].columns, column])):
                parts[-1] = wider
            else:
                parts.append(replace(self, columns=[column]))
        return parts


def shorten_labels(cells: Sequence[Cell]) -> tuple[dict[Cell, str], list[str]]:
    """Return labels in which a mark replaces the feature gates, and the footnotes of the marks."""
    overrides = dict.fromkeys(cell.changes for cell in cells if cell.changes)
    marks = {changes: "†" * number for number, changes in enumerate(overrides, start=1)}
    labels = {cell: cell.version + marks.get(cell.changes, "") for cell in cells}
    return labels, [f"{mark} with {', '.join(changes)}" for changes, mark in marks.items()]


def build_grids(finding: Finding, stage: str, *, diagnostics: bool = False) -> list[Grid]:
    """Return the grids of a stage's results, or of its diagnostics."""
    labels = shorten_labels(finding.group.cells)[0]
    tables: dict[tuple[str, ...], dict[str, Table]] = {}
    for attempt in finding.group.comparisons[stage].attempts:
        if attempt.observation is not None:
            for table in finding.stages[stage].tables(attempt.observation, finding.labels):
                if table.is_diagnostic == diagnostics:
                    tables.setdefault(table.index, {})[labels[attempt.cell]] = table
    grids = [_pivot(index, by_version, list(labels.values())) for index, by_version in tables.items()]
    return [grid for grid in grids if grid.columns]


def _pivot(index: tuple[str, ...], tables: Mapping[str, Table], all_versions: Sequence[str]) -> Grid:
    entries = [(version, entry) for version, table in tables.items() for entry in table.entries]
    keys = list(dict.fromkeys(entry.row for _, entry in entries if not entry.is_default))
    # A row that only a later version has belongs with the others of its first name.
    firsts = list(dict.fromkeys(entry.row[0] for _, entry in entries))
    keys.sort(key=lambda key: firsts.index(key[0]))
    titles = {entry.column for _, entry in entries if not entry.is_default}
    numbers = {key: number for number, key in enumerate(keys)}
    frame = pd.DataFrame(
        [(entry.column, version, numbers[entry.row], entry) for version, entry in entries if entry.row in numbers],
        columns=["title", "version", "row", "entry"],
    )
    columns = []
    for title, values in frame[frame.title.isin(titles)].groupby("title", sort=False):
        wide = values.pivot_table(index="row", columns="version", values="entry", aggfunc="last", sort=False)
        equal: dict[object, list[str]] = {}
        for version in (version for version in tables if version in wide):
            texts = tuple(sorted((row, entry.text) for row, entry in wide[version].dropna().items()))
            equal.setdefault(texts, []).append(version)
        for versions in equal.values():
            is_common = title and len(titles) > 1 and versions == all_versions
            by_row = {entry.row: entry for entry in wide[versions[0]].dropna()}
            columns.append(Column(str(title), "" if is_common else ", ".join(versions), by_row))
    return Grid(index=index, keys=keys, columns=columns)


def list_footnotes(finding: Finding, grids: Sequence[Grid]) -> list[str]:
    """Explain the marks in the headers of these grids, and the columns that name no version."""
    labels, footnotes = shorten_labels(finding.group.cells)
    versions = {column.versions for grid in grids for column in grid.columns}
    prefix = "A column without versions is the same on" if len(labels) > 1 else "Measured on"
    common = [f"{prefix} {', '.join(labels.values())}"] if "" in versions else []
    return (footnotes if common or "†" in "".join(versions) else []) + common
