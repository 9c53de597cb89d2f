"""Workloads whose fate depends on something that the lab may replace, such as their program, storage or replicas.

All of them use the lab's image, so that a plain cluster can run them as they are written.
"""

import random
from collections.abc import Callable
from dataclasses import dataclass, field

from tests.e2e.generated_folders import build_object, build_workload, deal, get_pod_spec
from tests.e2e.plain_cluster import SLEEP
from tests.kubernetes.kept import IMAGE

FAILING = {"exec": {"command": ["false"]}, "periodSeconds": 2, "failureThreshold": 1}
PASSING = {"exec": {"command": ["true"]}, "periodSeconds": 5, "timeoutSeconds": 30}
SMALL = {"requests": {"cpu": "10m", "memory": "16Mi"}}
MOUNT = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}
ON_SSD = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}


@dataclass(frozen=True)
class Trait:
    """What a workload has beyond a sleeping container, and the state in which a plain cluster leaves its pods."""

    state: str
    container: dict = field(default_factory=dict)
    spec: dict = field(default_factory=dict)
    replicas: int = 1
    kind: str = ""
    build_objects: Callable = lambda name: []
    needs_lab_image: bool = False
    """Whether the lab refuses to run real images beside it."""
    is_controlled: bool = False
    """Whether the trait is about what its controller does."""
    fields: dict = field(default_factory=dict)
    """Those of the workload's own spec."""
    job_fields: dict = field(default_factory=dict)
    pods: int = 1
    """How many pods a plain cluster has of each replica, at least. They include those that it has replaced."""
    first_state: str = ""
    """The state that it must reach before the next workload is created."""
    removed_when: str = ""
    """The condition of a step at which its controller removes the pod, such as ``Succeeded``."""
    is_relabelled: bool = False


def run(script):
    return {"command": ["sh", "-c", script]}


def build_webhook(name):
    """Return a webhook without a server, which therefore denies the pods of a workload."""
    webhook = {
        "name": f"{name}.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"name": "absent", "namespace": "default"}},
        "objectSelector": {"matchLabels": {"app": name}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
    }
    kind = "ValidatingWebhookConfiguration"
    return [build_object("admissionregistration.k8s.io/v1", kind, f"for-{name}", webhooks=[webhook])]


def mount(**source):
    return {"volumes": [{"name": "data", **source}]}


TRAITS = {
    "idle": Trait("ready"),
    "probed": Trait("ready", {"readinessProbe": PASSING, "livenessProbe": PASSING}),
    "linux": Trait("ready", spec={"nodeSelector": {"kubernetes.io/os": "linux"}}),
    "preferring": Trait(
        "ready",
        spec={
            "affinity": {
                "nodeAffinity": {
                    "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": ON_SSD}]
                }
            }
        },
    ),
    "replicated": Trait("ready", replicas=2, kind="Deployment"),
    "optional": Trait("ready", {"envFrom": [{"configMapRef": {"name": "absent", "optional": True}}]}),
    "scratch": Trait("ready", MOUNT, mount(emptyDir={})),
    "crashing": Trait("restarted", run("exit 1")),
    "unhealthy": Trait("restarted", {"livenessProbe": FAILING}),
    "slow": Trait("restarted", {"startupProbe": FAILING}),
    "hooked": Trait("restarted", {"lifecycle": {"postStart": {"exec": {"command": ["false"]}}}}),
    "unready": Trait("running", {"readinessProbe": FAILING}),
    "finishing": Trait("finished", run("exit 0"), kind="Job"),
    "migrating": Trait("waiting", spec={"initContainers": [{"name": "init", "image": IMAGE, **run(SLEEP)}]}),
    "unconfigured": Trait("waiting", {"envFrom": [{"configMapRef": {"name": "absent"}}]}),
    "secretless": Trait("waiting", MOUNT, mount(secret={"secretName": "absent"})),
    "root": Trait("waiting", {"securityContext": {"runAsNonRoot": True}}),
    "large": Trait("unschedulable", {"resources": {"requests": {"cpu": "64"}}}),
    "selective": Trait("unschedulable", spec={"nodeSelector": {"disk": "ssd"}}),
    "accelerated": Trait("unschedulable", {"resources": {"limits": {"example.com/gpu": "1"}}}),
    "crowded": Trait("split", {"resources": {"requests": {"cpu": "1100m"}}}, replicas=2, kind="Deployment"),
    "anonymous": Trait("refused", spec={"serviceAccountName": "absent"}),
    "urgent": Trait("refused", spec={"priorityClassName": "absent"}),
    "judged": Trait("refused", build_objects=build_webhook, needs_lab_image=True),
}


@dataclass(frozen=True)
class Application:
    """``traits`` and ``workloads`` have the same keys: the names of the workloads."""

    name: str
    traits: dict
    workloads: dict

    def list_objects(self, names):
        return [obj for name in names for obj in self.traits[name].build_objects(name)]

    def get_namespace(self, obj):
        return "default"


def build_with_trait(name, trait, kind):
    container = {"name": "app", "image": IMAGE, "resources": SMALL, **run(SLEEP), **trait.container}
    workload = build_workload(trait.kind or kind, name, None, {"containers": [container], **trait.spec})
    get_pod_spec(workload).update(trait.spec, terminationGracePeriodSeconds=1)
    if workload["kind"] == "Pod":
        # A webhook selects the pods by this label, which the other kinds have in their template.
        workload["metadata"]["labels"] = {"app": name}
    if trait.replicas != 1:
        workload["spec"]["replicas"] = trait.replicas
    workload["spec"] |= trait.fields
    if trait.job_fields:
        workload["spec"]["jobTemplate"]["spec"] |= trait.job_fields
    return workload


def generate(seed, count, of_first):
    """Each two applications in a row have all traits. The first always has a program that fails, and ``of_first``."""
    rng = random.Random(seed)
    kinds = deal(rng, ["Pod", "Deployment", "StatefulSet"])
    applications = []
    for number in range(count):
        if number % 2 == 0:
            shuffled = ["crashing", *rng.sample(sorted(TRAITS.keys() - {"crashing"}), len(TRAITS) - 1)]
        traits = {f"a{number}-{name}": TRAITS[name] for name in shuffled[number % 2 :: 2]}
        if number == 0:
            traits |= {f"a0-{name}": trait for name, trait in of_first.items()}
        workloads = {name: build_with_trait(name, trait, next(kinds)) for name, trait in traits.items()}
        applications.append(Application(f"a{number}", traits, workloads))
    return applications
