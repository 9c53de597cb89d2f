"""Makes the API server of a kept cluster refuse objects that would undo the isolation of real images.

Those are the pods that isolation.py refuses in the input, and objects that make the API server or
the node connect to an address of their choice: neither is behind the pods' firewall. An ExternalName Service needs no
rule, because the API server reaches Services through its tunnel, which refuses other destinations.

Pod Security admission does not fit: its Baseline level also refuses harmless fields, and a namespace label lifts it.
"""

import json
from dataclasses import dataclass

from lab.core.model import JSON
from lab.experiment.isolation import CAPABILITIES
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.upstream.pod_network import SUBNET
from lab.nodes.host import Deadline, wait_until
from lab.nodes.local.network import NODE_ADDRESS

API_VERSION = "admissionregistration.k8s.io/v1"
REFUSAL_ADVICE = "remove it, or keep a cluster without --real-images"
REASON = f"would give a real image access to the node; {REFUSAL_ADVICE}"
NETWORK_REASON = f"would allow connections from the isolated cluster to your machine or network; {REFUSAL_ADVICE}"
ENFORCED_S = 60.0

_PREFIXED_CAPABILITIES = [f"CAP_{name}" for name in CAPABILITIES]
_ALLOWED = json.dumps(sorted([*CAPABILITIES, *_PREFIXED_CAPABILITIES]))
_HANDLERS = ("startupProbe", "livenessProbe", "readinessProbe", "lifecycle.?postStart", "lifecycle.?preStop")
_CONTAINER_LISTS = ("containers", "initContainers", "ephemeralContainers")
_LOCAL_VOLUMES = (
    "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "hostPath", "image", "persistentVolumeClaim",
    "projected", "secret",
)  # fmt: skip
"""The kubelet mounts the other types, such as nfs and iscsi, from a server that the volume names."""
_POD_ADDRESS_PREFIX = SUBNET.removesuffix("0/24")
_IS_API_SERVER = "request.userInfo.username == 'system:apiserver'"
"""It publishes its own address, on this machine, as the endpoint of the Service ``kubernetes``."""


@dataclass(frozen=True, slots=True)
class PolicyRule:
    """What is forbidden, the CEL expression that must hold instead, and why."""

    subject: str
    expression: str
    reason: str = REASON


@dataclass(frozen=True, slots=True)
class Policy:
    """The rules for some resources of an API group."""

    name: str
    group: str
    resources: tuple[str, ...]
    rules: tuple[PolicyRule, ...]


def _for_all_containers(condition: str) -> str:
    return " && ".join(f"object.spec.?{key}.orValue([]).all(c, {condition})" for key in _CONTAINER_LISTS)


def _has_no_host(action: str) -> str:
    return " && ".join(f"c.?{handler}.?{action}.?host.orValue('') == ''" for handler in _HANDLERS)


def _has_any(owner: str, keys: tuple[str, ...]) -> str:
    return " || ".join(f"has({owner}.{key})" for key in keys)


def _is_in_cluster(address: str) -> str:
    return f"{address}.startsWith('{_POD_ADDRESS_PREFIX}') || {address} == '{NODE_ADDRESS}'"


def _build_endpoint_rule(expression: str) -> PolicyRule:
    """The API server calls a webhook or an APIService from the node, where kube-proxy forwards to any endpoint."""
    return PolicyRule(
        "an endpoint that is neither a pod nor the node", f"{_IS_API_SERVER} || {expression}", NETWORK_REASON
    )


