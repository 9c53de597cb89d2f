"""Interpret kubectl's output."""

import pytest

from lab.core.model import CommandError
from lab.kubernetes.kubectl import require_response, summarize_pod
from lab.nodes.host import Completed


def failed(stderr):
    return Completed(exit_status=1, stdout="", stderr=stderr, seconds=0)


@pytest.mark.parametrize(("ready", "state"), [((True, True), "Running"), ((True, False), "not ready")])
def test_a_pod_runs_when_all_its_containers_are_ready(ready, state):
    statuses = [{"ready": value, "state": {"running": {}}} for value in ready]
    assert summarize_pod({"status": {"phase": "Running", "containerStatuses": statuses}}) == state


@pytest.mark.parametrize("text", ['Warning: x\nThe Pod "a" is invalid: y', "Error from server (Forbidden): no"])
def test_a_rejection_is_a_response(text):
    assert require_response(failed(text)).stderr == text


@pytest.mark.parametrize("text", ["The connection to the server was refused", "Error from server (Timeout): slow"])
def test_a_failed_request_is_not_a_rejection(text):
    with pytest.raises(CommandError):
        require_response(failed(text))
