"""Find old measurements in which the wrong Kubernetes objects applied to a pod, through a fault of the lab.

For example, a LimitRange from another namespace applied to the pod, or the pod's ConfigMap was missing.
"""

import re

from lab.claims.judge import PROBLEM
from lab.core.model import JSON
from lab.experiment import dry_runs
from lab.experiment.model import Experiment
from lab.experiment.namespaces import get_written_namespace
from lab.experiment.schema import NAMESPACE
from lab.manifest.workloads import get_mapping, list_mappings
from lab.results import recorded
from lab.results.store import Attempt
from lab.stages import by_name
from lab.stages.common.admissions import placement, residents, undecided
from lab.stages.common.admissions.exemptions import HELPER_PODS
from lab.stages.common.admissions.quota_records import EXCEEDED
from lab.stages.common.admissions.records import ADMISSION_PREFIX

LIMIT_RANGER = "kubernetes.io/limit-ranger"
"""The annotation that the LimitRanger admission plugin sets on a pod to which it has applied defaults."""
UNSTARTABLE = "raw/unstartable.txt"
_WORD_LAB = re.compile(rf"(?<![\w-]){NAMESPACE}(?![a-z0-9/-])")


def has_foreign_policy(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether the stage has a LimitRange or quota that old releases of the lab applied to the wrong pods.

    Those releases put all pods into one namespace. A LimitRange written for ``team-a`` then applied to the pods of
    ``team-b`` too. The caller must check that ``attempt`` is from such a release.
    """
    stage = by_name[attempt.stage]
    policies = [obj for obj in residents.list_objects(stage, experiment) if obj.is_policy and obj.written]
    if not policies:
        return False
    pods = residents.list_pods(stage, experiment)
    namespaces = {resident.written for resident in (*policies, *pods)} - {""}
    return len(namespaces) > 1 or not pods or policies[0].is_system


def depends_on_namespaces(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a measurement can differ because old releases of the lab ran all its pods in one namespace."""
    return placement.depends_on_namespaces(by_name[attempt.stage], experiment)


def had_guessed_namespace(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether the results of the stage depend on the key ``namespace``, which old releases did not have."""
    if experiment.default_namespace != NAMESPACE:
        return True
    return bool(undecided.find_candidates(by_name[attempt.stage], experiment))


def refers_to_lab(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether the manifests name other namespaces, but have a text such as ``db.lab.svc``."""
    if not experiment.named_namespaces:
        return False
    cases = [case for name, case in experiment.cases.items() if not experiment.is_built_in(name)]
    objects = [obj | {"metadata": None} for case in cases for obj in case.objects]
    return bool(_WORD_LAB.search(str([objects, [case.spec for case in cases], experiment.step_tables])))


def deleted_namespace_on_k3s(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a step of a measurement on k3s deleted a Namespace."""
    if attempt.stage != "steps" or attempt.cell.distro != "k3s":
        return False
    return bool(placement.StageLayout(by_name["steps"], experiment).list_deleted_namespaces())


def entered_shared_network(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a step ran a command in a pod with the lab's image."""
    if attempt.stage != "steps" or experiment.node.real_images:
        return False
    return any(step.get("exec") for step in recorded.read_steps(attempt))


def left_object_behind(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether an old release of the lab would have run one of these pods without an object that it needs.

    For example, a pod and its ConfigMap are written for ``kube-system``. The lab runs the pod in another namespace, and
    old releases did not copy the ConfigMap there. The caller must check that ``attempt`` is from such a release.
    """
    stage = by_name[attempt.stage]
    objects = [obj for obj in residents.list_objects(stage, experiment) if obj.is_system]
    pods = [pod for pod in residents.list_pods(stage, experiment) if not pod.is_templated] if objects else []
    needed = [obj for obj in objects for pod in pods if pod.written == obj.written and pod.refers_to(obj)]
    return any(f"manifest/{obj.case}" in attempt.stamp.inputs for obj in needed)


def ran_daemon_set(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a stored measurement included the pod of a DaemonSet."""
    return any(experiment.kinds.get(name) == "DaemonSet" for name in _list_stamped_pods(attempt, experiment))


def ran_secured_pod(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a stored measurement included a pod whose Namespace enforces a Pod Security level."""
    namespaces = {experiment.cases[name].security_namespace for name in _list_stamped_pods(attempt, experiment)}
    if attempt.stage == dry_runs.STAGE_NAME:
        namespaces = {get_written_namespace(item.value) for item in dry_runs.read_items(experiment).values()}
    return not namespaces.isdisjoint(experiment.secured_namespaces)


def _list_stamped_pods(attempt: Attempt, experiment: Experiment) -> list[str]:
    """Return the names of the pods that a stored measurement used and that its stage would still use today."""
    names = [name for name in experiment.pods if f"manifest/{name}" in attempt.stamp.inputs]
    used = by_name[attempt.stage].list_used_pods(experiment) if names else ()
    return [name for name in names if name in used]


def had_policy_on_helper(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether the user's policies, such as a LimitRange, broke one of the lab's own pods during a measurement.

    A pod counts as broken if it could not start. ``neighbour``, the pod that competes for CPU, also counts as broken if
    a LimitRange gave it a CPU limit.
    """
    if any(name in HELPER_PODS for name in recorded.read_text(attempt, UNSTARTABLE).split()):
        return True
    neighbour = _find_defaulted(attempt).get("neighbour")
    return neighbour is not None and "cpu" in neighbour["spec"]["containers"][0]["resources"].get("limits", ())


def shared_policy_with_helper(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether the user's LimitRange or ResourceQuota may have interfered with the lab's own pods.

    Earlier releases of the lab ran its pods ``probe`` and ``neighbour`` in the user's namespace. There, these pods
    could get defaults from a LimitRange, or use up part of a quota.
    """
    if not _list_exposed(attempt):
        return False
    return bool(_find_defaulted(attempt)) or any(EXCEEDED in text for text in _list_rejections(attempt))


def _list_exposed(attempt: Attempt) -> list[str]:
    """Return the lab's helper pods, such as ``probe``, that an old measurement exposed to the user's quotas.

    Old releases of the lab ran these pods in the user's namespace.
    """
    return [name for name in ("probe", "neighbour") if f"manifest/{name}" in attempt.stamp.inputs]


def _list_rejections(attempt: Attempt) -> list[str]:
    """Return the texts of a measurement's ``problem.txt`` and ``admission-*`` files.

    If the API server rejected a pod, its message is in one of these texts.
    """
    names = [name for name in attempt.files if name.startswith((f"raw/{PROBLEM}", f"raw/{ADMISSION_PREFIX}"))]
    return [recorded.read_text(attempt, name) for name in names]


def _find_defaulted(attempt: Attempt) -> dict[str, JSON]:
    """Return the Pod objects of the lab's helper pods that got defaults from a LimitRange, keyed by pod name."""
    exposed = _list_exposed(attempt)
    if not exposed:
        return {}
    listing = next((name for name in attempt.files if name.startswith("raw/pods-")), "")
    listed = list_mappings(recorded.read_json(attempt, listing), "items")
    defaulted = {}
    for pod in (recorded.read_json(attempt, "raw/1-probe.json"), *listed):
        metadata = get_mapping(pod, "metadata")
        if metadata.get("name") in exposed and LIMIT_RANGER in get_mapping(metadata, "annotations"):
            defaulted[metadata["name"]] = dict(pod)
    return defaulted
