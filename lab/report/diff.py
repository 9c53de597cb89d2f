"""Compare two sets of results for `lab diff`.

Each side is a set of stored attempts or a TOML file of published values, like ``results/published.toml``.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from statistics import median
from typing import NamedTuple

from lab.answers.differences import Difference, Impact, compare_answers, list_common
from lab.answers.documents import read_answers
from lab.core.formatting import count, group_pairs
from lab.core.frozen import frozen
from lab.core.model import JSON, UsageError
from lab.experiment import Experiment
from lab.report.analysis import format_value
from lab.report.cell_pairs import Pair, drop_shared, has_only_shared, label_pairs, list_shared, pair_cells
from lab.report.sides import CellResults, Description, EffectValue, Key, Point, Side, parse_point
from lab.results.contrast import Contrast, combine, contrast, format_changes, list_doubts
from lab.results.reading import Reading
from lab.stages.common.declarations import EXACT, SAMPLED, SETTING, Rule
from lab.stages.common.pod_values import CLASS_FIELDS

SLIGHT = 0.1
"""Samples that differ by a smaller fraction are counted, not listed; so are those whose repetitions overlap."""


@frozen(kw_only=True)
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
    description: Description = field(default=Description(), compare=False)
    """Its source is in the attempt of the second side."""
    answer: Difference | None = None
    """Set if it is a path in the cluster's answers, and not a value that the stage declares."""

    @property
    def subject(self) -> str:
        """What it has in common with the same quantity of other pods, containers and steps."""
        return self.description.subject or self.key[2]

    @property
    def impact(self) -> Impact:
        """What a change of it does to a pod. Settings and samples are its resources; the rest is what became of it."""
        if self.answer:
            return self.answer.impact
        if self.rule.is_response:
            return Impact.REJECTION
        return Impact.RESOURCES if self.rule.is_setting or self.rule.is_sampled else Impact.FAILURE

    @property
    def is_timed(self) -> bool:
        """Whether timing may have decided it: it is no setting, and a side has measured it only once."""
        return not self.rule.is_setting and min(len(self.a), len(self.b)) == 1

    def as_json(self) -> JSON:
        """Return the JSON representation."""
        stage, pod, quantity = self.key
        return {
            "impact": self.impact.name.lower(),
            "timed": self.is_timed,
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


@frozen(kw_only=True)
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


@dataclass(slots=True, kw_only=True)
class ComparedAnswers:
    """How many whole answers of the cluster were compared, their differences, and the files that cannot be read."""

    total: int = 0
    differing: int = 0
    """Of those, the answers with a difference that timing cannot explain, or that decides whether a pod fails."""
    rows: list[Quantity] = field(default_factory=list)
    unreadable: list[str] = field(default_factory=list)


@frozen(kw_only=True)
class Diff:
    """The result of a comparison. ``rows`` has the values that the stages declare."""

    a: Side
    b: Side
    effects: Sequence[EffectPair]
    rows: Sequence[Quantity]
    contrast: Contrast
    answers: ComparedAnswers = field(default_factory=ComparedAnswers)
    shared: Sequence[Reading] = ()
    """The attempts that are on both sides. They are left out, unless both sides are the same in all."""
    is_with_itself: bool = False

    def list_changes(self) -> list[Quantity]:
        """Return the declared values that changed, and the differences in the answers."""
        return [*(row for row in self.rows if row.change == "changed"), *self.answers.rows]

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
        parts = self._summarize_breaks()
        if own.effects and (effects := own._summarize_effects(has_breaks=bool(parts))):
            parts.append(effects)
        parts.append(f"{own.count('changed')} of {total} values changed")
        if missing:
            parts.append(f"{missing} were measured on one side only")
        if fillers := sum(len(row.versions) for row in self.rows) - total - missing:
            parts.append(f"{fillers} more involve the reference")
        if self.answers.differing:
            parts.append(f"{self.answers.differing} of the cluster's {count(self.answers.total, 'answer')} changed")
        return f"From {self.a.title} to {self.b.title}: {'; '.join(parts)}"

    def _drop_fillers(self) -> Diff:
        """Return the comparison without the values with which the reference fills a side of the user."""
        whole = (self.a.is_reference, self.b.is_reference)
        rows = [row for row in self.rows if not _is_filler(row.reference, whole)]
        effects = [pair for pair in self.effects if not _is_filler((pair.a.is_reference, pair.b.is_reference), whole)]
        return replace(self, rows=rows, effects=effects)

    def _summarize_breaks(self) -> list[str]:
        """Count the pods that only the second side rejects or ends."""
        pods = [(row.impact, row.key[1]) for row in self.answers.rows if row.answer and row.answer.is_breaking]
        verbs = {Impact.REJECTION: "rejected", Impact.FAILURE: "evicted or ended"}
        by_impact = group_pairs(sorted(set(pods)))
        return [f"{count(len(names), 'pod')} newly {verbs[impact]}" for impact, names in by_impact.items()]

    def _summarize_effects(self, *, has_breaks: bool) -> str:
        """The effects are only those that claims declare, so they cannot say that nothing is worse beside a break."""
        transitions = [(effect.a.good, effect.b.good) for effect in self.effects]
        numbers = {"better": transitions.count((False, True)), "worse": transitions.count((True, False))}
        return ", ".join(
            f"{number or 'nothing'} {word}" for word, number in numbers.items() if number or not has_breaks
        )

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
            "answers": [row.as_json() for row in self.answers.rows],
            "answers_compared": self.answers.total,
            "unreadable_files": self.answers.unreadable,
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
        answers=_compare_answers(pairs, labels),
        shared=shared,
        is_with_itself=is_with_itself,
    )


