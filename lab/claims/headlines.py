"""Decide where a claim's headline is true, and fill in its placeholders."""

import re
from collections.abc import Iterable

from lab.claims.language import EFFECT, NOT_MEASURED, STAND_IN, Claim
from lab.core.model import Verdict

VERSIONS = "{versions}"
_NUMBER = re.compile(r"-?\d+(\.\d+)?%?")


def is_supported(claim: Claim, verdict: Verdict, effect: str) -> bool:
    """Return whether a claim's headline is true of a cell with this verdict and this text of its effect.

    A headline that gives the measured value does not depend on the prediction, so it survives a miss.
    """
    if EFFECT not in (claim.headline or ""):
        return verdict is Verdict.HELD
    return verdict in (Verdict.HELD, Verdict.MISSED) and effect != NOT_MEASURED and not effect.endswith(STAND_IN)


def fill_headline(headline: str, versions: str, effects: Iterable[str]) -> str:
    """Replace the placeholders. ``effects`` has the value of each cell that ``versions`` names.

    >>> fill_headline("On {versions} it gets {effect}", "1.34 to 1.36", ["9.5%", "13%", "11%"])
    'On 1.34 to 1.36 it gets 9.5% to 13%'
    >>> fill_headline("It is {effect}", "1.34 to 1.36", ["Burstable", "BestEffort", "Burstable"])
    'It is Burstable or BestEffort'
    """
    return headline.replace(VERSIONS, versions).replace(EFFECT, join_values(effects))


def is_number(effect: str) -> bool:
    """Return whether the text of an effect is a number or a percentage."""
    return _NUMBER.fullmatch(effect) is not None


def is_percentage(effect: str) -> bool:
    """Return whether the text of an effect is a percentage, such as ``9.5%``."""
    return is_number(effect) and effect.endswith("%")


def join_values(effects: Iterable[str]) -> str:
    """Return the range of numbers, or else all distinct values."""
    values = list(dict.fromkeys(effects))
    if len(values) == 1 or not all(map(is_number, values)):
        return " or ".join(values)
    values.sort(key=lambda value: float(value.removesuffix("%")))
    return f"{values[0]} to {values[-1]}"
