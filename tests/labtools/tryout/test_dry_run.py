"""`lab try --live` submits the workload, and then its pod."""

import json
from subprocess import CompletedProcess
from types import SimpleNamespace

import pytest

from lab.cli.main import main
from labtools.cluster.client import ClusterReader
from labtools.tryout import dry_run
from tests.labtools.manifests import parse_workloads

TEMPLATE = {"spec": {"containers": [{"name": "app", "image": "app"}]}}
JOB = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "hello"}, "spec": {"template": TEMPLATE}}


@pytest.mark.parametrize(
    ("error", "kinds", "text"),
    [
        ('The Job "hello" is invalid: no restartPolicy', ["Job"], "rejected no restartPolicy"),
        ('Error from server (AlreadyExists): jobs.batch "hello" already exists', ["Job", "Pod"], "BestEffort"),
        ("Error from server (RequestEntityTooLarge): limit is 3145728", ["Job"], "rejected limit is 3145728"),
        ('error: no matches for kind "Job" in version "batch/v1"', ["Job"], "rejected"),
        ("Error from server (InternalError): failed calling webhook", ["Job", "Pod"], "only its pod is judged"),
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

    monkeypatch.setattr(dry_run, "ClusterReader", lambda *args: SimpleNamespace(dry_run=respond))
    dry_run.dry_run(parse_workloads(json.dumps(JOB), "job.yaml"), None, None)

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
    monkeypatch.setattr(dry_run, "ClusterReader", lambda *args: SimpleNamespace(dry_run=respond))
    dry_run.dry_run(parse_workloads(json.dumps(stateful_set), "set.yaml"), None, None)

    assert submitted == kinds
    assert text in " ".join(capsys.readouterr().out.split())


@pytest.fixture
def try_live(monkeypatch, capsys, tmp_path):
    """Run `lab try --live` on a pod and other objects. Return the pod that was sent, and the words of the output."""

    def run(spec, objects, *flags, lookup=(0, b"")):
        sent = []

        def respond(reader, request, *args, stdin=b""):
            if args[0] == "get":
                return CompletedProcess((), *lookup, b"")
            assert "--dry-run=server" in args
            sent.append(json.loads(stdin))
            return CompletedProcess((), 0, json.dumps(sent[-1] | {"status": {"qosClass": "BestEffort"}}).encode(), b"")

        monkeypatch.setattr(ClusterReader, "_require_cluster", lambda reader: None)
        monkeypatch.setattr(ClusterReader, "_run", respond)
        pod = make_object("Pod", "web", "shop") | {"spec": TEMPLATE["spec"] | spec}
        path = tmp_path / "input.json"
        path.write_text(json.dumps({"kind": "List", "items": [*objects, pod]}))
        assert main(["try", "--live", str(path), *flags]) == 0
        return sent[-1], " ".join(capsys.readouterr().out.split())

    return run


def make_object(kind, name, namespace=None):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}}


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("ServiceAccount", {"serviceAccountName": "own"}),
        ("ServiceAccount", {"serviceAccount": "own"}),
        ("PriorityClass", {"priorityClassName": "own", "priority": 5, "preemptionPolicy": "Never"}),
        ("RuntimeClass", {"runtimeClassName": "own", "overhead": {"cpu": "1"}}),
    ],
)
def test_a_reference_is_left_out_if_only_the_input_has_its_object(try_live, kind, spec):
    pod, output = try_live(spec, [make_object(kind, "own")])
    assert pod["spec"] == TEMPLATE["spec"]
    assert f"{kind} own is not installed yet" in output

    installed = try_live(spec, [make_object(kind, "own")], lookup=(0, b"own"))
    forbidden = try_live(spec, [make_object(kind, "own")], lookup=(1, b""))
    not_in_input = try_live(spec, [make_object(kind, "other")])
    for pod, output in (installed, forbidden, not_in_input):
        assert pod["spec"] == TEMPLATE["spec"] | spec
        assert "not installed" not in output


def test_an_account_of_another_namespace_does_not_count(try_live):
    pod, _ = try_live({"serviceAccountName": "own"}, [make_object("ServiceAccount", "own", "other")])
    assert pod["spec"]["serviceAccountName"] == "own"


@pytest.mark.parametrize(("flags", "namespace"), [((), "default"), (("-n", "other"), "other")])
def test_a_namespace_that_only_the_input_has_is_replaced(try_live, flags, namespace):
    pod, output = try_live({}, [make_object("Namespace", "shop")], *flags)
    assert pod["metadata"]["namespace"] == namespace
    assert ("Namespace shop is not installed yet" in output) == (not flags)


@pytest.mark.parametrize("labels", [{}, {"pod-security.kubernetes.io/enforce": "restricted"}])
def test_the_labels_of_a_namespace_are_mentioned_only_if_it_has_some(try_live, labels):
    namespace = make_object("Namespace", "shop")
    namespace["metadata"]["labels"] = labels
    _, output = try_live({}, [namespace], lookup=(0, b"shop"))
    assert ("not those in the file" in output) == bool(labels)
