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
