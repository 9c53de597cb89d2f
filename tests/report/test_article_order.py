"""The claims that list the article's eviction order, when they meet other pods."""

from dataclasses import replace

import pytest

from lab.claims import history
from lab.claims.language import NOT_MEASURED, EffectRow, parse_claims
from lab.core.model import Cell, Stamp, Verdict
from lab.report.article_order import lists_article_order
from lab.report.effect_values import read_effect
from lab.report.ending.news import News
from lab.results.pool import pool
from lab.results.reading import read_all
from tests.conftest import ROOT
from tests.helpers import bundled_results
from tests.report.bundled_analysis import analyse

CLAIMS = history.read(ROOT / "CLAIM.md")
BY_ID = {claim.id: claim for claim in CLAIMS.claims}
ORDER = BY_ID["eviction-order"]
OTHER_ORDER = [["ctl", "be", "gua-ctl", "emp", "gua-emp"]]


@pytest.fixture(scope="module")
def readings():
    attempts = [attempt for attempt in bundled_results.list_attempts() if attempt.cell.label == "v1.34.12"]
    chosen = [attempt for attempt in attempts if attempt.stage.startswith("eviction")]
    return {reading.stage: reading for reading in read_all(chosen, CLAIMS)}


def reorder(reading):
    """Return an attempt whose order has falsified the claims that list one."""
    judgements = [
        replace(judgement, verdict=Verdict.FALSIFIED) if lists_article_order(BY_ID[judgement.claim]) else judgement
        for judgement in reading.judgements
    ]
    return replace(reading, view={**reading.view, "orders": OTHER_ORDER}, judgements=tuple(judgements))


def edit_control_pod(reading):
    return replace(reading, stamp=Stamp(inputs=reading.stamp.inputs | {"manifest/evict-ctl": "edited"}))


def show_effect(claim, reading):
    effect = read_effect(claim, pool([reading]))
    return effect.text, effect.is_good


def test_another_order_of_the_articles_own_pods_is_a_change(readings):
    assert show_effect(ORDER, reorder(readings["eviction"])) == ("changed", None)


@pytest.mark.parametrize(
    "cell", [Cell(distro="upstream", version="v1.34.12"), Cell(distro="k3s", version="v1.34.12+k3s1")]
)
def test_a_grown_control_pod_does_not_change_the_place_of_the_others(readings, cell):
    reading = replace(edit_control_pod(reorder(readings["eviction"])), cell=cell)

    assert show_effect(ORDER, reading) == ("unchanged", None)


@pytest.mark.parametrize("models", [None, ("class_tiers",), ()])
def test_other_pods_cannot_tell_unless_the_kubelets_ranking_fits(readings, models):
    reading = edit_control_pod(readings["eviction"])
    repetitions = tuple(replace(entry, models=models) for entry in reading.observation.repetitions)
    reading = replace(reading, observation=replace(reading.observation, repetitions=repetitions))

    assert show_effect(ORDER, reading) == ("cannot tell", None)


def test_other_pods_end_the_headline_about_priority(readings):
    reading = readings["eviction-priority"]
    (original,), _ = analyse([reading])
    (edited,), _ = analyse([edit_control_pod(reading)])

    assert list(original.headlines) == ["eviction-priority"]
    assert (edited.headlines, edited.stages_with_other_pods) == ({}, ["eviction-priority"])


def test_an_order_that_was_not_measured_says_so(readings):
    reading = edit_control_pod(readings["eviction"])

    assert show_effect(ORDER, replace(reading, view={**reading.view, "orders": None})) == (NOT_MEASURED, None)


def test_an_older_or_reworded_copy_of_the_claim_is_recognised_and_the_users_own_effect_stays(readings):
    reading = edit_control_pod(reorder(readings["eviction"]))
    released = parse_claims((ROOT / "tests/released/0.1.0-b/CLAIM.md").read_text())
    (older,) = [claim for claim in released if claim.id == ORDER.id]
    reworded = replace(ORDER, id="mine", effect=EffectRow(label="Rank", show=ORDER.effect.show.replace("'", '"')))
    own = replace(ORDER, effect=EffectRow(label="First", show="'unchanged' if orders[0][0] == 'be' else 'changed'"))

    assert [show_effect(claim, reading)[0] for claim in (older, reworded, own)] == ["unchanged", "unchanged", "changed"]


@pytest.mark.parametrize("instead_of_ctl", ["'web', ", ""])
def test_the_list_of_a_renamed_or_removed_pod_does_not_blame_the_empty_block(readings, instead_of_ctl):
    show = ORDER.effect.show.replace("'ctl', ", instead_of_ctl)
    claim = replace(ORDER, effect=replace(ORDER.effect, show=show))

    assert show_effect(claim, edit_control_pod(reorder(readings["eviction"]))) == ("unchanged", None)


def test_the_end_of_a_run_does_not_say_that_earlier_pods_changed_the_order(readings):
    new = replace(readings["eviction"], is_reference=False, run_id="new")
    earlier = pool([edit_control_pod(reorder(readings["eviction"]))])
    news = News(run_id="new", replaced={(new.cell, new.stage): earlier})
    (analysis,), _ = analyse([new])

    assert news.list_footnotes(analysis) == []
