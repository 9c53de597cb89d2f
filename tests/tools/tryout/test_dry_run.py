"""`lab try --live` submits the workload, and then its pod."""

import json
from subprocess import CompletedProcess
from types import SimpleNamespace

import pytest

from lab.tools.tryout import dry_run
from tests.helpers.manifests import parse_workloads

TEMPLATE = {"spec": {"containers": [{"name": "app", "image": "app"}]}}
JOB = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "hello"}, "spec": {"template": TEMPLATE}}


@pytest.mark.parametrize(
    ("error", "kinds", "text"),
    [
        ('The Job "hello" is invalid: no restartPolicy', ["Job"], "rejected no restartPolicy"),
        ('Error from server (AlreadyExists): jobs.batch "hello" already exists', ["Job", "Pod"], "BestEffort"),
        ("Error from server (Forbidden): no permission", ["Job", "Pod"], "only its pod is judged"),
    ],
)
def test_only_an_invalid_workload_is_rejected(monkeypatch, capsys, error, kinds, text):
    submitted = []

    def respond(obj):
        submitted.append(obj["kind"])
        if obj["kind"] == "Job":
            return CompletedProcess((), 1, b"", error.encode())
        assert obj["metadata"] == {"generateName": "hello-1-", "labels": obj["metadata"]["labels"]}
        return CompletedProcess((), 0, json.dumps(obj | {"status": {"qosClass": "BestEffort"}}).encode(), b"")

    monkeypatch.setattr(dry_run, "ClusterReader", lambda *args, flags: SimpleNamespace(flags=flags, dry_run=respond))
    dry_run.dry_run(parse_workloads(json.dumps(JOB), "job.yaml"), [])

    assert submitted == kinds
    assert text in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(
    ("error", "kinds", "text"),
    [
        ("", ["StatefulSet", "PersistentVolumeClaim", "Pod"], "BestEffort"),
        ("exceeded quota: budget", ["StatefulSet", "PersistentVolumeClaim"], "rejected its claim data: exceeded"),
        ("no permission", ["StatefulSet", "PersistentVolumeClaim", "Pod"], "the dry run failed for its claim data"),
    ],
)
def test_the_claims_of_a_stateful_set_come_before_its_pod(monkeypatch, capsys, error, kinds, text):
    submitted = []

    def respond(obj):
        submitted.append(obj["kind"])
        if obj["kind"] == "PersistentVolumeClaim":
            assert obj["metadata"]["name"] == "data-hello-0"
            return CompletedProcess((), int(bool(error)), b"", f"Error from server (Forbidden): {error}".encode())
        if obj["kind"] == "Pod":
            assert obj["metadata"]["labels"]["controller-revision-hash"] == "hello-xxxxxxxxxx"
        return CompletedProcess((), 0, json.dumps(obj | {"status": {"qosClass": "BestEffort"}}).encode(), b"")

    spec = {"template": TEMPLATE, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    stateful_set = JOB | {"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": spec}
    monkeypatch.setattr(dry_run, "ClusterReader", lambda *args, flags: SimpleNamespace(flags=flags, dry_run=respond))
    dry_run.dry_run(parse_workloads(json.dumps(stateful_set), "set.yaml"), [])

    assert submitted == kinds
    assert text in " ".join(capsys.readouterr().out.split())
