"""Compare two sets of results for `lab diff`.

Each side is a set of stored attempts or a TOML file of published values, like ``results/published.toml``. Cells are
matched exactly, or else by minor version and feature gates. Two single cells are always compared with each other.
"""

from __future__ import annotations

import tomllib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import product
from pathlib import Path
from statistics import median
from typing import Any

from lab.core.markdown import bullets, escape, table
from lab.core.model import JSON, Cell, Gate, UsageError
from lab.core.texts import read_text
from lab.report.finding import SIGNS, Finding, format_value
from lab.report.frames import list_values
from lab.report.selection import get_software, get_sort_key
from lab.results import identity
from lab.results.identity import Identity
from lab.stages.common.declarations import EXACT, SAMPLED, Rule
from lab.stages.common.pod_values import CLASS_FIELDS

SLIGHT = 0.1
"""Samples that differ by a smaller fraction are counted, not listed; so are those whose repetitions overlap."""

Point = float | int | str
Key = tuple[str, str, str]
"""Stage, pod, quantity."""
EffectValue = tuple[str, bool | None]
"""An effect's text, and whether it is good."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CellResults:
    """One side's data points, units and effects for a cell."""

    cell: Cell
    points: Mapping[Key, Sequence[Point]]
    units: Mapping[Key, str] = field(default_factory=dict)
    rules: Mapping[Key, Rule] = field(default_factory=dict)
    effects: Mapping[str, EffectValue] = field(default_factory=dict)
    software: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """The versions of kernel, containerd and runc, by stage and name."""
    identities: Mapping[str, Identity] = field(default_factory=dict)
    """By stage."""


Pair = tuple[CellResults, CellResults]


