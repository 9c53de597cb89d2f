"""The article's values beside the lab's, in the first table and in the tables of the stages."""

import html
import re
import shutil
from dataclasses import replace

import pytest

from lab.claims import history
from lab.experiment.loading import read_experiment
from lab.report import article_claims as article
from lab.report import article_values
from lab.report.analysis import build_analyses
from lab.report.article import remarks as article_remarks
from lab.report.article.findings import is_near, list_findings
from lab.report.page import html as page
from lab.report.summary import markdown as summary
from lab.report.tables import evidence
from lab.report.tables.pivot import build_grids
from lab.results.grid import build_grid
from lab.results.reading import read_all
from lab.stages import by_name
from tests.conftest import ROOT
from tests.helpers import bundled_results
from tests.helpers.text_files import edit

EXPERIMENT = read_experiment(ROOT)
CLAIMS = history.read(ROOT / "CLAIM.md")
CPU = "the share of CPU"


@pytest.fixture(scope="module")
def readings():
    return read_all(bundled_results.list_attempts(), CLAIMS)


@pytest.fixture
def published(tmp_path, monkeypatch):
    """A copy of the article's values, which the summary reads instead."""
    path = tmp_path / "published.toml"
    shutil.copy(article_values.PATH, path)
    monkeypatch.setattr(article_values, "PATH", path)
    article_values.load.cache_clear()
    yield path
    article_values.load.cache_clear()


def analyse(readings, experiment=EXPERIMENT):
    selection = build_grid(readings, experiment)
    return build_analyses(selection.groups, CLAIMS.claims, experiment), selection


def compare(readings, experiment=EXPERIMENT):
    (analysis,), _ = analyse(readings, experiment)
    table = {}
    for finding in list_findings(analysis, analysis.plain_cells):
        table[finding.topic] = [(outcome.text, outcome.published, outcome.agrees) for outcome in finding.outcomes]
    return table


def pick(readings, stage, version="v1.36.5"):
    return next(reading for reading in readings if (reading.stage, reading.cell.label) == (stage, version))


def test_the_recorded_digests_are_those_of_the_bundled_pods(readings):
    (analysis,), _ = analyse(readings)
    current = {stage: article.hash_pods(table.attempts[0].shown) for stage, table in analysis.group.tables.items()}
    advice = "if the pods are still the article's, update POD_DIGESTS, and pod_digests in results/published.toml"
    assert current == article.POD_DIGESTS, advice
    assert article_values.load()[0].pod_digests.items() < current.items(), advice


def test_every_finding_has_the_articles_value_for_its_minor_version(readings):
    table = compare(readings)
    assert len(table) == 5
    assert table[CPU] == [
        ("9.5%", "14.3%", False),
        ("12.6%", "12.1%", True),
        ("10.8%", "10.6%", True),
        ("102.7%", "99.8%", True),
        ("99.1%", "", None),
    ]
    assert table["the kernel's settings"][2:4] == [("1000", "1000", True), ("-997", "", None)]


@pytest.mark.matrix
@pytest.mark.parametrize("report", [summary, page])
def test_both_reports_say_what_differs(readings, report):
    top = report.render(*analyse(readings)).partition("<details>")[0]
    assert "14.3%" in top
    assert f"20 of 21 compared. There is a difference in {CPU} (1.34)." in top
    assert "19.5" not in top
    assert "the distribution (upstream instead of k3s), the provider (local instead of digitalocean)" in top
    assert "v1.35.12 with the article's v1.35.9." in top


def test_one_stage_is_compared_alone(readings):
    (analysis,), _ = analyse([pick(readings, "class")])
    assert article_remarks.describe_agreement(analysis) == "Values that agree with the article's: 1 of 1 compared."
    assert "neighbour" not in article_remarks.describe_method(analysis, analysis.ordered_cells)


def test_another_order_disagrees(readings):
    reading = pick(readings, "eviction")
    first, *others = reading.view["orders"]
    changed = replace(reading, view={**reading.view, "orders": [first[::-1], *others]})
    assert compare([changed])["the eviction order"] == [("changed", "unchanged", False)]


@pytest.mark.parametrize("stage", ["class", "kernel", "cpu", "eviction"])
def test_a_missing_value_neither_agrees_nor_disagrees(readings, stage):
    """The article has no answer of the quota for the pod of the first table."""
    failed = [replace(pick(readings, stage), view=None, observation=None)]
    for [(_, value, agrees)] in compare(failed).values():
        assert value
        assert agrees is None
    (analysis,), _ = analyse(failed)
    assert article_remarks.describe_agreement(analysis) == ""


def test_an_agreement_names_a_failed_measurement_but_not_one_that_never_ran(readings):
    cpu = pick(readings, "cpu")
    invalid = replace(cpu, view={**cpu.view, "ratio": None})
    (analysis,), _ = analyse([pick(readings, "class"), pick(readings, "class", "v1.34.12"), invalid])
    assert article_remarks.describe_agreement(analysis).endswith(
        f"2 of 2 compared. Not compared, because the measurement gave no valid value: {CPU} (1.36)."
    )


def test_a_version_that_the_article_lacks_is_not_compared(readings):
    newest = [reading for reading in readings if reading.cell.minor == 38]
    text = summary.render(*analyse(newest))
    assert summary.ARTICLE_ROW not in text
    assert "(article: " not in text


def test_the_numbers_come_from_the_file(readings, published):
    edit(published, "= 0.143", "= 0.101")
    assert compare(readings)[CPU][0] == ("9.5%", "10.1%", True)
    assert "it measured 10.1% to 12.1%" in summary.render(*analyse(readings))


