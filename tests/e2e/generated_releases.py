"""Small experiments in which a chart is installed beside a tenant, under a platform's admission policies.

The layouts and the kinds take turns, so that every seed has all of them.
"""

import random
from dataclasses import dataclass

from tests.e2e.generated_folders import (
    KINDS,
    OWNER,
    add_labels,
    build_object,
    build_validation,
    build_workload,
    deal,
    demand_label,
    get_name,
    get_pod_spec,
)
from tests.e2e.generated_steps import build_spec

CONTROLLED_KINDS = [kind for kind in KINDS if kind != "Pod"]
TEAM = {"team": "retail"}
LAYOUTS = (
    ("lab", None, "shop", True),
    (None, None, "shop", False),
    ("shop", None, "shop", True),
    (None, "own", "shop", True),
    ("own", None, "shop", True),
    (None, None, None, True),
)
"""The namespaces of cases.toml, the chart and the tenant, and whether the objects of one could reach the other.

cases.toml has a namespace exactly if that decides what reaches a pod.
"""
DESCRIBE_POD = (
    "cd /var/run/secrets/kubernetes.io/serviceaccount; "
    "echo namespace=$(cat namespace) token=$(test -s token && echo yes) network=$(ls /sys/class/net | tr '\\n' ,) "
    "chart=$chart tenant=$tenant $(cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/cpu.max)"
)
"""It prints where a pod runs, and which ConfigMaps and LimitRanges have reached it."""
DESCRIBE_REQUEST = """\
'owner ' + object.metadata.?ownerReferences.orValue([]).map(
  owner, owner.apiVersion + ' ' + owner.kind + ' ' + string(owner.?controller.orValue(false))
).join(' and ') + ', user ' + request.userInfo.username + ', groups ' + [
  'system:authenticated', 'system:masters', 'system:serviceaccounts', 'system:serviceaccounts:kube-system'
].filter(group, group in request.userInfo.groups).join(' ') + '.'"""
"""A message with what a policy can read about the creator of a pod, apart from generated names."""


@dataclass(frozen=True)
class Release:
    """``denials`` has the policy that is meant to deny a workload or the ``rogue`` Namespace, by their names."""

    name: str
    namespace: str | None
    objects: list
    workloads: list
    rogue: dict
    denials: dict
    entered: list
    deleted: list
    stages: tuple

    def get_namespace(self, obj):
        return obj["metadata"].get("namespace", self.namespace or "lab")


def build_policies(name):
    """Those on pods select them by the label `policy`."""

    def judge_pods(policy, validation, operation="CREATE"):
        selector = {"matchLabels": {"policy": policy}}
        return build_validation(f"{name}-{policy}", ["pods"], validation, [operation], objectSelector=selector)

    is_controlled = "has(object.metadata.ownerReferences) && !('system:masters' in request.userInfo.groups)"
    return [
        *demand_label(f"{name}-team", [f"{kind.lower()}s" for kind in CONTROLLED_KINDS], "team"),
        *demand_label(f"{name}-owner", ["namespaces"], "owner"),
        *judge_pods("report", {"expression": "false", "messageExpression": DESCRIBE_REQUEST}),
        *judge_pods("controlled", {"expression": is_controlled}),
        *judge_pods("protected", {"expression": "false", "message": "this pod must stay"}, "DELETE"),
    ]


def build_judged(kind, name, namespace, policy):
    """Return a workload that only the named policy can deny."""
    workload = build_workload(kind, name, namespace, build_spec(terminationGracePeriodSeconds=1))
    if policy == "team":
        return workload
    add_labels(workload, TEAM)
    if kind == "CronJob":
        workload["spec"]["jobTemplate"]["metadata"] = {"labels": dict(TEAM)}
    spec = workload["spec"].get("jobTemplate", workload)["spec"]
    add_labels(spec.get("template", workload), {"policy": policy})
    return workload


def build_surroundings(rng, chart, tenant, is_shared):
    """Return a ConfigMap beside each workload. If ``is_shared``, both read both, and each has a LimitRange too."""
    defaults = {"chart": {"cpu": f"{rng.randint(300, 600)}m"}, "tenant": {"memory": f"{rng.randint(48, 96)}Mi"}}
    objects = []
    for role, workload in (("chart", chart), ("tenant", tenant)):
        name = f"for-{get_name(workload)}"
        namespace = workload["metadata"].get("namespace")
        objects.append(build_object("v1", "ConfigMap", name, namespace, data={role: "found"}))
        for reader in (chart, tenant) if is_shared else (workload,):
            (app,) = get_pod_spec(reader)["containers"]
            app.setdefault("envFrom", []).append({"configMapRef": {"name": name, "optional": reader is not workload}})
        if is_shared:
            limits = [{"type": "Container", "default": defaults[role]}]
            objects.append(build_object("v1", "LimitRange", name, namespace, spec={"limits": limits}))
    return objects


def build_release(rng, number, kinds):
    name = f"r{number:02}"
    *places, is_shared = LAYOUTS[number % len(LAYOUTS)]
    installed_in, of_chart, of_tenant = [f"{name}-{place}" if place in ("shop", "own") else place for place in places]
    names = sorted({installed_in, of_chart, of_tenant} - {None, "lab"})
    namespaces = [add_labels(build_object("v1", "Namespace", namespace), OWNER) for namespace in names]

    chart = build_judged(next(kinds), f"{name}-chart", of_chart, "controlled")
    tenant = build_judged(next(kinds), f"{name}-tenant", of_tenant, "controlled")
    protected = build_judged("Pod", f"{name}-protected", of_chart, "protected")
    # Two releases in a row have each kind under both policies.
    denied = [(kind, ("team", "report")[(number + index) % 2]) for index, kind in enumerate(CONTROLLED_KINDS)]
    if number % 2 == 0:
        denied.append(("Pod", "controlled"))
    workloads = [chart, tenant, protected]
    rogue = build_object("v1", "Namespace", f"{name}-rogue")
    denials = {get_name(rogue): "owner"}
    for kind, policy in denied:
        workload = build_judged(kind, f"{name}-{kind.lower()}", rng.choice([of_chart, of_tenant]), policy)
        workloads.append(workload)
        denials[get_name(workload)] = policy
    return Release(
        name=name,
        namespace=installed_in,
        objects=namespaces + build_surroundings(rng, chart, tenant, is_shared) + build_policies(name),
        workloads=workloads,
        rogue=rogue,
        denials=denials,
        entered=[chart, tenant],
        deleted=[protected, chart],
        stages=("quota", "steps") if number % 2 else ("steps",),
    )


def generate(seed, count):
    rng = random.Random(seed)
    kinds = deal(rng, CONTROLLED_KINDS)
    return [build_release(rng, number, kinds) for number in range(count)]
