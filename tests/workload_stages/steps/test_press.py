"""A ``press`` that causes no shortage says why, and is not taken for one that the pods survived."""

import json
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from lab.core.model import NodeError, WaitTimeout
from lab.experiment.loading import read_experiment
from lab.results.store import Store
from lab.workload_stages.steps import hog, stage
from tests.conftest import ROOT

PRESSURE = read_experiment(ROOT / "experiments/pressure")
SURVIVOR = read_experiment(ROOT / "examples/survivor")
OBSERVATION = (
    '9999999999.000000 node kubelet[1]: I0101 00:00:00.000000 1 helpers.go:1] "Eviction manager:" '
    'log="observations" signal="memory.available" available="{}Mi" capacity="4Gi"\n'
)


def build_raw(threshold, observed_mib, kernel_mib=1005):
    """The steps are a press to 1000Mi, two applies, a release and a wait."""
    attempt = Store(PRESSURE.folder / "results").attempts(stage="steps")[-1]
    return {
        **attempt.raw(),
        "configz.json": json.dumps({"kubeletconfig": {"evictionHard": {"memory.available": threshold}}}),
        "1-available.txt": f"MemAvailable: {kernel_mib * 1024} kB",
        "1-evictions.log": "".join(map(OBSERVATION.format, observed_mib)),
        "2-evictions.log": "",
        "3-evictions.log": "",
    }


def test_the_steps_under_unseen_pressure_are_unknown_for_good():
    results = stage.parse(build_raw("1100Mi", [3000, 1200]))

    assert [step.state is None for step in results.steps.values()] == [True, True, True, False, False]
    assert "1200 MiB as available when MemAvailable is 1005 MiB" in stage.STAGE.explain_missing(results)
    assert stage.STAGE.is_final(results)


@pytest.mark.parametrize(
    ("threshold", "observed_mib"),
    [("1100Mi", [1050, 1200]), ("900Mi", [1200, 1200]), ("1100Mi", [3000])],
    ids=["crossed", "not meant to cross", "too early to tell"],
)
def test_other_pressure_raises_no_doubt(threshold, observed_mib):
    results = stage.parse(build_raw(threshold, observed_mib))

    assert all(step.state for step in results.steps.values())


@pytest.mark.parametrize(
    ("until", "timed_out", "is_unseen"),
    [("30 s", False, True), ("10 s", False, False), ("settled", False, False), ("evicted 1", True, True)],
)
def test_only_rounds_that_certainly_followed_the_hog_count(until, timed_out, is_unseen):
    """The step first waits for statistics. Release 0.16.2 counted the rounds during that wait."""
    raw = build_raw("1100Mi", [1200, 1200]) | {"1-duration.txt": "40"}
    end_s = stage.parse(raw).steps[PRESSURE.steps[0].name].snapshot.time_s
    for ago_s in (15, 5):
        raw["1-evictions.log"] = raw["1-evictions.log"].replace("9999999999.000000", f"{end_s - ago_s:.6f}", 1)
    raw["plan.json"] = json.dumps({"steps": [PRESSURE.step_tables[0] | {"until": until}]})
    if timed_out:
        raw["1-problem.txt"] = "timed out"

    assert bool(stage.parse(raw).explain_unseen_pressure()) == is_unseen


def test_a_timeout_under_unseen_pressure_names_the_cause(monkeypatch):
    def time_out(ctx):
        for name, text in build_raw("1100Mi", [1200, 1200]).items():
            ctx.save(name, text)
        raise WaitTimeout("evicted: none")

    monkeypatch.setattr(stage, "_run_steps", time_out)
    ctx = stage.StageContext(
        cluster=MagicMock(texts={}),
        experiment=PRESSURE,
        stamped=(),
        save=MagicMock(),
        params={},
        seed=0,
        progress=print,
    )

    with pytest.raises(NodeError, match="did not cross the eviction threshold of 1100 MiB"):
        stage.collect(ctx)
    assert ctx.unstartable


def test_once_stops_for_good_at_the_floor(monkeypatch):
    records = [
        {"kind": "start", "program": "hog-once", "version": 1},
        {"kind": "floor", "kubelet_mib": 160, "kernel_mib": 35},
        {"kind": "end", "ok": False},
    ]
    experiment = replace(SURVIVOR, step_tables=[{"name": "low", "press": {"available": "50Mi", "once": True}}])
    ctx = MagicMock(experiment=experiment, unstartable=set())
    ctx.host.run.return_value.stdout = "\n".join(map(json.dumps, records))
    monkeypatch.setattr(hog, "_wait_for_statistics", MagicMock())
    (step,) = experiment.steps

    with pytest.raises(NodeError, match=r"160 MiB as available when MemAvailable is 35 MiB.* by 350Mi"):
        hog.start(ctx, step, step.press)
    assert ctx.unstartable


def test_only_once_adds_its_script_to_the_stamp():
    assert "hog_once.py" in stage.select_scripts(SURVIVOR)
    assert stage.select_scripts(PRESSURE) == ()
