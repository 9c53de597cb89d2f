"""The policies that confine real images in a kept cluster. test_real_images_with_services.py has a real API server."""

import json

import pytest

from lab.core.model import WaitTimeout
from lab.kubernetes import admission_policy
from lab.kubernetes.kubectl import Kubectl
from lab.nodes.host import Completed


class FakeServer:
    """Stores what kubectl applies or creates. If ``enforces``, it refuses every pod."""

    def __init__(self, *, enforces):
        self.objects = []
        self._enforces = enforces

    def run(self, command):
        obj = json.loads(command.stdin)
        if obj["kind"] == "Pod" and self._enforces:
            return Completed(exit_status=1, stdout="", stderr=f"hostNetwork {admission_policy.REASON}", seconds=0)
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


def test_pods_and_volumes_with_access_to_the_node_are_denied():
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
            forbidden[resource] = " ".join(validation["expression"] for validation in policy["validations"])

    assert forbidden.keys() == {"pods", "pods/ephemeralcontainers", "persistentvolumes"}
    assert "hostPath" in forbidden["persistentvolumes"]
    for field in ("hostNetwork", "hostPID", "hostIPC", "hostPath", "procMount", "capabilities", "httpGet", "tcpSocket"):
        assert field in forbidden["pods"]


def test_a_policy_that_has_no_effect_is_an_error_and_leaves_no_pod():
    server = FakeServer(enforces=False)
    with pytest.raises(WaitTimeout, match="a pod with hostNetwork is accepted"):
        enforce(server)
    assert server.list_specs("Pod") == {}
