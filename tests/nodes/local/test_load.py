"""The load on this machine, with real processes on one CPU."""

import os
import subprocess
import sys
import time
from contextlib import contextmanager
from unittest.mock import Mock

import pytest

from lab.nodes.host import Deadline, wait_until
from lab.nodes.local import load, processes

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="local nodes need Linux")
SPIN = "while :; do :; done"


@contextmanager
def run_group(script):
    cpu = min(os.sched_getaffinity(0))
    with subprocess.Popen(["taskset", "-c", str(cpu), "sh", "-c", script], start_new_session=True) as leader:
        try:
            yield leader
        finally:
            os.killpg(leader.pid, 9)


def test_four_processes_on_one_cpu_wait_longer_than_they_run():
    with run_group(f"{SPIN} & {SPIN} & {SPIN} & {SPIN}") as leader:
        clock = processes.SchedulerClock(leader.pid)

        def probe():
            times = clock.read()
            return times if times.ran_s > 0.3 else None, str(times)

        times = wait_until("CPU time", probe, Deadline.after(120), interval_s=0.05)
    assert times.waited_s > 2 * times.ran_s


def test_a_group_that_has_exited_has_no_times():
    # A child of the shell could still be in the group after the shell has been reaped.
    with run_group("exec sleep 600") as leader:
        clock = processes.SchedulerClock(leader.pid)
        assert clock.read() is not None
    assert clock.read() is None


def test_the_busiest_process_is_none_of_the_labs_own(monkeypatch):
    with run_group("sleep 600") as node_process:
        other = os.getppid()
        names = {node_process.pid: "node", other: "fire\x1bfox", 1: "init"}
        readings = iter([{}, {1: 0.1, node_process.pid: 2.0, other: 0.9}])
        monkeypatch.setattr(load, "_read_processes", lambda: (load.Counter(next(readings)), names))
        monkeypatch.setattr(time, "sleep", lambda seconds: None)
        clause = load.describe_busiest(load.find_busiest())

    assert clause.endswith(f"fox (PID {other}, 0.9 cores)")
    assert "\x1b" not in clause


def test_a_process_that_changes_its_name_is_not_charged_for_its_whole_life(monkeypatch):
    def build(pid, name, cpu_s):
        return Mock(pid=pid, info={"name": name, "cpu_times": Mock(user=cpu_s, system=0)})

    before = [build(-1, "kworker/0:0-events", 90), build(-2, "sh", 1)]
    after = [build(-1, "kworker/0:0-flush", 90), build(-2, "sh", 2)]
    monkeypatch.setattr("psutil.process_iter", Mock(side_effect=[before, after]))
    monkeypatch.setattr(load, "_shares_cpus", lambda pid: True)

    assert load.find_busiest(0.01).name == "sh"
