"""The tables of the stages, from the stored results of the article's experiment."""

import dataclasses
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
from lab.report.tables.grids import split
from lab.report.tables.pivot import build_grids
from lab.report.tables.pods import build_pod_grids
from lab.results.grid import build_grid
from lab.results.reading import read_all
from lab.results.tables import group_attempts
from tests.conftest import ROOT
from tests.helpers import bundled_results

AFFECTED = "1.34 to 1.36;\n1.37, fix off"
EXPERIMENT = read_experiment(ROOT)


@pytest.fixture(scope="module")
def readings():
    return read_all(bundled_results.list_article_attempts(), history.read(ROOT / "CLAIM.md"))


def find(readings):
    claims = history.read(ROOT / "CLAIM.md").claims
    return build_analyses(group_attempts(readings, EXPERIMENT), claims, EXPERIMENT)[0]


def columns_of(analysis, stage, section="main"):
    header, rows = build_grids(analysis, stage)[section][0].to_text()
    columns = {}
    for index, title in enumerate(header):
        columns[title] = {row[0]: row[index] for row in rows}
    return columns


def list_highlighted(analysis, stage):
    [grid] = build_grids(analysis, stage)["main"]
    highlighted = set()
    for column in grid.columns:
        for row, entry in column.entries.items():
            if entry.tone:
                highlighted.add((column.header, *row))
    return highlighted


def test_versions_with_equal_values_share_a_column(readings):
    columns = columns_of(find(readings), "kernel")

    assert columns[f"Guaranteed, with resources: {{}}\n{AFFECTED}"]["oom_score_adj"] == "1000"
    assert columns["Guaranteed, with resources: {}\n1.37"] == columns["Guaranteed"]
    assert columns["Guaranteed"]["pod cpu.weight"] == "8"
    assert "pod memory.min" not in columns["Guaranteed"]


def test_a_narrow_table_has_a_column_for_the_gate_leg(readings):
    headers = list(columns_of(find(readings), "class"))[1:]
    classes = [f"status.qosClass\n{versions}" for versions in ("1.34 to 1.36", "1.37", "1.37, fix off")]
    assert headers == [*classes, "spec.resources"]


def test_a_wide_table_shows_first_what_differs_between_versions(readings):
    *differing, common = split(build_grids(find(readings), "kernel")["main"][0])

    assert len(differing) == 2
    for part in differing:
        assert [column.versions for column in part.columns] == ["every version", AFFECTED, "1.37"]
    assert [column.versions for column in common.columns] == ["", ""]
    assert common.list_captions() == []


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


def test_eviction_shows_usage_against_request_and_leaves_the_predictions_to_the_details(readings):
    analysis = find(readings)
    columns = {title: list(column.values()) for title, column in columns_of(analysis, "eviction").items()}
    details = {title: list(column.values()) for title, column in columns_of(analysis, "eviction", "details").items()}

    assert columns["Memory request"] == ["0 MiB", *["256 MiB"] * 4]
    assert columns["Memory usage"] == ["51 MiB", "201 MiB", "151 MiB", "101 MiB", "51 MiB"]
    assert columns["Usage against request"][:2] == ["51 MiB above", "55 MiB below"]
    assert not [title for title in columns if "Predicted" in title]
    assert columns["Evicted as number"] == details["Predicted by usage over request"] == list("12345")
    assert details[f"Predicted by QoS class\n{AFFECTED}"] == ["1-3", "4", "5", "1-3", "1-3"]
    assert details["Predicted by usage alone"] == ["4-5", "1", "2", "3", "4-5"]


def test_only_the_settings_that_the_bug_changed_are_highlighted(readings):
    assert list_highlighted(find(readings), "kernel") == {
        (f"{pod}, with resources: {{}}\n{AFFECTED}", setting)
        for pod in ("Burstable", "Guaranteed")
        for setting in ("slice", "pod cpu.weight", "pod cpu.max", "pod memory.max", "oom_score_adj")
    }


@pytest.mark.parametrize("stage", ["class", "quota"])
def test_the_pod_without_requests_is_not_highlighted(readings, stage):
    pods = {pod for _, pod in list_highlighted(find(readings), stage)}
    assert pods == {"Burstable, with resources: {}", "Guaranteed, with resources: {}"}


def test_the_page_colours_nothing_on_a_fixed_version(readings):
    fixed = [reading for reading in readings if reading.cell.label == "v1.37.1"]
    assert 'class="bad"' not in page.render([find(fixed)], build_grid(fixed, EXPERIMENT))


def test_a_container_has_one_set_of_rows_if_another_pod_has_a_sidecar(readings):
    reading = next(reading for reading in readings if reading.stage == "kernel")
    plain = reading.observation.pods["ctl-guaranteed"]
    app = dataclasses.replace(plain.containers[0], name="app")
    meshed_containers = (dataclasses.replace(app, oom_score_adjs=(969,)), dataclasses.replace(app, name="proxy"))
    pods = {
        "plain": dataclasses.replace(plain, containers=(app,)),
        "meshed": dataclasses.replace(plain, containers=meshed_containers),
    }
    observation = dataclasses.replace(reading.observation, pods=pods)
    analysis = find([dataclasses.replace(reading, observation=observation)])
    _, rows = build_grids(analysis, "kernel")["main"][0].to_text()

    assert [row for row in rows if "oom_score_adj" in row[0]] == [
        ["container app oom_score_adj", "-997", "969"],
        ["container proxy oom_score_adj", "-", "-997"],
    ]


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
    assert sum(len(header) - 1 for header, _ in tables if header[0] == "Setting") == 8


@pytest.mark.matrix
@pytest.mark.parametrize("stage", ["class", "kernel", "quota", "cpu", "eviction"])
@pytest.mark.parametrize("label", ["v1.34.12", "v1.37.1", "v1.37.1 PodLevelResourcesFixKubeletQOSClass=false"])
def test_the_answer_of_any_stage_is_one_sentence_about_the_empty_block(readings, stage, label):
    answer = format_opening(
        find([reading for reading in readings if (reading.stage, reading.cell.label) == (stage, label)])
    )
    assert "resources: {}" in answer
    assert ". " not in answer


@pytest.mark.parametrize("versions", [{"v1.34.12"}, {"v1.37.1"}, {"v1.34.12", "v1.37.1"}], ids=sorted)
@pytest.mark.parametrize("weight", [None, 4], ids=["equal controls", "controls differ"])
def test_the_kernel_table_has_each_pod_beside_its_control(readings, versions, weight):
    chosen = [reading for reading in readings if reading.stage == "kernel" and reading.cell.label in versions]
    [grid] = build_grids(find(chosen), "kernel")["main"]
    if weight:
        grid = split_controls(grid, weight)
    titles = [[column.title for column in part.columns] for part in split(grid)]
    for control in ("Burstable", "Guaranteed"):
        [part] = [part for part in titles if control in part]
        last = len(part) - 1 - part[::-1].index(control)
        assert part[last + 1] == f"{control}, with resources: {{}}"


def split_controls(grid, weight):
    """Give the controls a second column, as a version with another runc does."""
    columns = []
    for column in grid.columns:
        if column.title in ("Burstable", "Guaranteed"):
            entries = {key: replace(entry, text=str(weight)) for key, entry in column.entries.items()}
            columns += [replace(column, versions="1.34", entries=entries), replace(column, versions="1.37")]
        else:
            columns.append(column)
    return replace(grid, columns=columns)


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
