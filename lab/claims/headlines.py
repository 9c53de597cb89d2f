"""Decide where a claim's headline is true, and fill in its placeholders."""

import re
from collections.abc import Sequence

from lab.claims.effects import PooledEffect, join_versions
from lab.claims.figures import MIB_UNIT
from lab.claims.language import EFFECT, Claim
from lab.core.model import Verdict

VERSIONS = "{versions}"
_UNIT_AFTER_EFFECT = re.compile(rf"({re.escape(EFFECT)}[*_`]*)\s?(MiB|Mi|bytes)\b")


def is_supported(claim: Claim, verdict: Verdict, effect: PooledEffect) -> bool:
    """Return whether a claim's headline is true of a cell with this verdict and this effect.

    A headline that gives the measured value does not depend on the prediction, so it survives a miss.
    """
    if EFFECT not in (claim.headline or ""):
        return verdict is Verdict.HELD
    has_value = all(value.shown and not value.has_stand_in for value in effect.values)
    return has_value and verdict in (Verdict.HELD, Verdict.MISSED)


def fill_headline(headline: str, versions: str, effects: Sequence[PooledEffect]) -> str:
    """Replace the placeholders. ``effects`` has the effect on each cell that ``versions`` names.

    If the value is a size, its unit replaces the one that follows ``{effect}``.
    """
    if any(value.unit == MIB_UNIT for effect in effects for value in effect.values):
        headline = _UNIT_AFTER_EFFECT.sub(r"\1", headline)
    return headline.replace(VERSIONS, versions).replace(EFFECT, join_versions(effects))
