"""In every attempt of the reference, the events of a pod agree with its counters and its status."""

from collections import Counter, defaultdict

import pytest

from lab.results.store import Store
from lab.stages import by_name
from lab.workload_stages.pod_history.timeline import Kind, parse_time
from tests.conftest import ROOT
from tests.helpers.stored_files import find_files

STARTS = (Kind.STARTED, Kind.RESTARTED)
READINESS = (Kind.READY, Kind.UNREADY)


def parse_all(stage):
    for results in find_files(ROOT, "experiments/*/results"):
        for attempt in Store(results).attempts(stage=stage):
            if attempt.is_reference:
                yield f"{results.parent.name} {attempt.place}", by_name[stage].parse(attempt.raw())


def list_pods_of_steps():
    """Yield each pod after each step, with the events that claims have read about it so far."""
    for place, results in parse_all("steps"):
        events = defaultdict(list)
        for step in results.steps.values():
            for pod in step.snapshot.pods.values():
                for event in pod.events.events:
                    events[event.uid].append(event)
            for name, pod in step.snapshot.pods.items():
                yield f"{place} {step.name} {name}", pod.listed.status, pod.containers, events[pod.listed.uid]


def list_watched_pods():
    for place, watched in parse_all("watch"):
        for run in watched.runs:
            for name, pod in run.items():
                yield f"{place} {name}", pod.status, pod.containers, pod.events


def compare(status, containers, events):
    """Yield what is compared, what the counter or the status says, and what the events say."""
    changes = [event.kind for event in events if event.kind in READINESS]
    if not status.is_finished:
        yield "ready", bool(status.is_ready), changes[-1:] == [Kind.READY]
    if status.reason == "Evicted":
        yield "evicted", True, any(event.kind in (Kind.EVICTED, Kind.REJECTED) for event in events)
    for name, container in containers.items():
        kinds = Counter(event.kind for event in events if event.container == name)
        yield "restarts", container.restarts or 0, kinds[Kind.RESTARTED]
        if container.oom_kills is not None:
            # The watch stage reads the cgroup's counter of processes, and one kill can end several.
            yield "OOM-killed", container.oom_kills > 0, kinds[Kind.OOM_KILL] > 0
            yield "at least as many OOM kills", True, container.oom_kills >= kinds[Kind.OOM_KILL]
        if container.reason == "OOMKilled":
            yield "OOMKilled", True, kinds[Kind.OOM_KILL] > 0
        if container.restarts or container.exit_code is not None:
            yield "exited", True, kinds[Kind.TERMINATED] >= max(1, container.restarts or 0)
        if running := container.status.state.running:
            starts = [event.time_s for event in events if event.container == name and event.kind in STARTS]
            yield "running", True, starts.count(parse_time(running.started_at)) == 1


@pytest.mark.matrix("watch")
@pytest.mark.parametrize(
    ("list_pods", "expected"),
    [
        (list_pods_of_steps, {"ready", "evicted", "restarts", "OOM-killed", "OOMKilled", "exited", "running"}),
        (list_watched_pods, {"OOM-killed", "OOMKilled", "exited"}),
    ],
    ids=["steps", "watch"],
)
def test_events_never_contradict_counters(list_pods, expected):
    contradictions = []
    occurred = set()
    for place, status, containers, events in list_pods():
        for subject, by_counter, by_events in compare(status, containers, events):
            if by_counter:
                occurred.add(subject)
            if by_counter != by_events:
                contradictions.append(f"{place}: {subject} is {by_counter}, but {by_events} by the events")
    assert not contradictions, "\n".join(contradictions)
    assert occurred >= expected
