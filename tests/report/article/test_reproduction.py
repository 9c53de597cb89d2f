"""The sentences that say which of the article's five findings were reproduced."""

import html
import re
import shutil
from dataclasses import replace

import pytest

from lab.claims import history
from lab.core.model import Verdict
from lab.experiment.loading import read_experiment
from lab.report import article_claims as article
from lab.report.analysis import build_analyses
from lab.report.article.reproduction import describe_for_report, list_sentences
from lab.report.omissions import describe_gaps
from lab.report.page import html as page
from lab.report.summary import markdown as summary
from lab.results.grid import build_grid
from lab.results.pool import pool_run
from lab.results.reading import read_all
from lab.results.tables import group_attempts
from tests.conftest import ROOT
from tests.helpers import bundled_results

EXPERIMENT = read_experiment(ROOT)
CLAIMS = history.read(ROOT / "CLAIM.md")
AFFECTED = "v1.34.12"
FIXED = "v1.37.1"
FIX_OFF = "v1.37.1 PodLevelResourcesFixKubeletQOSClass=false"
ALL_FIVE = "All five findings of the article were reproduced on v1.34.12."
WITH_FIX = "Its results with the fix were reproduced on v1.37.1."
WITHOUT_CPU = "class, kernel, quota and eviction"


@pytest.fixture(scope="module")
def reference():
    return read_all(bundled_results.list_attempts(), CLAIMS)


def measure(reference, *labels, stage=None):
    """Return attempts of the reference as if the user had measured them."""
    chosen = [reading for reading in reference if reading.cell.label in labels and stage in (None, reading.stage)]
    own = {"run_id": "20270101T000000Z-0000", "is_reference": False}
    return [replace(reading, **own, extra=reading.extra | {"revision": 16}) for reading in chosen]


def change(readings, label, claim, **fields):
    changed = []
    for reading in readings:
        judgements = []
        for judgement in reading.judgements:
            is_chosen = (reading.cell.label, judgement.claim) == (label, claim)
            judgements.append(replace(judgement, **fields) if is_chosen else judgement)
        changed.append(replace(reading, judgements=tuple(judgements)))
    return changed


def analyse(readings):
    selection = build_grid(readings, EXPERIMENT)
    return build_analyses(selection.groups, CLAIMS.claims, EXPERIMENT), selection


def say(readings):
    analyses, _ = analyse(readings)
    return list_sentences(analyses[0])


def test_each_finding_names_bundled_claims_of_its_stage():
    for finding in article.FINDINGS:
        claims = article.list_claims(finding)
        assert {(claim.id, claim.stage) for claim in claims} == {(name, finding.stage) for name in finding.claims}


def test_five_findings(reference):
    assert say(measure(reference, AFFECTED, FIXED)) == [ALL_FIVE, WITH_FIX]


def test_five_findings_on_different_versions_are_not_credited_to_one(reference):
    without_cpu = [reading for reading in measure(reference, AFFECTED) if reading.stage != "cpu"]
    only_cpu = measure(reference, "v1.36.5", stage="cpu")
    assert say(without_cpu + only_cpu) == [
        f"All five findings of the article were reproduced: {WITHOUT_CPU} on v1.34.12; cpu on v1.36.5."
    ]


def test_the_summary_explains_a_gate_of_the_answer_below_the_table(reference):
    text = summary.render(*analyse(measure(reference, FIX_OFF, FIXED)))
    parts = ["reproduced on v1.37.1 (fix off).", "Its place in the eviction order", '"fix off" means', "<details>"]
    assert sorted(parts, key=text.index) == parts


@pytest.mark.parametrize("report", [summary, page])
def test_the_answer_precedes_the_table_and_a_missed_prediction(reference, report):
    text = html.unescape(report.render(*analyse(measure(reference, "v1.36.5", FIXED))))
    parts = [
        "All five findings of the article were reproduced on v1.36.5.",
        article.TITLE,
        "Its place in the eviction order",
        "but the effect is there: 10.8% on v1.36.5",
    ]
    assert sorted(parts, key=text.index) == parts


def test_a_falsified_finding_comes_first(reference):
    readings = change(measure(reference, AFFECTED, FIXED), AFFECTED, "cpu-starved", verdict=Verdict.FALSIFIED)
    assert say(readings) == [
        "1 of the article's five findings was not reproduced: cpu on v1.34.12.",
        f"Reproduced: {WITHOUT_CPU} on v1.34.12.",
        WITH_FIX,
    ]


@pytest.mark.parametrize(("label", "claim"), [(FIXED, "quota-fixed"), (AFFECTED, "quota-controls")])
def test_a_falsified_fix_or_control_counts_too(reference, label, claim):
    readings = change(measure(reference, AFFECTED, FIXED), label, claim, verdict=Verdict.FALSIFIED)
    assert say(readings)[0] == f"1 of the article's five findings was not reproduced: quota on {label}."


def test_an_unknown_finding(reference):
    readings = change(measure(reference, AFFECTED), AFFECTED, "cpu-starved", verdict=Verdict.UNKNOWN)
    assert say(readings) == [
        f"The 4 findings that could be judged were reproduced: {WITHOUT_CPU} on v1.34.12.",
        "Not judged, because a verdict is unknown: cpu on v1.34.12.",
    ]


