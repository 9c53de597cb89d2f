"""The first sentence of the closing screen, and what a report says about a missed prediction."""

from dataclasses import replace

import pytest

from lab.claims import history
from lab.claims.language import EffectRow, parse_claims
from lab.core.markdown import strip_markup
from lab.core.model import Verdict
from lab.experiment.loading import read_experiment
from lab.report.analysis import build_analyses
from lab.report.ending import tables as terminal
from lab.report.ending.result_line import describe_result
from lab.report.opening import find_answer, format_opening, format_title
from lab.report.summary import remarks
from lab.results.pool import pool_run
from lab.results.reading import read_all
from lab.results.store import Store
from lab.results.tables import group_attempts
from tests.conftest import ROOT
from tests.helpers import bundled_results

EXPERIMENT = read_experiment(ROOT)
CLAIMS = history.read(ROOT / "CLAIM.md")
AFFECTED = "v1.34.12"
FIXED = "v1.37.1"
FIX_OFF = "v1.37.1 PodLevelResourcesFixKubeletQOSClass=false"
FIX_OFF_OPENING = "On Kubernetes 1.37 with the fix off an empty pod-level resources: {} makes a pod BestEffort."


@pytest.fixture(scope="module")
def readings():
    return read_all(bundled_results.list_attempts(), CLAIMS)


def find(readings, *labels, claims=CLAIMS.claims):
    chosen = [reading for reading in readings if reading.cell.label in labels]
    return build_analyses(group_attempts(pool_run(chosen), EXPERIMENT), claims, EXPERIMENT)[0]


def change(readings, label, claim, verdict, **values):
    """Give a claim another verdict in one cell, and its stage other values."""
    changed = []
    for reading in readings:
        judgements = {judgement.claim: judgement for judgement in reading.judgements}
        if reading.cell.label == label and claim in judgements:
            judgements[claim] = replace(judgements[claim], verdict=verdict)
            changed.append(replace(reading, judgements=tuple(judgements.values()), view={**reading.view, **values}))
        else:
            changed.append(reading)
    return changed


def test_it_opens_with_the_effect_even_if_only_a_gate_leg_has_it(readings):
    assert format_opening(find(readings, FIXED, FIX_OFF)) == FIX_OFF_OPENING


def test_the_line_of_a_stage_names_the_gates_too(readings):
    [reading] = [reading for reading in readings if reading.cell.label == FIX_OFF and reading.stage == "class"]
    assert describe_result(reading, CLAIMS.claims, EXPERIMENT).endswith(f"held. {FIX_OFF_OPENING}")


@pytest.mark.parametrize("labels", [[FIXED], [AFFECTED, FIXED], [FIXED, FIX_OFF]], ids=str)
def test_the_terminal_and_the_summary_open_with_the_same_sentence(readings, labels):
    analysis = find(readings, *labels)
    assert format_opening(analysis) == f"{strip_markup(format_title(analysis))}."


def measure_on_two_kinds(readings, local, remote):
    """Return the analysis of the user's local results, beside those of a droplet."""
    chosen = [replace(reading, is_reference=False) for reading in readings if reading.cell.label in (local, remote)]
    for position, reading in enumerate(chosen):
        if reading.cell.label == remote:
            facts = {**reading.environment.must_agree, "provider": "digitalocean"}
            chosen[position] = replace(reading, environment=replace(reading.environment, must_agree=facts))
    analyses = build_analyses(group_attempts(pool_run(chosen), EXPERIMENT), CLAIMS.claims, EXPERIMENT)
    return next(analysis for analysis in analyses if analysis.group.facts["provider"] == "local")


def test_the_bug_on_another_kind_of_node_comes_before_good_news(readings):
    title = format_title(measure_on_two_kinds(readings, FIXED, AFFECTED))
    assert title.startswith("On Kubernetes 1.34 an empty")
    assert title.endswith("BestEffort, on digitalocean nodes")


def test_a_finding_that_another_kind_of_node_has_falsified_comes_before_the_bug(readings):
    changed = change(readings, FIX_OFF, "quota-empty-block", Verdict.FALSIFIED)
    assert format_title(measure_on_two_kinds(changed, AFFECTED, FIX_OFF)) == (
        "On Kubernetes 1.37 with the fix off the article's finding about the quota's answer was not reproduced, "
        "on digitalocean nodes"
    )


def test_the_first_claim_opens_whichever_kind_of_node_has_it(readings):
    wanted = {(AFFECTED, "quota"), ("v1.36.5", "class")}
    chosen = [reading for reading in readings if (reading.cell.label, reading.stage) in wanted]
    assert "BestEffort, on digitalocean nodes" in format_title(measure_on_two_kinds(chosen, AFFECTED, "v1.36.5"))


def test_the_reference_does_not_speak_for_a_user_with_current_results(readings):
    measured = [replace(reading, is_reference=False) for reading in readings if reading.cell.label == FIXED]
    groups = [*group_attempts(pool_run(measured), EXPERIMENT), find(readings, AFFECTED).group]
    analysis, _ = build_analyses(groups, CLAIMS.claims, EXPERIMENT)
    assert format_title(analysis).startswith("On Kubernetes 1.37 a pod")


