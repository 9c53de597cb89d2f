"""Messages about pods in trouble, from any raw output."""

import json

from hypothesis import given
from hypothesis import strategies as st

from lab.parsers.warnings import list_pod_warnings
from tests.helpers.captures import ROOT, load

KEYS = st.sampled_from(["items", "involvedObject", "spec", "containers", "status", "message", "metadata", "name"])
ANY_JSON = st.recursive(
    st.none() | st.text(max_size=3) | st.integers(), lambda inner: st.lists(inner) | st.dictionaries(KEYS, inner)
)


def test_the_message_of_an_eviction_is_whole():
    warnings = list_pod_warnings({"8-pods.json": (ROOT / "tests/data/captures/steps/8-pods.json").read_text()})
    assert any("The node was low on resource: memory" in text and "request is" in text for text in warnings)


def test_healthy_pods_have_none():
    assert list_pod_warnings(load("v1.37.1", "class")) == []


def test_the_termination_message_of_a_container_that_succeeded_is_no_warning():
    def end(name, code, message):
        return {"name": name, "restartCount": 0, "state": {"terminated": {"exitCode": code, "message": message}}}

    status = {"initContainerStatuses": [end("init", 0, "cpu.weight 1")], "containerStatuses": [end("app", 1, "full")]}
    pod = {"metadata": {"name": "web"}, "spec": {"containers": []}, "status": status}

    assert list_pod_warnings({"pods.json": json.dumps({"items": [pod]})}) == ["web: full"]


@given(ANY_JSON)
def test_any_json_is_read_without_an_error(value):
    assert all(": " in text for text in list_pod_warnings({"pods.json": json.dumps(value)}))
