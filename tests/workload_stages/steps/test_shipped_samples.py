"""The commands that read results, on the samples of a real node."""

import csv
import shutil

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_OK
from lab.results.store import Store
from tests.conftest import ROOT

EXPERIMENT = ROOT / "experiments/shrink-cache"
FIRST_EFFECT = "steps['shrink cache'].pods['cache'].containers['main'].memory_max"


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

    assert "![Resource usage over time](steps.svg)" in (folder / "results/summary.md").read_text()
    assert (folder / "results/steps.svg").read_text().count("<!-- Memory (MiB) -->") == 4


def copy_with_effect(tmp_path, show):
    folder = shutil.copytree(EXPERIMENT, tmp_path / "copy")
    claims = folder / "CLAIM.md"
    claims.write_text(claims.read_text().replace(f"show: {FIRST_EFFECT}", f"show: {show}"))
    return folder


def test_an_effect_of_cpu_samples_is_marked_under_user_mode_linux(tmp_path):
    caveat = "CPU usage and throttling are unrepresentative"
    folder = copy_with_effect(tmp_path, "max(steps['after'].pods['cache'].samples.cores)")
    assert caveat not in (folder / "results/summary.md").read_text()

    assert main(["summary", str(folder)]) == EXIT_OK

    assert caveat in (folder / "results/summary.md").read_text().partition("## Prediction")[0]


@pytest.mark.parametrize(("flags", "is_listed"), [([], False), (["--verbose"], True)])
def test_a_diff_takes_an_effect_of_samples_for_noise(tmp_path, capfd, flags, is_listed):
    folder = copy_with_effect(tmp_path, "steps['start'].pods['heap'].samples.working_set")

    assert main(["diff", "1.36", "1.37", "--experiment", str(folder), *flags]) == EXIT_OK

    assert ("What happens" in capfd.readouterr().out) == is_listed
