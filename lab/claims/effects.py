"""Evaluate the effect of a claim, which is its row in the first table of a report."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from lab.claims.language import NOT_MEASURED, STAND_IN, Claim, evaluate_effect
from lab.core.model import Cell


class EffectValue(NamedTuple):
    """``is_good`` is None if the value is neutral or unknown."""

    text: str = NOT_MEASURED
    is_good: bool | None = None


def evaluate(claim: Claim, cell: Cell, view: Mapping[str, Any] | None, *, has_stand_in: bool) -> EffectValue:
    """Return the effect for some measured values. If a stand-in decides it, it is marked, and neither good nor bad."""
    effect = EffectValue(*evaluate_effect(claim, cell, view))
    return EffectValue(effect.text + STAND_IN) if has_stand_in and effect.text != NOT_MEASURED else effect
