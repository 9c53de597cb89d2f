"""The tables of the stages, from the stored results of the article's experiment."""

import pytest

from lab.claims import history
from lab.experiment import Experiment
from lab.report import summary, terminal
from lab.report.finding import build_findings, format_answer
from lab.report.grids import build_grids, list_footnotes
from lab.report.selection import group_attempts, select
from lab.results.reading import read_all
from lab.results.store import Store
from tests.conftest import ROOT

AFFECTED = "v1.34.12, v1.35.12, v1.36.5, v1.37.1†"
EXPERIMENT = Experiment.load(ROOT)


@pytest.fixture(scope="module")
def readings():
    return read_all(Store(ROOT / "results").attempts(), history.read(ROOT / "CLAIM.md"))


def find(readings):
    claims = history.read(ROOT / "CLAIM.md").claims
    return build_findings(group_attempts(readings, EXPERIMENT), claims, EXPERIMENT)[0]


def columns_of(finding, stage):
    header, rows = build_grids(finding, stage)[0].to_text()
    return {title: {row[0]: row[index] for row in rows} for index, title in enumerate(header)}


def test_versions_with_equal_values_share_a_column(readings):
    finding = find(readings)
    columns = columns_of(finding, "kernel")

    assert columns[f"Guaranteed, with resources: {{}}\n{AFFECTED}"]["oom_score_adj"] == "1000"
    assert columns["Guaranteed, with resources: {}\nv1.37.1"] == columns["Guaranteed"]
    assert columns["Guaranteed"]["pod cpu.weight"] == "8"
    assert "pod memory.min" not in columns["Guaranteed"]
    assert list_footnotes(finding, build_grids(finding, "class")) == [
        "† with PodLevelResourcesFixKubeletQOSClass=false"
    ]


def test_eviction_shows_the_position_next_to_the_predictions(readings):
    columns = {title: list(column.values()) for title, column in columns_of(find(readings), "eviction").items()}

    assert columns["Request"] == ["0 MiB", *["256 MiB"] * 4]
    assert columns["Working set"] == ["51 MiB", "201 MiB", "151 MiB", "101 MiB", "51 MiB"]
    assert columns["Evicted as number"] == columns["Predicted by usage over request"] == list("12345")
    assert columns[f"Predicted by QoS class\n{AFFECTED}"] == ["1-3", "4", "5", "1-3", "1-3"]
    assert columns["Predicted by usage alone"] == ["4-5", "1", "2", "3", "4-5"]


def test_a_stage_that_some_versions_lack_names_its_versions(readings):
    finding = find([reading for reading in readings if reading.stage == "class" or reading.cell.version == "v1.36.5"])
    assert all(title.endswith("v1.36.5") for title in list(columns_of(finding, "kernel"))[1:])


def test_the_summary_has_one_name_per_pod_and_diagnostics_last(readings):
    text = summary.render([find(readings)], select(readings, EXPERIMENT))
    assert not [name for name in ("gua-emp", "emp-burstable", "cpu-ctl", "evict-be") if name in text]
    assert text.index("Evicted as number") < text.index("<details>") < text.index("CPU steal time")


def test_terminal_tables_are_split_so_that_no_word_breaks(readings):
    tables, _ = terminal.build_stage_tables(find(readings), "kernel")
    for header, rows in tables:
        assert sum(max(map(len, " ".join(column).split())) + 2 for column in zip(header, *rows, strict=True)) <= 80
    assert sum(len(header) - 1 for header, _ in tables if header[0] == "Setting") == 8


@pytest.mark.parametrize("stage", ["class", "kernel", "quota", "cpu", "eviction"])
@pytest.mark.parametrize("label", ["v1.34.12", "v1.37.1", "v1.37.1 PodLevelResourcesFixKubeletQOSClass=false"])
def test_the_answer_of_any_stage_is_one_sentence_about_the_empty_block(readings, stage, label):
    answer = format_answer(
        find([reading for reading in readings if (reading.stage, reading.cell.label) == (stage, label)])
    )
    assert "resources: {}" in answer
    assert ". " not in answer
