"""Choose the namespaces in which a stage applies LimitRanges, quotas and the objects that pods refer to.

A stage runs the pods of all manifests in one namespace, yet each pod should get only the policies of the namespace that
its manifest names. So a LimitRange in ``shop`` is applied if the stage's pods are all in ``shop``, left out if none is,
and a usage error if only some are. The rules are in :mod:`lab.experiment.reach`.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence

import yaml

from lab.core.formatting import group_pairs
from lab.core.model import JSON, UsageError
from lab.experiment import dry_runs, reach
from lab.experiment.model import Experiment
from lab.experiment.reach import WORKLOAD_COUNT, Influence, ResidentObject, ResidentPod
from lab.experiment.schema import NAMESPACE
from lab.experiment.substitution.draft import Substitution
from lab.experiment.substitution.table import ASSUMED_NAMESPACE, ONE_REPLICA, ONLY_PODS
from lab.manifest.workloads import get_mapping
from lab.stages.common.pod_use import StagePods

Substitutions = dict[str, dict[Substitution, list[str]]]
Moves = Mapping[ResidentObject, tuple[str, ...]]
"""The namespaces in which a stage creates each object, if they differ from the one in its rendered manifest.

An empty tuple means that the object is not created at all.
"""


def _list_objects(stage: StagePods, experiment: Experiment, influence: Influence) -> list[ResidentObject]:
    """Return the objects that a stage or its steps apply and that act on pods in this way, for example as a policy."""
    if not experiment.merges_namespaces:
        return []
    objects = []
    for name in dict.fromkeys([*experiment.select_objects(stage.name), *_list_step_cases(stage, experiment)]):
        for obj in experiment.cases[name].objects:
            objects.append(reach.describe_object(obj, name, stage.use.namespace or NAMESPACE, experiment.step_tables))
    return [obj for obj in objects if obj.influence is influence]


def list_policies(stage: StagePods, experiment: Experiment) -> list[ResidentObject]:
    """Return the LimitRanges and ResourceQuotas that a stage applies, if they can concern a pod."""
    return _list_objects(stage, experiment, Influence.POLICY)


def _list_pods(stage: StagePods, experiment: Experiment) -> list[ResidentPod]:
    """Return the user's pods that a stage creates or submits."""
    names = [name for name in stage.list_used_pods(experiment) if not experiment.is_built_in(name)]
    submitted = _list_submitted(experiment) if stage.name == dry_runs.STAGE_NAME else []
    return submitted + _describe_cases(names, stage, experiment)


def _describe_cases(names: Iterable[str], stage: StagePods, experiment: Experiment) -> list[ResidentPod]:
    pods = []
    for name in names:
        case = experiment.cases[name]
        actual = stage.use.namespace or case.namespace
        pods.append(reach.describe_pod(name, case.spec or {}, case.written_namespace, actual))
    return pods


def _list_submitted(experiment: Experiment) -> list[ResidentPod]:
    """Return the pods of the dry-run stage, which are in a file of their own."""
    pods = []
    for name, item in dry_runs.read_items(experiment).items():
        written = reach.get_written_namespace(item.value)
        pods.append(reach.describe_pod(name, get_mapping(item.value, "spec"), written, NAMESPACE))
    return pods


def _list_step_cases(stage: StagePods, experiment: Experiment) -> list[str]:
    steps = experiment.steps if stage.name == "steps" else ()
    return [name for step in steps for name in step.list_cases() if name in experiment.cases]


def find_moves(stage: StagePods, experiment: Experiment) -> Moves:
    """Return the objects that a stage creates elsewhere than their rendered manifest says, with their namespaces.

    These are the LimitRanges and quotas of :func:`find_policy_moves`, and the objects of :func:`find_copies`.
    """
    return {**find_policy_moves(stage, experiment), **find_copies(stage, experiment)}


def find_policy_moves(stage: StagePods, experiment: Experiment) -> Moves:
    """Return the LimitRanges and quotas that must go to the namespace in which their pods really run.

    Each maps to that namespace, or to ``()`` if it concerns none of the stage's pods and is left out. Policies that a
    step applies are not included.
    """
    in_steps = _list_step_cases(stage, experiment)
    policies = [policy for policy in list_policies(stage, experiment) if policy.case not in in_steps]
    return _place(policies, stage, experiment)