def test_the_headline_of_an_earlier_claim_file_is_cut_to_one_sentence(readings):
    claims = [replace(claim, headline=f"{claim.headline} Pods keep their class.") for claim in CLAIMS.claims]
    assert format_title(find(readings, FIXED, claims=claims)).endswith("its containers ask for")


@pytest.mark.parametrize(("verdict", "ratio"), [(Verdict.MISSED, 0.74), (Verdict.FALSIFIED, 0.12)])
def test_a_bad_value_on_the_fixed_version_never_leads_to_good_news(readings, verdict, ratio):
    changed = change(readings, FIXED, "cpu-equal", verdict, ratio=ratio)
    falsified = "On Kubernetes 1.37 the article's results with the fix were not reproduced for the share of CPU."
    is_falsified = verdict is Verdict.FALSIFIED

    assert format_opening(find(changed, FIXED, FIX_OFF)) == (falsified if is_falsified else FIX_OFF_OPENING)
    assert format_opening(find(changed, FIXED)) == (falsified if is_falsified else "")
    assert "ask for" not in format_title(find(changed, FIXED))
    assert "cpu" not in find(changed, FIXED).headlines


def test_if_the_first_effect_is_absent_it_opens_with_the_next(readings):
    changed = change(readings, AFFECTED, "class-empty-block", Verdict.UNKNOWN)
    analysis = find(changed, AFFECTED, FIXED)
    assert analysis.headlines["kernel"][0].startswith("On 1.34")
    assert "1.34" in format_opening(analysis)
    assert "1.37" not in format_opening(analysis)


def test_the_missed_prediction_of_the_article_says_how_large_the_effect_is(readings):
    analysis = find(readings, "v1.36.5", FIX_OFF)
    _, rows = terminal.build_verdicts_table(analysis, with_held=False, with_values=False)

    assert rows == []
    (sentence,) = remarks.list_misses(analysis)
    assert "(`ratio < 0.10`), but the effect is there: 10.5% to 10.8% on v1.36.5, v1.37.1 (fix off)." in sentence
    assert "The article missed the same prediction" in remarks.list_misses(analysis)[0]
    assert "only 10.8% of the CPU" in analysis.headlines["cpu"][0]


def test_another_missed_prediction_has_its_value_but_no_headline(readings):
    [original] = [claim for claim in CLAIMS.claims if claim.id == "cpu-starved"]
    claim = replace(original, predict="ratio > 0.9", falsify="ratio < 0.05", headline="The cure works on {versions}")
    analysis = find(readings, "v1.36.5", claims=[claim])

    assert analysis.describe_missed_effect(claim).endswith("to a pod without it: 10.8% on v1.36.5.")
    assert analysis.headlines == {}


@pytest.mark.parametrize(
    ("stage", "affected", "fixed"),
    [
        ("class", "makes a pod BestEffort", "gets the class that its containers ask for"),
        ("kernel", "loses its CPU weight", "has the settings of the same pod without it"),
        ("quota", "refuses a pod", "admits a pod"),
        ("cpu", "% of the CPU", "as much CPU"),
        ("eviction", "usage minus request is largest", "usage minus request is largest"),
        ("eviction-priority", "above its memory request first", "above its memory request first"),
    ],
)
def test_a_run_of_one_stage_concludes_with_its_main_finding(readings, stage, affected, fixed):
    of_stage = [reading for reading in readings if reading.stage == stage]
    assert affected in format_opening(find(of_stage, AFFECTED))
    assert fixed in format_opening(find(of_stage, FIXED))


def test_the_build_time_opens_with_the_measured_factor_although_it_missed_the_prediction():
    folder = ROOT / "experiments/build-time"
    experiment = read_experiment(folder)
    claims = history.read(folder / "CLAIM.md")
    attempts = [attempt for attempt in Store(folder / "results").attempts() if attempt.is_reference]
    (analysis,) = build_analyses(
        group_attempts(pool_run(read_all(attempts, claims)), experiment), claims.claims, experiment
    )

    assert "1 missed its prediction" in analysis.count()
    assert " 4.7 times as long" in find_answer(analysis).text


def test_a_headline_has_no_value_that_is_falsified_or_was_not_measured(readings):
    [claim] = [claim for claim in CLAIMS.claims if claim.id == "cpu-starved"]
    falsified = change(readings, AFFECTED, claim.id, Verdict.FALSIFIED, ratio=0.9)
    headline = find(falsified, AFFECTED, "v1.36.5").write_headline(claim)
    assert headline.startswith("On 1.36 a pod")
    assert "only 10.8% of" in headline

    unmeasured = replace(claim, effect=EffectRow(label="CPU", show="absent"))
    assert find(readings, AFFECTED).write_headline(unmeasured) == ""


def test_a_headline_that_needs_an_effect_gets_a_warning():
    keys = "id: a\nstage: class\ntitle: A\nwhen: 'True'\npredict: agree\nfalsify: not agree\nheadline: It is {effect}"
    warnings = []
    parse_claims(f"```yaml\n{keys}\n```\n", warnings.append)
    assert warnings == ["CLAIM.md line 2: the headline is not shown: it has {effect}, so add an `effect`"]
