"""Which pods of `lab try` keep their network."""

import json

import pytest

from labtools.tryout import adhoc
from labtools.tryout.networks import keep_networks
from tests.labtools.manifests import parse_workloads


def build_pod(*ports, **spec):
    containers = [{"name": "app", "image": "app", "ports": list(ports)}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"containers": containers, **spec}}


def render(tmp_path, *pods, is_kept=False):
    workloads = parse_workloads(json.dumps(pods), "pods.json")
    experiment = keep_networks(adhoc.build_experiment(workloads, tmp_path), is_kept=is_kept)
    return [experiment.substitute(name) for name in experiment.pods]


def test_ports_the_hostname_and_the_user_namespace_stay(tmp_path):
    port = {"containerPort": 80, "hostPort": 8080}
    (result,) = render(tmp_path, build_pod(port, hostUsers=False, hostnameOverride="other"))
    spec = result.pod["spec"]

    assert (spec["containers"][0]["ports"], spec["hostUsers"], spec["hostnameOverride"]) == ([port], False, "other")
    assert "hostNetwork" not in spec
    assert "network" not in result.effects


@pytest.mark.parametrize(
    "second",
    [
        build_pod({"containerPort": 80, "hostPort": 8080}),
        build_pod({"containerPort": 8080}, hostNetwork=True),
        build_pod({"containerPort": 2222, "hostPort": 22}),
        build_pod({"containerPort": 80, "hostPort": 10250}),
    ],
)
def test_a_pod_whose_host_port_is_taken_loses_its_ports_and_is_reported(tmp_path, second):
    first, result = render(tmp_path, build_pod({"containerPort": 80, "hostPort": 8080}), second)

    assert "network" not in first.effects
    assert "ports" not in result.pod["spec"]["containers"][0]
    assert result.effects["network"].names == ("ports",)


def test_a_kept_cluster_has_its_host_ports_free(tmp_path):
    pods = build_pod({"containerPort": 80, "hostPort": 80}), build_pod({"containerPort": 80})
    assert ["network" in result.effects for result in render(tmp_path, *pods, is_kept=True)] == [True, False]


def test_protocols_do_not_conflict(tmp_path):
    port = {"containerPort": 8125, "hostPort": 8125}
    pods = build_pod(port), build_pod(port | {"protocol": "UDP"})
    assert ["network" in result.effects for result in render(tmp_path, *pods)] == [False, False]


def test_container_ports_do_not_conflict(tmp_path):
    pod = build_pod({"containerPort": 22})
    assert ["network" in result.effects for result in render(tmp_path, pod, pod)] == [False, False]
