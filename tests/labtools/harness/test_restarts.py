"""The stages and `lab why` count the same restarts."""

import pytest

from lab.kubernetes.client.status import read_status
from labtools.why.incidents import read_incidents

LOST = {"terminated": {"reason": "ContainerStatusUnknown", "exitCode": 137}}
DELETED = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


@pytest.mark.parametrize(
    ("metadata", "reason", "state", "restarts"),
    [
        ({}, "Evicted", LOST, 2),
        (DELETED, "Evicted", LOST, 2),
        # The kubelet adds nothing in a pod that is being deleted.
        (DELETED, "", LOST, 3),
        # After a reboot of the node
        ({}, "", {"waiting": {"reason": "ContainerCreating"}}, 2),
        ({}, "", {"running": {}}, 3),
    ],
)
def test_a_lost_container_has_restarted_only_if_it_runs_again(metadata, reason, state, restarts):
    container = {"name": "app", "restartCount": 3, "state": state, "lastState": LOST}
    status = {"phase": "Running", "reason": reason, "containerStatuses": [container]}
    pod = {"metadata": {"name": "web", **metadata}, "spec": {"containers": [{"name": "app"}]}, "status": status}

    assert read_status(pod).restarts == restarts
    assert {incident.restarts for incident in read_incidents(pod, status) if incident.container} == {restarts}
