"""One value on both sides of a comparison, and whether it has changed."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from statistics import median

from lab.core.formatting import MIB, choose_digits, format_number, format_percent
from lab.core.model import JSON
from lab.report.changes.sides import Description
from lab.report.changes.subjects import NODE, Subject
from lab.report.published import Key, Point, parse_point
from lab.responses.differences import CLASS_SUBJECT, Difference, Direction, Impact
from lab.rules.cgroups import counts_bytes
from lab.stages.common.values.declarations import EXACT, SETTING, Rule
from lab.stages.common.values.tables import CPU_RATIO

REFUSED = "refused"
"""The declared response to a request that the API server has rejected."""
CLASSES = ("BestEffort", "Burstable", "Guaranteed")
SLIGHT = 0.1
"""Samples that differ by a smaller fraction are counted, not listed; so are those whose repetitions overlap."""
SHARED_CORES = "shared_cores"
"""The change of a time whose difference other work on the node's cores can explain."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Quantity:
    """One quantity on both sides.

    ``change`` is ``same``, ``slight``, ``shared_cores``, ``changed``, or ``missing`` on one side.
    """

    key: Key
    unit: str
    a: tuple[Point, ...]
    b: tuple[Point, ...]
    versions: tuple[str, ...]
    change: str
    rule: Rule = EXACT
    reference: tuple[bool, bool] = (False, False)
    """For each side, whether the value came with the lab."""
    published: tuple[bool, bool] = (False, False)
    """For each side, whether the value is from a file of published values. Such a number may be a median."""
    description: Description = field(default=Description(), compare=False)
    """Its source is in the attempt of the second side."""
    answer: Difference | None = None
    """Set if it is a path in the cluster's answers, and not a value that the stage declares."""
    repetitions: int = 1
    """How often the side with fewer repetitions has measured its stage."""
    has_counts: bool = False
    """Whether it is no sample, and a side has it from several attempts. Each value is then shown with its counts."""
    owner: Subject = field(default=NODE, compare=False)
    """Set if it has changed."""
    words: tuple[str, ...] = field(default=(), compare=False)
    """See :class:`lab.responses.differences.Difference`."""

    @classmethod
    def from_answer(
        cls,
        difference: Difference,
        stage: str,
        owner: Subject,
        label: str = "",
        reference: tuple[bool, bool] = (False, False),
    ) -> Quantity:
        """Return a difference in the answers. ``label`` names the versions, if several pairs are compared."""
        request = difference.request
        name = f"{difference.path} ({request.source})"
        return cls(
            key=(stage, request.pod, f"{request.moment}: {name}" if request.moment else name),
            unit="",
            a=(difference.a,),
            b=(difference.b,),
            versions=(label,),
            change="changed",
            rule=EXACT if difference.is_timed else SETTING,
            reference=reference,
            description=Description(difference.subject, difference.file, request.moment),
            answer=difference,
            owner=owner,
            words=difference.words,
        )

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
        sides = zip((self.a, self.b), self.published, strict=True)
        measurements = [len(points) for points, is_published in sides if not is_published]
        if self.rule.is_aggregate:
            measurements = [number * self.repetitions for number in measurements]
        return not self.rule.is_setting and min(measurements, default=0) == 1

    @property
    def is_intermittent(self) -> bool:
        """Whether some attempts of the two sides have the same value, although others differ."""
        return self.has_counts and not set(self.a).isdisjoint(self.b)

    @property
    def is_class(self) -> bool:
        return self.subject == CLASS_SUBJECT

    @property
    def direction(self) -> Direction:
        """Whether only one side rejects or ends the pod, or gives it a lower class."""
        if self.is_class and {*self.a, *self.b} <= set(CLASSES):
            old, new = (min(CLASSES.index(str(point)) for point in points) for points in (self.a, self.b))
            return Direction.from_ranks(old, new)
        if self.rule.is_response:
            return Direction.from_ranks(REFUSED not in self.a, REFUSED not in self.b)
        return self.answer.direction if self.answer else Direction.NEITHER

    def as_json(self) -> JSON:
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
    left = get_numbers([parse_point(point) for point in a])
    right = get_numbers([parse_point(point) for point in b])
    if not rule.is_sampled or not left or not right:
        return "changed"
    if rule.is_cumulative:
        return "slight" if any(left) == any(right) else "changed"
    if _do_ranges_overlap(left, right):
        return "slight"
    distance = abs(median(left) - median(right))
    magnitude = max(abs(median(left)), abs(median(right)))
    if distance < SLIGHT * magnitude or distance <= rule.noise:
        return "slight"
    is_repeated = len(left) > 1 and len(right) > 1
    is_single_timing = unit == "s" and not rule.noise and not is_repeated
    return "slight" if is_single_timing else "changed"


def add_measurement(first: Quantity, second: Quantity) -> Quantity | None:
    """Return a changed quantity with the points of a further measurement, or None if its sides then overlap.

    A count that rose from 4 to 6 and then from 4 to 7 has changed, and so has a sample that fell from 0.6 to 0.1 and
    then from 0.5 to 0.2. A setting follows from the request, so it must have the same two values again.
    """
    merged = replace(first, a=first.a + second.a, b=first.b + second.b)
    left = get_numbers(merged.a)
    right = get_numbers(merged.b)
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


def get_numbers(points: Sequence[Point]) -> list[float]:
    """Return the points if all are numbers, otherwise an empty list."""
    numbers = [point for point in points if not isinstance(point, str)]
    return numbers if len(numbers) == len(points) else []


def format_sides(a: Sequence[Point], b: Sequence[Point], unit: str, subject: str = "") -> tuple[str, str]:
    """Format the points of both sides, with enough decimals to tell their medians apart.

    ``subject`` is the name of the quantity, such as ``memory_stat file (pod)``. Bytes appear in MiB.
    """
    label, _, _ = subject.partition(" (")
    if not unit and counts_bytes(label.split()):
        a, b, unit = list(map(_to_mib, a)), list(map(_to_mib, b)), "MiB"
    medians = {median(numbers) for numbers in map(get_numbers, (a, b)) if numbers}
    between = [sum(medians) / 2] if len(medians) == 2 else []
    write = format_percent if label == CPU_RATIO else partial(format_number, digits=choose_digits(unit))
    old, new = (_format_points(points, unit, partial(write, thresholds=between)) for points in (a, b))
    return old, new


def _to_mib(size: Point) -> Point:
    return size if isinstance(size, str) and not size.isdecimal() else float(size) / MIB


def _format_points(points: Sequence[Point], unit: str, write: Callable[[float], str]) -> str:
    """Format a single value, distinct strings, or the median and range."""
    numbers = get_numbers(points)
    if len(set(points)) == 1 or not numbers:
        text = ", ".join(point if isinstance(point, str) else write(point) for point in dict.fromkeys(points))
    else:
        ends = dict.fromkeys([write(min(numbers)), write(max(numbers))])
        text = " to ".join(ends)
        # Two points may be a published range, which has no known median.
        if len(numbers) > 2 and len(ends) > 1:
            text = f"{write(median(numbers))} ({text})"
    return f"{text} {unit}" if unit and numbers else text
