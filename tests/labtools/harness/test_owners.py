"""Which objects the API server judges, and what their controllers expect of several pods."""

import pytest
import yaml

from lab.manifest.owners import is_partial, select_owner
from lab.manifest.workloads import SERVICE
from lab.workload_stages.watch.expectations import Peers, read_expectations
from tests.labtools.manifests import load_workloads

LABELS = {"app": "web"}
TEMPLATE = {"metadata": {"labels": LABELS}, "spec": {"containers": [{"name": "app", "image": "app"}]}}
SPEC = {"selector": {"matchLabels": LABELS}, "template": TEMPLATE}
DEPLOYMENT = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": SPEC}
JOB = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "web"}, "spec": {"template": TEMPLATE}}


@pytest.fixture
def load(tmp_path):
    def read(*objects):
        path = tmp_path / "web.yaml"
        path.write_text(yaml.safe_dump_all(objects))
        (workload,) = load_workloads(str(path), (SERVICE,))
        return workload

    return read


@pytest.mark.parametrize("obj", [DEPLOYMENT, JOB, DEPLOYMENT | {"apiVersion": "extensions/v1beta1"}])
def test_a_workload_of_kubernetes_is_judged_unchanged(load, obj):
    assert select_owner(load(obj)) == obj
    assert select_owner(load({"apiVersion": "v1", "kind": "List", "items": [obj]})) == obj
    assert not is_partial(obj)


@pytest.mark.parametrize(
    "obj",
    [
        {"apiVersion": "v1", "kind": "Pod", **TEMPLATE},
        DEPLOYMENT | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"},
        JOB | {"apiVersion": "batch.volcano.sh/v1alpha1"},
        JOB | {"metadata": {"name": "web", "resourceVersion": "7"}},
        {"apiVersion": "example.com/v1", "kind": "Trial", "metadata": {"name": "web"}, "spec": {"run": JOB}},
    ],
)
def test_of_other_objects_only_the_pod_is_judged(load, obj):
    assert select_owner(load(obj)) is None


@pytest.mark.parametrize(
    "fields",
    [
        {"metadata": {}},
        {"spec": {"template": TEMPLATE}},
        {"spec": SPEC | {"selector": {}}},
        {"metadata": {"name": "${APP}"}},
        {"spec": SPEC | {"replicas": "${REPLICAS}"}},
        {"spec": SPEC | {"template": {"spec": {"containers": [{"name": "app"}]}}}},
    ],
)
def test_a_manifest_without_a_name_selector_or_image_is_partial(fields):
    assert is_partial(DEPLOYMENT | fields)


@pytest.mark.parametrize(
    ("obj", "fields", "peers"),
    [
        (DEPLOYMENT, {"replicas": 3}, Peers.NONE),
        (DEPLOYMENT | {"kind": "StatefulSet"}, {"replicas": 3}, Peers.ORDERED),
        (DEPLOYMENT | {"kind": "StatefulSet"}, {"replicas": 3, "podManagementPolicy": "Parallel"}, Peers.NAMED),
        (JOB, {"parallelism": 3, "completions": 6, "completionMode": "Indexed"}, Peers.NAMED),
    ],
)
def test_the_peers_of_a_pod(load, obj, fields, peers):
    expected = read_expectations(load(obj | {"spec": obj["spec"] | fields}))
    assert (expected.pods, expected.peers) == (3, peers)


@pytest.mark.parametrize(
    ("replicas", "address", "selector", "peers"),
    [
        (2, "None", LABELS, Peers.DISCOVERED),
        (1, "None", LABELS, Peers.NONE),
        (2, "", LABELS, Peers.NONE),
        (2, "None", {"app": "db"}, Peers.NONE),
    ],
)
def test_replicas_find_each_other_through_their_headless_service(load, replicas, address, selector, peers):
    spec = {"clusterIP": address, "selector": selector}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec}
    assert read_expectations(load(service, DEPLOYMENT | {"spec": SPEC | {"replicas": replicas}})).peers is peers
