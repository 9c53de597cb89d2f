"""The paragraphs on how the cpu and eviction stages measured say what the raw files say."""

from dataclasses import replace

import pytest

from lab.claims import history
from lab.experiment.loading import read_experiment
from lab.report.analysis import build_analyses
from lab.report.method import describe_stage_method
from lab.report.page import html as page
from lab.report.summary import markdown
from lab.results.grid import build_grid
from lab.results.reading import Reading, read_all
from lab.stages import by_name
from tests.conftest import ROOT
from tests.helpers import bundled_results
from tests.helpers.captures import edit_json, edit_records, edit_text

EXPERIMENT = read_experiment(ROOT)
CLAIMS = history.read(ROOT / "CLAIM.md")
SIGNAL = "memory.available"
NUMBERS = (1, 2, 3)


@pytest.fixture(scope="module")
def readings():
    attempts = [attempt for attempt in bundled_results.list_attempts() if attempt.cell.label == "v1.37.1"]
    return {reading.stage: reading for reading in read_all(attempts, CLAIMS)}


@pytest.fixture
def describe(readings, monkeypatch):
    """Return a function that changes the raw files of a stage's attempt, and returns the paragraph about it."""

    def run(stage, change):
        raw = dict(readings[stage].raw())
        change(raw)
        reading = replace(readings[stage], observation=by_name[stage].parse(raw))
        (group,) = build_grid([reading], EXPERIMENT).groups
        monkeypatch.setattr(Reading, "raw", lambda reading: raw)
        return " ".join(describe_stage_method(group.tables[stage]))

    return run


def update_records(raw, file, kind, **fields):
    edit_records(raw, file, lambda record: record | fields if record["kind"] == kind else record)


@pytest.mark.parametrize("report", [markdown, page])
def test_the_reports_say_how_the_stages_measured(readings, report):
    grid = build_grid([readings["cpu"], readings["eviction"]], EXPERIMENT)

    text = report.render(build_analyses(grid.groups, CLAIMS.claims, EXPERIMENT), grid)

    for words in ("warm-up of 5 s", "for 20 s", "the 5 pods", "was 2Gi", "The hog left 10", "which show none"):
        assert words in text


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"evictionHard": {SIGNAL: "1Gi"}}, "1Gi (`evictionHard`)"),
        ({"evictionHard": {SIGNAL: "40%"}}, "40% of the node's memory (`evictionHard`)"),
        (
            {"evictionSoft": {SIGNAL: "3Gi"}, "evictionSoftGracePeriod": {SIGNAL: "30s"}},
            "2Gi (`evictionHard`) and 3Gi (`evictionSoft`, with a grace period of 30s)",
        ),
        (
            {
                "evictionHard": {SIGNAL: "100%"},
                "evictionSoft": {SIGNAL: "3Gi"},
                "evictionSoftGracePeriod": {SIGNAL: "1m"},
            },
            "3Gi (`evictionSoft`, with a grace period of 1m)",
        ),
    ],
    ids=["quantity", "percentage", "soft", "hard is disabled"],
)
def test_the_threshold_is_the_one_that_the_kubelet_reported(describe, settings, words):
    def change(raw):
        edit_json(raw, "configz.json", lambda config: config["kubeletconfig"].update(settings))

    assert f"`memory.available` was {words}." in describe("eviction", change)


def test_a_missing_threshold_is_not_the_default(describe):
    assert "`memory.available` was not recorded." in describe("eviction", lambda raw: raw.pop("configz.json"))


@pytest.mark.parametrize(
    ("available_mib", "words"),
    [
        ([820, 820, 820], "left 820 MiB available"),
        ([810, 830, 820], "left 810 to 830 MiB available"),
        ([820, None, 820], "left 820 MiB available (a repetition's median `MemAvailable`); for 1 repetition that"),
        ([None, None, None], "How much memory the hog left available is unknown."),
    ],
)
def test_the_hogs_figure_is_measured_and_not_its_target(describe, available_mib, words):
    def change(raw):
        for number, mib in zip(NUMBERS, available_mib, strict=True):
            update_records(raw, f"{number}-hog.jsonl", "sample", mem_available_kib=mib and mib * 1024)

    assert words in describe("eviction", change)


def test_an_oom_kill_and_an_incomplete_log_are_not_called_none(describe):
    def change(raw):
        update_records(raw, "1-hog.jsonl", "release", oom_kill=1)
        edit_text(raw, "2-kernel.log", "lab-hog release", "")

    text = describe("eviction", change)

    assert text.endswith("which show one or more in 1 repetition and are incomplete for 1 repetition.")


def test_only_the_repetitions_that_ran_are_described(describe):
    assert describe("eviction", lambda raw: raw.pop("3-hog.jsonl")).startswith("In 2 repetitions per version")


@pytest.mark.parametrize(("stage", "part"), [("cpu", "window-"), ("eviction", "-hog.jsonl")])
def test_a_stage_without_a_measurement_has_no_paragraph(describe, stage, part):
    def change(raw):
        for name in [name for name in raw if part in name]:
            del raw[name]

    assert describe(stage, change) == ""


def test_the_loads_and_the_warm_up_are_those_of_the_windows(describe):
    def shorten_warmup(record):
        if record["kind"] == "start":
            record["options"]["warmup_s"] = "2"
        return record

    def change(raw):
        for name in [name for name in raw if name.startswith("window-")]:
            running = {"target": 3 if "cpu-emp" in name else 1, "neighbour": 4}
            update_records(raw, name, "sample", running=running)
            edit_records(raw, name, shorten_warmup)

    text = describe("cpu", change)

    assert "ran 1 to 3 busy processes next to a neighbour pod that ran 4. After a warm-up of 2 s," in text
