"""The objects of `lab try` on real API servers. Plain kubectl is the oracle."""

import base64
import json
from dataclasses import replace
from http.server import BaseHTTPRequestHandler

import pytest
import yaml

from lab.cli.main import main
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, Cell
from lab.kubernetes import api_server
from lab.kubernetes.releases import Releases
from lab.nodes.host import Deadline, wait_until
from lab.stages.common.admission import list_reasons, list_warnings
from lab.tools.tryout.objects.preparing import build_request
from lab.tools.tryout.objects.submitting import Submission, submit
from tests.conftest import NEWEST, ROOT, require_version
from tests.helpers.servers import serve
from tests.tools.tryout.objects.samples import DEFINITION, GAUGES, write_object

POD = {"containers": [{"name": "app", "image": "app"}]}
TEMPLATE = {"metadata": {"labels": {"app": "web"}}, "spec": POD}
MIXED = [
    *yaml.safe_load_all(GAUGES),
    *yaml.safe_load_all((ROOT / "examples/network.yaml").read_text()),
    {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "safe", "labels": {"pod-security.kubernetes.io/warn": "restricted"}}},
    {"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"name": "root", "namespace": "safe"}, "template": TEMPLATE},
    {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "test"}, "spec": POD | {"serviceAccountName": "tester", "priorityClassName": "high"}},
    {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "typo"}, "date": {}},
    {"apiVersion": "policy/v1beta1", "kind": "PodDisruptionBudget", "metadata": {"name": "removed"}},
    {"apiVersion": "extensions/v1beta1", "kind": "Ingress", "metadata": {"name": "older"}},
    {"apiVersion": "example.com/v3", "kind": "Gauge", "metadata": {"name": "future"}},
    {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "view"}},
]  # fmt: skip


@pytest.fixture(scope="module")
def kubectl(cache, artifacts):
    releases = Releases(cache=cache, artifacts=artifacts, progress=print)
    with api_server.start(cache, releases, Cell(distro="upstream", version=NEWEST)) as server:
        server.wait_ready()
        yield server.kubectl


def judge(kubectl, *objects):
    submissions = []
    for number, obj in enumerate(objects):
        submissions.append(Submission(str(number), build_request(obj), obj["metadata"].get("namespace", "default")))
    return [json.loads(line) for line in submit(kubectl, submissions).splitlines()]


@pytest.mark.parametrize("has_client", [True, False], ids=["own client", "through kubectl"])
def test_acceptance_and_warnings_are_those_of_kubectl(kubectl, has_client):
    records = judge(kubectl if has_client else replace(kubectl, api=None), *MIXED)

    assert {record["result"] for record in records} == {"judged"}
    rejected = [obj["metadata"]["name"] for obj, record in zip(MIXED, records, strict=True) if record["exit_status"]]
    assert rejected == ["large", "from-office", "typo", "removed", "older", "future"]
    assert sum(bool(list_warnings(record["stderr"])) for record in records) == 2
    for obj, record in zip(MIXED, records, strict=True):
        oracle = kubectl.call(
            "apply", "--server-side", "--dry-run=server", "-f", "-", stdin=json.dumps(obj), check=False
        )
        assert (oracle.exit_status, list_warnings(oracle.stderr)) == (
            record["exit_status"],
            list_warnings(record["stderr"]),
        )


def test_a_custom_resource_without_its_definition_is_not_judged(kubectl):
    monitor = yaml.safe_load(write_object("ServiceMonitor", "web", "monitoring.coreos.com/v1"))
    route = yaml.safe_load(write_object("HTTPRoute", "web", "gateway.networking.k8s.io/v1"))
    assert [record["result"] for record in judge(kubectl, monitor, route)] == ["undefined"] * 2


def test_an_object_of_a_namespace_that_cannot_exist_gets_no_verdict(kubectl):
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "${NAMESPACE}"}}
    assert [record["result"] for record in judge(kubectl, settings)] == ["failed"]


def test_a_lasting_error_of_an_admission_plugin_is_a_rejection(kubectl):
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": POD | {"runtimeClassName": ""}}
    (record,) = judge(kubectl, pod)
    assert (record["result"], record["status"], record["exit_status"]) == ("judged", 500, 1)


