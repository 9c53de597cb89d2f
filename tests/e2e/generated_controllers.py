"""Workloads on which a controller acts, beside ordinary ones that set the same fields."""

import random

from tests.e2e.generated_folders import build_object
from tests.e2e.generated_programs import MOUNT, Application, Trait, build_with_trait, mount, run

SUCCEEDING = run("exit 0")
CRASHING = run("exit 1")
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Gi"}}}
WITH_CLAIM = {"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": CLAIM}]}
IGNORE = {"rules": [{"action": "Ignore", "onExitCodes": {"operator": "In", "values": [1]}}]}
RETRY = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [42]}}]}
INDEXED = {"completionMode": "Indexed", "completions": 1}


def control(kind, state, container=(), *, pods=1, **keywords):
    return Trait(state, dict(container), kind=kind, pods=pods, is_controlled=True, **keywords)


def request(cpu):
    return {"resources": {"requests": {"cpu": cpu}}}


def autoscale(minimum):
    def build(name):
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
        spec = {"scaleTargetRef": target, "minReplicas": minimum, "maxReplicas": 6}
        return [build_object("autoscaling/v2", "HorizontalPodAutoscaler", f"for-{name}", spec=spec)]

    return build


def limit_storage(name):
    """The volume stands for the provisioner that a plain cluster would have."""
    volume = {"accessModes": CLAIM["accessModes"], "capacity": {"storage": "8Gi"}, "hostPath": {"path": "/tmp"}}
    return [
        build_object("v1", "ResourceQuota", f"for-{name}", spec={"hard": {"requests.storage": "10Gi"}}),
        build_object("v1", "PersistentVolume", f"volume-of-{name}", spec=volume),
    ]


def prioritize(value, *, has_budget=False):
    def build(name):
        objects = [build_object("scheduling.k8s.io/v1", "PriorityClass", f"priority-{value}", value=value)]
        if has_budget:
            spec = {"maxUnavailable": 1, "selector": {"matchLabels": {"app": name}}}
            objects.append(build_object("policy/v1", "PodDisruptionBudget", f"for-{name}", spec=spec))
        return objects

    return {"spec": {"priorityClassName": f"priority-{value}"}, "build_objects": build, "first_state": "ready"}


QUICK = {
    "suspended": control("Job", "absent", pods=0, fields={"suspend": True}),
    "overdue": control("Job", "removed", pods=0, fields={"activeDeadlineSeconds": 4}),
}
"""These cost no time, so the folder that CI runs has them too."""
FIELDS = {
    **QUICK,
    "dormant": control("CronJob", "absent", pods=0, fields={"suspend": True}),
    "paused": control("Deployment", "absent", pods=0, fields={"paused": True}),
    "stopped": control("StatefulSet", "absent", pods=0, fields={"replicas": 0}),
    "held": control("Job", "absent", pods=0, fields={"parallelism": 0}),
    "needless": control("Job", "absent", pods=0, fields={"completions": 0}),
    "queued": control("Job", "absent", pods=0, fields={"managedBy": "example.com/queue"}),
    "exhausted": control(
        "Job",
        "removed",
        CRASHING,
        pods=0,
        removed_when="restarted",
        fields={"backoffLimit": 1},
        spec={"restartPolicy": "OnFailure"},
    ),
    "expiring": control(
        "Job", "removed", SUCCEEDING, pods=0, removed_when="Succeeded", fields={"ttlSecondsAfterFinished": 0}
    ),
    "forgotten": control(
        "CronJob", "removed", SUCCEEDING, pods=0, removed_when="Succeeded", fields={"successfulJobsHistoryLimit": 0}
    ),
    "hushed": control(
        "CronJob",
        "removed",
        CRASHING,
        pods=0,
        removed_when="Failed",
        fields={"failedJobsHistoryLimit": 0},
        job_fields={"backoffLimit": 0},
    ),
    "retried": control("Job", "failed", CRASHING, pods=2, fields={"backoffLimit": 1, "podFailurePolicy": RETRY}),
    "indexed": control("Job", "failed", CRASHING, pods=2, fields={**INDEXED, "backoffLimitPerIndex": 1}),
    "excused": control("Job", "failed", CRASHING, pods=2, fields={"backoffLimit": 0, "podFailurePolicy": IGNORE}),
    "repeated": control("Job", "finished", SUCCEEDING, pods=2, fields={"completions": 2}),
    "orphaned": control("Deployment", "ready", pods=2, first_state="ready", is_relabelled=True),
    "final": control("Job", "failed", CRASHING, fields={"backoffLimit": 0}),
    "punctual": control(
        "Job",
        "finished",
        SUCCEEDING,
        fields={"backoffLimit": 3, "activeDeadlineSeconds": 3600, "ttlSecondsAfterFinished": 3600, "suspend": False},
    ),
    "nightly": control("CronJob", "finished", SUCCEEDING, fields={"successfulJobsHistoryLimit": 1}),
    "patient": control("Deployment", "ready", fields={"minReadySeconds": 30, "progressDeadlineSeconds": 60}),
    "daemon": control("DaemonSet", "ready"),
}
SCENES = [
    {
        "scaled": control(
            "Deployment",
            "ready",
            request("500m"),
            replicas=3,
            first_state="ready",
            fields={"replicas": 1},
            build_objects=autoscale(3),
        ),
        "squeezed": control("Deployment", "unschedulable", request("800m")),
        "stored": control(
            "StatefulSet", "ready", MOUNT, fields=WITH_CLAIM, first_state="ready", build_objects=limit_storage
        ),
        "excess": control("StatefulSet", "refused", MOUNT, pods=0, fields=WITH_CLAIM),
        "temporary": control(
            "Pod", "unschedulable", MOUNT, spec=mount(ephemeral={"volumeClaimTemplate": {"spec": CLAIM}})
        ),
        "small": control("Deployment", "ready", build_objects=autoscale(1)),
    },
    {
        "bystander": control("Deployment", "ready", **prioritize(2000)),
        "worker": control("Deployment", "unschedulable", request("800m"), **prioritize(100, has_budget=True)),
        "shop": control("Deployment", "ready", request("800m"), **prioritize(200)),
        "checkout": control("Deployment", "ready", request("800m"), **prioritize(1000)),
    },
    {
        "returning": control("Deployment", "ready", request("1200m"), first_state="ready"),
        "urgent": control(
            "Job", "finished", request("1200m") | SUCCEEDING, **prioritize(900) | {"first_state": "finished"}
        ),
        "follower": control("Deployment", "ready", **prioritize(10)),
    },
]
"""The workloads of each scene meet in this order. They run with loads, because real images allow no autoscaler."""


def build_application(name, traits):
    named = {f"{name}-{key}": trait for key, trait in traits.items()}
    return Application(name, named, {key: build_with_trait(key, trait, None) for key, trait in named.items()})


def generate(seed):
    """Return two applications with all fields between them, and one for each scene."""
    keys = random.Random(seed).sample(sorted(FIELDS), len(FIELDS))
    # Each gets its share of the ordinary workloads.
    keys.sort(key=lambda key: FIELDS[key].pods == 1)
    halves = [{key: FIELDS[key] for key in keys[start::2]} for start in (0, 1)]
    return [build_application(f"c{number}", traits) for number, traits in enumerate(halves + SCENES)]
