"""The rows of a summary's first table: the effects of the claims and, for the article's pods, the article's values."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.claims import effects
from lab.claims.expressions import evaluate_expression
from lab.claims.language import Claim
from lab.core.formatting import format_percent
from lab.core.model import Cell
from lab.report import article_claims as article
from lab.report import article_values
from lab.report.analysis import Analysis, EffectRow

TOLERANCE = 0.1
"""By how much of the larger one two measured numbers may differ and still agree."""
SHARE_NOISE = 0.03
"""A share of CPU varies by 0.015 between runs on an idle machine, so two of them can differ by twice that."""
TOPICS = {finding.claims[0]: finding.topic for finding in article.FINDINGS}
"""The article's five findings, by the claim whose effect shows them."""
RATIO_EFFECT = "percent(ratio)"


@dataclass(frozen=True, slots=True, kw_only=True)
class FindingOutcome:
    """What the lab and the article found for a cell. ``agrees`` is None unless both have a value."""

    text: str
    good: bool | None = None
    published: str = ""
    agrees: bool | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class FindingRow:
    """A row with an outcome for each cell. It has a ``topic`` if the article has a value for any of them."""

    label: str
    stage: str
    outcomes: Sequence[FindingOutcome]
    topic: str = ""


def list_findings(analysis: Analysis, cells: Sequence[Cell]) -> list[FindingRow]:
    return [_build_finding(analysis, row.claim, row, cells) for row in analysis.effects(cells)]


def is_near(measured: float, published: float) -> bool:
    """Return whether a share of CPU agrees with the published one."""
    return math.isclose(measured, published, rel_tol=TOLERANCE, abs_tol=SHARE_NOISE)


def _build_finding(analysis: Analysis, claim: Claim, row: EffectRow, cells: Sequence[Cell]) -> FindingRow:
    outcomes = [
        FindingOutcome(text=analysis.word_effect(effect, cell, row.stage), good=effect.is_good)
        for cell, effect in zip(cells, row.effects, strict=True)
    ]
    label = row.label
    if claim.id in TOPICS and article.is_article(analysis.claims) and analysis.effects_title != article.EFFECTS_TITLE:
        # The article's labels name no pod. Under another header, they would seem to be about the user's.
        label = f"`{claim.id}`: {label}"
    plain = FindingRow(label=label, stage=row.stage, outcomes=outcomes)
    if claim.id not in TOPICS or not article_values.has_same_pods(analysis.group.tables[claim.stage]):
        return plain
    attempts = analysis.index_attempts(claim.stage)
    compared = []
    for cell, outcome in zip(cells, outcomes, strict=True):
        attempt = attempts.get(cell.name)
        view = attempt.shown.view if attempt else None
        compared.append(_compare_effect(claim, cell, view or {}, outcome))
    if not any(outcome.published for outcome in compared):
        return plain
    return replace(plain, outcomes=compared, topic=TOPICS[claim.id])


def _compare_effect(claim: Claim, cell: Cell, view: Mapping[str, Any], outcome: FindingOutcome) -> FindingOutcome:
    assert claim.effect is not None
    published_view = article_values.build_view(article_values.get_points(cell))
    if claim.effect.show == RATIO_EFFECT:
        return _compare_ratio(view.get("ratio"), published_view["ratio"], outcome)
    published = evaluate_expression(claim.effect.show, cell, published_view)
    # The user may have edited the effect, and the rule for other measured numbers is unknown.
    if published.reason or claim.stage == "cpu":
        return outcome
    text = effects.evaluate(claim, cell, published_view).text
    measured = evaluate_expression(claim.effect.show, cell, view)
    agrees = None if measured.reason else measured.value == published.value
    return replace(outcome, published=text, agrees=agrees)


def _compare_ratio(measured: object, published: float | None, outcome: FindingOutcome) -> FindingOutcome:
    if published is not None:
        outcome = replace(outcome, published=format_percent(published))
    if not isinstance(measured, int | float):
        return outcome
    agrees = None if published is None else is_near(measured, published)
    return replace(outcome, agrees=agrees)
