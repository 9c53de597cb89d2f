"""Waiting for pods."""

from __future__ import annotations

import json

import pytest

from lab.core.model import NodeError, WaitTimeout
from lab.kubernetes.kubectl import Kubectl
from lab.nodes.host import Completed, Deadline


class Answers:
    """A host on which kubectl gives one list of pods after the other."""

    name = "answers"

    def __init__(self, *states):
        self.left = [json.dumps({"items": [{"metadata": {"name": "web"}, "status": state}]}) for state in states]

    def run(self, command):
        text = self.left.pop(0) if len(self.left) > 1 else self.left[0]
        return Completed(exit_status=0, stdout=text, stderr="", seconds=0)


def wait(*states, seconds=60):
    kubectl = Kubectl(host=Answers(*states), argv=("kubectl",), kubeconfig="config")
    return kubectl.wait_running("lab", ["web"], Deadline.after(seconds))


def running(*ready):
    return {"phase": "Running", "containerStatuses": [{"ready": value, "state": {"running": {}}} for value in ready]}


def test_a_pod_runs_when_all_its_containers_are_ready():
    found = wait({"phase": "Pending"}, running(True, False), running(True, True))
    assert found["items"][0]["status"] == running(True, True)
    with pytest.raises(WaitTimeout, match="web not ready"):
        wait(running(True, False), seconds=0)


def test_a_pod_that_ended_is_not_waited_for():
    with pytest.raises(NodeError, match=r"web.*Failed \(OutOfcpu\)"):
        wait({"phase": "Failed", "reason": "OutOfcpu"})
