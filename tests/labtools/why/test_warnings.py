"""The warnings of `lab why` about values that do not mean what they seem to."""

import json

import pytest

from lab.cli.main import main

GOMAXPROCS = {"name": "GOMAXPROCS", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}}
CPU_LIMIT = {"limits": {"cpu": "2"}}


@pytest.fixture
def list_warnings(tmp_path, capsys):
    def run(*containers, objects=(), **spec):
        named = [{"name": f"c{number}", "image": "app", **item} for number, item in enumerate(containers)]
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"containers": named, **spec}}
        (tmp_path / "pod.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [*objects, pod]}))
        assert main(["why", str(tmp_path / "pod.json"), "--json"]) == 0
        return " ".join(json.loads(capsys.readouterr().out)["pods"][0]["warnings"])

    return run


def test_a_variable_gets_the_nodes_size_only_without_any_limit(list_warnings):
    limits = [{"type": "Container", "default": {"cpu": "1"}}]
    limit_range = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "a"}, "spec": {"limits": limits}}

    assert "$GOMAXPROCS (limits.cpu) gets the node's" in list_warnings({"env": [GOMAXPROCS]})
    assert list_warnings({"env": [GOMAXPROCS], "resources": CPU_LIMIT}) == ""
    assert list_warnings({"env": [GOMAXPROCS]}, resources=CPU_LIMIT) == ""
    assert list_warnings({"env": [GOMAXPROCS]}, objects=[limit_range]) == ""


def test_a_variable_may_refer_to_another_container(list_warnings):
    variable = {"name": "N", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu", "containerName": "c1"}}}
    assert "$N" in list_warnings({"env": [variable], "resources": CPU_LIMIT}, {})
    assert list_warnings({"env": [variable]}, {"resources": CPU_LIMIT}) == ""


@pytest.mark.parametrize(
    "env", ["text", [None], [{"valueFrom": 1}], [{"valueFrom": {"resourceFieldRef": {"resource": []}}}]]
)
def test_malformed_variables_get_no_warning(list_warnings, env):
    assert list_warnings({"env": env}) == ""


@pytest.mark.parametrize(
    ("sizes", "is_fatal"), [([0], True), (["0Mi", None], True), ([0, "1Gi"], False), ([None], False)]
)
def test_storage_limits_that_total_zero_are_fatal(list_warnings, sizes, is_fatal):
    containers = [{} if size is None else {"resources": {"limits": {"ephemeral-storage": size}}} for size in sizes]
    assert ("the kubelet evicts the pod" in list_warnings(*containers)) == is_fatal
