"""The workload record, and experiments read through the shared reader."""

import pytest

from lab.core.model import UsageError
from lab.experiment.files import read_folder
from lab.manifest.podspecs import search
from lab.manifest.read import read
from tests.labtools.manifests import parse_workloads

MANIFEST = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  template:
    metadata: {labels: {app: web}, namespace: ignored}
    spec:
      containers: [{name: app}]
status: {replicas: 2}
---
{apiVersion: v1, kind: Pod, metadata: {namespace: ci}, spec: {containers: [{name: a}]}, status: {qosClass: BestEffort}}
---
- {apiVersion: v1, kind: LimitRange, metadata: {namespace: shop}}
- {apiVersion: v1, kind: ResourceQuota, metadata: {namespace: ci}}
- {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {namespace: shop}}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass}
"""
POD = "kind: Pod\nmetadata: {name: web}\nspec: {containers: [{name: y, resources: {requests: {cpu: 0.5}}}]}\n"


def test_a_workload_has_its_location_owner_and_status():
    template, pod = parse_workloads(MANIFEST, "all.yaml")

    assert (template.location, template.namespace, template.title) == (("all.yaml", 7), "shop", "Deployment web")
    assert (pod.location, pod.namespace, pod.title) == (("all.yaml", 11), "ci", "Pod pod-2")
    assert (template.status, pod.status) == ({}, {"qosClass": "BestEffort"})
    assert template.is_complete


def test_the_context_has_the_objects_of_the_namespace_and_the_cluster():
    kinds = []
    for workload in parse_workloads(MANIFEST, "all.yaml"):
        kinds.append([obj["kind"] for obj in workload.context])

    assert kinds == [
        ["LimitRange", "RuntimeClass", "PriorityClass"],
        ["ResourceQuota", "RuntimeClass", "PriorityClass"],
    ]


def test_a_patch_without_containers_is_incomplete():
    (item,) = read("{apiVersion: apps/v1, kind: Deployment, spec: {template: {spec: {resources: {}}}}}", "patch.yaml")

    assert [workload.is_complete for workload in search(item)] == [False]


@pytest.mark.parametrize("prefix", ["", "%YAML 1.1\n---\n", "kind: List\nitems: null\n---\n", "# comment\n---\n"])
def test_an_experiment_reads_a_pod_behind_other_documents(tmp_path, prefix):
    (tmp_path / "web.yaml").write_text(prefix + POD.replace("name: y", 'name: "y"'))

    (pod,) = read_folder(tmp_path).pods.values()
    assert pod.spec == {"containers": [{"name": "y", "resources": {"requests": {"cpu": 0.5}}}]}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("hello", "not a Kubernetes object"),
        ("kind: List\nitems: [1]", "not a Kubernetes object"),
        (POD.replace("0.5", "${CPU}"), "not YAML"),
        (POD.replace("name: y", "name: y, limits: {}"), "`limits` belongs under `resources`"),
        (POD.replace("{requests: {cpu: 0.5}}", "1"), "resources must be a mapping"),
        (POD.replace("0.5", "[]"), "cpu must be a quantity"),
    ],
)
def test_an_experiment_skips_and_repairs_nothing(tmp_path, text, message):
    (tmp_path / "web.yaml").write_text(text)

    with pytest.raises(UsageError, match=rf"web\.yaml.*{message}"):
        read_folder(tmp_path)
