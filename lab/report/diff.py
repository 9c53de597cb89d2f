"""`lab diff A B`: what changed between two sets of results, and whether it matters.

A side is a set of stored attempts, or numbers that somebody published (a TOML file like ``results/published.toml``).
Cells are matched by minor version and gates; a single cell is compared with a single other one, whatever they are.
"""

from __future__ import annotations

import tomllib
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from typing import Any, cast

from lab.core.markdown import escape, table
from lab.core.model import JSON, Cell, Gate, UsageError
from lab.core.texts import read_text
from lab.report.finding import SIGNS, Finding, value_text
from lab.report.frames import list_values
from lab.report.selection import cell_order

SLIGHT = 0.1
"""Samples that differ by a smaller fraction are counted, not listed; so are those whose repetitions overlap."""

Point = float | int | str
Key = tuple[str, str, str]
"""Stage, pod, quantity."""
Word = tuple[str, bool | None]
"""What an effect looks like, and whether that is good."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Measured:
    """What one side has of one cell: every point of each quantity, the units, and the effects in words."""

    cell: Cell
    points: Mapping[Key, Sequence[Point]]
    units: Mapping[Key, str] = field(default_factory=dict)
    effects: Mapping[str, Word] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Side:
    """Left or right. ``inputs``: the environment and what went in, as far as known: it may explain a difference."""

    name: str
    cells: Sequence[Measured]
    inputs: Mapping[str, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One quantity on both sides. ``change`` is ``same``, ``slight`` or ``changed``."""

    key: Key
    unit: str
    a: tuple[Point, ...]
    b: tuple[Point, ...]
    versions: tuple[str, ...]
    change: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Diff:
    """The comparison. ``effects``: label, version, and the words of both sides."""

    a: Side
    b: Side
    effects: Sequence[tuple[str, str, Word, Word]]
    rows: Sequence[Row]

    def count(self, change: str) -> int:
        """Values that changed in this way."""
        return sum(len(row.versions) for row in self.rows if row.change == change)

    def sentence(self) -> str:
        """What changed, and whether it matters."""
        better = sum(old[1] is False and new[1] is True for _, _, old, new in self.effects)
        worse = sum(old[1] is True and new[1] is False for _, _, old, new in self.effects)
        matters = f"{better or 'nothing'} better, {worse or 'nothing'} worse; " if self.effects else ""
        total = sum(len(row.versions) for row in self.rows)
        return f"From {self.a.name} to {self.b.name}: {matters}{self.count('changed')} of {total} values changed"

    def inputs(self) -> list[str]:
        """What both sides state and is not the same."""
        names = [name for name in self.a.inputs if self.b.inputs.get(name, self.a.inputs[name]) != self.a.inputs[name]]
        return [f"{name} ({self.a.inputs[name][:40]} / {self.b.inputs[name][:40]})" for name in names]

    def as_json(self) -> JSON:
        """Everything, with all points."""
        return {
            "a": self.a.name,
            "b": self.b.name,
            "result": self.sentence(),
            "inputs_that_differ": self.inputs(),
            "effects": [
                {"effect": label, "cell": version, "a": old[0], "b": new[0], "good": [old[1], new[1]]}
                for label, version, old, new in self.effects
            ],
            "values": [
                {
                    **dict(zip(("stage", "pod", "quantity"), row.key, strict=True)),
                    "unit": row.unit,
                    "cells": row.versions,
                    "a": row.a,
                    "b": row.b,
                    "change": row.change,
                }
                for row in self.rows
            ],
        }


# --- sides ------------------------------------------------------------------------------------------------------------


def side(name: str, results: Path, read: Callable[[Path], Sequence[Finding]]) -> Side:
    """What a word on the command line means: a folder of results, a version or cell in ``results`` or in ``FOLDER:``,
    or a TOML file with published numbers. ``read`` gives the findings of a folder."""
    if name.endswith(".toml"):
        return published(Path(name))
    folder, _, wanted = ("", "", name) if not Path(name).is_dir() else (name, "", "")
    if ":" in wanted:
        folder, _, wanted = wanted.rpartition(":")
    findings = read(Path(folder) if folder else results)
    for finding in findings:
        cells = _named(wanted, finding.group.cells)
        if cells:
            return _stored(cells[0].label if len(cells) == 1 else name, finding, cells)
    there = ", ".join(dict.fromkeys(cell.label for finding in findings for cell in finding.group.cells))
    raise UsageError(
        f"{name}: no such results; there are {there or 'none'}. Name one of these, a folder of results, "
        "FOLDER:VERSION, or a TOML file with published numbers"
    )


