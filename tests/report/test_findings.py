"""The article's values beside the lab's, in the first table of the summary."""

import shutil
from dataclasses import replace

import pytest

from lab.claims import history
from lab.experiment import Experiment
from lab.report import article_remarks, article_values, page, summary
from lab.report.analysis import build_analyses
from lab.report.findings import SHARE_NOISE, is_near, list_findings
from lab.report.selection import select
from lab.results.reading import read_all
from lab.stages import by_name
from tests.conftest import ROOT
from tests.helpers import bundled_results

EXPERIMENT = Experiment.load(ROOT)
CLAIMS = history.read(ROOT / "CLAIM.md")
CPU = "the share of CPU"
TIME = "the time until the last eviction"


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
    selection = select(readings, experiment)
    return build_analyses(selection.groups, CLAIMS.claims, experiment), selection


def compare(readings, experiment=EXPERIMENT):
    (analysis,), _ = analyse(readings, experiment)
    table = {}
    for finding in list_findings(analysis, analysis.plain_cells):
        table[finding.topic] = [(outcome.text, outcome.published, outcome.agrees) for outcome in finding.outcomes]
    return table


def pick(readings, stage, version="v1.36.5"):
    return next(reading for reading in readings if (reading.stage, reading.cell.label) == (stage, version))


def edit(path, old, new):
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def test_the_recorded_digests_are_those_of_the_bundled_pods(readings):
    (analysis,), _ = analyse(readings)
    recorded = article_values.load()[0].pod_digests
    tables = analysis.group.comparisons
    current = {stage: article_values.hash_pods(tables[stage].identities["upstream-v1.36.5"]) for stage in recorded}
    assert recorded == current, "if the pods are still the article's, update pod_digests in results/published.toml"


def test_every_finding_has_the_articles_value_for_its_minor_version(readings):
    table = compare(readings)
    assert len(table) == 6
    assert table[CPU] == [
        ("9.5%", "14.3%", False),
        ("12.6%", "12.1%", True),
        ("10.8%", "10.6%", True),
        ("102.7%", "99.8%", True),
        ("99.1%", "", None),
    ]
    assert table["`oom_score_adj`"][2:4] == [("1000", "1000", True), ("-997", "", None)]
    assert table[TIME][0] == ("44.7 s", "19.5 to 29.9 s", False)


@pytest.mark.parametrize("report", [summary, page])
def test_both_reports_say_what_differs(readings, report):
    top = report.render(*analyse(readings)).partition("<details>")[0]
    assert "14.3%" in top
    assert f"disagree with the article on {CPU} (1.34) and {TIME} (1.34 to 1.37)." in top
    assert "the distribution (upstream instead of k3s), the provider (local instead of digitalocean)" in top
    assert "v1.35.12 with the article's v1.35.9." in top


@pytest.mark.parametrize(("seconds", "agrees"), [(17, False), (18.5, True), (25, True), (33, True), (34, False)])
def test_a_number_agrees_in_or_near_the_range(seconds, agrees):
    assert is_near(seconds, [20, 30]) is agrees


def test_one_stage_is_compared_alone(readings):
    (analysis,), _ = analyse([pick(readings, "quota")])
    assert "agree with the article** in every value that both have here (1 of 1" in (
        article_remarks.describe_agreement(analysis)
    )
    assert "neighbour" not in article_remarks.describe_method(analysis, analysis.ordered_cells)


def test_another_order_disagrees(readings):
    reading = pick(readings, "eviction")
    first, *others = reading.view["orders"]
    changed = replace(reading, view={**reading.view, "orders": [first[::-1], *others]})
    assert compare([changed])["the eviction order"] == [("changed", "unchanged", False)]


@pytest.mark.parametrize("stage", ["class", "kernel", "quota", "cpu", "eviction"])
def test_a_missing_value_neither_agrees_nor_disagrees(readings, stage):
    failed = [replace(pick(readings, stage), view=None, observation=None)]
    for [(_, value, agrees)] in compare(failed).values():
        assert value
        assert agrees is None
    (analysis,), _ = analyse(failed)
    assert article_remarks.describe_agreement(analysis) == ""


@pytest.mark.parametrize("held", [False, None])
def test_the_time_does_not_count_unless_the_hog_held_its_target(readings, held):
    reading = pick(readings, "eviction")
    first, *others = reading.observation.repetitions
    observation = replace(reading.observation, repetitions=(replace(first, held=held), *others))
    assert compare([replace(reading, observation=observation)])[TIME] == [("not measured", "19.5 to 29.9 s", None)]


def test_an_agreement_names_a_failed_measurement_but_not_one_that_never_ran(readings):
    cpu = pick(readings, "cpu")
    invalid = replace(cpu, view={**cpu.view, "ratio": None})
    (analysis,), _ = analyse([pick(readings, "class"), pick(readings, "class", "v1.34.12"), invalid])
    assert article_remarks.describe_agreement(analysis).endswith(
        f"(2 of 2 compared). Not compared, because the measurement gave no valid value: {CPU} (1.36)."
    )


def test_a_version_that_the_article_lacks_is_not_compared(readings):
    newest = [reading for reading in readings if reading.cell.minor == 38]
    assert "article" not in summary.render(*analyse(newest))


def test_the_numbers_come_from_the_file(readings, published):
    edit(published, "= 0.143", "= 0.101")
    assert compare(readings)[CPU][0] == ("9.5%", "10.1%", True)
    assert "it measured 10.1% to 12.1%" in summary.render(*analyse(readings))


@pytest.mark.parametrize("damage", [lambda path: path.unlink(), lambda path: path.write_text("[")])
def test_without_the_file_the_summary_says_so(readings, published, damage):
    damage(published)
    assert "The article's values are left out" in summary.render(*analyse(readings))


@pytest.mark.parametrize("is_measured_again", [False, True])
@pytest.mark.parametrize(
    ("old", "new"), [('cpu = "500m" }', 'cpu = "900m" }'), ('["cpu-ctl", "cpu-emp"]', '["cpu-emp", "cpu-ctl"]')]
)
def test_other_pods_are_not_beside_the_article(readings, tmp_path, old, new, is_measured_again):
    bundled_results.copy_experiment(tmp_path, stages=())
    edit(tmp_path / "manifests/cases.toml", old, new)
    experiment = Experiment.load(tmp_path)
    cpu = pick(readings, "cpu")
    if is_measured_again:
        inputs = cpu.stamp.inputs | by_name["cpu"].hash_inputs(experiment)
        cpu = replace(cpu, stamp=replace(cpu.stamp, inputs=inputs))
    assert "article" not in summary.render(*analyse([cpu], experiment))
    assert compare([pick(readings, "class")], experiment)["the QoS class"] == [("BestEffort", "BestEffort", True)]


@pytest.mark.parametrize(("share", "agrees"), [(0.12, True), (0.08, True), (0.143, False)])
def test_a_share_within_the_variation_between_runs_agrees(share, agrees):
    assert is_near(share, [0.106], SHARE_NOISE) is agrees