# The API server itself refuses privileged containers.
_POD_RULES = (
    PolicyRule("hostNetwork", "!object.spec.?hostNetwork.orValue(false)"),
    PolicyRule("hostPID", "!object.spec.?hostPID.orValue(false)"),
    PolicyRule("hostIPC", "!object.spec.?hostIPC.orValue(false)"),
    PolicyRule("a hostPath volume", "object.spec.?volumes.orValue([]).all(volume, !has(volume.hostPath))"),
    PolicyRule("procMount: Unmasked", _for_all_containers("c.?securityContext.?procMount.orValue('') != 'Unmasked'")),
    PolicyRule(
        "an added capability",
        _for_all_containers(
            f"c.?securityContext.?capabilities.?add.orValue([]).all(name, name.upperAscii() in {_ALLOWED})"
        ),
    ),
    PolicyRule("httpGet.host in a probe or hook", _for_all_containers(_has_no_host("httpGet"))),
    PolicyRule("tcpSocket.host in a probe or hook", _for_all_containers(_has_no_host("tcpSocket"))),
    PolicyRule(
        "a network volume, such as nfs or iscsi,",
        f"object.spec.?volumes.orValue([]).all(volume, {_has_any('volume', _LOCAL_VOLUMES)})",
        NETWORK_REASON,
    ),
)
_WEBHOOK_RULE = PolicyRule(
    "a webhook with a url instead of a service",
    "object.?webhooks.orValue([]).all(webhook, !has(webhook.clientConfig.url))",
    NETWORK_REASON,
)
_CONVERSION_RULE = PolicyRule(
    "a conversion webhook with a url instead of a service",
    "!object.spec.?conversion.?webhook.?clientConfig.?url.hasValue()",
    NETWORK_REASON,
)
_ENDPOINTS_RULE = _build_endpoint_rule(
    f"object.?subsets.orValue([]).all(subset, subset.?addresses.orValue([]).all(a, {_is_in_cluster('a.ip')}))"
)
# The endpoints of an empty slice are null.
_SLICE_RULE = _build_endpoint_rule(
    "!has(object.endpoints) || object.endpoints == null || "
    f"object.endpoints.all(endpoint, endpoint.addresses.all(a, {_is_in_cluster('a')}))"
)
_VOLUME_RULES = (
    PolicyRule("a hostPath or local PersistentVolume", "!has(object.spec.hostPath) && !has(object.spec.local)"),
    PolicyRule(
        "a PersistentVolume on the network, such as nfs or iscsi,",
        _has_any("object.spec", ("csi", "hostPath", "local")),
        NETWORK_REASON,
    ),
)
_WEBHOOK_RESOURCES = ("validatingwebhookconfigurations", "mutatingwebhookconfigurations")

POLICIES = (
    Policy("pods", "", ("pods", "pods/ephemeralcontainers"), _POD_RULES),
    Policy("webhooks", "admissionregistration.k8s.io", _WEBHOOK_RESOURCES, (_WEBHOOK_RULE,)),
    Policy("conversions", "apiextensions.k8s.io", ("customresourcedefinitions",), (_CONVERSION_RULE,)),
    Policy("endpoints", "", ("endpoints",), (_ENDPOINTS_RULE,)),
    Policy("endpointslices", "discovery.k8s.io", ("endpointslices",), (_SLICE_RULE,)),
    Policy("volumes", "", ("persistentvolumes",), _VOLUME_RULES),
)
_PROBE = {
    "apiVersion": "v1",
    "kind": "PersistentVolume",
    "metadata": {"generateName": "check-"},
    "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/"}},
}
"""What the last policy refuses. It has no namespace, so no LimitRange, quota or Pod Security label refuses it first."""


def enforce(kubectl: Kubectl) -> None:
    """Create the policies and wait until they take effect, which the API does not report."""
    # The API server compiles all policies together, so those before the last one are in effect if it is.
    for policy in POLICIES:
        for obj in _build_objects(policy):
            kubectl.apply(json.dumps(obj))

    def probe() -> tuple[bool, str]:
        result = kubectl.create(json.dumps(_PROBE), dry_run=True, check=False)
        is_enforced = REASON in result.stderr
        return is_enforced, result.stderr or "a hostPath PersistentVolume is accepted"

    wait_until("the admission policy to take effect", probe, Deadline.after(ENFORCED_S), interval_s=0.3)


def _build_objects(policy: Policy) -> list[JSON]:
    name = f"lab-isolation-{policy.name}"
    match = {
        "apiGroups": [policy.group],
        "apiVersions": ["v1"],
        "operations": ["CREATE", "UPDATE"],
        "resources": policy.resources,
    }
    validations = []
    for rule in policy.rules:
        message = f"{rule.subject} {rule.reason}"
        validations.append({"expression": rule.expression, "message": message, "reason": "Forbidden"})
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {"resourceRules": [match]},
        "validations": validations,
    }
    binding = {"policyName": name, "validationActions": ["Deny"]}
    header = {"apiVersion": API_VERSION, "metadata": {"name": name}}
    return [
        {**header, "kind": "ValidatingAdmissionPolicy", "spec": spec},
        {**header, "kind": "ValidatingAdmissionPolicyBinding", "spec": binding},
    ]