def _named(wanted: str, cells: Sequence[Cell]) -> list[Cell]:
    """All cells, the one that is meant, or the newest of a minor version such as ``1.36``."""
    if not wanted:
        return list(cells)
    plain = "v" + wanted.removeprefix("v")
    exact = [cell for cell in cells if wanted == cell.name or plain == cell.label]
    newest = [cell for cell in cells if not cell.changes and plain == f"v1.{cell.minor}"]
    return exact or sorted(newest, key=cell_order)[-1:]


def _stored(name: str, finding: Finding, cells: Sequence[Cell]) -> Side:
    inputs = dict(finding.group.facts)
    names = {cell.name for cell in cells}
    comparisons = [finding.group.comparisons[stage] for stage in finding.stages if stage in finding.group.comparisons]
    attempts = [
        attempt
        for comparison in comparisons
        for attempt in comparison.attempts
        if attempt.cell.name in names and attempt.observation is not None
    ]
    values = list_values(attempts, finding.stages)
    for attempt in attempts:
        stamp = attempt.stamp.inputs
        inputs |= {f"{attempt.stage} {key.removeprefix('param/')}": str(value) for key, value in stamp.items()}
        if attempt.stage in set(values.stage[values.unit == "s"]):
            # Two nodes on one machine take longer for everything. Older attempts do not say how many there were.
            count = attempt.extra.get("side_by_side", f"not recorded, {attempt.run_id}")
            inputs[f"{attempt.stage}: nodes side by side"] = str(count)
    measured = []
    for cell in cells:
        rows = values[(values.cell == cell.name) & values.value.notna()]
        groups = rows.groupby(["stage", "pod", "quantity"], sort=False)
        points = cast(dict[Key, list[Point]], groups["value"].agg(list).to_dict())
        units = cast(dict[Key, str], groups["unit"].max().to_dict())
        effects = {row.label: row.texts[0] for row in finding.effects([cell])}
        measured.append(Measured(cell=cell, points=points, units=units, effects=effects))
    return Side(name=name, cells=measured, inputs=inputs)


def published(path: Path) -> Side:
    """Numbers that somebody published, by cell, stage, pod and quantity; a list stands for several points."""
    try:
        data = tomllib.loads(read_text(path))
        cells: dict[str, dict[Key, list[Point]]] = {}
        for entry in data["values"]:
            for cell in entry["cells"]:
                points = cells.setdefault(cell, {})
                for pod, quantities in entry["pods"].items():
                    for quantity, value in quantities.items():
                        key = (entry["stage"], "" if pod == "node" else pod, quantity)
                        points[key] = [_point(each) for each in (value if isinstance(value, list) else [value])]
        measured = [Measured(cell=_cell(data["distro"], label), points=points) for label, points in cells.items()]
        return Side(name=data["name"], cells=measured, inputs=data.get("inputs", {}))
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        cause = f"it has no {error}" if isinstance(error, KeyError) else error
        raise UsageError(f"{path}: not a file like results/published.toml: {cause}") from error


def _point(value: Point) -> Point:
    """A published value; a number that was written as text is one all the same."""
    with suppress(ValueError):
        return float(value) if isinstance(value, str) else value
    return value


def _cell(distro: str, label: str) -> Cell:
    version, *gates = label.split()
    return Cell(distro=distro, version=version, gates=tuple(map(Gate.parse, gates)))


# --- comparison -------------------------------------------------------------------------------------------------------


def compare(a: Side, b: Side) -> Diff:
    """Every quantity that both sides have; UsageError when no cell of one has a partner in the other."""
    pairs = [(one, other) for one in a.cells for other in b.cells if _kind(one.cell) == _kind(other.cell)]
    if len(a.cells) == len(b.cells) == 1:
        pairs = [(a.cells[0], b.cells[0])]
    if not pairs:
        raise UsageError(f"{a.name} and {b.name} have no version in common")
    merged: dict[tuple[Any, ...], list[str]] = {}
    effects: list[tuple[str, str, Word, Word]] = []
    for one, other in pairs:
        label = f"1.{one.cell.minor}" if one.cell.minor == other.cell.minor else ""
        label = " ".join([label, *one.cell.changes]) if _kind(one.cell) == _kind(other.cell) else label
        for key in one.points.keys() & other.points.keys():
            old, new = tuple(one.points[key]), tuple(other.points[key])
            merged.setdefault((key, one.units.get(key) or other.units.get(key, ""), old, new), []).append(label)
        shared = [name for name in one.effects if name in other.effects]
        effects += [(name, label, one.effects[name], other.effects[name]) for name in shared]
    order = {key: place for place, key in enumerate(key for one in (*a.cells, *b.cells) for key in one.points)}
    rows = [
        Row(key=key, unit=unit, a=old, b=new, versions=tuple(labels), change=change(old, new, key, unit))
        for (key, unit, old, new), labels in sorted(merged.items(), key=lambda item: order[item[0][0]])
    ]
    return Diff(a=a, b=b, effects=effects, rows=rows)


