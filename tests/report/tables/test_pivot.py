"""Naming versions, and merging the tables of versions that agree."""

import pytest

from lab.core.model import Cell, Gate
from lab.report.tables.pivot import merge_tables
from lab.report.versions import name_cells
from lab.stages.common.values.tables import UNKNOWN, Entry, Measurement, Notation, Table

ROW = ("web",)


def parse_cell(label):
    version, *gates = label.split()
    return Cell(distro="upstream", version=version, gates=tuple(map(Gate.parse, gates)))


def merge(*entries, **options):
    """Merge tables of one entry each, for the versions from 1.34 on."""
    cells = [parse_cell(f"v1.{34 + offset}.0") for offset in range(len(entries))]
    tables = {cell: Table(("Pod",), [entry], **options) for cell, entry in zip(cells, entries, strict=True)}
    return merge_tables(tables, cells)


def measure(value):
    measurement = None if value is None else Measurement(value=value, tolerance=5, notation=Notation(), unit="MiB")
    return Entry.from_measurement(ROW, measurement, "")


@pytest.mark.parametrize(
    ("labels", "name"),
    [
        (["v1.34.1", "v1.35.1", "v1.36.1"], "1.34 to 1.36"),
        (["v1.34.1", "v1.36.1", "v1.37.1"], "1.34, 1.36 and 1.37"),
        (["v1.34.4", "v1.34.12", "v1.35.1"], "1.34.4, 1.34.12 and 1.35"),
        (["v1.36.5", "v1.37.1 PodLevelResourcesFixKubeletQOSClass=false"], "1.36; 1.37, fix off"),
        (["v1.36.5 MemoryQoS=true"], "1.36, MemoryQoS on"),
        (["v1.36.5 A=false@apiserver B=true@kubelet"], "1.36, A off in the API server, B on in the kubelet"),
    ],
)
def test_cells_are_named_in_words(labels, name):
    cells = [parse_cell(label) for label in labels]
    assert name_cells(cells, cells) == name


def test_one_of_several_patch_releases_is_named_exactly():
    cells = [parse_cell("v1.34.4"), parse_cell("v1.34.12")]
    assert name_cells(cells[:1], cells) == "1.34.4"


def test_measurements_become_a_range_only_if_any_two_are_within_the_tolerance():
    grid = merge(measure(100), measure(104), measure(108))
    assert grid.to_text() == (["Pod", "1.34 and 1.35", "1.36"], [["web", "100 to 104 MiB", "108 MiB"]])


def test_a_missing_measurement_is_not_absorbed_by_a_range():
    grid = merge(measure(100), measure(None), measure(101))
    assert grid.to_text() == (["Pod", "1.34 and 1.36", "1.35"], [["web", "100 to 101 MiB", UNKNOWN]])


@pytest.mark.parametrize(("other", "tone"), [("4", "bad"), ("1", ""), (UNKNOWN, "")])
def test_a_value_is_highlighted_only_if_another_version_measured_a_different_one(other, tone):
    grid = merge(Entry(ROW, "1", tone="bad-if-changed"), Entry(ROW, other))
    assert grid.columns[0].entries[ROW].tone == tone


def test_versions_in_rows_are_named_only_if_they_differ():
    low = Entry(ROW, "1", "weight")
    high = Entry(ROW, "4", "weight")

    assert merge(low, low, has_versions_in_rows=True).to_text() == (["Pod", "weight"], [["web", "1"]])
    assert merge(low, low, high, has_versions_in_rows=True).to_text() == (
        ["Pod", "Versions", "weight"],
        [["web", "1.34 and 1.35", "1"], ["", "1.36", "4"]],
    )
