"""Read the effect of a claim in the stored attempts that count."""

from collections.abc import Sequence

from lab.claims import effects
from lab.claims.effects import EffectValue, PooledEffect
from lab.claims.figures import ShownValue
from lab.claims.language import Claim
from lab.report.article_order import reword_effect
from lab.results.pool import Pool
from lab.results.reading import Reading
from lab.stages import by_name


def read_effect(claim: Claim, result: Pool | None) -> PooledEffect:
    """Return the effect as all reports show it."""
    return PooledEffect(list_effects(claim, result)) if result else PooledEffect()


def select_attempts(claim: Claim, pool: Pool) -> Sequence[Reading]:
    """Return the attempts whose values reports show for a claim, newest first. There is at least one.

    They are those that count for the claim. None does if it was written later or does not apply to the version. Then
    they are all attempts in which the stage did not give up, or else the shown one.
    """
    tally = pool.tallies.get(claim.id)
    if tally and tally.counted:
        return tally.counted
    return [attempt for attempt in pool.members if not _has_given_up(attempt)] or [pool.shown]


def _has_given_up(attempt: Reading) -> bool:
    if attempt.observation is None or attempt.problem:
        return False
    return by_name[attempt.stage].blame_giving_up(attempt.observation) is not None


def list_effects(claim: Claim, result: Pool) -> list[EffectValue]:
    """Return the effect in each of the selected attempts, except where a failure that is left out has cost it."""
    values = []
    for attempt in select_attempts(claim, result):
        value = _read_in_attempt(claim, attempt)
        if attempt.counts or value.shown:
            values.append(value)
    return values or [EffectValue()]


def _read_in_attempt(claim: Claim, attempt: Reading) -> EffectValue:
    has_stand_in = claim.id in attempt.decided_effects
    effect = effects.evaluate(claim, attempt.cell, attempt.view, has_stand_in=has_stand_in)
    if has_stand_in or effect.shown is None:
        return effect
    text = reword_effect(claim, attempt)
    return EffectValue(ShownValue(text)) if text else effect
