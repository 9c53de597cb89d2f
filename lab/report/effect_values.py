"""Read the effect of a claim in a stored attempt."""

from lab.claims import effects
from lab.claims.effects import EffectValue
from lab.claims.language import NOT_MEASURED, Claim
from lab.report.article_order import reword_effect
from lab.results.reading import Reading


def read_effect(claim: Claim, attempt: Reading | None) -> EffectValue:
    """Return the effect as all reports show it."""
    if attempt is None:
        return EffectValue()
    has_stand_in = claim.id in attempt.decided_effects
    effect = effects.evaluate(claim, attempt.cell, attempt.view, has_stand_in=has_stand_in)
    if has_stand_in or effect.text == NOT_MEASURED:
        return effect
    text = reword_effect(claim, attempt)
    return EffectValue(text) if text else effect
