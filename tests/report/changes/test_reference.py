"""`lab diff` on the results that come with the lab."""

import json
import re
import shutil
from dataclasses import replace
from functools import cache
from itertools import pairwise

import pytest

from lab.cli.reader import open_results
from lab.core.version import Version
from lab.report.diff import compare as diff
from lab.report.diff import text as diff_text
from lab.report.diff.side_names import load_sides
from lab.results.store import Store
from lab.terminal import console
from tests.conftest import ROOT
from tests.report.changes.accounting import check_brief_list, check_full_list
from tests.report.changes.diff_command import read_diff, run_diff

SURVEY = ROOT / "experiments/survey"
FOLDERS = [SURVEY, ROOT, *(path for path in sorted(ROOT.glob("experiments/*/")) if path != SURVEY)]


@pytest.mark.matrix
@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.relative_to(ROOT).name or "bundled")
def test_every_change_between_adjacent_versions_is_listed_or_counted(folder):
    reader, store = open_results(folder, None)
    read = cache(lambda root: reader.read_analyses(Store(root))[0])
    versions = {attempt.cell.version for attempt in store.attempts() if attempt.is_reference and not attempt.cell.gates}
    if len(versions) < 2:
        pytest.skip("it has one version")
    for names in pairwise(sorted(versions, key=Version.parse)):
        result = diff.compare(*load_sides(names, store.root, read), reader.experiment)
        document = result.as_json()
        rows = [row for row in (*document["values"], *document["answers"]) if row["change"] == "changed"]
        lines = diff_text.write(result).lines

        check_full_list(rows, lines)
        check_brief_list(result.list_changes())
        closing = " ".join(line.text for line in lines if line.text.startswith("Only "))
        assert all(row["quantity"] in closing for row in document["values"] if row["change"] == "missing")


@pytest.mark.exhaustive
@pytest.mark.parametrize("step", ["1.36 1.37", "1.37 1.38", "1.34 1.35", "1.35 1.36"])
def test_a_step_of_the_survey_fits_on_a_screen(capfd, monkeypatch, step):
    monkeypatch.setattr(console, "PIPED_COLUMNS", 80)
    monkeypatch.chdir(ROOT)
    lines = run_diff(capfd, *step.split(), "--experiment", SURVEY).splitlines()

    assert len(lines) <= 50
    assert max(map(len, lines)) <= 80
    assert "nothing worse" not in " ".join(lines)
    assert lines[-1].endswith("experiments/README.md.")


def test_an_entry_leads_to_the_manifest_of_its_pod(capfd):
    output = read_diff(capfd, "1.37", "1.38", "--experiment", SURVEY)

    assert "11 pods are newly rejected, 5 get another class" in output
    assert "pod-network-isolated" not in output
    assert "Dropped before, now kept - lifecycle.stopSignal: SIGINT, in stop-signal" in output
    assert "New default: httpGet.protocol is HTTP1 where it is not set (2 pods)" in output
    places = re.findall(r"([\w-]+) \(([\w/.-]+):(\d+)\)", output)
    assert len(places) > 5
    for pod, file, line in places:
        document = "\n".join((SURVEY / file).read_text().splitlines()[int(line) - 1 :]).partition("---")[0]
        assert document.startswith("apiVersion")
        assert f"name: {pod}" in document


def test_an_oom_kill_that_ends_is_not_counted_under_one_that_begins(capfd):
    output = read_diff(capfd, "1.36", "1.37", "--experiment", ROOT / "experiments/oom-victim")
    stopped, _, started = output.partition("Runs now")

    assert re.search(r"No longer runs.* best-effort \(.*oom_kills: 0 → 1", stopped)
    assert re.search(r"empty-block \(.*oom_kills: 1 → 0", started)


@pytest.fixture
def results(tmp_path):
    """The reference of the class and cpu stages on two versions."""
    for version in ("v1.34.12", "v1.37.1"):
        for stage in ("class", "cpu"):
            place = f"_reference/upstream-{version}/{stage}"
            shutil.copytree(ROOT / "results" / place, tmp_path / "results" / place)
    return tmp_path / "results"


def test_the_reference_is_not_counted_as_the_users_own(results, capfd):
    store = Store(results)
    for attempt in store.attempts():
        if attempt.stage == "class":
            store.adopt(replace(attempt, is_reference=False), "20261230T200000Z-aaaa")
    arguments = ("1.34", "1.37", "--experiment", ROOT, "--results", results)

    beside = json.loads(run_diff(capfd, *arguments, "--json"))
    output = read_diff(capfd, *arguments)
    shutil.rmtree(results / "_reference")
    alone = json.loads(run_diff(capfd, *arguments, "--json"))

    assert re.sub(r"; \d+ more involve the reference", "", beside["result"]) == alone["result"]
    assert "2 pods get another class" in output
    assert "BestEffort becomes Burstable (reference) cpu-emp" in output
    assert [row["timed"] for row in beside["values"] if row["quantity"] == "CPU against the first pod"] == [False]


def test_two_copies_of_the_same_results_are_nothing_worse(results, capfd):
    copy = shutil.copytree(results, results.with_name("copy"))
    result = json.loads(run_diff(capfd, results, copy, "--experiment", ROOT, "--json"))["result"]
    assert re.search(r": nothing better, nothing worse; 0 of [1-9]\d* values changed$", result)


def test_a_stage_that_one_side_lacks_is_named(results, capfd):
    shutil.rmtree(results / "_reference/upstream-v1.37.1/cpu")
    assert "Only v1.34.12 has: the cpu stage." in read_diff(
        capfd, "1.34", "1.37", "--experiment", ROOT, "--results", results
    )


@pytest.mark.exhaustive
def test_a_manifest_that_was_edited_since_is_not_quoted(tmp_path, capfd):
    survey = shutil.copytree(SURVEY, tmp_path / "survey")
    manifest = survey / "dry-runs.yaml"
    manifest.write_text(manifest.read_text().replace("1001m", "7"))
    output = read_diff(capfd, "1.37", "1.38", "--experiment", survey)

    assert "11 pods are newly rejected" in output
    assert "dry-runs.yaml" not in output
    assert "New default" not in output


def test_two_folders_with_one_version_have_their_own_names(capfd, monkeypatch):
    monkeypatch.chdir(ROOT / "tests/released")
    output = read_diff(capfd, "0.11.0/results", "0.12.0/results", "--experiment", "0.12.0")
    assert output.startswith("From 0.11.0/results to 0.12.0/results, ")
