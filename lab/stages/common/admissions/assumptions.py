"""The lab's one guess about namespaces: where a manifest belongs if it names none, and the warnings about that.

With kubectl, ``-n`` would decide. The lab assumes that such a manifest is deployed together with the others:

* A pod runs in ``lab``, unless a LimitRange, a quota or an object that it needs names one other namespace, such as
  ``shop``. It then runs there. To find Services or share a quota, it joins the other pods, and prefers ``default``.
  A ``kube-*`` namespace is never assumed. If a step deletes ``shop``, the pod stays in ``lab`` with copies of those
  objects.
* Another object is created beside each pod that it can affect. A Service with a fixed address or node port can exist
  only once, so it is created in one of their namespaces.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from lab.experiment.model import Experiment
from lab.experiment.schema import ENFORCE, NAMESPACE
from lab.experiment.services import selects
from lab.experiment.substitution.draft import Substitution
from lab.experiment.substitution.table import ASSUMED_NAMESPACE, ONE_REPLICA, ONLY_PODS
from lab.manifest.workloads import NAMESPACED_KINDS, SERVICE, get_mapping
from lab.stages.common.admissions import residents
from lab.stages.common.admissions.residents import WORKLOAD_COUNT, Resident, ResidentObject, ResidentPod
from lab.stages.common.pod_use import StagePods

DEFAULT = "default"
"""Where kubectl puts a manifest without a namespace, unless it is told otherwise."""
Substitutions = dict[str, dict[Substitution, list[str]]]


def list_assumable(named: Iterable[Resident]) -> list[str]:
    """Return the namespaces that these pods or objects name, except those that are never assumed."""
    return sorted({resident.written for resident in named if resident.written and not resident.is_system})


def assume_for_pod(
    pod: ResidentPod, pods: Sequence[ResidentPod], objects: Sequence[ResidentObject], *, uses_services: bool
) -> str:
    """Return the namespace for a pod that names none. ``uses_services`` says whether pods can find the Services."""
    policies = [obj for obj in objects if obj.is_policy]
    referenced = [obj for obj in objects if pod.refers_to(obj) and reaches(obj, pod, objects)]
    services = [obj for obj in objects if obj.kind == SERVICE and uses_services]
    # Pods share a quota, and find each other by a short name, only within one namespace.
    needs_others = bool(services) or any(policy.counted and not policy.written for policy in policies)
    others = [*services, *(other for other in pods if not other.is_templated)] if needs_others else []
    neighbours = list_assumable(others)
    if DEFAULT in neighbours:
        neighbours = [DEFAULT]
    namespaces = list_assumable(policies) or list_assumable(referenced) or neighbours
    return namespaces[0] if len(namespaces) == 1 else NAMESPACE


def assume_for_object(obj: ResidentObject, pods: Sequence[ResidentPod], objects: Sequence[ResidentObject]) -> list[str]:
    """Return the namespaces in which an object that names none is needed, apart from those of the pods it reaches."""
    if obj.kind in NAMESPACED_KINDS:
        # It can also limit other objects, such as PersistentVolumeClaims.
        return [] if obj.is_policy else list_assumable(objects)
    namespaces = list_assumable(pod for pod in pods if not pod.is_templated) or list_assumable(objects)
    is_needed = any(reaches(obj, pod, objects) for pod in pods)
    return namespaces if len(namespaces) == 1 and not is_needed else []


def choose_one(namespaces: Iterable[str]) -> str:
    """Return the namespace for an object that can exist only once: ``lab``, ``default``, or else the first by name."""
    return min(namespaces, key=lambda name: (name != NAMESPACE, name != DEFAULT, name))


def reaches(obj: ResidentObject, pod: ResidentPod, objects: Sequence[ResidentObject]) -> bool:
    """Return whether one of a stage's ``objects`` is meant to affect a pod, or to be found by it."""
    is_selected = obj.kind == SERVICE and selects(obj.manifest, pod.labels)
    is_used = pod.refers_to(obj) or any(policy.parameter_kind == obj.kind for policy in objects)
    if not (obj.kind in NAMESPACED_KINDS or is_used or is_selected):
        return False
    if obj.written and pod.written:
        return obj.written == pod.written
    if pod.written:
        return not pod.is_templated
    if not obj.written:
        return True
    if obj.is_policy:
        return list_assumable(other for other in objects if other.is_policy) == [obj.written]
    return is_used and _is_only_candidate(obj, objects)


def _is_only_candidate(obj: ResidentObject, objects: Sequence[ResidentObject]) -> bool:
    """Return whether a pod without a namespace can mean only this object by its kind and name."""
    namesakes = [other for other in objects if (other.kind, other.name) == (obj.kind, obj.name)]
    return {other.written for other in namesakes if not other.is_system} == {obj.written}


