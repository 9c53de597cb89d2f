"""When a pod counts as stuck."""

import json
from unittest.mock import Mock

import pytest

from lab.stages.common import startup


def watch(monkeypatch, reason, uid="1", conditions=()):
    """Return the first second at which the pod is stuck."""
    clock = Mock(monotonic=Mock(return_value=0))
    monkeypatch.setattr(startup, "time", clock)
    events = {"items": [{"reason": reason, "message": "why", "involvedObject": {"uid": uid}}]}
    watcher = startup.StartWatch(Mock(raw=Mock(return_value=json.dumps(events))))
    pod = {"metadata": {"uid": "1"}, "status": {"phase": "Pending", "conditions": conditions}}
    for second in range(60):
        clock.monotonic.return_value = second
        if watcher.find_stuck({"web": pod}):
            return second
    return None


@pytest.mark.parametrize(("reason", "second"), [("FailedCreatePodSandBox", 4), ("FailedMount", 41), ("Other", None)])
def test_an_event_counts_once_it_has_lasted(monkeypatch, reason, second):
    assert watch(monkeypatch, reason) == second


def test_an_outdated_event_does_not_count(monkeypatch):
    recovered = [{"type": "PodReadyToStartContainers", "status": "True"}]
    assert watch(monkeypatch, "FailedCreatePodSandBox", conditions=recovered) is None
    assert watch(monkeypatch, "FailedCreatePodSandBox", uid="an earlier pod") is None
