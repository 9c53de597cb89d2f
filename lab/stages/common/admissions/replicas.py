"""Find the quotas that count fewer pods in the lab than in a cluster, because the lab runs one pod of each workload."""

from __future__ import annotations

from lab.core.formatting import group_pairs
from lab.experiment.model import Experiment
from lab.experiment.substitution.draft import Substitution
from lab.experiment.substitution.table import ONE_REPLICA, ONLY_PODS
from lab.stages.common.admissions import residents
from lab.stages.common.admissions.residents import WORKLOAD_COUNT
from lab.stages.common.pod_use import StagePods

Substitutions = dict[str, dict[Substitution, list[str]]]


def list_substitutions(stage: StagePods, experiment: Experiment) -> Substitutions:
    """Return, for each pod, why the quotas may treat it differently in the lab than in production.

    For example, the Deployment ``web`` has three replicas, but the lab runs only one. The pod ``db``, which is created
    next under the same quota, therefore finds more room. The entry for ``db`` names ``web`` as the reason.
    """
    objects = residents.list_objects(stage, experiment)
    counted = group_pairs((obj.namespace, resource) for obj in objects for resource in obj.counted)
    if not counted:
        return {}
    by_pod: Substitutions = {}
    undercounted: dict[str, dict[str, None]] = {namespace: {} for namespace in counted}
    for pod in residents.list_pods(stage, experiment):
        if pod.namespace not in counted:
            continue
        workloads = undercounted[pod.namespace]
        if pod.workload_kind != "Pod" and any(map(WORKLOAD_COUNT.fullmatch, counted[pod.namespace])):
            workloads[pod.name] = None
        by_pod[pod.name] = {ONLY_PODS: list(workloads)} if workloads else {}
        if pod.name in experiment.replicated:
            workloads[pod.name] = None
            by_pod[pod.name][ONE_REPLICA] = [pod.name]
    return by_pod
