"""A table with the times of several versions has a caveat."""

from dataclasses import replace

import pytest

from lab.cli.reader import open_results
from lab.report.tables.pivot import SHARED_CORES, build_grids
from tests.conftest import ROOT


def read_analysis(folder):
    reader, store = open_results(ROOT / folder, None)
    analyses, _ = reader.read_analyses(store)
    return analyses[0]


def list_advised(analysis, stage):
    """Return the last header of each table that has the caveat."""
    sections = build_grids(analysis, stage).values()
    return [grid.index[-1] for grids in sections for grid in grids if grid.caption.endswith(SHARED_CORES)]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("folder", "stage", "headers"),
    [
        (".", "eviction", ["Timing"]),
        ("experiments/build-time", "watch", ["Value"]),
        ("experiments/ephemeral-storage", "steps", ["Event"]),
        ("experiments/grace-period", "steps", ["Event", "New or changed value"]),
    ],
)
def test_only_the_tables_with_times_have_the_caveat(folder, stage, headers):
    analysis = read_analysis(folder)

    assert list_advised(analysis, stage) == headers


def test_one_version_has_no_difference_to_explain():
    analysis = read_analysis("experiments/grace-period")
    table = analysis.group.tables["steps"]
    group = replace(analysis.group, tables={"steps": replace(table, standings=table.standings[:1])})

    assert list_advised(replace(analysis, group=group), "steps") == []
