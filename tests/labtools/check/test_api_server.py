"""Objects on real API servers. Plain kubectl is the oracle."""

import base64
import json
from dataclasses import replace
from http.server import BaseHTTPRequestHandler

import pytest
import yaml

from lab.cli.main import main
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, Cell, CommandError
from lab.kubernetes.binaries.releases import Releases
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.client.replies import Reply
from lab.kubernetes.client.responses import list_reasons, list_warnings
from lab.kubernetes.upstream import api_server
from lab.nodes.host import Deadline, wait_until
from labtools.check import installing
from labtools.check.discovery import Discovery
from labtools.check.planning import plan_questions
from labtools.check.server_answers import RequestOutcome
from labtools.check.submitting import submit
from tests.conftest import NEWEST, ROOT, require_version
from tests.helpers.servers import serve
from tests.labtools.check.samples import DEFINITION, GAUGES, write_object
from tests.labtools.manifests import keep_input

POD = {"containers": [{"name": "app", "image": "app"}]}
TEMPLATE = {"metadata": {"labels": {"app": "web"}}, "spec": POD}
MIXED = [
    *yaml.safe_load_all(GAUGES),
    *yaml.safe_load_all((ROOT / "examples/network.yaml").read_text()),
    {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": "safe", "labels": {"pod-security.kubernetes.io/warn": "restricted"}},
    },
    {
        "apiVersion": "v1",
        "kind": "PodTemplate",
        "metadata": {"name": "root", "namespace": "safe"},
        "template": TEMPLATE,
    },
    {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "test"},
        "spec": POD | {"serviceAccountName": "tester", "priorityClassName": "high"},
    },
    {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "typo"}, "date": {}},
    {"apiVersion": "policy/v1beta1", "kind": "PodDisruptionBudget", "metadata": {"name": "removed"}},
    {"apiVersion": "extensions/v1beta1", "kind": "Ingress", "metadata": {"name": "older"}},
    {"apiVersion": "example.com/v3", "kind": "Gauge", "metadata": {"name": "future"}},
    {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "view"}},
]


@pytest.fixture(scope="module")
def kubectl(cache, artifacts):
    releases = Releases(cache=cache, artifacts=artifacts, progress=print)
    with api_server.start(cache, releases, Cell(distro="upstream", version=NEWEST)) as server:
        server.wait_ready()
        yield server.kubectl


@pytest.fixture
def judge(kubectl, tmp_path):
    """Return a function that returns the answer to each object."""

    def run(*objects, client=kubectl):
        (tmp_path / "objects.json").write_text("\n".join(map(json.dumps, objects)))
        source = keep_input(tmp_path)
        answers = submit(client, Discovery.read(kubectl), plan_questions(source).submissions)
        return [answers[part.key] for part in source.parts]

    return run


def test_acceptance_and_warnings_are_those_of_kubectl(kubectl, judge):
    answers = judge(*MIXED)

    rejected = [obj["metadata"]["name"] for obj, answer in zip(MIXED, answers, strict=True) if answer.causes]
    assert rejected == ["large", "from-office", "typo", "removed", "older", "future"]
    assert sum(bool(answer.warnings) for answer in answers) == 2
    # kubectl needs what the lab has created in namespaces of its own.
    kubectl.apply(json.dumps(next(obj for obj in MIXED if obj["kind"] == "Namespace")))
    kubectl.apply(write_object("Namespace", "plant"))
    kubectl.apply(write_object("ServiceAccount", "tester"))
    for obj, answer in zip(MIXED, answers, strict=True):
        oracle = kubectl.call(
            "apply", "--server-side", "--dry-run=server", "-f", "-", stdin=json.dumps(obj), check=False
        )
        assert (bool(oracle.exit_status), tuple(list_warnings(oracle.stderr))) == (bool(answer.causes), answer.warnings)


@pytest.mark.exhaustive
def test_the_route_through_kubectl_gives_the_same_causes(kubectl, judge):
    direct, through_kubectl = (judge(*MIXED, client=client) for client in (kubectl, replace(kubectl, api=None)))
    assert [(answer.causes, answer.warnings) for answer in through_kubectl] == [
        (answer.causes, answer.warnings) for answer in direct
    ]


def test_what_is_listed_before_it_is_served_is_awaited(kubectl, judge, monkeypatch):
    """On a busy machine, a new API version answers with 404 for a moment."""
    late = {"/apis/policy/v1": 2, "late.example": 2}
    raw = Kubectl.raw
    send = Kubectl.submit

    def is_late(path):
        name = next((name for name in late if name in path and "customresource" not in path), "")
        if late.get(name):
            late[name] -= 1
            return True
        return False

    def get_late(self, path):
        if is_late(path):
            raise CommandError("404 404 page not found")
        return raw(self, path)

    monkeypatch.setattr(Kubectl, "raw", get_late)
    monkeypatch.setattr(
        Kubectl, "submit", lambda self, path, obj: Reply(status=404) if is_late(path) else send(self, path, obj)
    )
    small, _, definition = yaml.safe_load_all(GAUGES.replace("example.com", "late.example"))
    assert [answer.status for answer in judge(small, definition)] == [201, 201]
    assert set(late.values()) == {0}


def test_a_custom_resource_without_its_definition_is_not_judged(judge):
    monitor = yaml.safe_load(write_object("ServiceMonitor", "web", "monitoring.coreos.com/v1"))
    route = yaml.safe_load(write_object("HTTPRoute", "web", "gateway.networking.k8s.io/v1"))
    assert [answer.outcome for answer in judge(monitor, route)] == [RequestOutcome.UNDEFINED] * 2


def test_a_namespace_that_cannot_exist_is_a_cause(judge):
    [answer] = judge({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "${NAMESPACE}"}})
    assert [cause.field for cause in answer.causes] == ["metadata.namespace"]


def test_a_lasting_error_of_an_admission_plugin_is_a_rejection(judge):
    [answer] = judge(
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": POD | {"runtimeClassName": ""}}
    )
    assert (answer.outcome, answer.status, len(answer.causes)) == (RequestOutcome.NOT_VALIDATED, 500, 1)


def test_no_address_of_the_input_is_called(kubectl, judge):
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
        answers = judge(definition, configuration | {"webhooks": [hook]}, gauge)

    assert [answer.status for answer in answers] == [201] * 3
    assert webhook.connections == 0
    assert kubectl.get("validatingwebhookconfigurations")["items"] == []


def test_an_export_of_another_cluster_is_accepted(kubectl, judge):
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

    first, second, third = judge(job, service, malformed)
    assert [answer.status for answer in (first, second, third)] == [201, 201, 422]
    assert "clusterIP" not in str(second.stored)
    assert "nodePort" not in str(second.stored)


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
    direct, through_kubectl = (list_reasons(post(client).stderr) for client in (kubectl, replace(kubectl, api=None)))
    assert direct == through_kubectl
    assert direct[0].startswith("ValidatingAdmissionPolicy 'none'")


def test_all_that_was_created_can_be_removed(kubectl, judge):
    judge(*MIXED)
    installing.remove_all(kubectl)

    def probe():
        left = kubectl.get("customresourcedefinitions,priorityclasses")["items"]
        names = [item["metadata"]["name"] for item in left]
        return all(name.startswith("system-") for name in names), str(names)

    wait_until("the deletion", probe, Deadline.after(120))
    namespaces = [item for item in kubectl.get("namespaces")["items"] if item["metadata"]["name"].startswith("lab-")]
    assert {item["status"]["phase"] for item in namespaces} == {"Terminating"}


@pytest.mark.exhaustive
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
