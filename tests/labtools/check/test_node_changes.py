"""Each entry of the table matches the pod with which its experiment has shown the change."""

import pytest

from lab.core.model import Cell
from lab.manifest.read import read_objects
from lab.manifest.workloads import list_containers
from labtools.check.node_changes import MEASURED_MINORS, NODE_CHANGES
from tests.conftest import ROOT

BY_EXPERIMENT = {change.experiment: change for change in NODE_CHANGES}
EVIDENCE = {
    "startup-probe": ("app", ["startupProbe", "livenessProbe"], [35, 36, 37]),
    "kubelet-restart": ("slow", ["startupProbe"], [35, 36, 37, 38]),
    "ephemeral-storage": ("sidecar-limit", ["restartPolicy", "resources"], [37, 38]),
}
"""The pod, the fields of its first container that decide, and the measured minor versions with the behaviour."""


def read_spec(experiment):
    files = (ROOT / "experiments" / experiment / "manifests").glob("*.yaml")
    pods = {item.value["metadata"]["name"]: item.value for file in files for item in read_objects(str(file))}
    return pods[EVIDENCE[experiment][0]]["spec"]


@pytest.mark.parametrize("experiment", BY_EXPERIMENT)
def test_a_condition_matches_the_measured_pod_only_with_each_deciding_field(experiment):
    change = BY_EXPERIMENT[experiment]
    _, fields, minors = EVIDENCE[experiment]

    assert change.applies(read_spec(experiment))
    for field in fields:
        spec = read_spec(experiment)
        del list_containers(spec)[0][field]
        assert not change.applies(spec), field
    assert [minor for minor in MEASURED_MINORS if change.is_in(Cell(distro="k3s", version=f"v1.{minor}.1"))] == minors


def test_the_probes_must_belong_to_one_container_that_can_restart():
    applies = BY_EXPERIMENT["startup-probe"].applies
    both = {"startupProbe": {}, "livenessProbe": {}}

    assert not applies({"containers": [{"startupProbe": {}}, {"livenessProbe": {}}]})
    assert not applies({"restartPolicy": "Never", "containers": [both]})
    assert applies({"restartPolicy": "Never", "initContainers": [both | {"restartPolicy": "Always"}]})
    assert applies({"containers": [both | {"restartPolicy": "Never", "restartPolicyRules": [{"action": "Restart"}]}]})


def test_a_storage_limit_of_zero_is_none():
    sidecar = {"restartPolicy": "Always", "resources": {"limits": {"ephemeral-storage": "0"}}}
    assert not BY_EXPERIMENT["ephemeral-storage"].applies({"initContainers": [sidecar]})
