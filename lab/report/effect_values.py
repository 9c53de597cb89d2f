"""Read the effect of a claim in the stored attempts that count."""

from collections import Counter
from collections.abc import Sequence

from lab.claims import effects
from lab.claims.effects import EffectValue
from lab.claims.headlines import is_number, join_values
from lab.claims.language import NOT_MEASURED, Claim
from lab.report.article_order import reword_effect
from lab.results.pool import Pool
from lab.results.reading import Reading
from lab.stages import by_name


def read_effect(claim: Claim, result: Pool | None) -> EffectValue:
    """Return the effect as all reports show it. It is bad if any attempt has a bad value, and good if all have."""
    if result is None:
        return EffectValue()
    values = list_effects(claim, result)
    marks = {value.is_good for value in values}
    is_good = True if marks == {True} else None
    return EffectValue(summarize([value.text for value in values]), False if False in marks else is_good)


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
        if attempt.counts or value.text != NOT_MEASURED:
            values.append(value)
    return values or [EffectValue()]


def list_headline_values(claim: Claim, results: Sequence[Pool]) -> list[str]:
    """Return what ``{effect}`` joins for several versions. Values are counted only if a version's attempts differ."""
    by_version = [[value.text for value in list_effects(claim, result)] for result in results]
    texts = [text for of_version in by_version for text in of_version]
    return [summarize(texts)] if any(len(set(of_version)) > 1 for of_version in by_version) else texts


def summarize(texts: Sequence[str]) -> str:
    """Return the range of numbers, or else each value with its count.

    >>> summarize(["13%", "9.5%", "11%"])
    '9.5% to 13%'
    >>> summarize(["OOMKilled", "Running", "Running"])
    'Running (2 of 3) or OOMKilled (1 of 3)'
    """
    numbers = join_values(filter(is_number, texts))
    counts = Counter(numbers if is_number(text) else text for text in texts)
    if len(counts) == 1:
        return next(iter(counts))
    return " or ".join(f"{text} ({number} of {len(texts)})" for text, number in counts.most_common())


def _read_in_attempt(claim: Claim, attempt: Reading) -> EffectValue:
    has_stand_in = claim.id in attempt.decided_effects
    effect = effects.evaluate(claim, attempt.cell, attempt.view, has_stand_in=has_stand_in)
    if has_stand_in or effect.text == NOT_MEASURED:
        return effect
    text = reword_effect(claim, attempt)
    return EffectValue(text) if text else effect
