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