def describe_unreached(stage: StagePods, experiment: Experiment) -> list[str]:
    """Return a warning for each Kubernetes object that has no effect on pods because the namespaces differ.

    For example, a LimitRange is in ``shop``, but no pod is. Or a ConfigMap is in kube-system, but the pod that mounts
    it has no ``metadata.namespace``.
    """
    objects = residents.list_objects(stage, experiment)
    if not objects:
        return []
    pods = residents.describe_pods(experiment.pods, experiment) + residents.list_submitted(experiment)
    stage_pods = residents.list_pods(stage, experiment)
    # A pod from the lab's template has no manifest to which the user could add a namespace.
    loose = [pod for pod in pods if not pod.written and not pod.is_templated]
    lines = []
    for obj in objects:
        if obj.is_policy and not any(reaches(obj, pod, objects) for pod in pods):
            lines.append(f"{obj} reaches no pod{_advise_namespace(loose, obj.written)}")
        elif obj.is_policy and obj.written and not any(reaches(obj, pod, objects) for pod in stage_pods):
            lines.append(f"{obj} reaches no pod of the {stage.name} stage")
        elif _restricts_pods(obj, experiment) and not any(_is_judged_by(obj.name, pod, experiment) for pod in pods):
            fact = f"no pod names the Namespace {obj.name}, so its Pod Security labels reach none"
            lines.append(fact + _advise_namespace(loose, obj.name))
        elif missing := [pod for pod in loose if pod.refers_to(obj) and not _finds(pod, obj, objects)]:
            lines.append(f"{obj} does not reach every pod that refers to it{_advise_namespace(missing, obj.written)}")
    competing = list_assumable(obj for obj in objects if obj.is_policy)
    if len(competing) > 1 and (unnamed := [pod.name for pod in stage_pods if not pod.written]):
        lines.append(
            f"the LimitRanges and quotas of {' and '.join(competing)} do not apply to {', '.join(unnamed)}: "
            "give each pod the namespace to which it belongs"
        )
    return list(dict.fromkeys(lines))


def _finds(pod: ResidentPod, obj: ResidentObject, objects: Sequence[ResidentObject]) -> bool:
    """Return whether a pod gets any object with the kind and name of this one."""
    return any(reaches(other, pod, objects) for other in objects if (other.kind, other.name) == (obj.kind, obj.name))


def _restricts_pods(obj: ResidentObject, experiment: Experiment) -> bool:
    """Return whether a Namespace enforces a level above ``privileged``, or a step names it together with that label."""
    if obj.kind != "Namespace":
        return False
    if get_mapping(obj.manifest["metadata"], "labels").get(ENFORCE) not in (None, "privileged"):
        return True
    return any(ENFORCE in text and obj.name in text for text in map(str, experiment.step_tables))


def _is_judged_by(namespace: str, pod: ResidentPod, experiment: Experiment) -> bool:
    """Return whether the Pod Security labels of a namespace apply to a pod."""
    return namespace == (pod.written or NAMESPACE) or (namespace == NAMESPACE and bool(experiment.lab_reference))


def _advise_namespace(pods: Sequence[ResidentPod], namespace: str) -> str:
    """Return a suffix for a warning, which advises the user to put ``pods`` into ``namespace``.

    Return an empty string if ``pods`` or ``namespace`` is empty.
    """
    if not pods or not namespace:
        return ""
    names = ", ".join(pod.name for pod in pods)
    verb = "has" if len(pods) == 1 else "have"
    return f'; {names} {verb} no namespace: add "namespace: {namespace}" to the metadata of each that belongs there'


def list_substitutions(stage: StagePods, experiment: Experiment) -> Substitutions:
    """Return, for each pod, why LimitRanges and quotas may treat it differently in the lab than in production.

    For example, the Deployment ``web`` has three replicas, but the lab runs only one. The pod ``db``, which is created
    next under the same quota, therefore finds more room. The entry for ``db`` names ``web`` as the reason.
    """
    objects = residents.list_objects(stage, experiment)
    policies = [obj for obj in objects if obj.is_policy]
    if not policies:
        return {}
    by_pod: Substitutions = {}
    undercounted: list[tuple[ResidentObject, str]] = []
    for pod in residents.list_pods(stage, experiment):
        reaching = [policy for policy in policies if reaches(policy, pod, objects)]
        quotas = [policy for policy in reaching if policy.counted]
        rows = {ASSUMED_NAMESPACE: sorted({policy.kind for policy in reaching if _is_assumed(policy, pod)})}
        if experiment.kinds.get(pod.name, "Pod") != "Pod":
            undercounted += [(quota, pod.name) for quota in quotas if any(map(WORKLOAD_COUNT.fullmatch, quota.counted))]
        rows[ONLY_PODS] = list(dict.fromkeys(name for quota, name in undercounted if quota in quotas))
        if quotas and pod.name in experiment.replicated:
            undercounted += [(quota, pod.name) for quota in quotas]
            rows[ONE_REPLICA] = [pod.name]
        by_pod[pod.name] = {row: names for row, names in rows.items() if names}
    return by_pod


def _is_assumed(policy: ResidentObject, pod: ResidentPod) -> bool:
    is_half_named = bool(policy.written) != bool(pod.written)
    return is_half_named and (policy.written or pod.written) not in (DEFAULT, NAMESPACE)
