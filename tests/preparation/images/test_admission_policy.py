"""The policies that confine real images in a kept cluster. test_real_images_with_services.py has a real API server."""

import json
import re

import pytest

from lab.core.model import WaitTimeout
from lab.kubernetes.client.kubectl import Kubectl
from lab.nodes.host import Completed
from lab.preparation.images import admission_policy


class FakeServer:
    """Stores what kubectl applies or creates. If ``enforces``, the policies refuse every PersistentVolume.

    Like a LimitRange or quota of the input, it refuses every object in a namespace before a policy sees it.
    """

    def __init__(self, *, enforces):
        self.objects = []
        self._enforces = enforces

    def run(self, command):
        obj = json.loads(command.stdin)
        if obj["kind"] == "Pod" or "namespace" in obj["metadata"]:
            return Completed(exit_status=1, stdout="", stderr="maximum memory usage per Pod is 1Gi", seconds=0)
        if obj["kind"] == "PersistentVolume" and self._enforces:
            return Completed(exit_status=1, stdout="", stderr=f"hostPath {admission_policy.REASON}", seconds=0)
        if "--dry-run=server" not in command.argv:
            self.objects.append(obj)
        return Completed(exit_status=0, stdout="", stderr="", seconds=0)

    def list_specs(self, kind):
        return {obj["metadata"]["name"]: obj["spec"] for obj in self.objects if obj["kind"] == kind}


@pytest.fixture(autouse=True)
def no_wait(monkeypatch):
    monkeypatch.setattr(admission_policy, "ENFORCED_S", 0)


def enforce(server):
    admission_policy.enforce(Kubectl(host=server, argv=("kubectl",), kubeconfig="unused"))


def list_expressions():
    """Return the expressions that deny a request, by resource."""
    server = FakeServer(enforces=True)
    enforce(server)

    policies = server.list_specs("ValidatingAdmissionPolicy")
    forbidden = {}
    for binding in server.list_specs("ValidatingAdmissionPolicyBinding").values():
        policy = policies[binding["policyName"]]
        assert binding["validationActions"] == ["Deny"]
        assert policy["failurePolicy"] == "Fail"
        (rule,) = policy["matchConstraints"]["resourceRules"]
        assert rule["operations"] == ["CREATE", "UPDATE"]
        for resource in rule["resources"]:
            forbidden[resource] = [validation["expression"] for validation in policy["validations"]]
    return forbidden


@pytest.mark.parametrize(
    ("resource", "field"),
    [
        *(("pods", field) for field in ("hostNetwork", "hostPID", "hostIPC", "hostPath")),
        ("persistentvolumes", "hostPath"),
        ("validatingwebhookconfigurations", "url"),
        ("mutatingwebhookconfigurations", "url"),
        ("customresourcedefinitions", "url"),
        ("endpoints", "addresses"),
        ("endpointslices", "addresses"),
    ],
)
def test_fields_that_undo_the_isolation_are_checked(resource, field):
    assert any(field in expression for expression in list_expressions()[resource])


@pytest.mark.parametrize("resource", ["pods", "pods/ephemeralcontainers"])
@pytest.mark.parametrize("field", ["procMount", "capabilities", "httpGet", "tcpSocket"])
def test_every_kind_of_container_is_checked(resource, field):
    (expression,) = [expression for expression in list_expressions()[resource] if field in expression]
    checked = re.findall(r"object\.spec\.\?(\w+)", expression)
    assert sorted(checked) == ["containers", "ephemeralContainers", "initContainers"]


def test_the_policy_that_is_probed_is_created_last():
    assert list(list_expressions())[-1] == "persistentvolumes"


def test_a_policy_that_has_no_effect_is_an_error_and_leaves_no_volume():
    server = FakeServer(enforces=False)
    with pytest.raises(WaitTimeout, match="PersistentVolume is accepted"):
        enforce(server)
    assert server.list_specs("PersistentVolume") == {}
