"""Compare two sets of results for `lab diff`.

Each side is a set of stored attempts or a TOML file of published values, like ``results/published.toml``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from statistics import median
from typing import NamedTuple

from lab.core.formatting import count
from lab.core.markdown import bullets, escape, protect, table
from lab.core.model import JSON, UsageError
from lab.experiment import Experiment
from lab.report.analysis import format_value
from lab.report.cell_pairs import Pair, drop_shared, has_only_shared, label_pairs, list_shared, pair_cells
from lab.report.sides import CellResults, EffectValue, Key, Point, Side, parse_point
from lab.report.versions import REFERENCE
from lab.results.contrast import Contrast, combine, contrast, format_changes, list_doubts
from lab.results.reading import Reading
from lab.stages.common.declarations import EXACT, SAMPLED, Rule
from lab.stages.common.pod_values import CLASS_FIELDS

SLIGHT = 0.1
"""Samples that differ by a smaller fraction are counted, not listed; so are those whose repetitions overlap."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Quantity:
    """One quantity on both sides. ``change`` is ``same``, ``slight``, ``changed``, or ``missing`` on one side."""

    key: Key
    unit: str
    a: tuple[Point, ...]
    b: tuple[Point, ...]
    versions: tuple[str, ...]
    change: str
    rule: Rule = EXACT
    reference: tuple[bool, bool] = (False, False)
    """For each side, whether the value came with the lab."""

    def as_json(self) -> JSON:
        """Return the JSON representation."""
        stage, pod, quantity = self.key
        return {
            "stage": stage,
            "pod": pod,
            "quantity": quantity,
            "unit": self.unit,
            "cells": self.versions,
            "a": self.a,
            "b": self.b,
            "change": self.change,
            "reference": self.reference,
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class EffectPair:
    """One effect on both sides."""

    label: str
    version: str
    a: EffectValue
    b: EffectValue

    def as_json(self) -> JSON:
        """Return the JSON representation."""
        return {
            "effect": self.label,
            "cell": self.version,
            "a": self.a.text,
            "b": self.b.text,
            "good": [self.a.good, self.b.good],
            "reference": [self.a.is_reference, self.b.is_reference],
        }


class _Values(NamedTuple):
    """What versions must have in common to share a :class:`Quantity`."""

    key: Key
    unit: str
    rule: Rule
    a: tuple[Point, ...]
    b: tuple[Point, ...]
    reference: tuple[bool, bool]


@dataclass(frozen=True, slots=True, kw_only=True)
class Diff:
    """The result of a comparison."""

    a: Side
    b: Side
    effects: Sequence[EffectPair]
    rows: Sequence[Quantity]
    contrast: Contrast
    shared: Sequence[Reading] = ()
    """The attempts that are on both sides. They are left out, unless both sides are the same in all."""
    is_with_itself: bool = False

    def count(self, change: str) -> int:
        """Count the values with this kind of change."""
        return sum(len(row.versions) for row in self.rows if row.change == change)

    def summarize(self) -> str:
        """Summarise the changes in one sentence. Beside the user's own values, those of the reference do not count."""
        if self.is_with_itself:
            return f"From {self.a.title} to {self.b.title}: the same attempts are on both sides, so nothing is compared"
        own = self._drop_fillers()
        missing = own.count("missing")
        total = sum(len(row.versions) for row in own.rows) - missing
        parts = []
        if own.effects:
            parts.append(own._summarize_effects())
        parts.append(f"{own.count('changed')} of {total} values changed")
        if missing:
            parts.append(f"{missing} were measured on one side only")
        if fillers := sum(len(row.versions) for row in self.rows) - total - missing:
            parts.append(f"{fillers} more involve the reference")
        return f"From {self.a.title} to {self.b.title}: {'; '.join(parts)}"

    def _drop_fillers(self) -> Diff:
        """Return the comparison without the values with which the reference fills a side of the user."""
        whole = (self.a.is_reference, self.b.is_reference)
        rows = [row for row in self.rows if not _is_filler(row.reference, whole)]
        effects = [pair for pair in self.effects if not _is_filler((pair.a.is_reference, pair.b.is_reference), whole)]
        return replace(self, rows=rows, effects=effects)

    def _summarize_effects(self) -> str:
        transitions = [(effect.a.good, effect.b.good) for effect in self.effects]
        better = transitions.count((False, True)) or "nothing"
        worse = transitions.count((True, False)) or "nothing"
        return f"{better} better, {worse} worse"

    def list_origins(self) -> list[str]:
        """Return sentences that say who measured each side, when and where."""
        if self.a.origins == self.b.origins:
            return [*(f"{origin}." for origin in self.a.origins), *self._describe_shared()]
        sentences = []
        for side in (self.a, self.b):
            sentences += [f"{side.name}: {origin}." for origin in side.origins]
        return [*sentences, *self._describe_shared()]

    def _describe_shared(self) -> list[str]:
        if not self.shared or self.a.measurements == self.b.measurements:
            return []
        versions = ", ".join(dict.fromkeys(attempt.cell.label for attempt in self.shared))
        return [
            f"Not compared, because both sides have the same one: {count(len(self.shared), 'attempt')} of {versions}."
        ]

    def as_json(self) -> JSON:
        """Return the JSON representation, including all data points."""
        return {
            "a": self.a.name,
            "b": self.b.name,
            "result": self.summarize(),
            "origins": self.list_origins(),
            "inputs_that_differ": self.contrast.list_differences(),
            "comparable": self.contrast.is_comparable,
            "disturbances": self.contrast.disturbances,
            "warnings": self.contrast.warnings,
            "effects": [effect.as_json() for effect in self.effects],
            "values": [row.as_json() for row in self.rows],
        }


def _is_filler(value: tuple[bool, bool], whole: tuple[bool, bool]) -> bool:
    """Each pair says for both sides whether they are of the reference: in one value, and as a whole."""
    return any(is_reference and not is_whole for is_reference, is_whole in zip(value, whole, strict=True))


def compare(a: Side, b: Side, experiment: Experiment) -> Diff:
    """Compare the quantities of both sides. Raise UsageError if no cells match."""
    pairs = pair_cells(a.cells, b.cells)
    if not pairs:
        raise UsageError(f"{a.name} and {b.name} have no version in common")
    shared = list_shared(pairs)
    is_with_itself = has_only_shared(pairs)
    # Whoever names the same results twice gets their values.
    if a.measurements != b.measurements:
        pairs = drop_shared(pairs)
    labels = label_pairs(pairs)
    return Diff(
        a=a,
        b=b,
        effects=_pair_effects(pairs, labels),
        rows=_drop_repeated(_compare_quantities(a, b, pairs, labels)),
        contrast=_contrast_sides(a, b, pairs, experiment),
        shared=shared,
        is_with_itself=is_with_itself,
    )


def _pair_effects(pairs: Sequence[Pair], labels: Sequence[str]) -> list[EffectPair]:
    effects = []
    for (left, right), label in zip(pairs, labels, strict=True):
        for name, old in left.effects.items():
            if name in right.effects:
                effects.append(EffectPair(label=name, version=label, a=old, b=right.effects[name]))
    return effects


def _compare_quantities(a: Side, b: Side, pairs: Sequence[Pair], labels: Sequence[str]) -> list[Quantity]:
    """Return a row per quantity, which the versions with the same values share."""
    merged: dict[_Values, list[str]] = {}
    for (left, right), label in zip(pairs, labels, strict=True):
        # Published values are a selection, so only there is an absent value no difference.
        if a.is_published or b.is_published:
            keys = left.points.keys() & right.points.keys()
        else:
            keys = left.points.keys() | right.points.keys()
        for key in keys:
            merged.setdefault(_pair_values(key, left, right), []).append(label)
    rows = []
    for values, versions in merged.items():
        row = Quantity(
            key=values.key,
            unit=values.unit,
            a=values.a,
            b=values.b,
            versions=tuple(versions),
            change=classify_change(values.a, values.b, values.rule, values.unit),
            rule=values.rule,
            reference=values.reference,
        )
        rows.append(row)
    positions = _number_keys([*a.cells, *b.cells])
    return sorted(rows, key=lambda row: positions[row.key])


def _pair_values(key: Key, left: CellResults, right: CellResults) -> _Values:
    old = tuple(left.points.get(key, ()))
    new = tuple(right.points.get(key, ()))
    unit = left.units.get(key) or right.units.get(key, "")
    rule = left.rules.get(key) or right.rules.get(key) or _guess_rule(old + new)
    stage, _, _ = key
    return _Values(key, unit, rule, old, new, (stage in left.reference_stages, stage in right.reference_stages))


def _number_keys(cells: Sequence[CellResults]) -> dict[Key, int]:
    """Return the position at which each quantity last occurs."""
    keys: list[Key] = []
    for cell in cells:
        keys.extend(cell.points)
    return {key: position for position, key in enumerate(keys)}


def _contrast_sides(a: Side, b: Side, pairs: Sequence[Pair], experiment: Experiment) -> Contrast:
    if a.is_published or b.is_published:
        return _contrast_with_published(a, b, pairs)
    contrasts = []
    for left, right in pairs:
        for stage, attempt in left.attempts.items():
            if stage in right.attempts:
                contrasts.append(contrast(attempt, right.attempts[stage], experiment))
    return combine(contrasts)


def _contrast_with_published(a: Side, b: Side, pairs: Sequence[Pair]) -> Contrast:
    """A published file has no attempts, and names only some of its inputs."""
    known = [name for name in a.inputs if name in b.inputs]
    contrasts = [Contrast(inputs=tuple(format_changes(a.inputs, b.inputs, known)))]
    for left, right in pairs:
        contrasts += map(list_doubts, [*left.attempts.values(), *right.attempts.values()])
    return combine(contrasts)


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


def classify_change(a: Sequence[Point], b: Sequence[Point], rule: Rule, unit: str = "") -> str:
    """Classify a difference. There are too few repetitions, on different nodes, for a significance test.

    An exact value has changed if it differs at all, and a cumulative counter if it is zero on only one side. Samples
    have changed if their medians differ by SLIGHT and by more than the rule's noise, and their ranges do not overlap.
    For example, ``[0.50, 0.61]`` against ``[0.60, 0.75]`` is slight, and ``[0.50, 0.52]`` against ``[0.60, 0.75]`` has
    changed. A single duration without a declared noise is never more than slight.
    """
    if not a or not b:
        return "missing"
    if set(a) == set(b):
        return "same"
    left = _get_numbers([parse_point(point) for point in a])
    right = _get_numbers([parse_point(point) for point in b])
    if not rule.is_sampled or not left or not right:
        return "changed"
    if rule.is_cumulative:
        return "slight" if any(left) == any(right) else "changed"
    is_repeated = len(left) > 1 and len(right) > 1
    if is_repeated and _do_ranges_overlap(left, right):
        return "slight"
    if _are_near(median(left), median(right), rule):
        return "slight"
    is_single_timing = unit == "s" and not rule.noise and not is_repeated
    return "slight" if is_single_timing else "changed"


def is_same_change(first: Quantity, second: Quantity) -> bool:
    """Return whether two measurements of a changed quantity agree.

    An exact value must have the same two values again. A sample that fell from 0.6 to 0.1 and then from 0.5 to 0.2 also
    agrees, because it has changed even if both measurements count as repetitions.
    """
    if first.rule.is_sampled and _get_numbers([*first.a, *first.b]):
        return classify_change(first.a + second.a, first.b + second.b, first.rule, first.unit) == "changed"
    return set(first.a) == set(second.a) and set(first.b) == set(second.b)


def _do_ranges_overlap(left: Sequence[float], right: Sequence[float]) -> bool:
    start = max(min(left), min(right))
    end = min(max(left), max(right))
    return start <= end


def _are_near(left: float, right: float, rule: Rule) -> bool:
    distance = abs(left - right)
    magnitude = max(abs(left), abs(right))
    return distance < SLIGHT * magnitude or distance <= rule.noise


def _get_numbers(points: Sequence[Point]) -> list[float]:
    """Return the points if all are numbers, otherwise an empty list."""
    numbers = [point for point in points if not isinstance(point, str)]
    return numbers if len(numbers) == len(points) else []


def render(diff: Diff, labels: Mapping[str, str]) -> str:
    """Render the diff as Markdown. ``labels`` maps pod names to display names."""
    effects = []
    for effect in diff.effects:
        if effect.a.format() != effect.b.format():
            old = _mark(effect.a.format(), diff.a, effect.a.is_reference)
            new = _mark(effect.b.format(), diff.b, effect.b.is_reference)
            effects.append([effect.label, effect.version, old, new])
    paragraphs = [f"## {escape(diff.summarize())}", *map(escape, diff.list_origins())]
    paragraphs.append(_format_table(diff, ["What happens"], effects))
    if inputs := diff.contrast.list_differences():
        names = escape(", ".join(inputs))
        paragraphs.append(f"These inputs differ and may affect the results: {names}.")
    paragraphs += [escape(f"Warning: {text}.") for text in (*diff.contrast.disturbances, *diff.contrast.warnings)]
    for stage, rows in _collect_changed_rows(diff, labels).items():
        paragraphs += [f"### {escape(stage)}", _format_table(diff, ["Pod", "Quantity"], rows)]
    if missing := [row for row in diff.rows if row.change == "missing"]:
        lines = _describe_missing(diff, missing, labels)
        paragraphs += ["### Measured on one side only", bullets(lines)]
    same = count(diff.count("same"), "value")
    slight = count(diff.count("slight"), "measurement")
    paragraphs.append(f"The same on both sides: {same}. Within {SLIGHT:.0%} or within run-to-run variation: {slight}.")
    return "\n\n".join(paragraph for paragraph in paragraphs if paragraph) + "\n"


def _collect_changed_rows(diff: Diff, labels: Mapping[str, str]) -> dict[str, list[list[str]]]:
    by_stage: dict[str, list[list[str]]] = {}
    for row in diff.rows:
        if row.change != "changed":
            continue
        stage, pod, quantity = row.key
        texts = [
            _get_owner(pod, labels),
            quantity,
            ", ".join(row.versions),
            _mark(format_points(row.a, row.unit), diff.a, row.reference[0]),
            _mark(format_points(row.b, row.unit), diff.b, row.reference[1]),
        ]
        by_stage.setdefault(stage, []).append(texts)
    return by_stage


def _mark(text: str, side: Side, is_reference: bool) -> str:
    """Mark a value of the reference, unless the header of its column does."""
    return protect(f"{text} {REFERENCE}" if is_reference and not side.is_reference else text)


def _get_owner(pod: str, labels: Mapping[str, str]) -> str:
    return labels.get(pod, pod) or "node"


def _describe_missing(diff: Diff, rows: Sequence[Quantity], labels: Mapping[str, str]) -> list[str]:
    """Return a line for every stage and side, with the pods that lack values there."""
    pods: dict[tuple[str, str], dict[str, list[str]]] = {}
    for row in rows:
        stage, pod, quantity = row.key
        side = diff.b.name if row.a else diff.a.name
        by_pod = pods.setdefault((stage, side), {})
        by_pod.setdefault(_get_owner(pod, labels), []).append(quantity)
    lines = []
    for (stage, side), by_pod in pods.items():
        parts = [_describe_quantities(pod, quantities) for pod, quantities in by_pod.items()]
        lines.append(f"{stage}, missing in {side}: {', '.join(parts)}")
    return lines


def _describe_quantities(pod: str, quantities: Sequence[str]) -> str:
    if len(quantities) == 1:
        return f"{pod} ({quantities[0]})"
    return f"{pod} ({len(quantities)} values)"


def _format_table(diff: Diff, headers: Sequence[str], rows: Sequence[list[str]]) -> str:
    """Format a table that ends with the version and both sides. Omit the version column if it is empty."""
    index = len(headers)
    names = [diff.a.title, diff.b.title]
    if any(row[index] for row in rows):
        return table([*headers, "Version", *names], rows)
    without_version = [row[:index] + row[index + 1 :] for row in rows]
    return table([*headers, *names], without_version)


def format_points(points: Sequence[Point], unit: str) -> str:
    """Format a single value, distinct strings, or the median and range."""
    numbers = _get_numbers(points)
    if len(set(points)) == 1 or not numbers:
        text = ", ".join(format_value(point) for point in dict.fromkeys(points))
    else:
        text = f"{format_value(min(numbers))} to {format_value(max(numbers))}"
        # Two points may be a published range, which has no known median.
        if len(numbers) > 2:
            text = f"{format_value(median(numbers))} ({text})"
    return f"{text} {unit}" if unit and numbers else text
