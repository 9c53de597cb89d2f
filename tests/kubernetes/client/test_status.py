"""The typed status, on pods that a real API server listed and on damaged copies."""

import copy
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.model import ParseError
from lab.kubernetes.client.status import read_status
from tests.conftest import ROOT
from tests.helpers.stored_files import find_files

CAPTURES = ROOT / "tests" / "data" / "captures" / "timeline"


def load_pods():
    pods = []
    for path in find_files(CAPTURES, "*-pods.json"):
        pods += json.loads(path.read_text())["items"]
    return pods


PODS = load_pods()


@pytest.mark.parametrize(
    ("ready", "state"), [((True, True), "Running"), ((True, False), "not ready"), ((), "not ready")]
)
def test_a_pod_is_running_when_all_its_containers_are_ready(ready, state):
    statuses = [{"ready": value, "restartCount": 0, "state": {"running": {}}} for value in ready]
    assert read_status({"status": {"phase": "Running", "containerStatuses": statuses}}).summarize() == state


def test_a_missing_pod_and_a_missing_exit_code_are_not_successes():
    lost = read_status(
        {
            "status": {
                "containerStatuses": [{"name": "a", "restartCount": 0, "state": {"terminated": {"reason": "Error"}}}]
            }
        }
    )

    assert lost.containers["a"].last_termination.exit_code is None
    assert (read_status(None).summarize(), lost.summarize()) == ("absent", "unknown")


def test_a_real_node_is_healthy_until_it_has_memory_pressure():
    node = json.loads((CAPTURES / "1-node.json").read_text())
    assert read_status(node).list_node_problems() == []
    next(entry for entry in node["status"]["conditions"] if entry["type"] == "MemoryPressure")["status"] = "True"
    (problem,) = read_status(node).list_node_problems()
    assert problem.startswith("MemoryPressure is True (kubelet has ")


@given(st.sampled_from(PODS), st.sampled_from([None, 7, "text", [], {}, [None], True]), st.data())
def test_a_damaged_status_is_readable_or_a_parse_error(pod, replacement, data):
    owner = damaged = copy.deepcopy(pod)
    key = "status"
    while isinstance(owner[key], dict | list) and owner[key] and data.draw(st.integers(0, 5)):
        owner = owner[key]
        key = data.draw(st.sampled_from(list(owner) if isinstance(owner, dict) else range(len(owner))))
    owner[key] = replacement
    try:
        status = read_status(damaged)
    except ParseError:
        return
    assert status.summarize()
    for container in status.containers.values():
        assert all("//" not in container_id for container_id in container.ids)
    assert isinstance(status.restarts, int)
