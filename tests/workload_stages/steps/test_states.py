"""What the stand-ins learn about each step from real attempts."""

import json

import pytest

from lab.results.store import Store
from lab.workload_stages.steps.stage import STAGE
from tests.conftest import ROOT
from tests.workload_stages.steps.pod_changes import ATTEMPT


def read_states(raw):
    return STAGE.use.read_states(raw, STAGE.parse(raw))


def test_an_exit_is_earlier_only_from_the_next_step_on():
    attempt = Store(ROOT / "tests/released/0.15.0-names/results").attempts(stage="steps")[0]
    states = read_states(attempt.raw())

    first, second = (states[step].pods["dead"] for step in ("start", "arrive"))

    assert (first.exited, first.exited_earlier, second.exited_earlier) == ({"main"}, set(), {"main"})


@pytest.mark.parametrize(
    ("failure", "is_definite"), [("HTTP probe failed with statuscode: 404", True), ("context deadline exceeded", False)]
)
def test_a_definite_failure_of_a_probe_also_explains_later_steps(failure, is_definite):
    raw = dict(ATTEMPT.raw())
    for file in ("1-events.json", "2-events.json"):
        listing = json.loads(raw[file])
        for event in listing["items"]:
            if event["reason"] == "Unhealthy":
                event["message"] = f"Readiness probe failed: {failure}"
        raw[file] = json.dumps(listing)

    pods = [state.pods["unready"] for state in read_states(raw).values()]

    assert [(pod.has_failed, pod.fails_only_probes) for pod in pods] == [(True, is_definite)] * 2


def test_both_streams_of_a_command_can_name_a_host():
    raw = dict(ATTEMPT.raw())
    result = {"exit_code": 1, "stdout": "connecting", "stderr": "bad address 'db'", "cut": []}
    raw["2-answer.json"] = json.dumps(json.loads(raw["2-answer.json"]) | result)

    outputs = [state.command_output for state in read_states(raw).values()]

    assert outputs == ["", "connecting\nbad address 'db'"]


def lose_containers(raw, number, name, message):
    """Give a pod the status that the kubelet writes if it has stopped the pod, and no longer finds its containers."""
    listing = json.loads(raw[f"{number}-pods.json"])
    (status,) = (item["status"] for item in listing["items"] if item["metadata"]["name"] == name)
    status.update(phase="Failed", reason="Evicted", message=message)
    for container in status["containerStatuses"]:
        container.pop("containerID")
        container.update(state={"terminated": {"reason": "ContainerStatusUnknown", "exitCode": 137}}, lastState={})
    raw[f"{number}-pods.json"] = json.dumps(listing)


@pytest.mark.parametrize(
    ("numbers", "message", "is_on_node"),
    [
        ((1, 2), "The node was low on resource: memory.", True),
        ((2,), "Pod was rejected: The node had condition: [MemoryPressure].", True),
        ((1, 2), "Pod was rejected: The node had condition: [MemoryPressure].", False),
    ],
    ids=["evicted", "rejected after it ran", "rejected at once"],
)
def test_a_pod_that_has_run_was_on_the_node(numbers, message, is_on_node):
    raw = dict(ATTEMPT.raw())
    for number in numbers:
        lose_containers(raw, number, "unready", message)

    assert [state.pods["unready"].is_on_node for state in read_states(raw).values()] == [is_on_node] * 2


def test_a_pod_was_unready_in_the_step_in_which_it_became_ready():
    attempt = Store(ROOT / "tests/released/0.15.0-names/results").attempts(stage="steps")[0]
    start, arrive, *_ = read_states(attempt.raw()).values()

    unready = {name: [state.pods[name].was_unready for state in (start, arrive)] for name in ("small", "dead")}

    assert unready == {"small": [True, False], "dead": [True, True]}
