"""Find the measurements of releases up to 0.19 that could differ because only the pod of a workload was submitted."""

import re

from lab.experiment.model import Experiment
from lab.manifest.workloads import Object, get_mapping
from lab.results.store import Attempt
from lab.stages import by_name
from lab.stages.common.admissions import policies, residents
from lab.stages.common.admissions.policies import Policy
from lab.stages.common.admissions.residents import WORKLOAD_COUNT, ResidentPod

_FROM_CONTROLLER = re.compile(r"ownerReferences|userInfo|authorizer|pod-template-hash|controller-revision-hash")


def had_unjudged_workload(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a policy, a quota or the API server's validation could have refused a workload of the stage."""
    if not any(case.controller for case in experiment.cases.values()):
        return False
    stage = by_name[attempt.stage]
    owned = [pod for pod in residents.list_pods(stage, experiment) if _has_controller(pod, experiment)]
    objects = residents.list_objects(stage, experiment)
    admission = policies.list_policies(objects)
    counting = {obj.namespace for obj in objects if any(map(WORKLOAD_COUNT.fullmatch, obj.counted))}
    limiting = {obj.namespace for obj in objects if obj.limits("PersistentVolumeClaim")}
    for pod in owned:
        owner = experiment.cases[pod.name].owner or {}
        has_claims = "volumeClaimTemplates" in get_mapping(owner, "spec")
        if pod.namespace in counting or (has_claims and pod.namespace in limiting) or _is_invalid(owner):
            return True
        if any(_notices_workload(policy, pod) for policy in admission):
            return True
    return False


def _has_controller(pod: ResidentPod, experiment: Experiment) -> bool:
    case = experiment.cases.get(pod.name)
    return bool(case and case.controller)


def _notices_workload(policy: Policy, pod: ResidentPod) -> bool:
    if any(policy.judges(kind) for kind in pod.kinds if kind != "Pod"):
        return True
    return policy.judges("Pod") and any(map(_FROM_CONTROLLER.search, policy.expressions))


def _is_invalid(workload: Object) -> bool:
    """Return whether a workload has one of the two common mistakes that leave its pod valid."""
    if workload.get("kind") in (None, "Job", "CronJob"):
        return False
    spec = get_mapping(workload, "spec")
    template = get_mapping(spec, "template")
    selected = get_mapping(get_mapping(spec, "selector"), "matchLabels").items()
    labels = get_mapping(get_mapping(template, "metadata"), "labels").items()
    return not selected <= labels or get_mapping(template, "spec").get("restartPolicy", "Always") != "Always"
