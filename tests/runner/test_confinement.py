"""When a node has a core of its own. Real processes stand in for its virtual machine, and the load is simulated."""

import os
import secrets
import subprocess
import sys
from collections import Counter
from dataclasses import replace
from unittest.mock import Mock

import pytest

from lab.core.model import WaitTimeout
from lab.nodes.local import load
from lab.runner import busy_machine, confinement
from lab.runner.confinement import Confinement
from lab.runner.lifecycle import measure_cell
from lab.stages import by_name
from lab.stages.common.other_work.load_log import LoadLog
from tests.helpers.load import sample_confined
from tests.helpers.own_core import list_schedules, read_schedule
from tests.runner.fakes import NEW, change_node, lab, notes, plan, replaying, usual_signals, with_experiment  # noqa: F401

CPUS = sorted(os.sched_getaffinity(0))[:2]
pytestmark = pytest.mark.skipif(len(CPUS) < 2, reason="needs two CPUs")

MACHINE = """
import os, threading
os.fork()
threading.Thread(target=os.read, args=(0, 1)).start()
print(flush=True)
"""


@pytest.fixture
def machine():
    """The leader of a group of two processes with two threads each."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-S", "-c", MACHINE], start_new_session=True, **pipes) as process:
        assert process.stdout.read(2) == b"\n\n"
        yield process.pid


@pytest.fixture(autouse=True)
def busy_cpus(monkeypatch):
    """Two cores that no other test reserves. A test adds the CPUs that have other work."""
    busy = set()
    ticks = Counter()

    def read_cpu_times(core):
        ticks[core] += 100_000 * len(core & busy)
        return f"cpu {ticks[core]} 0 0 0 0 0 0 0"

    monkeypatch.setattr(load, "read_cpu_times", read_cpu_times)
    monkeypatch.setattr(confinement, "list_cores", lambda: [frozenset({cpu}) for cpu in CPUS])
    monkeypatch.setattr(confinement, "RESERVATION", confinement.RESERVATION + secrets.token_hex(8))
    monkeypatch.setattr(confinement, "SAMPLE_S", 0)
    return busy


@pytest.fixture
def reserve(request):
    def reserve_core():
        core = Confinement("user-mode", 2)
        request.addfinalizer(core.release)
        core.reserve()
        return core

    return reserve_core


def describe(machine):
    """Fail unless all threads agree."""
    (schedule,) = list_schedules(machine)
    return {read_schedule(): "free", (frozenset(CPUS[:1]), os.SCHED_BATCH): "confined"}[schedule]


def test_no_two_nodes_get_the_same_core(reserve):
    first, second, third = reserve(), reserve(), reserve()
    assert [first.cpus, second.cpus, third.cpus] == [{CPUS[0]}, {CPUS[1]}, set()]

    second.release()
    third.reserve()
    assert third.cpus == {CPUS[1]}


def test_a_busy_core_is_not_taken(reserve, busy_cpus):
    busy_cpus.add(CPUS[0])
    assert [reserve().cpus, reserve().cpus] == [{CPUS[1]}, set()]


@pytest.mark.parametrize("call", ["sched_setaffinity", "sched_setscheduler"])
def test_a_refused_call_leaves_the_node_and_the_core_free(machine, reserve, monkeypatch, call):
    monkeypatch.setattr(os, call, Mock(side_effect=PermissionError))
    reserve().confine(machine)
    assert describe(machine) == "free"
    assert reserve().cpus == {CPUS[0]}


@pytest.mark.parametrize(
    ("seconds", "ran", "other", "state"),
    [
        (30, 1, 0, "confined"),
        (90, 0.5, 0.1, "confined"),
        (6, 0.3, 0.6, "confined"),
        (90, 0.65, 0.2, "confined"),
        (9, 0.2, 0.8, "free"),
        (15, 0.5, 0.5, "free"),
        (60, 1, 0, "free"),
    ],
    ids=["starting pods", "little other work", "quota", "eviction", "four busy loops", "one busy loop", "many pods"],
)
def test_a_node_leaves_a_core_that_is_not_enough(machine, reserve, seconds, ran, other, state):
    core = reserve()
    core.confine(machine)
    log = LoadLog()
    log.snapshots.append({"wall": seconds})
    log._records += sample_confined(seconds, ran=ran, other=other)

    core.release_if_short(log)

    assert describe(machine) == state


@pytest.fixture
def measure(machine, lab, tmp_path):
    """Return the state of the node in each stage, and when it is handed over."""

    def measure_stages(*names, engine="user-mode", **node):
        states = []

        def look(_):
            states.append(describe(machine))

        lab.provider.engine_name = engine
        lab.provider.node_changes["machine_pid"] = machine
        stages = []
        for name in names:
            real = by_name[name]
            stages.append(replace(by_name["class"], collect=look, fits_one_core=real.fits_one_core, quiet=real.quiet))
        measure_cell(NEW, plan(*stages, keep="always"), with_experiment(lab, tmp_path, **node), look)
        return states

    return measure_stages


def test_only_the_stages_that_allow_it_are_confined(measure):
    states = zip([*by_name, "kept"], measure(*by_name), strict=True)
    assert [name for name, state in states if state == "free"] == ["cpu", "watch", "steps", "kept"]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("settings", "state"),
    [({"cpus": 3}, "confined"), ({"cpus": 4}, "free"), ({"contention": True}, "free"), ({"engine": "kvm"}, "free")],
)
def test_only_a_small_user_mode_node_without_contention_is_confined(measure, settings, state):
    assert measure("class", **settings) == [state, "free"]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("settings", "has_timer_slack"),
    [
        ({}, True),
        ({"names": ["class", "cpu"]}, False),
        ({"names": ["steps"]}, False),
        ({"keep": "failed"}, False),
        ({"engine": "kvm"}, False),
        ({"node": {"cpus": 4}}, False),
        ({"node": {"contention": True}}, False),
        ({"node": {"real_images": True}}, False),
    ],
    ids=str,
)
def test_only_a_node_that_may_always_be_confined_gets_timer_slack(lab, tmp_path, settings, has_timer_slack):
    lab.provider.engine_name = settings.get("engine", "user-mode")
    lab = with_experiment(lab, tmp_path, **settings.get("node", {}))
    requests = change_node(lab)
    stages = []
    for name in settings.get("names", ["class", "eviction"]):
        stages.append(replace(by_name["class"], collect=print, fits_one_core=by_name[name].fits_one_core))

    measure_cell(NEW, plan(*stages, keep=settings.get("keep", "never")), lab, print)

    assert (confinement.TIMER_SLACK_FILES.items() <= requests[0]["files"].items()) == has_timer_slack
    assert {attempt.extra["timer_slack"] for attempt in lab.store.attempts()} == {has_timer_slack}


def test_the_cause_of_a_slow_boot_is_sought_on_all_cpus(machine, lab, monkeypatch):
    states = []

    def boot():
        states.append(describe(machine))
        raise WaitTimeout("no boot")

    lab.provider.engine_name = "user-mode"
    lab.provider.node_changes |= {"machine_pid": machine, "set_up": boot}
    monkeypatch.setattr(busy_machine, "find_starvation", lambda node: states.append(describe(machine)))

    with pytest.raises(WaitTimeout):
        measure_cell(NEW, plan(replaying("class")), lab, print)

    assert states == ["confined", "free"]
