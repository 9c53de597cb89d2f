"""Fields that the API server accepts and does not store."""

import json

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from lab.preparation.submission.dropped_fields import list_dropped
from tests.preparation.submission.captured_admissions import RECORDS, SPECS

MOUNT = {"name": "tools", "mountPath": "/tools"}
SENT = {
    "containers": [{"name": "app", "volumeMounts": [MOUNT], "ports": [{"containerPort": 80}], "stdin": False}],
    "volumes": [{"name": "tools", "image": {"reference": "tools:1"}}],
    "resources": {"limits": {}},
}
VALUES = st.recursive(
    st.booleans() | st.integers(0, 2) | st.sampled_from(["", "a", "b"]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(["name", "x", "y"]), inner),
    max_leaves=12,
)


@pytest.mark.parametrize(
    ("stored", "dropped"),
    [
        (
            """
            containers: [{name: app, volumeMounts: [{name: token}], ports: [{containerPort: 80, protocol: TCP}]}]
            volumes: [{name: token, projected: {defaultMode: 420}}]
            """,
            ["spec.containers[app].volumeMounts[tools]", "spec.volumes[tools]"],
        ),
        (
            """
            containers: [{name: app, volumeMounts: [{name: tools, mountPath: /tools}], ports: [{containerPort: 80}]}]
            volumes: [{name: token}, {name: tools, emptyDir: {}}]
            """,
            ["spec.volumes[tools].image"],
        ),
    ],
)
def test_only_fields_with_content_are_named(stored, dropped):
    assert list_dropped(SENT, yaml.safe_load(stored)) == dropped


def test_a_user_namespace_is_asked_for_with_false():
    sent = {"hostUsers": False, "hostNetwork": False, "hostname": "a"}
    assert list_dropped(sent, {"hostname": "a"}) == ["spec.hostUsers"]
    assert list_dropped(sent, {"hostname": "a", "hostUsers": False}) == []


def test_a_real_api_server_with_its_defaults_drops_nothing():
    responses = {name.rpartition("-")[0]: record["original"] for name, record in RECORDS.items()}
    stored = {name: json.loads(item["stdout"])["spec"] for name, item in responses.items() if not item["exit_status"]}

    assert stored
    assert {name: list_dropped(SPECS[name], spec) for name, spec in stored.items()} == {name: [] for name in stored}


@given(st.lists(VALUES, max_size=4), st.lists(VALUES, max_size=2))
def test_added_and_reordered_items_are_no_loss(sent, added):
    assert list_dropped({"items": sent}, {"items": [*added, *reversed(sent)], "default": 1}) == []
