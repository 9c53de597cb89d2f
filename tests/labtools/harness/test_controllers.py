"""A pod gets what its controller would give it. The expected fields are those of real controllers on v1.37.1."""

import copy
import json

import pytest

from lab.manifest.pods import build_from_template, build_pod
from labtools.tryout.adhoc import build_experiment
from tests.labtools.manifests import load_workloads

INDEX = "batch.kubernetes.io/job-completion-index"
NAME = {"fieldRef": {"fieldPath": "metadata.name"}}


@pytest.fixture
def load(tmp_path):
    def load(kind, pod=(), api_version="batch/v1", metadata=None, **fields):
        template = {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "main"}], **dict(pod)}}
        spec = {**fields, "template": template}
        if kind == "CronJob":
            spec = {"jobTemplate": {"spec": spec}}
        document = {"apiVersion": api_version, "kind": kind, "metadata": metadata or {"name": "db"}, "spec": spec}
        (tmp_path / "workload.json").write_text(json.dumps(document))
        (workload,) = load_workloads(str(tmp_path / "workload.json"))
        return workload

    return load


@pytest.mark.parametrize(("fields", "ordinal"), [({}, "0"), ({"ordinals": {"start": 3}}, "3")])
def test_a_stateful_set_gives_its_first_ordinal(load, fields, ordinal):
    claims = [{"metadata": {"name": "data"}}]
    pod = build_pod(load("StatefulSet", {}, "apps/v1", serviceName="dbs", volumeClaimTemplates=claims, **fields))

    assert pod["metadata"]["name"] == "db-1"
    assert pod["metadata"]["labels"] == {
        "app": "db",
        "statefulset.kubernetes.io/pod-name": f"db-{ordinal}",
        "apps.kubernetes.io/pod-index": ordinal,
    }
    assert (pod["spec"]["hostname"], pod["spec"]["subdomain"]) == (f"db-{ordinal}", "dbs")
    assert pod["spec"]["volumes"] == [{"name": "data", "persistentVolumeClaim": {"claimName": f"data-db-{ordinal}"}}]


def test_a_stateful_set_overrides_the_hostname_and_subdomain_of_its_template(load):
    spec = build_pod(load("StatefulSet", {"hostname": "own", "subdomain": "own"}, "apps/v1"))["spec"]
    assert (spec["hostname"], spec.get("subdomain")) == ("db-0", None)


@pytest.mark.parametrize(
    ("kind", "fields", "name"), [("StatefulSet", {}, "db-0"), ("Job", {"completionMode": "Indexed"}, "db-0-xxxxx")]
)
def test_the_downward_api_gives_the_name_with_the_ordinal(load, kind, fields, name):
    containers = [{"name": "main", "env": [{"name": "POD", "valueFrom": NAME}]}]
    volumes = [{"name": "info", "projected": {"sources": [{"downwardAPI": {"items": [{"path": "name", **NAME}]}}]}}]
    workload = load(kind, {"containers": containers, "volumes": volumes}, **fields)
    written = copy.deepcopy(workload.spec)
    pod = build_pod(workload)

    variable = pod["spec"]["containers"][0]["env"][0]["valueFrom"]
    (file,) = pod["spec"]["volumes"][0]["projected"]["sources"][0]["downwardAPI"]["items"]
    for source in (variable, file):
        field, key, _ = source["fieldRef"]["fieldPath"].split("'")
        mapping = field.removeprefix("metadata.").rstrip("[")
        assert pod["metadata"][mapping][key] == name
    assert workload.spec == written


@pytest.mark.parametrize(("kind", "job"), [("Job", "db"), ("CronJob", "db-29000000")])
def test_an_indexed_job_gives_index_0(load, kind, job):
    written_env = [{"name": "JOB_COMPLETION_INDEX", "value": "7"}]
    containers = {"containers": [{"name": "main", "env": written_env}], "initContainers": [{"name": "first"}]}
    pod = build_pod(load(kind, containers, completionMode="Indexed", backoffLimitPerIndex=0))

    assert pod["metadata"]["labels"] == {"app": "db", "job-name": job, "batch.kubernetes.io/job-name": job, INDEX: "0"}
    assert pod["metadata"]["annotations"] == {INDEX: "0", "batch.kubernetes.io/job-index-failure-count": "0"}
    assert pod["spec"]["hostname"] == f"{job}-0"
    assert pod["spec"]["containers"][0]["env"] == written_env
    assert pod["spec"]["initContainers"][0]["env"] == [
        {"name": "JOB_COMPLETION_INDEX", "valueFrom": {"fieldRef": {"fieldPath": f"metadata.labels['{INDEX}']"}}}
    ]


def test_another_job_gives_only_its_name(load):
    workload = load("Job", metadata={"generateName": "db-"})
    pod = build_pod(workload)

    assert pod["metadata"]["labels"]["job-name"] == "db-xxxxx"
    assert pod["spec"] == build_from_template(workload)["spec"]


@pytest.mark.parametrize(
    ("kind", "fields"),
    [("Deployment", {}), ("Job", {"manualSelector": True}), ("Job", {"api_version": "batch.volcano.sh/v1alpha1"})],
)
def test_other_workloads_keep_their_template(load, kind, fields):
    workload = load(kind, **fields)
    assert build_pod(workload) == build_from_template(workload)


@pytest.mark.parametrize("host_network", [False, True])
def test_a_daemon_set_gives_its_tolerations(load, host_network):
    gpu = {"key": "gpu", "operator": "Exists"}
    not_ready = {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute"}
    template = {"hostNetwork": host_network, "tolerations": [not_ready | {"tolerationSeconds": 5}, gpu]}

    first, second, *added = build_pod(load("DaemonSet", template, "apps/v1"))["spec"]["tolerations"]

    assert (first, second) == (not_ready, gpu)
    taints = ["unreachable", "disk-pressure", "memory-pressure", "pid-pressure", "unschedulable"]
    taints += ["network-unavailable"] * host_network
    assert [toleration["key"] for toleration in added] == [f"node.kubernetes.io/{taint}" for taint in taints]


def test_a_malformed_field_is_left_to_the_api_server(load):
    pod = build_pod(load("Job", {"containers": [{"name": "main", "env": "A=1"}]}, completionMode="Indexed"))
    assert pod["spec"]["containers"][0]["env"] == "A=1"


def test_lab_try_runs_the_pod_with_its_identity(load, tmp_path):
    experiment = build_experiment([load("StatefulSet")], tmp_path, node={"real_images": True})
    pod = experiment.substitute("db-1").pod

    assert pod["spec"]["hostname"] == "db-0"
    assert pod["metadata"]["labels"]["apps.kubernetes.io/pod-index"] == "0"
