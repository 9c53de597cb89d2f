"""`lab try --live` submits the workload, and then its pod."""

import json
from subprocess import CompletedProcess
from types import SimpleNamespace

import pytest

from lab.tools.tryout import dry_run
from tests.manifest_helper import parse_workloads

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