def find_copies(stage: StagePods, experiment: Experiment) -> Moves:
    """Return the objects of ``kube-*`` namespaces that must also exist where the pods that refer to them run.

    Each maps to all its namespaces, such as ``("kube-system", "lab")`` for a ConfigMap.
    """
    if experiment.leaves_objects_behind:
        return {}
    return _place(_list_objects(stage, experiment, Influence.REFERENCE), stage, experiment)


def _place(objects: Sequence[ResidentObject], stage: StagePods, experiment: Experiment) -> Moves:
    pods = _list_pods(stage, experiment) if objects else []
    places = {obj: obj.place(pods) for obj in objects}
    return {obj: namespaces for obj, namespaces in places.items() if namespaces != (obj.actual,)}


def format_moves(case: str, moves: Moves) -> str:
    """Return a comment such as ``# LimitRange: lab`` for each object of a case that goes to other namespaces.

    A case is a named entry of the experiment. The comment is hashed with its manifest, so that results measured with
    the objects in different namespaces are not mixed.
    """
    lines = []
    for obj, namespaces in moves.items():
        if obj.case == case:
            lines.append(f"# {obj.kind}: {', '.join(namespaces) or None}\n")
    return "".join(lines)


def apply_moves(case: str, manifest: str, moves: Moves) -> str:
    """Return a manifest with each object repeated for each namespace that ``moves`` gives it.

    ``case`` is the manifest's name in the experiment. Objects without any namespace in ``moves`` are dropped, so the
    result can be empty.
    """
    by_kind = {obj.kind: namespaces for obj, namespaces in moves.items() if obj.case == case}
    if not by_kind:
        return manifest
    objects: list[JSON] = []
    for obj in yaml.safe_load_all(manifest):
        for namespace in by_kind.get(obj["kind"], [obj["metadata"]["namespace"]]):
            objects.append(obj | {"metadata": obj["metadata"] | {"namespace": namespace}})
    return yaml.safe_dump_all(objects, sort_keys=False)


def describe_unreached(stage: StagePods, experiment: Experiment) -> list[str]:
    """Return warnings about objects that do not apply to pods because their namespaces differ.

    For example, a LimitRange applies to no pod, or a pod without a namespace refers to a ConfigMap in kube-system. A
    warning about the whole experiment is worded the same for every stage, so that reports show it once.
    """
    if not experiment.merges_namespaces:
        return []
    pods = _describe_cases(experiment.pods, stage, experiment) + _list_submitted(experiment)
    # A pod from the lab's template has no manifest to which the user could add a namespace.
    templated = [name for name in experiment.pods if not experiment.cases[name].spec]
    loose = [pod for pod in pods if not pod.written and pod.name not in templated]
    moves = find_policy_moves(stage, experiment)
    lines = []
    for policy in list_policies(stage, experiment):
        if not any(map(policy.reaches, pods)):
            lines.append(f"{policy} reaches no pod{_advise_namespace(loose, policy.written)}")
        elif moves.get(policy) == ():
            lines.append(f"the {stage.name} stage does not apply {policy}: none of its pods is there")
    for namespace in _list_objects(stage, experiment, Influence.SECURITY):
        if not any(map(namespace.reaches, pods)):
            fact = f"no pod names the Namespace {namespace.name}, so its Pod Security labels reach none"
            lines.append(fact + _advise_namespace(loose, namespace.name))
    for obj in _list_objects(stage, experiment, Influence.REFERENCE):
        if missing := [pod for pod in loose if pod.refers_to(obj) and not obj.reaches(pod)]:
            lines.append(f"{obj} does not reach every pod that refers to it{_advise_namespace(missing, obj.written)}")
    return lines


def _advise_namespace(pods: Sequence[ResidentPod], namespace: str) -> str:
    """Return the end of a warning that advises adding ``namespace`` to these pods, or an empty string without any."""
    if not pods or not namespace:
        return ""
    names = ", ".join(pod.name for pod in pods)
    verb = "has" if len(pods) == 1 else "have"
    return f'; {names} {verb} no namespace: add "namespace: {namespace}" to the metadata of each that belongs there'


