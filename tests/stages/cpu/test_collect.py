"""The order of the CPU windows on a machine that is in use, with a simulated clock and simulated other work."""

import json
import multiprocessing
import time
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from lab.nodes.local import load
from lab.stages.common.contract import Options
from lab.stages.common.other_work import quiet
from lab.stages.common.other_work.load_log import LoadLog
from lab.stages.common.other_work.quiet import WaitBudget
from lab.stages.cpu import stage as cpu
from lab.stages.cpu.window import GIVEN_UP, MAX_OTHER_CORES, parse_window
from tests.helpers.captures import EXPERIMENT

PARAMS = cpu.params(Options(reps=2))
WINDOW_S = PARAMS["warmup_s"] + PARAMS["window_s"] + 1
ALL = ["1-cpu-ctl-1", "1-cpu-emp-1", "2-cpu-emp-1", "2-cpu-ctl-1"]


class Machine(LoadLog):
    """Two cores, on which other work uses ``other_cores(second)``."""

    def __init__(self, other_cores):
        super().__init__()
        self.other_cores = other_cores
        self.now_s = 0
        self.ticks = 0

    def advance(self, seconds):
        for _ in range(round(seconds)):
            self.ticks += round(100 * self.other_cores(self.now_s))
            self.now_s += 1
            self.sample()

    def _take_snapshot(self):
        stat = f"cpu {self.ticks} 0 0 0 0 0 0 0"
        return {"wall": self.now_s, "control_plane_s": {}, "node_s": 0, "stat": stat, "free_cores": 0, "lab_s": 0}

    def _add_machine_record(self, snapshot):
        pass


@pytest.fixture
def run(monkeypatch):
    """Return a function that collects the stage. ``invalid`` are the labels of windows that fail on a quiet machine."""

    def collect(other_cores, invalid=(), budget_s=600):
        machine = Machine(other_cores)
        seen = SimpleNamespace(windows={}, lines=[], raw={}, machine=machine)
        stopped = multiprocessing.Event()

        def measure(script, file, *args, timeout_s):
            label = file.removeprefix("window-").removesuffix(".jsonl")
            started_s = machine.now_s
            stopped.clear()
            while machine.now_s < started_s + WINDOW_S and not stopped.is_set():
                machine.advance(1)
            seen.windows[label] = (started_s, machine.now_s)
            return label, ""

        def judge(text, recorded, params):
            first, *_, last = json.loads(recorded)["snapshots"]
            cores = (int(last["stat"].split()[1]) - int(first["stat"].split()[1])) / 100 / WINDOW_S
            if text in invalid or cores > MAX_OTHER_CORES:
                return None, ("invalid",)
            return SimpleNamespace(steal=0.0), ()

        def find_busiest(seconds=1):
            machine.advance(seconds)
            return load.BusyProcess("firefox", 42, 0.9)

        monkeypatch.setattr(time, "monotonic", lambda: machine.now_s)
        monkeypatch.setattr(time, "sleep", machine.advance)
        monkeypatch.setattr(load, "find_busiest", find_busiest)
        monkeypatch.setattr(cpu, "parse_window", judge)
        monkeypatch.setattr("threading.Thread", lambda target, args, daemon: Mock(start=lambda: target(*args)))
        context = Mock(experiment=EXPERIMENT, params=PARAMS, seed=1, load=machine, wait_budget=WaitBudget(budget_s))
        context.configure_mock(measure=measure, stop_measuring=stopped.set, progress=seen.lines.append)
        seen.status = context.status
        context.save = seen.raw.__setitem__
        context.cluster.node.facts = {"vcpus": "2"}
        context.ensure_pods = lambda names, **changes: dict.fromkeys(names, SimpleNamespace(uid="uid"))
        context.kubectl.get_text.return_value = '{"items": []}'
        context.list_pods.return_value = {}
        machine.advance(10)
        cpu.collect(context)
        return seen

    return collect


