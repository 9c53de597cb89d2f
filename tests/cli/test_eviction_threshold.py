"""Which eviction threshold a run gives the kubelet, and what it means for stored attempts."""

import json
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_OK
from lab.experiment.loading import read_experiment
from lab.results.identity import eviction_threshold, node_setup
from lab.results.identity.stored import compare_with_today, identify, list_changes
from lab.results.standing import Standing, State
from lab.results.store import Store
from lab.runner.schedule import keep_worker_threshold
from lab.stages.eviction.threshold import build_kubelet_settings
from tests.cli.conftest import CLAIM
from tests.conftest import ROOT
from tests.helpers.captures import cell_of

RUN = ["run", "--stages", "class", "--versions"]
BOTH = "v1.37.8,v1.37.9"
APART = "so these results have separate tables"
CASES = Path("manifests/cases.toml")
WITH_EVICTION = "stages.class = {}\nstages.eviction = {}\n"
EVICTION_CLAIM = """\
```yaml
{id: last, stage: eviction, title: Critical pods, when: "True", predict: "critical_last", falsify: "not critical_last"}
```
"""
BUNDLED = [ROOT, *sorted(path.parent for path in ROOT.glob("experiments/*/results"))]


def format_threshold(value):
    return f'kubelet.evictionHard."memory.available" = "{value}"\n'


def read_threshold():
    """Return the thresholds that the node of the only attempt of the class stage was given."""
    (attempt,) = [attempt for attempt in Store(Path("results")).attempts() if attempt.stage == "class"]
    return json.loads(attempt.read_bytes("raw/configz.json"))["kubeletconfig"]["evictionHard"]


def read_summary():
    return Path("results/summary.md").read_text()


@pytest.mark.parametrize(
    ("cases", "expected"),
    [
        ("", {"memory.available": "100Mi"}),
        ('steps = [{ name = "start", apply = "emp-burstable" }]', {"memory.available": "100Mi"}),
        (WITH_EVICTION, {"memory.available": "2Gi"}),
        ("stages.eviction-priority = {}", {"memory.available": "2Gi"}),
        ('steps = [{ name = "shortage", press = { available = "1Gi" } }]', {"memory.available": "2Gi"}),
        (WITH_EVICTION + format_threshold("5%"), {"memory.available": "5%"}),
        ('kubelet.evictionHard."nodefs.available" = "9%"', {"nodefs.available": "9%"}),
    ],
)
def test_the_files_decide_the_threshold(experiment, cases, expected):
    CASES.write_text(cases)
    assert build_kubelet_settings(read_experiment(experiment.folder), ["class"])["evictionHard"] == expected


def test_a_node_gets_the_default_of_kubernetes(only_class, node):
    assert main([*RUN, "v1.37.9"]) == EXIT_OK
    assert read_threshold() == {"memory.available": "100Mi"}


def test_a_claim_about_evictions_decides_for_every_stage(experiment, node):
    experiment.write(CLAIM + EVICTION_CLAIM)
    assert main([*RUN, "v1.37.9"]) == EXIT_OK
    assert read_threshold() == {"memory.available": "2Gi"}
    main([*RUN, "v1.37.9", "--missing"])
    assert node.node_log.read_text().split() == ["v1.37.9"]


def test_the_flag_decides_for_every_stage(only_class, node):
    main(["run", "--stages", "class,eviction", "--versions", "v1.37.9"])
    assert read_threshold() == {"memory.available": "2Gi"}


@pytest.mark.parametrize(
    ("cases", "expected"), [("stages.class = {}", ["class", "eviction"]), (WITH_EVICTION, ["class"])]
)
def test_a_worker_repeats_an_eviction_stage_only_if_it_needs_it_for_the_threshold(experiment, cases, expected):
    CASES.write_text(cases)
    files = read_experiment(experiment.folder)
    lab = SimpleNamespace(
        experiment=files,
        claims=SimpleNamespace(stages=()),
        kubelet_settings=build_kubelet_settings(files, ["class", "eviction"]),
    )
    standings = [
        Standing(kind=(), cell=cell_of("v1.37.1"), stage="class", state=State.MISSING),
        Standing(kind=(), cell=cell_of("v1.37.1"), stage="eviction", state=State.CURRENT, needs_run=False),
        Standing(kind=(), cell=cell_of("v1.34.12"), stage="eviction", state=State.CURRENT, needs_run=False),
    ]
    assert [standing.stage for standing in keep_worker_threshold(standings, lab) if standing.needs_run] == expected


def test_thresholds_that_the_lab_chose_share_no_table_and_are_no_edit(experiment, node):
    CASES.write_text(WITH_EVICTION)
    main([*RUN, "v1.37.8"])
    CASES.write_text("stages.class = {}")
    assert main([*RUN, "v1.37.9"]) == EXIT_OK

    assert APART in read_summary()
    assert "the eviction threshold was 2Gi; for the others, the eviction threshold was 100Mi" in read_summary()
    assert "changed since" not in read_summary()

    assert main([*RUN, BOTH, "--missing"]) == EXIT_OK
    assert node.node_log.read_text().split() == ["v1.37.8", "v1.37.9", "v1.37.8"]
    assert APART not in read_summary()


def test_writing_the_measured_threshold_keeps_the_attempt_and_its_table(experiment, node):
    CASES.write_text(WITH_EVICTION)
    main([*RUN, "v1.37.8"])
    CASES.write_text("stages.class = {}\n" + format_threshold("2048Mi"))
    assert main([*RUN, BOTH, "--missing"]) == EXIT_OK

    assert node.node_log.read_text().split() == ["v1.37.8", "v1.37.9"]
    assert APART not in read_summary()
    assert "changed since" not in read_summary()


@pytest.mark.parametrize(
    ("added", "expected"),
    [
        ("", ()),
        ('"memory.available" = "2Gi"', ()),
        ('"memory.available" = "1Gi"', ("kubelet/evictionHard",)),
        ('"memory.available" = "2Gi", "nodefs.available" = "5%"', ("kubelet/evictionHard",)),
    ],
)
def test_only_another_written_threshold_is_an_edit_of_a_released_attempt(tmp_path, added, expected):
    folder = shutil.copytree(ROOT / "tests/released/0.19.0", tmp_path / "released")
    if added:
        with (folder / CASES).open("a") as file:
            file.write(f"\n[kubelet]\nevictionHard = {{ {added} }}\n")
    experiment = read_experiment(folder)
    assert {list_changes(attempt, experiment) for attempt in Store(folder / "results").attempts()} == {expected}


def test_the_bundled_experiments_keep_the_threshold_of_their_reference():
    for folder in BUNDLED:
        experiment = read_experiment(folder)
        # The attempts of one experiment share their files, so one suffices.
        attempt = next(attempt for attempt in Store(folder / "results").attempts() if attempt.is_reference)
        difference = compare_with_today(attempt, identify(attempt, experiment), experiment)
        assert {eviction_threshold.INPUT, node_setup.THRESHOLD}.isdisjoint(difference.inputs + difference.release), (
            folder
        )