def test_an_edited_claim_reproduces_nothing(reference):
    readings = change(measure(reference, AFFECTED), AFFECTED, "cpu-starved", claim_digest="edited")
    assert say(readings) == [
        f"The 4 findings that could be judged were reproduced: {WITHOUT_CPU} on v1.34.12.",
        "Not judged, because the claims have changed: cpu on v1.34.12.",
    ]


def test_a_stage_with_an_added_pod_is_not_counted(reference, tmp_path):
    shutil.copytree(ROOT / "manifests", tmp_path / "manifests")
    cases = tmp_path / "manifests/cases.toml"
    cases.write_text(re.sub(r'(?m)^(class = .*"plr-burstable")', r'\1, "evict-be"', cases.read_text()))
    experiment = read_experiment(tmp_path)
    grid = build_grid(measure(reference, AFFECTED, FIXED), experiment)
    (analysis,) = build_analyses(grid.groups, CLAIMS.claims, experiment)

    assert list_sentences(analysis) == [
        "The 4 findings that could be judged were reproduced: kernel, cpu, quota and eviction on v1.34.12.",
        "Not judged, because the pods have changed: class on v1.34.12 and v1.37.1.",
        "The article's results with the fix were reproduced: kernel, cpu, quota and eviction on v1.37.1.",
    ]


def test_a_falsified_finding_is_counted_among_the_judged_ones(reference):
    readings = change(measure(reference, AFFECTED), AFFECTED, "cpu-starved", verdict=Verdict.FALSIFIED)
    readings = change(readings, AFFECTED, "quota-controls", claim_digest="edited")
    assert say(readings) == [
        "1 of the 4 findings that could be judged was not reproduced: cpu on v1.34.12.",
        "Not judged, because the claims have changed: quota on v1.34.12.",
        "Reproduced: class, kernel and eviction on v1.34.12.",
    ]


def test_a_single_stage(reference):
    (analysis,), _ = analyse(measure(reference, AFFECTED, stage="cpu"))
    assert " ".join(list_sentences(analysis)) == (
        "The one measured finding of the article was reproduced: cpu on v1.34.12."
    )


def test_a_partial_run_lists_its_stages_once(reference):
    stages = ("class", "kernel", "quota")
    readings = [reading for reading in measure(reference, AFFECTED, FIXED) if reading.stage in stages]
    assert say(readings) == [
        "The 3 measured findings of the article were reproduced: class, kernel and quota on v1.34.12.",
        "In the same stages, its results with the fix were reproduced on v1.37.1.",
    ]


def test_other_stages_with_the_fix_are_named(reference):
    readings = measure(reference, AFFECTED, stage="cpu") + measure(reference, FIXED, stage="class")
    assert say(readings)[1] == "Its results with the fix were reproduced: class on v1.37.1."


def test_only_a_fixed_version(reference):
    assert say(measure(reference, FIXED)) == [
        WITH_FIX.replace("Its", "The article's"),
        "No version with the bug was measured.",
    ]


def test_a_stage_that_only_the_fixed_version_has(reference):
    _, grid = analyse(measure(reference, FIXED) + measure(reference, AFFECTED, stage="cpu"))
    assert describe_gaps(grid) == ["Not measured on v1.34.12: class, kernel, quota, eviction, eviction-priority."]


def test_a_version_with_the_fix_off_has_the_bug(reference):
    answer = "All five findings of the article were reproduced on v1.37.1 (fix off)."
    assert say(measure(reference, FIX_OFF)) == [answer]


def test_k3s_cells(reference):
    readings = []
    for reading in measure(reference, AFFECTED, FIXED):
        cell = replace(reading.cell, distro="k3s", version=f"{reading.cell.version}+k3s1")
        readings.append(replace(reading, cell=cell))
    assert say(readings) == [
        "All five findings of the article were reproduced on v1.34.12+k3s1.",
        "Its results with the fix were reproduced on v1.37.1+k3s1.",
    ]


def test_the_reference_never_fills_a_gap(reference):
    (user_analysis, _), _ = analyse([*reference, *measure(reference, AFFECTED, stage="cpu")])
    assert describe_for_report(user_analysis).startswith(
        "**The one measured finding of the article was reproduced: cpu on v1.34.12.**"
    )


def test_a_quick_run_reproduces_nothing(reference):
    readings = [replace(reading, quick=True) for reading in measure(reference, AFFECTED)]
    [analysis] = build_analyses(group_attempts(pool_run(readings), EXPERIMENT), CLAIMS.claims, EXPERIMENT)
    assert " ".join(list_sentences(analysis)) == ""


def test_beside_another_kind_of_node_the_answer_names_its_own(reference, tmp_path):
    (other,) = measure(reference, AFFECTED, stage="class")
    environment = replace(other.environment, must_agree={**other.environment.must_agree, "provider": "host"})
    elsewhere = replace(other, environment=environment, path=shutil.copytree(other.path, tmp_path / "elsewhere"))

    sentences = say([*measure(reference, AFFECTED, FIXED), elsewhere])

    assert sentences == ["On local nodes, all five findings of the article were reproduced on v1.34.12.", WITH_FIX]