def _compare_answers(pairs: Sequence[Pair], labels: Sequence[str]) -> ComparedAnswers:
    compared = ComparedAnswers()
    for (left, right), label in zip(pairs, labels, strict=True):
        for stage in [stage for stage in left.attempts if stage in right.attempts]:
            attempts = (left.attempts[stage], right.attempts[stage])
            if all(attempt.observation is not None for attempt in attempts):
                _add_answers(compared, *attempts, label)
    return compared


def _add_answers(compared: ComparedAnswers, first: Reading, second: Reading, label: str) -> None:
    old = read_answers(first.raw())
    new = read_answers(second.raw())
    differences = compare_answers(old, new)
    compared.total += len(list_common(old, new))
    counted = [entry for entry in differences if not entry.is_timed or entry.impact is not Impact.REPORT]
    compared.differing += len({entry.request for entry in counted})
    for attempt, answers in ((first, old), (second, new)):
        compared.unreadable += [f"{attempt.place}/raw/{file}" for file in answers.unreadable]
    for difference in differences:
        request = difference.request
        name = f"{difference.path} ({request.source})"
        row = Quantity(
            key=(second.stage, request.pod, f"{request.moment}: {name}" if request.moment else name),
            unit="",
            a=(difference.a,),
            b=(difference.b,),
            versions=(label,),
            change="changed",
            rule=EXACT if difference.is_timed else SETTING,
            reference=(first.is_reference, second.is_reference),
            description=Description(difference.subject, difference.file),
            answer=difference,
        )
        compared.rows.append(row)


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
    descriptions: dict[Key, Description] = {}
    for (left, right), label in zip(pairs, labels, strict=True):
        # Published values are a selection, so only there is an absent value no difference.
        if a.is_published or b.is_published:
            keys = left.points.keys() & right.points.keys()
        else:
            keys = left.points.keys() | right.points.keys()
        descriptions |= {**left.descriptions, **right.descriptions}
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
            description=descriptions.get(values.key, Description()),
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


def add_measurement(first: Quantity, second: Quantity) -> Quantity | None:
    """Return a changed quantity with the points of a further measurement, or None if its sides then overlap.

    A count that rose from 4 to 6 and then from 4 to 7 has changed, and so has a sample that fell from 0.6 to 0.1 and
    then from 0.5 to 0.2. A setting follows from the request, so it must have the same two values again.
    """
    merged = replace(first, a=first.a + second.a, b=first.b + second.b)
    left = _get_numbers(merged.a)
    right = _get_numbers(merged.b)
    if first.rule.is_sampled and left and right:
        is_change = classify_change(left, right, first.rule, first.unit) == "changed"
    elif first.rule.is_setting:
        is_change = set(first.a) == set(second.a) and set(first.b) == set(second.b)
    elif left and right:
        is_change = not _do_ranges_overlap(left, right)
    else:
        is_change = set(merged.a).isdisjoint(merged.b)
    return merged if is_change else None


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