def _kind(cell: Cell) -> tuple[int, tuple[str, ...]]:
    return cell.minor, cell.changes


def change(a: Sequence[Point], b: Sequence[Point], key: Key, unit: str = "") -> str:
    """How much two sets of points differ. No test is made of it: few repetitions on different nodes allow none."""
    if set(a) == set(b):
        return "same"
    one, other = _numbers(a), _numbers(b)
    if not _is_sampled(key) or not one or not other:
        return "changed"
    overlap = len(one) > 1 and len(other) > 1 and max(min(one), min(other)) <= min(max(one), max(other))
    middles = median(one), median(other)
    is_near = abs(middles[0] - middles[1]) < SLIGHT * max(map(abs, middles))
    is_chance = unit == "s" and min(len(one), len(other)) == 1
    return "slight" if overlap or is_near or is_chance else "changed"


def _is_sampled(key: Key) -> bool:
    """Whether a quantity varies between runs. All others are exact settings, where any difference is a change."""
    stage, _, quantity = key
    # oom_score follows the memory usage of the process.
    return stage in ("cpu", "eviction", "eviction-priority") or "oom_score" in quantity.split()


def _numbers(points: Iterable[Point]) -> list[float]:
    """The points when all are numbers, else none."""
    found = [point for point in points if not isinstance(point, str)]
    return found if len(found) == len(list(points)) else []


# --- text -------------------------------------------------------------------------------------------------------------


def render(diff: Diff, labels: Mapping[str, str]) -> str:
    """The comparison as Markdown, for a terminal, an issue or a page. ``labels``: what people call a pod."""
    effects = [
        [label, version, SIGNS[old[1]] + old[0], SIGNS[new[1]] + new[0]]
        for label, version, old, new in diff.effects
        if old != new
    ]
    blocks = [f"## {escape(diff.sentence())}", _table(diff, ["What happens"], effects)]
    if diff.inputs():
        blocks.append(f"A difference may also come from what went in: {escape(', '.join(diff.inputs()))}.")
    changed: dict[str, list[list[str]]] = {}
    for row in diff.rows:
        if row.change == "changed":
            stage, pod, quantity = row.key
            words = [labels.get(pod, pod) or "node", quantity, ", ".join(row.versions)]
            changed.setdefault(stage, []).append([*words, points_text(row.a, row.unit), points_text(row.b, row.unit)])
    for stage, rows in changed.items():
        blocks += [f"### {escape(stage)}", _table(diff, ["Pod", "What"], rows)]
    blocks.append(
        f"{diff.count('same')} values are the same; {diff.count('slight')} measurements differ by "
        f"less than {SLIGHT:.0%} or no more than their repetitions do."
    )
    return "\n\n".join(filter(None, blocks)) + "\n"


def _table(diff: Diff, start: Sequence[str], rows: Sequence[list[str]]) -> str:
    """A table whose last columns are version and both sides; without the version where there is only one pair."""
    place = len(start)
    if any(row[place] for row in rows):
        return table([*start, "Version", diff.a.name, diff.b.name], rows)
    return table([*start, diff.a.name, diff.b.name], [row[:place] + row[place + 1 :] for row in rows])


def points_text(points: Sequence[Point], unit: str) -> str:
    """One point, different words, or the range with the median between."""
    numbers = _numbers(points)
    if len(set(points)) == 1 or not numbers:
        text = ", ".join(value_text(point) for point in dict.fromkeys(points))
    else:
        text = f"{value_text(min(numbers))} to {value_text(max(numbers))}"
        # Of two points, which may be a published range, no median is made up.
        text = f"{value_text(median(numbers))} ({text})" if len(numbers) > 2 else text
    return f"{text} {unit}" if unit and numbers else text
