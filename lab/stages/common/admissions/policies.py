"""Choose the namespaces in which a stage creates LimitRanges, quotas and other objects, such as ConfigMaps.

The user's manifests may name several namespaces, but a stage runs all its pods in one. Each pod should still get only
the policies of its original namespace. For example, a LimitRange from the namespace ``shop`` is applied only if all the
stage's pods come from ``shop``. The rules are in :mod:`lab.experiment.reach`.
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
"""Maps a Kubernetes object, such as a LimitRange, to the namespaces in which a stage creates that object.

An empty tuple means that the object is not created. Most objects need no entry: they go into the stage's namespace, or
stay in the ``kube-*`` namespace for which the user wrote them.
"""


def _list_objects(stage: StagePods, experiment: Experiment, influence: Influence) -> list[ResidentObject]:
    """Return the Kubernetes objects of a stage that affect pods in a given way, such as LimitRanges and quotas.

    ``influence`` selects the objects: ``POLICY`` gives LimitRanges and ResourceQuotas, and ``REFERENCE`` gives objects
    that pods refer to, such as ConfigMaps. Objects that the stage creates only partway through are included.
    """
    if not experiment.merges_namespaces:
        return []
    objects = []
    for name in dict.fromkeys([*experiment.select_objects(stage.name), *_list_step_cases(stage, experiment)]):
        for obj in experiment.cases[name].objects:
            objects.append(reach.describe_object(obj, name, stage.use.namespace or NAMESPACE, experiment.step_tables))
    return [obj for obj in objects if obj.influence is influence]


def list_policies(stage: StagePods, experiment: Experiment) -> list[ResidentObject]:
    """Return a stage's LimitRanges and ResourceQuotas, except any that cannot affect pods, like a quota on Services."""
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
    """Return the pods that the dry-run stage submits, from the file named by its ``manifest`` key in cases.toml."""
    pods = []
    for name, item in dry_runs.read_items(experiment).items():
        written = reach.get_written_namespace(item.value)
        pods.append(reach.describe_pod(name, get_mapping(item.value, "spec"), written, NAMESPACE))
    return pods


def _list_step_cases(stage: StagePods, experiment: Experiment) -> list[str]:
    steps = experiment.steps if stage.name == "steps" else ()
    return [name for step in steps for name in step.list_cases() if name in experiment.cases]


def find_moves(stage: StagePods, experiment: Experiment) -> Moves:
    """Return the Kubernetes objects that need special placement, each mapped to the namespaces in which to create it.

    For example, the lab runs a pod of ``kube-system`` in the namespace ``lab``:

    * Its LimitRange moves with it, and maps to ``("lab",)``.
    * Its ConfigMap is needed in both places, and maps to ``("kube-system", "lab")``.
    * A LimitRange of the namespace ``shop``, which has no pod in this stage, is not created. It maps to ``()``.
    """
    return {**find_policy_moves(stage, experiment), **find_copies(stage, experiment)}


def find_policy_moves(stage: StagePods, experiment: Experiment) -> Moves:
    """Return the LimitRanges and quotas that need special placement, each mapped to its target namespaces.

    For example, a LimitRange and its pods are written for ``kube-system``, but the lab runs the pods in ``lab``. That
    LimitRange maps to ``("lab",)``. If a LimitRange concerns none of the stage's pods, it maps to ``()`` and is not
    created.

    Objects that the experiment applies later, in its ``[[steps]]``, are not included.
    """
    in_steps = _list_step_cases(stage, experiment)
    policies = [policy for policy in list_policies(stage, experiment) if policy.case not in in_steps]
    return _place(policies, stage, experiment)


def find_copies(stage: StagePods, experiment: Experiment) -> Moves:
    """Find the objects, such as ConfigMaps, that must be copied out of ``kube-*`` namespaces for a stage's pods.

    For example, a pod and its ConfigMap are written for ``kube-system``, but the lab runs the pod in ``lab``. The
    result maps the ConfigMap to both namespaces: ``("kube-system", "lab")``.
    """
    if experiment.leaves_objects_behind:
        return {}
    return _place(_list_objects(stage, experiment, Influence.REFERENCE), stage, experiment)


def _place(objects: Sequence[ResidentObject], stage: StagePods, experiment: Experiment) -> Moves:
    pods = _list_pods(stage, experiment) if objects else []
    places = {obj: obj.place(pods) for obj in objects}
    return {obj: namespaces for obj, namespaces in places.items() if namespaces != (obj.actual,)}


def format_moves(case: str, moves: Moves) -> str:
    """Return a YAML comment for each object of a manifest that the lab moves to another namespace or leaves out.

    ``# LimitRange: lab`` means that the LimitRange moves to the namespace ``lab``, and ``# LimitRange: None`` means
    that it is left out. The comments are hashed with the manifest, so that reports do not mix results from before and
    after a change of namespace. ``case`` is the manifest's name in the experiment.
    """
    lines = []
    for obj, namespaces in moves.items():
        if obj.case == case:
            lines.append(f"# {obj.kind}: {', '.join(namespaces) or None}\n")
    return "".join(lines)


def apply_moves(case: str, manifest: str, moves: Moves) -> str:
    """Return the manifest with its Kubernetes objects moved to the namespaces that ``moves`` gives for them.

    An object that is not in ``moves`` stays as it is. An object that maps to two namespaces is written twice. An object
    that maps to ``()`` is dropped, so the returned manifest can be empty. ``case`` is the manifest's name in the
    experiment.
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
    """Return a warning for each Kubernetes object that has no effect on pods because the namespaces differ.

    For example, a LimitRange is in ``shop``, but no pod is. Or a ConfigMap is in kube-system, but the pod that mounts
    it has no ``metadata.namespace``.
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
    """Return a suffix for a warning, which advises the user to put ``pods`` into ``namespace``.

    Return an empty string if ``pods`` or ``namespace`` is empty.
    """
    if not pods or not namespace:
        return ""
    names = ", ".join(pod.name for pod in pods)
    verb = "has" if len(pods) == 1 else "have"
    return f'; {names} {verb} no namespace: add "namespace: {namespace}" to the metadata of each that belongs there'


def explain_conflict(stage: StagePods, experiment: Experiment) -> str:
    """Return an error message if running a stage's pods in one namespace would give a pod the wrong policies.

    For example, a LimitRange from ``shop`` would also apply to a pod from ``blog``. Return an empty string if each pod
    gets exactly the LimitRanges and quotas of its original namespace.
    """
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
    """Raise UsageError if a stage's pods cannot share one namespace, as the lab requires, without changing the result.

    For example, the user has a pod and a LimitRange in the namespace ``shop``, and another pod in ``blog``. In a shared
    namespace, both pods would get the LimitRange's defaults. Similarly, a pod could mount a ConfigMap of kube-system
    that it could not mount in a real cluster.
    """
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
    """Return, for each pod, why LimitRanges and quotas may treat it differently in the lab than in production.

    For example, the Deployment ``web`` has three replicas, but the lab runs only one. The pod ``db``, which is created
    next, therefore finds more room in the quota. The entry for ``db`` names ``web`` as the reason.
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
