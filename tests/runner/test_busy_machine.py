"""What a run says about a busy machine: at its start, and when one of its waits times out."""

import time
from dataclasses import replace

import pytest

from lab.core.model import EXIT_NODE, NodeError, WaitTimeout
from lab.experiment.loading import read_experiment
from lab.nodes.contract import SchedulerTimes
from lab.nodes.local import load
from lab.parsers.starvation import LOAD_FILE, Bottleneck, Starvation, Waits
from lab.runner import busy_machine, monitor
from lab.stages import by_name
from lab.stages.common.other_work.load_log import LoadLog
from tests.runner.fakes import lab, notes, plan, raising, replaying, run, usual_signals  # noqa: F401

STARVED = Starvation(cause=Bottleneck.MACHINE, seconds=60, waited_s=45, ran_s=15, other_cores=1.7)


@pytest.mark.parametrize(
    ("stage", "cores", "free_cores", "is_warned"),
    [("cpu", 0.9, 0, True), ("cpu", 0.05, 0, False), ("cpu", 0.9, 2, False), ("class", 1.9, 0, False)],
)
def test_a_run_warns_if_the_machine_is_too_busy_for_a_stage(lab, monkeypatch, stage, cores, free_cores, is_warned):
    monkeypatch.setattr(busy_machine, "measure_use", lambda sets, seconds: dict.fromkeys(sets, cores))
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
    assert problem.startswith("no pod came up. This may be the cause: the node was starved") == is_explained


@pytest.mark.parametrize("starvation", [STARVED, None])
def test_a_timeout_of_the_boot_says_whether_the_node_was_starved(lab, monkeypatch, starvation):
    monkeypatch.setattr(busy_machine, "AFTER_TIMEOUT_S", 0)
    monkeypatch.setattr(LoadLog, "find_recent_starvation", lambda log: starvation)
    lab.provider.node_changes = {
        "set_up": raising(WaitTimeout("timed out waiting for the node to boot")),
        "read_scheduler_times": lambda: SchedulerTimes(0, 0),
    }

    assert run(plan(replaying("class")), lab) == EXIT_NODE

    (report,) = lab.logs.rglob("error.txt")
    assert "timed out waiting for the node to boot" in report.read_text()
    assert ("it ran at 25% of its speed" in report.read_text()) == bool(starvation)


def test_the_time_that_a_stage_waited_is_not_expected_again(lab, monkeypatch):
    read_clock = time.monotonic

    def wait_five_minutes(ctx):
        started_s = read_clock()
        monkeypatch.setattr(time, "monotonic", lambda: read_clock() + 300)
        ctx.wait_budget.charge(started_s)

    run(plan(replace(by_name["class"], collect=wait_five_minutes)), lab)

    (record,) = lab.store.records()
    assert record["seconds"]["class"] < 200


def test_every_attempt_stores_its_samples(lab):
    run(plan(replaying("class")), lab)
    raw = lab.store.attempts()[0].raw()
    assert LOAD_FILE in raw
    assert Waits.from_raw(raw).find(0, 1e10) is None


@pytest.mark.parametrize(
    ("cases", "asks"),
    [
        ("cases.web = { busy = 1 }", True),
        ("cases.web = { memory_mib = 5 }", False),
        ("cases.web = { memory_mib = 5 }\nnode.contention = true", True),
    ],
)
def test_a_busy_load_or_a_setting_asks_for_contention(tmp_path, cases, asks):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/cases.toml").write_text(f"{cases}\n")
    experiment = read_experiment(tmp_path)

    assert monitor.asks_for_contention(by_name["kernel"], experiment) == asks
    assert monitor.asks_for_contention(by_name["cpu"], experiment)