@dataclass(frozen=True, slots=True, kw_only=True)
class Side:
    """One side of a diff. ``inputs`` are the known environment facts and parameters, which may explain a difference."""

    name: str
    cells: Sequence[CellResults]
    inputs: Mapping[str, str]
    is_published: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Quantity:
    """One quantity on both sides. ``change`` is ``same``, ``slight``, ``changed``, or ``missing`` on one side."""

    key: Key
    unit: str
    a: tuple[Point, ...]
    b: tuple[Point, ...]
    versions: tuple[str, ...]
    change: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Diff:
    """The result of a comparison. ``effects`` holds the label, version and value on each side."""

    a: Side
    b: Side
    effects: Sequence[tuple[str, str, EffectValue, EffectValue]]
    rows: Sequence[Quantity]
    software: Sequence[str] = ()
    stamp_differences: Sequence[str] = ()

    def count(self, change: str) -> int:
        """Count the values with this kind of change."""
        return sum(len(row.versions) for row in self.rows if row.change == change)

    def summarize(self) -> str:
        """Summarise the changes in one sentence."""
        better = sum(old[1] is False and new[1] is True for _, _, old, new in self.effects)
        worse = sum(old[1] is True and new[1] is False for _, _, old, new in self.effects)
        impact = f"{better or 'nothing'} better, {worse or 'nothing'} worse; " if self.effects else ""
        missing = self.count("missing")
        total = sum(len(row.versions) for row in self.rows) - missing
        text = f"From {self.a.name} to {self.b.name}: {impact}{self.count('changed')} of {total} values changed"
        return f"{text}; {missing} were measured on one side only" if missing else text

    def inputs(self) -> list[str]:
        """List the inputs that both sides record with different values."""
        names = [name for name in self.a.inputs if self.b.inputs.get(name, self.a.inputs[name]) != self.a.inputs[name]]
        inputs = [f"{name} ({self.a.inputs[name][:40]} / {self.b.inputs[name][:40]})" for name in names]
        return [*self.software, *inputs, *self.stamp_differences]

    def as_json(self) -> JSON:
        """Return the JSON representation, including all data points."""
        return {
            "a": self.a.name,
            "b": self.b.name,
            "result": self.summarize(),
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


def load_side(name: str, results: Path, read: Callable[[Path], Sequence[Finding]]) -> Side:
    """Load a results folder, ``[FOLDER:]VERSION``, a cell or a TOML file. ``read`` loads the findings of a folder."""
    if name.endswith(".toml"):
        return load_published(Path(name))
    folder, _, selector = ("", "", name) if not Path(name).is_dir() else (name, "", "")
    if ":" in selector:
        folder, _, selector = selector.rpartition(":")
    findings = read(Path(folder) if folder else results)
    for first in findings:
        # Different releases of the lab may have measured the cells of one environment.
        related = [finding for finding in findings if finding.group.facts == first.group.facts]
        known = sorted({cell for finding in related for cell in finding.group.cells}, key=get_sort_key)
        if cells := _select_cells(selector, known):
            return _build_side(cells[0].label if len(cells) == 1 else name, related, cells)
    available = ", ".join(dict.fromkeys(cell.label for finding in findings for cell in finding.group.cells))
    raise UsageError(
        f"{name}: no such results; available: {available or 'none'}. Specify one of these, a folder of results, "
        "FOLDER:VERSION, or a TOML file with published numbers"
    )


def _select_cells(selector: str, cells: Sequence[Cell]) -> list[Cell]:
    """Return the exact match, or the newest patch of a minor version such as ``1.36``. Empty matches all."""
    if not selector:
        return list(cells)
    label = "v" + selector.removeprefix("v")
    exact = [cell for cell in cells if selector == cell.name or label == cell.label]
    newest = [cell for cell in cells if not cell.changes and label == f"v1.{cell.minor}"]
    return exact or sorted(newest, key=get_sort_key)[-1:]


def _build_side(name: str, findings: Sequence[Finding], cells: Sequence[Cell]) -> Side:
    stages, inputs = findings[0].stages, dict(findings[0].group.facts)
    names = {cell.name for cell in cells}
    tables = [finding.group.comparisons for finding in findings]
    comparisons = [by_stage[stage] for stage in stages for by_stage in tables if stage in by_stage]
    attempts = [
        attempt
        for comparison in comparisons
        for attempt in comparison.attempts
        if attempt.cell.name in names and attempt.observation is not None
    ]
    values = list_values(attempts, stages)
    values = values.loc[[rule.is_compared for rule in values.rule]]
    for attempt in attempts:
        stamp = attempt.stamp.inputs
        params = {key.removeprefix("param/"): value for key, value in stamp.items() if key.startswith("param/")}
        inputs |= {f"{attempt.stage} {key}": str(value) for key, value in params.items()}
        if attempt.stage in set(values.stage[values.unit == "s"]):
            # Nodes that run in parallel slow each other down. Legacy attempts do not record their number.
            count = attempt.extra.get("side_by_side", f"not recorded, {attempt.run_id}")
            inputs[f"{attempt.stage}: nodes in parallel"] = str(count)
    measured = []
    for cell in cells:
        points: dict[Key, list[Point]] = {}
        units: dict[Key, str] = {}
        rules: dict[Key, Rule] = {}
        for row in values[(values.cell == cell.name) & values.value.notna()].to_dict("records"):
            key = (row["stage"], row["pod"], row["quantity"])
            points.setdefault(key, []).append(row["value"])
            units[key] = row["unit"] or units.get(key, "")
            rules[key] = row["rule"]
        effects = {row.label: row.texts[0] for finding in findings for row in finding.effects([cell])}
        software = {
            (attempt.stage, component): version
            for attempt in attempts
            if attempt.cell.name == cell.name
            for component, version in get_software(attempt).items()
        }
        identities = {
            comparison.stage: comparison.identities[cell.name]
            for comparison in comparisons
            if cell.name in comparison.identities
        }
        measured.append(
            CellResults(
                cell=cell,
                points=points,
                units=units,
                rules=rules,
                effects=effects,
                software=software,
                identities=identities,
            )
        )
    return Side(name=name, cells=measured, inputs=inputs)


def load_published(path: Path) -> Side:
    """Load published values by cell, stage, pod and quantity. A list holds several data points."""
    try:
        data = tomllib.loads(read_text(path))
        cells: dict[str, dict[Key, list[Point]]] = {}
        for entry in data["values"]:
            for cell in entry["cells"]:
                points = cells.setdefault(cell, {})
                for pod, quantities in entry["pods"].items():
                    for quantity, value in quantities.items():
                        key = (entry["stage"], "" if pod == "node" else pod, quantity)
                        points[key] = [_parse_point(item) for item in (value if isinstance(value, list) else [value])]
        measured = [
            CellResults(cell=_parse_cell(data["distro"], label), points=points) for label, points in cells.items()
        ]
        return Side(name=data["name"], cells=measured, inputs=data.get("inputs", {}), is_published=True)
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        cause = f"missing key {error}" if isinstance(error, KeyError) else error
        raise UsageError(f"{path}: expected the format of results/published.toml: {cause}") from error


def _parse_point(value: Point) -> Point:
    with suppress(ValueError):
        return float(value) if isinstance(value, str) else value
    return value


def _parse_cell(distro: str, label: str) -> Cell:
    version, *gates = label.split()
    return Cell(distro=distro, version=version, gates=tuple(map(Gate.parse, gates)))


def compare(a: Side, b: Side) -> Diff:
    """Compare the quantities of both sides. Raise UsageError if no cells match."""
    pairs = _pair_cells(a.cells, b.cells)
    if not pairs:
        raise UsageError(f"{a.name} and {b.name} have no version in common")
    merged: dict[tuple[Any, ...], list[str]] = {}
    effects: list[tuple[str, str, EffectValue, EffectValue]] = []
    for (left, right), label in zip(pairs, _label_pairs(pairs), strict=True):
        # Published values are a selection, so only there is an absent value no difference.
        keys = left.points.keys() & right.points.keys()
        if not (a.is_published or b.is_published):
            keys = left.points.keys() | right.points.keys()
        for key in keys:
            old, new = tuple(left.points.get(key, ())), tuple(right.points.get(key, ()))
            unit = left.units.get(key) or right.units.get(key, "")
            rule = left.rules.get(key) or right.rules.get(key) or _guess_rule(old + new)
            merged.setdefault((key, unit, rule, old, new), []).append(label)
        shared = [name for name in left.effects if name in right.effects]
        effects += [(name, label, left.effects[name], right.effects[name]) for name in shared]
    order = {key: index for index, key in enumerate(key for left in (*a.cells, *b.cells) for key in left.points)}
    rows = [
        Quantity(key=key, unit=unit, a=old, b=new, versions=tuple(labels), change=classify_change(old, new, rule, unit))
        for (key, unit, rule, old, new), labels in sorted(merged.items(), key=lambda item: order[item[0][0]])
    ]
    rows = _drop_repeated(rows)
    software = {
        f"{name} ({version} / {other})"
        for left, right in pairs
        for (stage, name), version in left.software.items()
        if (other := right.software.get((stage, name), version)) != version
    }
    stamps = dict.fromkeys(text for left, right in pairs for text in _describe_stamps(left, right))
    return Diff(a=a, b=b, effects=effects, rows=rows, software=sorted(software), stamp_differences=list(stamps))


def _pair_cells(a: Sequence[CellResults], b: Sequence[CellResults]) -> list[Pair]:
    """Pair the cells that both sides have, and every other cell with those of its minor version and gates."""
    if len(a) == len(b) == 1:
        return [(a[0], b[0])]
    shared = {left.cell.name for left in a} & {right.cell.name for right in b}
    pairs = []
    for left, right in product(a, b):
        names = {left.cell.name, right.cell.name}
        have_own_partners = len(names) > 1 and names <= shared
        if _get_match_key(left.cell) == _get_match_key(right.cell) and not have_own_partners:
            pairs.append((left, right))
    return pairs


def _label_pairs(pairs: Sequence[Pair]) -> list[str]:
    """Name what the cells of each pair have in common: the minor version, or the releases if that is ambiguous."""
    counts = Counter(_get_match_key(left.cell) for left, _ in pairs)
    labels = []
    for left, right in pairs:
        label = f"1.{left.cell.minor}" if left.cell.minor == right.cell.minor else ""
        if counts[_get_match_key(left.cell)] > 1:
            label = " / ".join(dict.fromkeys((left.cell.version, right.cell.version)))
        if _get_match_key(left.cell) == _get_match_key(right.cell):
            label = " ".join([label, *left.cell.changes])
        labels.append(label)
    return labels


def _guess_rule(points: Sequence[Point]) -> Rule:
    """Return the rule for two published values, which declare none. Ranges and fractions are samples."""
    is_sampled = len(points) > 2 or any(number % 1 for number in _get_numbers(points))
    return SAMPLED if is_sampled else EXACT


def _drop_repeated(rows: Sequence[Quantity]) -> list[Quantity]:
    """The class and kernel stages read the same values. Where they agree, keep the stage that is about the value."""
    about_class = {declared.quantity for declared in CLASS_FIELDS}
    present = set(rows)
    kept = []
    for row in rows:
        stage, pod, quantity = row.key
        owner = "class" if quantity in about_class else "kernel"
        is_incidental = stage in ("class", "kernel") and stage != owner
        if not (is_incidental and replace(row, key=(owner, pod, quantity)) in present):
            kept.append(row)
    return kept


def _describe_stamps(left: CellResults, right: CellResults) -> Iterator[str]:
    """Yield the differences other than parameters and facts, which are listed with their values."""
    for stage in (stage for stage in left.identities if stage in right.identities):
        difference = identity.compare(left.identities[stage], right.identities[stage])
        yield from (f"{stage} {name}" for name in difference.inputs if not name.startswith("param/"))
        if difference.release:
            yield f"{stage}: the release of the lab"


def _get_match_key(cell: Cell) -> tuple[int, tuple[str, ...]]:
    return cell.minor, cell.changes


def classify_change(a: Sequence[Point], b: Sequence[Point], rule: Rule, unit: str = "") -> str:
    """Classify a difference. There are too few repetitions, on different nodes, for a significance test."""
    if not a or not b:
        return "missing"
    if set(a) == set(b):
        return "same"
    left = _get_numbers(list(map(_parse_point, a)))
    right = _get_numbers(list(map(_parse_point, b)))
    if not rule.is_sampled or not left or not right:
        return "changed"
    if rule.is_cumulative:
        return "slight" if any(left) == any(right) else "changed"
    overlap = len(left) > 1 and len(right) > 1 and max(min(left), min(right)) <= min(max(left), max(right))
    medians = median(left), median(right)
    distance = abs(medians[0] - medians[1])
    is_near = distance < SLIGHT * max(map(abs, medians)) or distance <= rule.noise
    is_single_timing = unit == "s" and not rule.noise and min(len(left), len(right)) == 1
    return "slight" if overlap or is_near or is_single_timing else "changed"


def _get_numbers(points: Iterable[Point]) -> list[float]:
    """Return the points if all are numbers, otherwise an empty list."""
    numbers = [point for point in points if not isinstance(point, str)]
    return numbers if len(numbers) == len(list(points)) else []


def render(diff: Diff, labels: Mapping[str, str]) -> str:
    """Render the diff as Markdown. ``labels`` maps pod names to display names."""
    effects = [
        [label, version, SIGNS[old[1]] + old[0], SIGNS[new[1]] + new[0]]
        for label, version, old, new in diff.effects
        if old != new
    ]
    blocks = [f"## {escape(diff.summarize())}", _format_table(diff, ["What happens"], effects)]
    if diff.inputs():
        blocks.append(f"These inputs differ and may affect the results: {escape(', '.join(diff.inputs()))}.")
    changed: dict[str, list[list[str]]] = {}
    for row in diff.rows:
        if row.change == "changed":
            stage, pod, quantity = row.key
            columns = [labels.get(pod, pod) or "node", quantity, ", ".join(row.versions)]
            changed.setdefault(stage, []).append(
                [*columns, _format_points(row.a, row.unit), _format_points(row.b, row.unit)]
            )
    for stage, rows in changed.items():
        blocks += [f"### {escape(stage)}", _format_table(diff, ["Pod", "Quantity"], rows)]
    if missing := [row for row in diff.rows if row.change == "missing"]:
        blocks += ["### Measured on one side only", bullets(_describe_missing(diff, missing, labels))]
    blocks.append(
        f"{diff.count('same')} values are the same; {diff.count('slight')} measurements differ by "
        f"less than {SLIGHT:.0%} or are within run-to-run variation."
    )
    return "\n\n".join(filter(None, blocks)) + "\n"


def _describe_missing(diff: Diff, rows: Sequence[Quantity], labels: Mapping[str, str]) -> list[str]:
    """Return a line for every stage and side, with the pods that lack values there."""
    pods: dict[tuple[str, str], dict[str, list[str]]] = {}
    for row in rows:
        stage, pod, quantity = row.key
        side = diff.b.name if row.a else diff.a.name
        pods.setdefault((stage, side), {}).setdefault(labels.get(pod, pod) or "node", []).append(quantity)
    return [
        f"{stage}, missing in {side}: "
        + ", ".join(
            f"{pod} ({names[0] if len(names) == 1 else f'{len(names)} values'})" for pod, names in by_pod.items()
        )
        for (stage, side), by_pod in pods.items()
    ]


def _format_table(diff: Diff, headers: Sequence[str], rows: Sequence[list[str]]) -> str:
    """Format a table that ends with the version and both sides. Omit the version column if it is empty."""
    index = len(headers)
    if any(row[index] for row in rows):
        return table([*headers, "Version", diff.a.name, diff.b.name], rows)
    return table([*headers, diff.a.name, diff.b.name], [row[:index] + row[index + 1 :] for row in rows])


def _format_points(points: Sequence[Point], unit: str) -> str:
    """Format a single value, distinct strings, or the median and range."""
    numbers = _get_numbers(points)
    if len(set(points)) == 1 or not numbers:
        text = ", ".join(format_value(point) for point in dict.fromkeys(points))
    else:
        text = f"{format_value(min(numbers))} to {format_value(max(numbers))}"
        # Two points may be a published range, which has no known median.
        text = f"{format_value(median(numbers))} ({text})" if len(numbers) > 2 else text
    return f"{text} {unit}" if unit and numbers else text
