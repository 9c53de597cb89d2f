"""The tables of the stages, from the stored results of the article's experiment."""

import re
from dataclasses import replace

import pytest

from lab.claims import history
from lab.experiment.loading import read_experiment
from lab.report.analysis import build_analyses
from lab.report.ending import tables as terminal
from lab.report.opening import format_opening
from lab.report.page import html as page
from lab.report.summary import markdown as summary
from lab.report.tables.grids import Column, Grid, split
from lab.report.tables.pivot import build_grids
from lab.report.tables.pods import build_pod_grids
from lab.results.grid import build_grid
from lab.results.pool import pool_run
from lab.results.reading import read_all
from lab.results.tables import group_attempts
from lab.stages.common.values.tables import Entry
from tests.conftest import ROOT
from tests.helpers import bundled_results

AFFECTED = "1.34 to 1.36;\n1.37, fix off"
AFFECTED_ROW = "1.34 to 1.36; 1.37, fix off"
EXPERIMENT = read_experiment(ROOT)


@pytest.fixture(scope="module")
def readings():
    return read_all(bundled_results.list_article_attempts(), history.read(ROOT / "CLAIM.md"))


def find(readings):
    claims = history.read(ROOT / "CLAIM.md").claims
    return build_analyses(group_attempts(pool_run(readings), EXPERIMENT), claims, EXPERIMENT)[0]


def columns_of(analysis, stage, section="main"):
    header, rows = build_grids(analysis, stage)[section][0].to_text()
    columns = {}
    for index, title in enumerate(header):
        columns[title] = {row[0]: row[index] for row in rows}
    return columns


def list_highlighted(analysis, stage):
    columns = [column for grid in build_grids(analysis, stage)["main"] for column in grid.columns]
    return {(column.header, *row) for column in columns for row, entry in column.entries.items() if entry.tone}


def test_versions_with_equal_values_share_a_row(readings):
    header, rows = build_grids(find(readings), "kernel")["main"][0].to_text()

    assert header == ["Pod", "Versions", "Slice", "cpu.weight", "cpu.max", "memory.max"]
    assert rows[4:7] == [
        ["Guaranteed", "all", "kubepods", "8", "0.2 CPU", "256 MiB"],
        ["Guaranteed, with resources: {}", AFFECTED_ROW, "kubepods-besteffort", "1", "max", "max"],
        ["", "1.37", "kubepods", "8", "0.2 CPU", "256 MiB"],
    ]


def test_a_narrow_table_has_a_column_for_the_gate_leg(readings):
    headers = list(columns_of(find(readings), "class"))[1:]
    classes = [f"status.qosClass\n{versions}" for versions in ("1.34 to 1.36", "1.37", "1.37, fix off")]
    assert headers == [*classes, "spec.resources"]


@pytest.mark.parametrize(
    ("titles", "parts"),
    [("abcdef", ["abcdef"]), ("abcdefgh", ["abcd", "efgh"]), ("abcccdef", ["ab", "cccdef"]), ("a" * 8, ["aaaa"] * 2)],
)
def test_a_wide_table_is_split_evenly_but_not_between_the_versions_of_a_title(titles, parts):
    columns = [Column(title, "", {("web",): Entry(("web",), "BestEffort")}) for title in titles]
    grid = Grid(index=("Pod",), keys=[("web",)], columns=columns)

    assert ["".join(column.title for column in part.columns) for part in split(grid)] == parts


def test_the_pods_are_listed_once_with_their_stored_requests_and_limits(readings):
    grids = build_pod_grids(find(readings))
    rows = {name: texts for name, *texts in grids["class"].to_text()[1]}

    assert rows["Burstable, with resources: {}"] == ["emp-burstable", "{}", "100m CPU, 256Mi", "500m CPU, 512Mi"]
    assert rows["no requests"] == ["be", "none", "none", "none"]
    assert list(grids) == ["class", "cpu", "eviction", "eviction-priority"]
    assert ("probe",) not in grids["eviction"].keys


def test_cpu_shows_the_request_against_the_range_of_the_affected_versions(readings):
    columns = columns_of(find(readings), "cpu")

    assert columns["Requested"]["with resources: {}"] == "0.50 cores"
    assert columns["Received\n1.34 to 1.36"]["with resources: {}"] == "0.061 to 0.075 cores"
    assert columns["Received\n1.37"]["with resources: {}"] == "0.621 cores"


