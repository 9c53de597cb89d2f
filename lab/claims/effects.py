"""Evaluate the effect of a claim, which is its row in the first table of a report, and join several of its values."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.claims.expressions import evaluate_condition
from lab.claims.figures import MIB_UNIT, PERCENT_UNIT, ShownValue, evaluate_shown
from lab.claims.language import NOT_MEASURED, STAND_IN, Claim
from lab.core.formatting import group_pairs
from lab.core.model import Cell, Missing


@dataclass(frozen=True, slots=True)
class EffectValue:
    """The effect in one attempt. ``shown`` is None if it was not measured, and ``is_good`` if it is neutral."""

    shown: ShownValue | None = None
    is_good: bool | None = None
    has_stand_in: bool = False

    @property
    def text(self) -> str:
        if self.shown is None:
            return NOT_MEASURED
        return f"{self.shown}{STAND_IN}" if self.has_stand_in else str(self.shown)

    @property
    def number(self) -> float | None:
        return self.shown.number if self.shown else None

    @property
    def unit(self) -> str:
        return self.shown.unit if self.shown else ""


@dataclass(frozen=True, slots=True)
class PooledEffect:
    """The effect in one or more attempts."""

    values: Sequence[EffectValue] = (EffectValue(),)

    @property
    def text(self) -> str:
        """The range of numbers, or else each value with its count: ``Running (2 of 3) or OOMKilled (1 of 3)``."""
        kinds = sorted(_group_by_kind(self.values), key=len, reverse=True)
        if len(kinds) == 1:
            return join_values(self.values)
        return " or ".join(f"{join_values(kind)} ({len(kind)} of {len(self.values)})" for kind in kinds)

    @property
    def is_good(self) -> bool | None:
        """False if any value is bad, True if all are good, and otherwise None."""
        marks = {value.is_good for value in self.values}
        if False in marks:
            return False
        return True if marks == {True} else None

    @property
    def is_measured(self) -> bool:
        return any(value.shown for value in self.values)

    @property
    def is_percentage(self) -> bool:
        """Whether all values are percentages that no stand-in decides."""
        return all(value.unit == PERCENT_UNIT and not value.has_stand_in for value in self.values)


def evaluate(claim: Claim, cell: Cell, view: Mapping[str, Any] | None, *, has_stand_in: bool = False) -> EffectValue:
    """Return the effect for some measured values. If a stand-in decides it, it is marked, and neither good nor bad."""
    effect = claim.effect
    if effect is None or view is None:
        return EffectValue()
    conditions = filter(None, (claim.predict, claim.falsify, effect.good))
    try:
        shown = evaluate_shown(effect.show, list(conditions), cell, view)
    except Missing:
        return EffectValue()
    if has_stand_in or effect.good is None:
        return EffectValue(shown, has_stand_in=has_stand_in)
    return EffectValue(shown, evaluate_condition(effect.good, cell, view).value)


def join_values(values: Sequence[EffectValue], *, is_brief: bool = False) -> str:
    """Return the range of numbers, or else all distinct values. A brief range of percentages has only one sign."""
    texts = list(dict.fromkeys(value.text for value in values))
    if len(texts) == 1 or len(_group_by_kind(values)) != 1:
        return " or ".join(texts)
    low, *_, high = sorted(values, key=lambda value: value.number or 0)
    assert low.shown is not None
    start = low.shown.figure if is_brief or low.unit == MIB_UNIT else low.shown
    return f"{start} to {high.text}"


def join_versions(effects: Sequence[PooledEffect]) -> str:
    """Return the effect on several versions. Its values are counted only if the attempts of a version differ."""
    values = [value for effect in effects for value in effect.values]
    varies = any(len({value.text for value in effect.values}) > 1 for effect in effects)
    return PooledEffect(values).text if varies else join_values(values)


def _group_by_kind(values: Iterable[EffectValue]) -> list[list[EffectValue]]:
    """Group the numbers that can form a range, and the other values that are equal."""
    pairs = (
        ((value.text if value.number is None else None, value.unit, value.has_stand_in), value) for value in values
    )
    return list(group_pairs(pairs).values())
