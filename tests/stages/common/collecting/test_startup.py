"""When a pod counts as stuck."""

import json
from unittest.mock import Mock

import pytest

from lab.parsers.events import read_event
from lab.stages.common.collecting import startup


def watch(monkeypatch, reason, uid="1", conditions=(), message="why"):
    """Return the first second at which the pod is stuck."""
    clock = Mock(monotonic=Mock(return_value=0))
    monkeypatch.setattr(startup, "read_connected_s", clock.monotonic)
    events = {"items": [{"reason": reason, "message": message, "involvedObject": {"uid": uid}}]}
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


@pytest.mark.parametrize("message", ["context deadline exceeded", 'failed to reserve sandbox name "web_lab_1_0"'])
def test_the_kubelet_gets_time_to_try_again_after_a_timeout(monkeypatch, message):
    assert watch(monkeypatch, "FailedCreatePodSandBox", message=message) == 41


def test_any_failure_that_names_a_claim_gets_time_to_clear(monkeypatch):
    assert watch(monkeypatch, "FailedMapVolume", message="the claim is not bound yet") == 41


def test_an_outdated_event_does_not_count(monkeypatch):
    recovered = [{"type": "PodReadyToStartContainers", "status": "True"}]
    assert watch(monkeypatch, "FailedCreatePodSandBox", conditions=recovered) is None
    assert watch(monkeypatch, "FailedCreatePodSandBox", uid="an earlier pod") is None


@pytest.mark.parametrize(
    ("reasons", "has_hook", "is_in_hook"),
    [
        (["Started"], True, True),
        (["Created"], True, False),
        (["Started"], False, False),
        (["Started", "FailedPostStartHook"], True, False),
    ],
)
def test_a_started_container_that_is_still_being_created_is_in_its_hook(reasons, has_hook, is_in_hook):
    container = {"name": "app", "lifecycle": {"postStart": {"sleep": {}}} if has_hook else {}}
    status = {"name": "app", "restartCount": 0, "state": {"waiting": {"reason": "ContainerCreating"}}}
    pod = {"metadata": {"uid": "1"}, "spec": {"containers": [container]}, "status": {"containerStatuses": [status]}}
    subject = {"uid": "1", "fieldPath": "spec.containers{app}"}
    events = [read_event({"reason": reason, "involvedObject": subject}) for reason in reasons]

    stuck = startup.explain_stuck(pod, events)
    assert (stuck is not None and stuck.cause is startup.StuckCause.HOOK) == is_in_hook


@pytest.mark.parametrize("name", ["claims-api", "imagepull", "deadline"])
def test_the_name_of_a_container_decides_nothing(name):
    state = {"terminated": {"reason": "Error", "exitCode": 1}}
    status = {"containerStatuses": [{"name": name, "restartCount": 0, "state": state}]}
    stuck = startup.explain_stuck({"status": status})
    assert (stuck.container, stuck.is_slow_to_clear, stuck.is_node_fault) == (name, False, False)
