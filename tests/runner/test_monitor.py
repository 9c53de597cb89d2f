"""The monitor of an attempt, when its checks fail or its samples end."""

import itertools
import json
import threading
from types import SimpleNamespace
from unittest.mock import Mock

import psutil
import pytest

from lab.kubernetes.upstream.distribution import Installation
from lab.nodes.local import processes
from lab.nodes.remote.host import RemoteHost
from lab.nodes.ssh import SshHost
from lab.parsers.starvation import LOAD_FILE, RECENT_S, Bottleneck, Waits
from lab.runner import monitor
from lab.runner.confinement import Confinement
from lab.stages import by_name
from lab.stages.common.other_work import load_log
from lab.stages.common.other_work.load_log import LoadLog
from tests.helpers.load import sample_idle_node


def build_context():
    context = Mock(problems=[], load=LoadLog())
    context.cluster = Mock(read_clock_s=lambda: None)
    context.cluster.node.explain_hang = None
    return context


@pytest.mark.parametrize("check", ["load", "pauses"])
def test_an_error_of_a_check_is_reported_as_that_and_not_as_a_pause(monkeypatch, check):
    seconds = itertools.count()
    monkeypatch.setattr("lab.runner.pauses.time", SimpleNamespace(monotonic=lambda: next(seconds), time=lambda: 0))
    monkeypatch.setattr(monitor, "TICK_S", 0.001)
    failures = itertools.count(1)
    has_gone_on = threading.Event()

    def fail():
        if threading.current_thread().name != "monitor":
            return []
        if next(failures) == 10:
            has_gone_on.set()
        raise KeyError("etcd")

    context = build_context()
    if check == "load":
        context.load.read_node_lines = fail
    else:
        monkeypatch.setattr(processes, "is_any_stopped", lambda folder: fail())

    with monitor.watch(by_name["steps"], context, Confinement(None, 2)):
        assert has_gone_on.wait(60)

    assert context.problems == ["the lab's monitor failed (KeyError: 'etcd'): measure again"]


def test_a_component_may_stop_while_its_cpu_time_is_read(monkeypatch):
    plane = Installation.__new__(Installation)
    plane._processes = {name: Mock(pid=name, poll=lambda: None) for name in ("apiserver", "etcd")}

    def find_process(name):
        if name == "apiserver":
            del plane._processes[name]
            raise psutil.NoSuchProcess(1)
        return Mock(cpu_times=lambda: SimpleNamespace(user=1, system=2))

    monkeypatch.setattr(psutil, "Process", find_process)
    assert plane.cpu_s() == {"etcd": 3}


def test_a_sampler_that_never_prints_leaves_a_gap(monkeypatch):
    monkeypatch.setattr(monitor, "Stream", lambda host, argv: Mock(read_lines=list))
    context = build_context()
    context.host = Mock(SshHost)

    with monitor.watch(by_name["steps"], context, Confinement(None, 2)):
        pass

    name, text = context.save.call_args.args
    assert name == LOAD_FILE
    assert Waits.from_raw({name: text}).find(0, 10).cause is Bottleneck.UNSAMPLED


@pytest.mark.parametrize(
    ("stage", "outage_s", "is_pause"),
    [("steps", 60, True), ("watch", 60, True), ("steps", 2, False), ("cpu", 60, False), ("eviction", 60, False)],
)
def test_an_outage_is_a_pause_only_where_the_lab_itself_watches(monkeypatch, stage, outage_s, is_pause):
    monkeypatch.setattr(monitor, "Stream", lambda host, argv: Mock(read_lines=list))
    context = build_context()
    context.host = Mock(RemoteHost, outages_s=[100.0])

    with monitor.watch(by_name[stage], context, Confinement(None, 2)):
        context.host.outages_s.append(outage_s)

    pause = "the run was paused for 60 s (the connection to the node was lost), so its times are invalid: measure again"
    assert context.problems == ([pause] if is_pause else [])


def test_a_timeout_is_not_explained_by_samples_that_ended_long_ago(monkeypatch):
    monkeypatch.setattr(load_log, "time", Mock(time=Mock(side_effect=[5000, 5100])))
    log = LoadLog()
    log.read_node_lines = Mock(side_effect=[list(map(json.dumps, sample_idle_node(range(100)))), []])

    log.sample()
    assert log.find_recent_starvation() is None
    log.sample()
    assert log.find_recent_starvation().unsampled_s == RECENT_S
