"""Small experiments in which workloads of every kind meet the policies of several namespaces and one shortage."""

import random
from dataclasses import dataclass

from tests.e2e.generated_folders import (
    KINDS,
    POLICY_API,
    build_object,
    build_workload,
    get_name,
    get_pod_spec,
    omit_namespace,
)

ENDING = "once"
"""The name of a second container that ends after a second, and is not restarted."""
VICTIM_MIB = 350
TARGET_MIB = 2250
KUBELET = {
    "evictionHard": {"memory.available": "2400Mi"},
    "evictionSoft": {"memory.available": "2850Mi"},
    "evictionSoftGracePeriod": {"memory.available": "1h"},
    "evictionPressureTransitionPeriod": "1s",
}
"""One eviction ends the shortage. The soft threshold then keeps the node under pressure until the hog is stopped."""
LEVELS = {
    "open": {"warn": "restricted", "audit": "restricted"},
    "baseline": {"enforce": "baseline"},
    "restricted": {"enforce": "restricted", "enforce-version": "latest"},
}
INSTALLED_IN = ("baseline", None, "guarded", "restricted", "enlarged")
"""The namespace of cases.toml in each folder. Without one, every manifest names its own."""
ON_POD_CREATION = {
    "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]
}
LARGE_REQUEST = '[JSONPatch{op: "add", path: "/spec/containers/0/resources", value: {"requests": {"cpu": "3"}}}]'
RESTRICTED = {
    "runAsNonRoot": True,
    "runAsUser": 1000,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


@dataclass(frozen=True)
class StepsFolder:
    """The ``early`` workloads are created before the shortage, and the ``late`` ones while the node is tainted."""

    name: str
    namespaces: list
    objects: list
    early: list
    late: list
    victim: str
    namespace: str | None

    def get_namespace(self, obj):
        return obj["metadata"].get("namespace", self.namespace)


def build_spec(container=(), **spec):
    return {"containers": [{"name": "app", "image": "example.invalid/app:1", **dict(container)}], **spec}


def list_roles(rng, number):
    """Return the namespace and the pod of each early workload. The victim is the first."""
    small = {"resources": {"requests": {"memory": f"{rng.randint(32, 64)}Mi"}}}
    violations = [
        ("baseline", build_spec(small, hostNetwork=True)),
        ("restricted", build_spec(small)),
        ("baseline", build_spec({"ports": [{"containerPort": 80, "hostPort": 8080}]})),
        ("restricted", build_spec({"securityContext": RESTRICTED | {"capabilities": {}}})),
        ("baseline", build_spec(volumes=[{"name": "logs", "hostPath": {"path": "/var/log"}}])),
    ]
    too_large = rng.choice([{"memory": "2Gi"}, {"cpu": "3"}])
    return {
        "victim": ("baseline", build_spec()),
        "plain": ("kube-system", build_spec(small)),
        "modest": ("baseline", build_spec(small)),
        "locked": ("restricted", build_spec(small | {"securityContext": RESTRICTED})),
        "forbidden": violations[number % len(violations)],
        "large": (rng.choice(["open", "baseline"]), build_spec({"resources": {"requests": too_large}})),
    }


def refer_to_objects(rng, workload):
    """Return a ServiceAccount, a ConfigMap and a Secret in a workload's namespace, without which its pod cannot run."""
    name = f"for-{get_name(workload)}"
    namespace = workload["metadata"]["namespace"]
    spec = get_pod_spec(workload)
    app = spec["containers"][0]
    spec["serviceAccountName"] = name
    variables, volume = rng.choice(
        [
            ({"configMapRef": {"name": name}}, {"secret": {"secretName": name}}),
            ({"secretRef": {"name": name}}, {"configMap": {"name": name}}),
        ]
    )
    app["envFrom"] = [variables]
    app["volumeMounts"] = [{"name": "settings", "mountPath": "/settings"}]
    spec["volumes"] = [{"name": "settings", **volume}]
    return [build_object("v1", kind, name, namespace) for kind in ("ServiceAccount", "ConfigMap", "Secret")]


def add_ending_container(workload):
    """Only a Pod or a Job can have a container that is never restarted."""
    if KINDS[workload["kind"]] == "apps/v1":
        return
    spec = get_pod_spec(workload)
    spec["restartPolicy"] = "Never"
    shared = {key: value for key, value in spec["containers"][0].items() if key in ("image", "securityContext")}
    spec["containers"].append({"name": ENDING, **shared})


def select_namespaces(rng, name, tier):
    """Return one of the ways in which a binding can select the namespace of a tier, and no other."""
    selectors = [
        {"matchLabels": {"tier": f"{name}-{tier}"}},
        {"matchExpressions": [{"key": "tier", "operator": "In", "values": [f"{name}-{tier}"]}]},
        {"matchLabels": {"kubernetes.io/metadata.name": f"{name}-{tier}"}},
    ]
    return {"policyName": f"{name}-{tier}", "matchResources": {"namespaceSelector": rng.choice(selectors)}}


def build_tiers(rng, name):
    """Return the Namespaces, policies and workloads of two tiers. One demands limits, and one adds a large request."""
    demand = {"validations": [{"expression": "object.spec.containers.all(c, has(c.resources.limits))"}]}
    mutation = {"patchType": "JSONPatch", "jsonPatch": {"expression": LARGE_REQUEST}}
    enlarge = {"reinvocationPolicy": "Never", "mutations": [mutation]}
    namespaces = []
    policies = []
    for tier, kind, rules, actions in (
        ("guarded", "ValidatingAdmissionPolicy", demand, {"validationActions": ["Deny"]}),
        ("enlarged", "MutatingAdmissionPolicy", enlarge, {}),
    ):
        namespace = build_object("v1", "Namespace", f"{name}-{tier}")
        namespace["metadata"]["labels"] = {"tier": f"{name}-{tier}"}
        namespaces.append(namespace)
        spec = {"matchConstraints": ON_POD_CREATION, **rules}
        binding = select_namespaces(rng, name, tier) | actions
        policies.append(build_object(POLICY_API, kind, f"{name}-{tier}", spec=spec))
        policies.append(build_object(POLICY_API, f"{kind}Binding", f"{name}-{tier}", spec=binding))
    limited = {"resources": {"limits": {"memory": "32Mi"}}}
    roles = [("unlimited", "guarded", {}), ("limited", "guarded", limited), ("grown", "enlarged", {})]
    workloads = [
        build_workload(rng.choice(["Pod", "Deployment", "Job"]), f"{name}-{role}", f"{name}-{tier}", build_spec(app))
        for role, tier, app in roles
    ]
    return namespaces, policies, workloads


def build_folder(rng, number):
    name = f"s{number:02}"
    namespaces = []
    for suffix, modes in LEVELS.items():
        namespace = build_object("v1", "Namespace", f"{name}-{suffix}")
        namespace["metadata"]["labels"] = {f"pod-security.kubernetes.io/{mode}": value for mode, value in modes.items()}
        namespaces.append(namespace)
    # The controller would replace an evicted DaemonSet's pod on the same node, which causes a second shortage.
    others = [kind for kind in KINDS if kind != "DaemonSet"]
    victim_kind = others[number % len(others)]
    kinds = [victim_kind, *rng.sample([kind for kind in KINDS if kind != victim_kind], len(KINDS) - 1)]
    early = [
        build_workload(kind, f"{name}-{role}", f"{name}-{suffix}" if suffix in LEVELS else suffix, spec)
        for kind, (role, (suffix, spec)) in zip(kinds, list_roles(rng, number).items(), strict=True)
    ]
    victim, plain, modest, locked, *_ = early
    objects = refer_to_objects(rng, victim) + refer_to_objects(rng, plain)
    for workload in (victim, plain, modest, locked):
        add_ending_container(workload)
    late = [
        build_workload("DaemonSet", f"{name}-agent", f"{name}-baseline", build_spec()),
        build_workload(rng.choice(others), f"{name}-newcomer", f"{name}-open", build_spec()),
    ]
    tiers, policies, selected = build_tiers(rng, name)
    early += selected
    suffix = INSTALLED_IN[number % len(INSTALLED_IN)]
    installed_in = f"{name}-{suffix}" if suffix else None
    if installed_in:
        # One workload and some objects still name it, as in a chart that is only partly templated.
        omit_namespace([obj for obj in early + late if obj is not modest] + objects[::2], installed_in)
    return StepsFolder(name, namespaces + tiers, objects + policies, early, late, get_name(victim), installed_in)


def generate(seed, count):
    rng = random.Random(seed)
    return [build_folder(rng, number) for number in range(count)]
