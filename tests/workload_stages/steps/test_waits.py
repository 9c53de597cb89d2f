"""The conditions about a pod read the fields of its status."""

from unittest.mock import Mock

import pytest

from lab.workload_stages.steps import waits

LOST = {"terminated": {"reason": "ContainerStatusUnknown", "exitCode": 137}}
CRASHING = {"name": "app", "ready": False, "restartCount": 1, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
EVICTED = {"name": "app", "ready": False, "restartCount": 1, "state": LOST, "lastState": LOST}


@pytest.mark.parametrize(
    ("status", "met"),
    [
        ({"phase": "Running", "containerStatuses": [CRASHING]}, ["Running", "CrashLoopBackOff", "restarted"]),
        ({"phase": "Failed", "reason": "Evicted", "containerStatuses": [EVICTED]}, ["Failed", "Evicted"]),
        ({"phase": "Failed", "message": "Running out of room"}, ["Failed"]),
    ],
)
def test_a_condition_is_met_by_its_field_alone(status, met):
    ctx = Mock(list_pods=lambda: {"web": {"status": status}})
    ctx.experiment.node.real_images = False
    before = waits.Baseline(cursor=None, restarts={}, evicted=frozenset())

    def is_met(state):
        wait, args = waits._parse(f"pod web {state}")
        return wait.probe(ctx, args, before)[0]

    assert list(filter(is_met, ["Running", "Ready", "Failed", "Evicted", "CrashLoopBackOff", "restarted"])) == met


SMALL = {"limits": {"memory": "128Mi"}}
RUNNING = {"name": "app", "ready": True, "restartCount": 0, "state": {"running": {}}, "resources": SMALL}
REFUSED = {"type": "PodResizeInProgress", "reason": "Error", "message": "usage is above the limit"}
DEFERRED = {"type": "PodResizePending", "reason": "Deferred", "message": "no room"}


@pytest.mark.parametrize(
    ("status", "obstacle"),
    [
        ({}, ""),
        ({"containerStatuses": [RUNNING | {"ready": False}]}, ""),
        ({"containerStatuses": [RUNNING | {"resources": {"limits": {"memory": "512Mi"}}}]}, "is being resized"),
        ({"observedGeneration": 1}, "is being resized"),
        ({"conditions": [REFUSED]}, "is being resized: usage is above the limit"),
        ({"conditions": [DEFERRED]}, "has a pending resize: no room"),
        ({"containerStatuses": [CRASHING]}, "has a container that is not running"),
        ({"phase": "Failed", "reason": "Evicted", "containerStatuses": [EVICTED]}, "is Failed (Evicted)"),
        (None, "is absent"),
    ],
)
def test_a_pod_is_resized_when_it_runs_with_the_resources_of_its_spec(status, obstacle):
    pod = {
        "metadata": {"generation": 2},
        "spec": {"containers": [{"name": "app", "resources": SMALL}]},
        "status": {"phase": "Running", "observedGeneration": 2, "containerStatuses": [RUNNING]} | (status or {}),
    }
    ctx = Mock(list_pods=lambda: {} if status is None else {"web": pod})
    wait, args = waits._parse("pod web resized")
    assert wait.probe(ctx, args, None) == (not obstacle, f"web {obstacle}")
