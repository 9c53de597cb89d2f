"""The commands that read results, on the samples of a real node."""

import csv
import re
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


@pytest.fixture(scope="module")
def export(tmp_path_factory):
    target = tmp_path_factory.mktemp("export") / "values.csv"
    assert main(["export", str(target), "--experiment", str(EXPERIMENT)]) == EXIT_OK
    return target


@pytest.mark.parametrize("repetition", ["1", "2", "3"])
def test_the_export_has_samples_steps_and_events_on_one_clock(export, repetition):
    with export.open() as file:
        wanted = ("upstream-v1.37.1", repetition, "drop the cache")
        rows = [row for row in csv.DictReader(file) if (row["cell"], row["repetition"], row["step"]) == wanted]

    start_s, end_s = (float(row["time_s"]) for row in rows if row["quantity"] in ("step start", "step end"))
    of_pod = [row for row in rows if row["pod"] == "cache"]
    limits = [row for row in of_pod if row["quantity"] == "drop the cache: container main samples memory_max"]
    [resize] = [row for row in of_pod if (row["quantity"], row["value"]) == ("event", "resized")]
    lowered = next(row for row in limits if row["value"] != "536870912")
    assert (lowered["value"], lowered["unit"]) == ("134217728", "bytes")
    assert start_s <= float(limits[0]["time_s"]) < float(lowered["time_s"]) <= end_s
    assert float(resize["time_s"]) == pytest.approx(float(lowered["time_s"]), abs=4)
    assert {row["time_s"] for row in rows if row["quantity"] == "drop the cache: duration_s"} == {""}


def test_the_manual_draws_a_chart_from_the_export(export, monkeypatch):
    page = (ROOT / "docs/how-to/write-an-experiment.md").read_text()
    [program] = re.findall(r"^```python\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    monkeypatch.chdir(export.parent)
    names = {}

    exec(program, names)

    axes = names["plt"].gca()
    names["plt"].close()
    peaks = {line.get_label(): max(line.get_ydata()) for line in axes.lines}
    assert [peaks[pod] for pod in ("small", "cache", "heap")] == pytest.approx([20, 200, 300], abs=25)
    assert {"shrink cache", "cache: resized"} <= {text.get_text() for text in axes.texts}
    assert (export.parent / "memory.png").stat().st_size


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
