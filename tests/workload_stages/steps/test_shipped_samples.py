"""The commands that read results, on the samples of a real node."""

import csv
import shutil

from lab.cli.main import main
from lab.core.model import EXIT_OK
from lab.results.store import Store
from tests.conftest import ROOT

EXPERIMENT = ROOT / "experiments/shrink-cache"


def test_each_version_has_three_repetitions():
    versions = [attempt.cell.minor for attempt in Store(EXPERIMENT / "results").attempts()]
    assert sorted(versions) == sorted([34, 35, 36, 37] * 3)


def test_the_export_has_each_sample_with_its_time(tmp_path):
    assert main(["export", str(tmp_path / "values.csv"), "--experiment", str(EXPERIMENT)]) == EXIT_OK

    with (tmp_path / "values.csv").open() as file:
        rows = [row for row in csv.DictReader(file) if (row["cell"], row["pod"]) == ("upstream-v1.37.1", "cache")]
    limits = [row for row in rows if row["quantity"] == "drop the cache: container main samples memory_max"]
    assert (limits[0]["value"], limits[-1]["value"], limits[0]["unit"]) == ("536870912", "134217728", "bytes")
    assert float(limits[0]["time_s"]) < float(limits[-1]["time_s"])
    assert {row["time_s"] for row in rows if "samples" not in row["quantity"]} == {""}


def test_the_summary_gets_the_chart(tmp_path):
    folder = shutil.copytree(EXPERIMENT, tmp_path / "copy", ignore=shutil.ignore_patterns("*.svg", "summary.md"))

    assert main(["summary", str(folder)]) == EXIT_OK

    assert "![Memory and CPU over time](steps.svg)" in (folder / "results/summary.md").read_text()
    assert (folder / "results/steps.svg").read_text().count("<!-- Memory (MiB) -->") == 4
