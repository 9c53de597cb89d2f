"""Small experiments with workloads and the policies of up to three namespaces.

The layouts, the policies and the manifests that name no namespace take turns, so that every seed has all of them.
The seed chooses the rest.
"""

import itertools
import random
from dataclasses import dataclass

KINDS = {
    "Pod": "v1",
    "Deployment": "apps/v1",
    "StatefulSet": "apps/v1",
    "DaemonSet": "apps/v1",
    "Job": "batch/v1",
    "CronJob": "batch/v1",
}
POLICY_API = "admissionregistration.k8s.io/v1"
POLICY_KINDS = [f"{verb}AdmissionPolicy{suffix}" for verb in ("Validating", "Mutating") for suffix in ("", "Binding")]
CLUSTER_KINDS = ("Namespace", "PriorityClass", *POLICY_KINDS)
OWNER = {"owner": "platform"}
"""The label that a policy demands of each Namespace and ResourceQuota. Those of the lab lack it."""
MOST_CPU_MILLI = 100
"""No container requests more, even after defaulting."""
LAYOUTS = (
    (["a"], ["a"]),
    (["a"], ["b"]),
    ([None], [None]),
    (["a", "b"], ["a", "c"]),
    (["a"], ["a", "b", "c"]),
)
"""The namespaces with workloads, and those with policies."""


@dataclass(frozen=True)
class Folder:
    """Its name starts that of each object and namespace, so that folders can share a cluster."""

    name: str
    objects: list
    workloads: list
    has_default_quota: bool
    namespace: str | None
    """That of cases.toml. Without one, the plain cluster has a namespace with the folder's name in place of `lab`."""

    def get_namespace(self, obj):
        return obj["metadata"].get("namespace", self.namespace or self.name)

    @property
    def meets_quota(self):
        """Whether a quota of the user reaches a workload."""
        return not self.list_namespaces(*KINDS).isdisjoint(self.list_namespaces("ResourceQuota"))

    def list_namespaces(self, *kinds):
        """Return the namespaces that have one of these kinds, or by default anything."""
        kinds = kinds or (*KINDS, "LimitRange", "ResourceQuota")
        return {self.get_namespace(obj) for obj in self.objects + self.workloads if obj["kind"] in kinds}


def get_name(obj):
    return obj["metadata"]["name"]


def get_pod_spec(workload):
    spec = workload["spec"]
    for key in ("jobTemplate", "template"):
        if key in spec:
            spec = spec[key]["spec"]
    return spec


def count_replicas(workload):
    return workload["spec"].get("replicas", 1)


def build_object(api_version, kind, name, namespace=None, **fields):
    metadata = {"name": name}
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def add_labels(obj, labels):
    obj["metadata"]["labels"] = obj["metadata"].get("labels", {}) | labels
    return obj


def omit_namespace(objects, namespace):
    """Leave a namespace to the installer, as many charts do."""
    for obj in objects:
        if obj["metadata"].get("namespace") == namespace:
            del obj["metadata"]["namespace"]


def build_validation(name, resources, validation, operations=("CREATE", "UPDATE"), **selectors):
    """Return a ValidatingAdmissionPolicy, and the binding that makes it deny."""
    rule = {"apiGroups": ["*"], "apiVersions": ["v1"], "operations": list(operations), "resources": list(resources)}
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}
    binding = {"policyName": name, "validationActions": ["Deny"], "matchResources": selectors}
    return [
        build_object(POLICY_API, "ValidatingAdmissionPolicy", name, spec=policy),
        build_object(POLICY_API, "ValidatingAdmissionPolicyBinding", name, spec=binding),
    ]


def demand_label(name, resources, key, **selectors):
    validation = {"expression": f"object.metadata.?labels.{key}.hasValue()"}
    return build_validation(name, resources, validation, **selectors)


def choose_resources(rng, style):
    requests = {"cpu": f"{rng.randint(20, 90)}m", "memory": f"{rng.randint(16, 40)}Mi"}
    limits = {"cpu": f"{rng.randint(600, 1500)}m", "memory": f"{rng.randint(48, 64)}Mi"}
    return {
        "none": {},
        "requests": {"requests": requests},
        "both": {"requests": requests, "limits": limits},
        "memory": {"limits": {"memory": limits["memory"]}},
        "guaranteed": {"limits": limits | {"cpu": f"{MOST_CPU_MILLI}m"}},
    }[style]


def build_pod_spec(rng, style, extra):
    def build_container(name, **fields):
        return {"name": name, "image": "example.invalid/app:1", "resources": choose_resources(rng, style), **fields}

    spec = {"containers": [build_container("app")]}
    if extra == "second":
        spec["containers"].append(build_container("second", resources={}))
    if "sidecar" in extra:
        spec["initContainers"] = [build_container("sidecar", restartPolicy="Always")]
    if "init" in extra:
        spec.setdefault("initContainers", []).append(build_container("init"))
        rng.shuffle(spec["initContainers"])
    if extra == "pod-level" and style != "none":
        spec["resources"] = {"limits": {"memory": "80Mi"}}
    return spec


def build_workload(kind, name, namespace, pod_spec):
    labels = {"app": name}
    spec = {"template": {"metadata": {"labels": labels}, "spec": pod_spec}}
    if KINDS[kind] == "apps/v1":
        spec["selector"] = {"matchLabels": labels}
    if KINDS[kind] == "batch/v1":
        pod_spec["restartPolicy"] = "Never"
    if kind == "CronJob":
        spec = {"schedule": "0 0 29 2 *", "jobTemplate": {"spec": spec}}
    if kind == "Pod":
        spec = pod_spec
    return build_object(KINDS[kind], kind, name, namespace, spec=spec)


