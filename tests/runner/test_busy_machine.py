"""What a run says about a busy machine: at its start, and when one of its waits times out."""

from dataclasses import replace

import pytest

from lab.core.model import NodeError, WaitTimeout
from lab.experiment import Experiment
from lab.nodes.local import load
from lab.observe.starvation import LOAD_FILE, Cause, Starvation, Waits
from lab.runner import busy_machine, monitor
from lab.stages import by_name
from lab.stages.common.load_log import LoadLog
from tests.runner.test_run import lab, notes, plan, raising, replaying, run, usual_signals  # noqa: F401

# ruff: noqa: F811
STARVED = Starvation(cause=Cause.MACHINE, seconds=60, waited_s=45, ran_s=15, other_cores=1.7)


@pytest.mark.parametrize(
    ("stage", "cores", "free_cores", "is_warned"),
    [("cpu", 0.9, 0, True), ("cpu", 0.05, 0, False), ("cpu", 0.9, 2, False), ("class", 1.9, 0, False)],
)
def test_a_run_warns_if_the_machine_is_too_busy_for_a_stage(lab, monkeypatch, stage, cores, free_cores, is_warned):
    monkeypatch.setattr(busy_machine, "_measure_cores", lambda: cores)
    monkeypatch.setattr(load, "count_free_cores", lambda vcpus: free_cores)
    monkeypatch.setattr(load, "find_busiest", lambda seconds: load.BusyProcess("firefox", 42, 0.8))
    lines = []

    busy_machine.warn(plan(by_name[stage]), replace(lab, log=lines.append))

    assert len(lines) == is_warned
    assert all("firefox" in line and "waits up to 10 min" in line for line in lines)


@pytest.mark.parametrize(("error", "is_explained"), [(WaitTimeout, True), (NodeError, False)])
def test_only_a_timeout_is_put_down_to_a_starved_node(lab, monkeypatch, error, is_explained):
    monkeypatch.setattr(LoadLog, "find_recent_starvation", lambda log: STARVED)

    run(plan(replaying("class", raising(error("no pod came up")))), lab)

    problem = lab.store.attempts()[0].raw()["problem.txt"]
    assert "no pod came up" in problem
    assert problem.startswith("the node was starved: it ran at 25% of its speed") == is_explained


def test_every_attempt_stores_its_samples(lab):
    run(plan(replaying("class")), lab)
    raw = lab.store.attempts()[0].raw()
    assert LOAD_FILE in raw
    assert Waits.from_raw(raw).find(0, 1e10) is None


@pytest.mark.parametrize(("case", "asks"), [("{ busy = 1 }", True), ("{ memory_mib = 5 }", False)])
def test_a_busy_load_asks_for_contention(tmp_path, case, asks):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/cases.toml").write_text(f"cases.web = {case}\n")
    experiment = Experiment.load(tmp_path)

    assert monitor.asks_for_contention(by_name["kernel"], experiment) == asks
    assert monitor.asks_for_contention(by_name["cpu"], experiment)