def test_eviction_shows_usage_minus_request_and_then_each_prediction_once(readings):
    analysis = find(readings)
    columns = {title: list(column.values()) for title, column in columns_of(analysis, "eviction").items()}
    predictions = columns_of(analysis, "eviction", "explanation")
    details = {title: list(column.values()) for title, column in predictions.items()}

    assert columns["Memory request"] == ["0 MiB", *["256 MiB"] * 4]
    assert columns["Memory usage"] == ["51 MiB", "201 MiB", "151 MiB", "101 MiB", "51 MiB"]
    assert columns["Usage minus request"][:2] == ["+51 MiB", "-55 MiB"]
    assert not [title for title in (*columns, *columns_of(analysis, "eviction", "details")) if "Predicted" in title]
    assert columns["Evicted as number"] == details["Predicted by the kubelet's rule"] == list("12345")
    assert details[f"Predicted by QoS class\n{AFFECTED}"] == ["1-3", "4", "5", "1-3", "1-3"]
    assert details["Predicted by usage alone"] == ["4-5", "1", "2", "3", "4-5"]


def test_only_the_settings_that_the_bug_changed_are_highlighted(readings):
    assert list_highlighted(find(readings), "kernel") == {
        (setting, f"{pod}, with resources: {{}}", *container, AFFECTED_ROW)
        for pod in ("Burstable", "Guaranteed")
        for setting, *container in (["Slice"], ["cpu.weight"], ["cpu.max"], ["memory.max"], ["oom_score_adj", "main"])
    }


@pytest.mark.parametrize("stage", ["class", "quota"])
def test_the_pod_without_requests_is_not_highlighted(readings, stage):
    pods = {pod for _, pod in list_highlighted(find(readings), stage)}
    assert pods == {"Burstable, with resources: {}", "Guaranteed, with resources: {}"}


def test_the_page_colours_nothing_on_a_fixed_version(readings):
    fixed = [reading for reading in readings if reading.cell.label == "v1.37.1"]
    assert 'class="bad"' not in page.render([find(fixed)], build_grid(fixed, EXPERIMENT))


def test_a_stage_that_some_versions_lack_names_its_versions(readings):
    analysis = find([reading for reading in readings if reading.stage == "class" or reading.cell.version == "v1.36.5"])
    assert build_grids(analysis, "kernel")["main"][0].list_captions() == ["The following values apply to 1.36"]


def test_the_summary_names_each_pod_once_and_collapses_what_supports_the_result(readings):
    text = summary.render([find(readings)], build_grid(readings, EXPERIMENT))
    visible = re.sub(r"<details>.*?</details>", "", text, flags=re.DOTALL)

    tables = "\n".join(line for line in text.splitlines() if line.startswith("|"))
    assert all(tables.count(name) == 1 for name in ("gua-emp", "emp-burstable", "cpu-ctl", "evict-be"))
    assert text.count("names no version") == 1
    assert "(cpu.svg)" in visible
    assert "| v1.37.1, fix off" in visible
    assert visible.count("exceeded quota") == 1
    for detail in ("kubelet_source", "kubepods-burstable.slice", "cores predicted", "CPU steal time"):
        assert detail in text
        assert detail not in visible


def test_terminal_tables_are_split_so_that_no_word_breaks(readings):
    tables, _ = terminal.build_stage_tables(find(readings), "kernel")
    for header, rows in tables:
        width = 0
        for column in zip(header, *rows, strict=True):
            words = " ".join(column).split()
            width += max(len(word) for word in words) + 2
        assert width <= 80
    assert [title for header, _ in tables for title in header].count("memory.max") == 2


@pytest.mark.matrix
@pytest.mark.parametrize("stage", ["class", "kernel", "quota", "cpu", "eviction"])
@pytest.mark.parametrize("label", ["v1.34.12", "v1.37.1", "v1.37.1 PodLevelResourcesFixKubeletQOSClass=false"])
def test_the_answer_of_any_stage_is_one_sentence_about_the_empty_block(readings, stage, label):
    answer = format_opening(
        find([reading for reading in readings if (reading.stage, reading.cell.label) == (stage, label)])
    )
    assert "resources: {}" in answer
    assert ". " not in answer


@pytest.mark.matrix
@pytest.mark.parametrize("render", [summary.render, page.render], ids=["Markdown", "HTML"])
def test_only_reports_about_the_article_show_its_yaml(readings, render):
    analysis = find(readings)
    selection = build_grid(readings, EXPERIMENT)
    assert "spec:\n  resources: {}" in render([analysis], selection)
    other = replace(analysis, claims=[replace(claim, when="True") for claim in analysis.claims])
    text = render([other], selection)
    assert "spec:\n  resources: {}" not in text
    assert "The article missed" not in text