@dataclass(frozen=True)
class Theme:
    """The policies of a namespace, and the style of resources of each workload that meets them."""

    styles: tuple
    limits: dict | None = None
    quota: dict | None = None
    kind: str = ""
    """The kind of the first workload, if it matters."""
    replicas: int = 1
    demands_labels: bool = False
    """Whether admission policies demand labels, which the first workload and the lab's own objects lack."""


def list_themes(rng, priority_class):
    """Their number has no common divisor with that of the layouts."""
    style = rng.choice(["requests", "both", "memory"])
    defaults = choose_resources(rng, "both")
    burstable = {"type": "Container", "default": defaults["limits"], "defaultRequest": defaults["requests"]}
    guaranteed = {"type": "Container", "default": choose_resources(rng, "guaranteed")["limits"]}
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": [priority_class]}
    return [
        Theme(("none",), quota={"hard": {"pods": "10"}}),
        Theme(("none",), limits=guaranteed),
        Theme((style, "both"), quota={"hard": {"pods": "1"}}),
        Theme(("none",), limits=burstable, quota={"hard": {"limits.memory": "1Gi"}}),
        Theme(("both", "none"), limits={"type": "Container", "max": {"memory": "44Mi"}}),
        Theme(("none", "guaranteed"), quota={"hard": {"requests.cpu": "1"}}),
        Theme((style, style), quota={"hard": {"pods": "0"}, "scopeSelector": {"matchExpressions": [scope]}}),
        Theme((style, style), limits=burstable, kind=rng.choice(list(KINDS)[1:]), demands_labels=True),
        Theme(("memory", "requests"), quota={"hard": {"requests.memory": f"{rng.randint(48, 90)}Mi"}}),
        Theme((style, style), quota={"hard": {"pods": "2"}}, kind="Deployment", replicas=2),
        Theme((style,), quota={"hard": {"count/deployments.apps": "0"}}, kind="Deployment"),
    ]


def build_policies(theme, name, namespace):
    policies = []
    if theme.limits:
        policies.append(build_object("v1", "LimitRange", f"{name}-limits", namespace, spec={"limits": [theme.limits]}))
    if theme.quota:
        quota = build_object("v1", "ResourceQuota", f"{name}-quota", namespace, spec=theme.quota)
        policies.append(add_labels(quota, OWNER))
    return policies


def demand_labels(name, workload):
    """Return policies that deny one workload, and each Namespace and ResourceQuota without an owner."""
    add_labels(workload, {"audit": name})
    selector = {"matchLabels": {"audit": name}}
    return [
        *demand_label(f"{name}-team", [f"{workload['kind'].lower()}s"], "team", objectSelector=selector),
        *demand_label(f"{name}-owner", ["namespaces", "resourcequotas"], "owner"),
    ]


def leave_to_installer(number, workloads, objects):
    """Remove one namespace from the workloads, the objects, both or neither. Return it for cases.toml."""
    omitting = [[], workloads, objects, workloads[::-1] + objects][number % 4]
    named = [obj["metadata"]["namespace"] for obj in omitting if "namespace" in obj["metadata"]]
    if not named:
        return None
    omit_namespace(omitting, named[0])
    return named[0]


def deal(rng, choices):
    """Yield all choices in a random order, again and again."""
    while True:
        yield from rng.sample(choices, len(choices))


def build_folder(rng, number, kinds, extras):
    name = f"f{number:02}"
    namespaces = {letter: f"{name}-{letter}" for letter in "abc"}
    with_workloads, with_policies = LAYOUTS[number % len(LAYOUTS)]
    priority_class = f"{name}-high"
    themes = list_themes(rng, priority_class)
    theme = themes[number % len(themes)]

    objects = [build_object("scheduling.k8s.io/v1", "PriorityClass", priority_class, value=rng.randint(1, 10**9))]
    for index, letter in enumerate(with_policies):
        chosen = rng.choice(themes) if index else theme
        objects += build_policies(chosen, f"{name}-{index}", namespaces.get(letter))

    priorities = deal(rng, [priority_class, rng.choice([None, None, "system-node-critical"])])
    places = list(zip(theme.styles, itertools.repeat(with_workloads[0])))
    places += [("none", letter) for letter in with_workloads[1:]]
    # The order in the file is not that of the names.
    words = deal(rng, ["api", "db", "web"])
    workloads = []
    for style, letter in places:
        spec = build_pod_spec(rng, style, next(extras))
        if priority := next(priorities):
            spec["priorityClassName"] = priority
        kind = theme.kind if theme.kind and not workloads else next(kinds)
        workloads.append(build_workload(kind, f"{name}-{next(words)}", namespaces.get(letter), spec))
    if theme.replicas > 1:
        workloads[0]["spec"]["replicas"] = theme.replicas
    if theme.demands_labels:
        objects += demand_labels(name, workloads[0])
    namespace = leave_to_installer(number, workloads, objects)

    meets_quota = theme.quota is not None and with_policies[0] == with_workloads[0]
    is_last_third = number % 30 >= 20
    return Folder(name, objects, workloads, has_default_quota=not (meets_quota and is_last_third), namespace=namespace)


def generate(seed, count):
    rng = random.Random(seed)
    kinds = deal(rng, list(KINDS))
    extras = deal(rng, ["", "", "", "second", "sidecar", "init", "sidecar and init", "pod-level"])
    return [build_folder(rng, number, kinds, extras) for number in range(count)]
