"""Probe failures in the Events of the API server. The messages have the formats of pkg/kubelet/prober/prober.go."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.parsers.events import list_probe_failures, read_event

ERRORED = "Liveness probe errored and resulted in unknown state: "
NO_PROGRAM = (
    'rpc error: code = Unknown desc = failed to exec in container: failed to start exec "0f": '
    'OCI runtime exec failed: exec failed: unable to start container process: exec: "check": not found'
)


def build_event(message, *, count=1, second=0, path="spec.containers{app}"):
    subject = {"name": "web", "uid": "u", "fieldPath": path}
    time = f"2026-01-01T00:00:{second:02}Z"
    fields = {"reason": "Unhealthy", "message": message, "count": count, "lastTimestamp": time}
    return read_event({"involvedObject": subject, **fields})


def test_a_probe_that_cannot_run_differs_from_one_that_fails():
    events = [build_event(ERRORED + NO_PROGRAM), build_event("Liveness probe failed: ", second=1)]
    errored, failed = list_probe_failures(events)
    assert (errored.could_run, failed.could_run) == (False, True)
    assert errored.message == f'{ERRORED}unable to start container process: exec: "check": not found'


@pytest.mark.parametrize("path", ["spec.containers{app}", "spec.initContainers{app}"])
def test_the_container_is_named(path):
    assert list_probe_failures([build_event("Startup probe failed: x", path=path)])[0].container == "app"


def test_a_probe_of_a_container_that_has_exited_is_no_failure():
    cause = "rpc error: code = Unknown desc = failed to exec in container: container is in CONTAINER_EXITED state"
    assert list_probe_failures([build_event(ERRORED + cause)]) == []


@given(st.lists(st.tuples(st.text(), st.integers(1, 99), st.booleans()), min_size=1, max_size=20), st.randoms())
def test_the_events_of_a_probe_are_summed_whatever_it_prints(entries, random):
    events = []
    for second, (output, count, is_combined) in enumerate(entries):
        prefix = "(combined from similar events): " if is_combined else ""
        events.append(build_event(f"{prefix}Readiness probe failed: {output}", count=count, second=second))
    newest = events[-1].time
    random.shuffle(events)
    (failure,) = list_probe_failures(events)
    assert (failure.count, failure.time) == (sum(count for _, count, _ in entries), newest)
