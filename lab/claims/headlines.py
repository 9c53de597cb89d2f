"""Decide where a claim's headline is true, and fill in its placeholders."""

import re
from collections.abc import Iterable

from lab.claims.language import EFFECT, NOT_MEASURED, STAND_IN, Claim
from lab.core.model import Verdict

VERSIONS = "{versions}"
_NUMBER = re.compile(r"(?P<figure>-?(\d+|\d{1,3}(,\d{3})+)(\.\d+)?)(?P<unit>%| MiB|)")
_UNIT_AFTER_EFFECT = re.compile(rf"({re.escape(EFFECT)}[*_`]*)\s?(MiB|Mi|bytes)\b")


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
    >>> fill_headline("It uses {effect} MiB", "1.34 to 1.36", ["206 MiB", "6.13 MiB"])
    'It uses 6.13 to 206 MiB'
    """
    values = join_values(effects)
    if " MiB" in values:
        headline = _UNIT_AFTER_EFFECT.sub(r"\1", headline)
    return headline.replace(VERSIONS, versions).replace(EFFECT, values)


def is_number(effect: str) -> bool:
    """Return whether the text of an effect is a number, a percentage or a size."""
    return _NUMBER.fullmatch(effect) is not None


def is_percentage(effect: str) -> bool:
    """Return whether the text of an effect is a percentage, such as ``9.5%``."""
    return is_number(effect) and effect.endswith("%")


def join_values(effects: Iterable[str]) -> str:
    """Return the range of numbers, or else all distinct values."""
    values = list(dict.fromkeys(effects))
    numbers = [match for value in values if (match := _NUMBER.fullmatch(value))]
    units = {number["unit"] for number in numbers}
    if len(values) == 1 or len(numbers) < len(values) or len(units) != 1:
        return " or ".join(values)
    numbers.sort(key=lambda number: float(number["figure"].replace(",", "")))
    return f"{numbers[0].string.removesuffix(' MiB')} to {numbers[-1].string}"