@pytest.mark.matrix
@pytest.mark.parametrize("damage", [lambda path: path.unlink(), lambda path: path.write_text("[")])
def test_without_the_file_the_summary_says_so(readings, published, damage):
    damage(published)
    assert "The article's values are left out" in summary.render(*analyse(readings))


@pytest.mark.matrix
@pytest.mark.parametrize("is_measured_again", [False, True])
@pytest.mark.parametrize(
    ("old", "new"), [('cpu = "500m" }', 'cpu = "900m" }'), ('["cpu-ctl", "cpu-emp"]', '["cpu-emp", "cpu-ctl"]')]
)
def test_other_pods_are_not_beside_the_article(readings, tmp_path, old, new, is_measured_again):
    bundled_results.copy_experiment(tmp_path, stages=())
    edit(tmp_path / "manifests/cases.toml", old, new)
    experiment = read_experiment(tmp_path)
    cpu = pick(readings, "cpu")
    if is_measured_again:
        inputs = cpu.stamp.inputs | by_name["cpu"].hash_inputs(experiment)
        cpu = replace(cpu, stamp=replace(cpu.stamp, inputs=inputs))
    text = summary.render(*analyse([cpu], experiment))
    assert ("`cpu` ran other pods, so it is not compared with the article." in text) == is_measured_again
    assert text.count("the article") == is_measured_again
    assert "(article" not in text
    assert compare([pick(readings, "class")], experiment)["the QoS class"] == [("BestEffort", "BestEffort", True)]


@pytest.mark.parametrize(("share", "agrees"), [(0.12, True), (0.08, True), (0.143, False)])
def test_a_share_within_the_variation_between_runs_agrees(share, agrees):
    assert is_near(share, 0.106) is agrees


def cut_section(report, text, stage):
    if report is page:
        return html.unescape(text.partition(f'id="{stage}"')[2].partition("</section>")[0])
    return text.partition(f"## {by_name[stage].title}\n")[2].partition("\n## ")[0]


@pytest.mark.matrix
@pytest.mark.parametrize("report", [summary, page])
def test_every_published_value_stands_in_the_section_of_its_stage_only_if_it_differs(readings, report):
    for cell, points in article_values.load()[0].cells.items():
        analyses, selection = analyse([item for item in readings if article_values.find_cell(item.cell) == cell])
        text = report.render(analyses, selection)
        entries = {}
        for stage in {stage for stage, _, _ in points}:
            grids = build_grids(analyses[0], stage)
            for grid in grids["main"] + grids["details"]:
                for _, row in grid.iter_rows():
                    entries |= {(stage, e.subject.pod, e.subject.quantity): e for e in row if e.subject}
        for key, values in points.items():
            entry = entries[key]
            texts = [value if isinstance(value, str) else entry.subject.notation.format([value]) for value in values]
            pattern = f"{re.escape(entry.text)}[^|()]{{0,24}}[(>]article: {re.escape(' to '.join(texts))}[)<]"
            is_marked = bool(re.search(pattern, cut_section(report, text, key[0])))
            assert is_marked == (entry.text.split()[:1] != texts), (cell.label, key)


def test_a_column_of_several_versions_has_the_range_of_the_articles_values(readings):
    assert "**9.5% to 12.6%** (article: 10.6% to 14.3%)" in summary.render(*analyse(readings))


@pytest.mark.matrix
@pytest.mark.parametrize("report", [summary, page])
@pytest.mark.parametrize("stage", ["eviction", "eviction-priority"])
def test_eviction_times_appear_only_with_their_causes(readings, report, stage):
    text = report.render(*analyse([pick(readings, stage, "v1.34.12"), pick(readings, stage, "v1.37.1")]))
    section = cut_section(report, text, stage)
    assert text.count("last eviction") == section.count("last eviction") == 1
    assert section.count("share cores") == 1
    assert "--parallel" not in text


@pytest.mark.matrix
@pytest.mark.parametrize("report", [summary, page])
def test_the_evidence_is_visible_beside_its_finding(readings, report):
    text = report.render(*analyse(readings))
    expected = {
        "class": ["PodLevelResourcesFixKubeletQOSClass", "API server", "no such gate"],
        "cpu": ["63 (burstable)", "1 (besteffort)"],
        "eviction": ['ranked for eviction" pods=["lab/evict-be","lab/evict-ctl",', "18 of 18 repetitions"],
    }
    for stage, parts in expected.items():
        visible, _, _ = cut_section(report, text, stage).partition("<details>")
        assert [part for part in parts if part not in visible] == []


def test_a_gate_that_was_not_recorded_is_not_off(readings, monkeypatch):
    attempt = pick(readings, "class", "v1.37.1 PodLevelResourcesFixKubeletQOSClass=false")
    raw = {"gates-apiserver.txt": attempt.raw()["gates-apiserver.txt"]}
    monkeypatch.setattr(type(attempt), "raw", lambda _: raw)
    states = [entry.text for entry in evidence.build_gates_table(attempt).entries]
    assert states == ["on", "off", "unknown", "unknown"]


def test_weights_without_a_window_are_unknown(readings):
    shares = replace(pick(readings, "cpu").observation, windows=())
    (weights,) = [table for table in by_name["cpu"].tables(shares, {}) if "cpu.weight of" in table.index]
    assert {entry.text for entry in weights.entries} == {"unknown"}


def test_a_missing_ranking_is_not_counted(readings):
    attempt = pick(readings, "eviction")
    first, *others = attempt.observation.repetitions
    observation = replace(attempt.observation, repetitions=(replace(first, first_ranking=None), *others))
    assert "in 2 of 2 repetitions" in summary.render(*analyse([replace(attempt, observation=observation)]))