def explain_conflict(stage: StagePods, experiment: Experiment) -> str:
    """Return why a stage cannot give each pod exactly the policies of its namespace, or an empty string."""
    policies = [policy for policy in list_policies(stage, experiment) if policy.written]
    if not policies:
        return ""
    moves = find_policy_moves(stage, experiment)
    pods = _list_pods(stage, experiment)
    for pod in pods:
        reaching = {policy.written for policy in policies if policy.reaches(pod)}
        if len(reaching) > 1:
            return (
                f"{pod} would get the policies of {' and '.join(sorted(reaching))} at once: "
                f"give it a namespace, or list the policies of one in stages.{stage.name}.objects in cases.toml"
            )
        for policy in policies:
            is_applied = pod.actual in moves.get(policy, [policy.actual])
            if is_applied != policy.reaches(pod):
                effect = "would also apply" if is_applied else "would not apply"
                return (
                    f"the {stage.name} stage runs its pods in one namespace, so {policy} {effect} to {pod}: "
                    f"{_advise(stage, experiment, pods)}"
                )
    return ""


def _advise(stage: StagePods, experiment: Experiment, pods: Sequence[ResidentPod]) -> str:
    by_namespace = group_pairs((pod.written, pod.name) for pod in pods)
    has_neighbour = len(pods) > len(stage.pods(experiment))
    if has_neighbour or len(by_namespace) == 1 or not stage.use.settings:
        return "give all these pods one namespace, or use one experiment for each namespace"
    lists = " or ".join(map(json.dumps, by_namespace.values()))
    return f"set {stage.pod_list} = {lists} in cases.toml, and measure the other pods in another experiment"


def validate(stage: StagePods, experiment: Experiment) -> None:
    """Raise UsageError if a policy, or the copy of an object, would act on a pod of another namespace."""
    if conflict := explain_conflict(stage, experiment):
        raise UsageError(conflict)
    for obj, namespaces in find_copies(stage, experiment).items():
        pods = _list_pods(stage, experiment)
        for pod in pods:
            if pod.refers_to(obj) and pod.actual in namespaces and not obj.reaches(pod):
                advice = _advise(stage, experiment, pods)
                if not pod.written:
                    advice = f'add "namespace: {obj.written}" to its metadata if it belongs there, or else {advice}'
                raise UsageError(
                    f"the {stage.name} stage runs its pods in one namespace, so {obj} would also reach {pod}: {advice}"
                )


def list_substitutions(stage: StagePods, experiment: Experiment) -> Substitutions:
    """Return, by pod name, how the stage's LimitRanges and quotas act differently than in the user's cluster.

    For example, a quota counts only one replica of a workload. Each difference maps to the kinds or pods concerned.
    """
    policies = list_policies(stage, experiment)
    if not policies:
        return {}
    by_pod: Substitutions = {}
    replicated: list[str] = []
    workloads: list[str] = []
    for pod in _list_pods(stage, experiment):
        reaching = [policy for policy in policies if policy.reaches(pod)]
        counted = {key for policy in reaching for key in policy.counted}
        rows = {ASSUMED_NAMESPACE: sorted({policy.kind for policy in reaching if _is_assumed(policy, pod)})}
        if experiment.kinds.get(pod.name, "Pod") != "Pod" and any(map(WORKLOAD_COUNT.fullmatch, counted)):
            workloads.append(pod.name)
        rows[ONLY_PODS] = replicated + workloads
        if counted and pod.name in experiment.replicated:
            replicated.append(pod.name)
            rows[ONE_REPLICA] = [pod.name]
        by_pod[pod.name] = {row: names for row, names in rows.items() if names}
    return by_pod


def _is_assumed(policy: ResidentObject, pod: ResidentPod) -> bool:
    is_half_named = bool(policy.written) != bool(pod.written)
    return is_half_named and (policy.written or pod.written) not in ("default", NAMESPACE)
