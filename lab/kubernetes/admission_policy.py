"""Makes the API server refuse what :mod:`lab.experiment.isolation` refuses in the input, for a kept cluster.

Pod Security admission does not fit: its Baseline level also refuses harmless fields, and a namespace label lifts it.
"""

from __future__ import annotations

import json

from lab.core.model import JSON
from lab.experiment import NAMESPACE
from lab.experiment.isolation import CAPABILITIES
from lab.kubernetes.contract import SANDBOX_IMAGE
from lab.kubernetes.kubectl import Kubectl
from lab.nodes.host import Deadline, wait_until

API_VERSION = "admissionregistration.k8s.io/v1"
REASON = "would give a real image access to the node; remove it, or keep a cluster without --real-images"
ENFORCED_S = 60.0

_PREFIXED_CAPABILITIES = [f"CAP_{name}" for name in CAPABILITIES]
_ALLOWED = json.dumps(sorted([*CAPABILITIES, *_PREFIXED_CAPABILITIES]))
_HANDLERS = ("startupProbe", "livenessProbe", "readinessProbe", "lifecycle.?postStart", "lifecycle.?preStop")
_CONTAINER_LISTS = ("containers", "initContainers", "ephemeralContainers")


def _for_all_containers(condition: str) -> str:
    return " && ".join(f"object.spec.?{key}.orValue([]).all(c, {condition})" for key in _CONTAINER_LISTS)


def _has_no_host(action: str) -> str:
    return " && ".join(f"c.?{handler}.?{action}.?host.orValue('') == ''" for handler in _HANDLERS)


POD_RULES = {
    "hostNetwork": "!object.spec.?hostNetwork.orValue(false)",
    "hostPID": "!object.spec.?hostPID.orValue(false)",
    "hostIPC": "!object.spec.?hostIPC.orValue(false)",
    "a hostPath volume": "object.spec.?volumes.orValue([]).all(volume, !has(volume.hostPath))",
    "procMount: Unmasked": _for_all_containers("c.?securityContext.?procMount.orValue('') != 'Unmasked'"),
    "an added capability": _for_all_containers(
        f"c.?securityContext.?capabilities.?add.orValue([]).all(name, name.upperAscii() in {_ALLOWED})"
    ),
    "httpGet.host in a probe or hook": _for_all_containers(_has_no_host("httpGet")),
    "tcpSocket.host in a probe or hook": _for_all_containers(_has_no_host("tcpSocket")),
}
"""The CEL expression that must hold, by what it forbids. The API server itself refuses privileged containers."""
VOLUME_RULES = {"a hostPath or local PersistentVolume": "!has(object.spec.hostPath) && !has(object.spec.local)"}


def enforce(kubectl: Kubectl) -> None:
    """Create the policies and wait until they take effect, which the API does not report."""
    # The API server compiles all policies together, so those before the last one are in effect if it is.
    objects = [
        *_build_policy("lab-isolation-volumes", ["persistentvolumes"], VOLUME_RULES),
        *_build_policy("lab-isolation-pods", ["pods", "pods/ephemeralcontainers"], POD_RULES),
    ]
    for obj in objects:
        kubectl.apply(json.dumps(obj))
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"generateName": "check-", "namespace": NAMESPACE},
        "spec": {"hostNetwork": True, "containers": [{"name": "check", "image": SANDBOX_IMAGE}]},
    }

    def probe() -> tuple[bool, str]:
        result = kubectl.create(json.dumps(pod), dry_run=True, check=False)
        is_enforced = REASON in result.stderr
        return is_enforced, result.stderr or "a pod with hostNetwork is accepted"

    wait_until("the admission policy to take effect", probe, Deadline.after(ENFORCED_S), interval_s=0.3)


def _build_policy(name: str, resources: list[str], rules: dict[str, str]) -> list[JSON]:
    match = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE", "UPDATE"],
        "resources": resources,
    }
    validations = []
    for subject, expression in rules.items():
        validations.append({"expression": expression, "message": f"{subject} {REASON}", "reason": "Forbidden"})
    policy = {
        "failurePolicy": "Fail",
        "matchConstraints": {"resourceRules": [match]},
        "validations": validations,
    }
    binding = {"policyName": name, "validationActions": ["Deny"]}
    header = {"apiVersion": API_VERSION, "metadata": {"name": name}}
    return [
        {**header, "kind": "ValidatingAdmissionPolicy", "spec": policy},
        {**header, "kind": "ValidatingAdmissionPolicyBinding", "spec": binding},
    ]