@pytest.mark.parametrize("cores", [0, 0.6 * MAX_OTHER_CORES])
def test_a_quiet_machine_costs_no_time(run, cores):
    seen = run(lambda second: cores)

    assert list(seen.windows) == ALL
    assert seen.machine.now_s == 10 + 4 * WINDOW_S
    assert seen.lines == []


def test_the_first_window_waits_for_a_busy_machine_and_says_for_what(run):
    seen = run(lambda second: 1 if second < 180 else 0)

    assert list(seen.windows) == ALL
    assert 180 < seen.windows["1-cpu-ctl-1"][0] <= 180 + quiet.QUIET_S
    statuses = [call.args[0] for call in seen.status.call_args_list]
    (line,) = [text for text in seen.lines + statuses if "quiet machine" in text]
    assert line.startswith("waiting up to 10 min for a quiet machine: other work uses 1.0 cores")
    assert "firefox (PID 42" in line


def test_a_spoiled_window_is_given_up_early_and_measured_again_at_the_end(run):
    seen = run(lambda second: 2 if 12 <= second < 100 else 0)

    assert list(seen.windows) == [*ALL, "1-cpu-ctl-2"]
    start_s, end_s = seen.windows["1-cpu-ctl-1"]
    assert end_s - start_s < WINDOW_S - 10
    assert seen.windows["1-cpu-emp-1"][0] >= 100
    assert "retry-pods-1-cpu-ctl-2.json" in seen.raw


def test_a_window_that_was_given_up_never_counts(run):
    seen = run(lambda second: 2 if 12 <= second < 100 else 0)
    recorded = seen.raw["controller-1-cpu-ctl-1.json"]

    assert json.loads(recorded)[GIVEN_UP] == 2
    assert parse_window("", recorded, PARAMS) == (None, ("other work on this machine used 2.00 cores",))


def test_spoiled_windows_use_no_tries(run):
    """The machine is quiet just long enough for a window to start."""
    seen = run(lambda second: 2 if second < 400 and second % 20 >= 8 else 0)

    assert "1-cpu-ctl-4" in seen.windows
    assert not any("giving up" in line for line in seen.lines)
    (line,) = [line for line in seen.lines if "spoiled a window" in line]
    assert "firefox" in line


@pytest.mark.parametrize(("idle_ticks", "is_busy"), [(0, True), (1000, False)])
def test_a_node_with_cpus_of_its_own_does_not_wait_for_work_that_has_room_elsewhere(idle_ticks, is_busy):
    machine = Machine(lambda second: 1)
    machine.advance(6)
    machine.snapshots[0]["spare_stat"] = "cpu 0 0 0 0 0 0 0 0"
    machine.snapshots[-1]["spare_stat"] = f"cpu {1000 - idle_ticks} 0 0 {idle_ticks} 0 0 0 0"
    assert bool(quiet.find_excess(machine.snapshots, MAX_OTHER_CORES)) == is_busy


@pytest.mark.parametrize("other_cores", [lambda second: 1, lambda second: 2 if second % 20 >= 8 else 0])
def test_waiting_and_spoiled_windows_share_one_budget(run, other_cores):
    seen = run(other_cores, budget_s=120)

    assert 120 <= seen.machine.now_s <= 120 + 10 + 2 * WINDOW_S
    assert seen.lines[-1] == "giving up: this machine is still too busy, and the run has lost its 2 min of waiting"


def test_an_invalid_window_is_tried_three_times_after_the_others(run):
    seen = run(lambda second: 0, invalid={f"1-cpu-emp-{number}" for number in range(9)})

    assert list(seen.windows) == [*ALL, "1-cpu-emp-2", "1-cpu-emp-3"]


def test_processes_that_wait_together_pay_once(monkeypatch):
    budget = WaitBudget(100, is_shared=True)
    monkeypatch.setattr(time, "monotonic", lambda: 1030.0)
    child = multiprocessing.get_context("fork").Process(target=budget.charge, args=(1000.0,))
    child.start()
    child.join()
    assert budget.remaining_s == 70

    monkeypatch.setattr(time, "monotonic", lambda: 1040.0)
    budget.charge(1010.0)
    assert budget.remaining_s == 60
