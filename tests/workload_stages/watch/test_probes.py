"""Whether the probes of a ready container are known to pass."""

import pytest

from lab.parsers.events import Probe
from lab.workload_stages.pod_history.timeline import Event, Kind
from lab.workload_stages.watch.probes import Life, ProbeState, find_open_probes

START_S = 1000


def judge(container, failures=None, *, end_s=30, ready_s=1, has_dropped_events=False):
    events = [
        Event(kind=Kind.PROBE_FAILED, time_s=START_S + second, pod="web", uid="1", probe=probe)
        for probe, second in (failures or {}).items()
    ]
    life = Life(
        started_s=START_S, ready_s=START_S + ready_s, end_s=START_S + end_s, has_dropped_events=has_dropped_events
    )
    return [(item.probe, item.state) for item in find_open_probes(container, events, life)]


def with_probe(name, **schedule):
    return {f"{name}Probe": {"tcpSocket": {"port": 80}, **schedule}}


@pytest.mark.parametrize(("second", "is_failing"), [(-5, False), (2, False), (21, True), (29, True)])
def test_a_probe_fails_until_a_period_has_passed_without_a_failure(second, is_failing):
    found = judge(with_probe("liveness"), {Probe.LIVENESS: second})
    assert found == [(Probe.LIVENESS, ProbeState.FAILING)] * is_failing


@pytest.mark.parametrize(("second", "is_failing"), [(24, False), (25, False), (28, True)])
def test_a_readiness_probe_may_fail_until_the_pod_is_ready(second, is_failing):
    found = judge(with_probe("readiness"), {Probe.READINESS: second}, ready_s=25)
    assert found == [(Probe.READINESS, ProbeState.FAILING)] * is_failing


def test_a_probe_that_is_held_back_has_not_been_seen():
    unseen = [(Probe.LIVENESS, ProbeState.NOT_SEEN)]
    assert judge(with_probe("liveness", initialDelaySeconds=20)) == unseen
    assert judge(with_probe("liveness") | with_probe("startup"), ready_s=25) == unseen
    assert judge(with_probe("liveness"), ready_s=25) == []


def test_silence_is_no_success_once_the_kubelet_drops_events():
    container = with_probe("liveness", periodSeconds=1, failureThreshold=100)
    assert judge(container, {Probe.LIVENESS: 22}, end_s=60) == []
    assert judge(container, {Probe.LIVENESS: 22}, end_s=60, has_dropped_events=True)[0][1] is ProbeState.UNCLEAR
    assert judge(container, {Probe.LIVENESS: 22}, end_s=130, has_dropped_events=True) == []


def test_a_probe_whose_events_are_dropped_is_not_said_to_wait_for_its_first_run():
    assert judge(with_probe("liveness"), has_dropped_events=True) == [(Probe.LIVENESS, ProbeState.UNREPORTED)]