def test_no_address_of_the_input_is_called(kubectl):
    with serve(BaseHTTPRequestHandler) as webhook:
        client = {"url": webhook.url}
        definition = yaml.safe_load(DEFINITION.replace("example.com", "example.org"))
        definition["spec"]["conversion"] = {
            "strategy": "Webhook",
            "webhook": {"clientConfig": client, "conversionReviewVersions": ["v1"]},
        }
        rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*"]}
        hook = {
            "name": "a.example.org",
            "clientConfig": client,
            "rules": [rule],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }
        configuration = yaml.safe_load(
            write_object("ValidatingWebhookConfiguration", "all", "admissionregistration.k8s.io/v1")
        )
        gauge = yaml.safe_load(write_object("Gauge", "converted", "example.org/v2"))
        records = judge(kubectl, definition, configuration | {"webhooks": [hook]}, gauge)

    assert [record["status"] for record in records] == [201] * 3
    assert webhook.connections == 0
    assert kubectl.get("validatingwebhookconfigurations")["items"] == []


def test_an_export_of_another_cluster_is_accepted(kubectl):
    job = {"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": {"spec": POD | {"restartPolicy": "Never"}}}}
    service = {"apiVersion": "v1", "kind": "Service", "spec": {"type": "NodePort", "ports": [{"port": 80}]}}
    kubectl.apply(write_object("Namespace", "live"))
    for obj in (job, service):
        kubectl.apply(json.dumps(obj | {"metadata": {"name": "web", "namespace": "live"}}))
    job, service = kubectl.get("jobs,services", "-n", "live")["items"]
    service["spec"] |= {
        "clusterIP": "172.20.3.4",
        "clusterIPs": ["172.20.3.4", "fd00::4"],
        "ipFamilies": ["IPv4", "IPv6"],
    }
    service["spec"] |= {"ipFamilyPolicy": "RequireDualStack", "ports": [{"port": 80, "nodePort": 8080}]}
    for obj in (job, service):
        obj["metadata"]["namespace"] = "copy"
    malformed = service | {"spec": {"clusterIP": "172.020.3.4", "ports": [{"port": 80}]}}

    first, second, third = judge(kubectl, job, service, malformed)
    assert [record["status"] for record in (first, second, third)] == [201, 201, 422]
    assert "clusterIP" not in second["stdout"]
    assert "nodePort" not in second["stdout"]


def test_a_refusal_by_a_policy_is_a_verdict_with_both_clients(kubectl):
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["limitranges"]}
    specs = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": "false"}],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": "none", "validationActions": ["Deny"]},
    }
    for kind, spec in specs.items():
        kubectl.apply(write_object(kind, "none", "admissionregistration.k8s.io/v1", f"spec: {json.dumps(spec)}"))
    limits = yaml.safe_load(write_object("LimitRange", "small"))

    def post(client):
        return client.post("/api/v1/namespaces/default/limitranges?dryRun=All", limits).require_verdict()

    wait_until("the policy", lambda: (post(kubectl).is_rejection, ""), Deadline.after(120))
    own, through_kubectl = (list_reasons(post(client).stderr) for client in (kubectl, replace(kubectl, api=None)))
    assert own == through_kubectl
    assert own[0].startswith("ValidatingAdmissionPolicy 'none'")


def test_the_gate_fails_for_a_folder_without_pods_and_keeps_secrets(cache, artifacts, tmp_path, monkeypatch, capfd):
    require_version("v1.35.12")
    monkeypatch.setenv("LAB_CACHE", str(cache))
    password = "correct-horse-battery"
    encoded = base64.b64encode(password.encode()).decode()
    secrets = [
        write_object("Secret", "plain", rest=f"stringData: {{password: {password}}}"),
        write_object("Secret", "wrong", rest=f"type: kubernetes.io/tls\ndata: {{tls.crt: {encoded}}}"),
        write_object("Secret", "unencoded", rest=f"data: {{password: {password}}}"),
    ]
    (tmp_path / "secrets.yaml").write_text("---\n".join(secrets))
    results = tmp_path / "results"
    command = [
        "try",
        str(tmp_path / "secrets.yaml"),
        str(ROOT / "examples/network.yaml"),
        f"--versions=v1.35.12,{NEWEST}",
    ]

    assert main([*command, "--strict", "--json", f"--results={results}"]) == EXIT_FALSIFIED
    output = capfd.readouterr()
    entries = json.loads(output.out)["entries"]
    assert [(entry["effect"], entry["changes"][0]["field_line"]) for entry in entries] == [
        ("rejected", 11),
        ("warned", 20),
    ]
    assert "booting" not in output.err
    stored = [path.read_text() for path in results.rglob("*.jsonl")]
    assert len(stored) == 2
    assert not [text for text in (*output, *stored) if password in text or encoded in text]


@pytest.mark.exhaustive
def test_without_strict_a_rejection_is_an_answer(cache, artifacts, monkeypatch):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    assert main(["try", str(ROOT / "examples/network.yaml"), f"--versions={NEWEST}"]) == EXIT_OK
