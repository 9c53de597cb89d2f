"""Apply a LimitRange or ResourceQuota only to the pods that it would reach in a cluster.

A stage runs the pods of all manifests in one namespace. So a LimitRange in ``shop`` is

* applied if the stage's pods are all in ``shop``,
* left out if they are all in other namespaces,
* refused if some are in ``shop`` and some are not.

A manifest without a namespace goes wherever kubectl is told to put it. The lab assumes that it is with the others,
except those in ``kube-*``, and declares that as a substitution.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass

import yaml

from lab.core.formatting import group_pairs
from lab.core.model import JSON, UsageError
from lab.experiment.model import Experiment
from lab.experiment.render import choose_namespace
from lab.experiment.schema import NAMESPACE
from lab.experiment.substitution.draft import Substitution
from lab.experiment.substitution.table import ASSUMED_NAMESPACE, ONE_REPLICA, ONLY_PODS
from lab.manifest.workloads import get_mapping, list_mappings
from lab.stages.common.pod_use import StagePods

POD_RESOURCE = re.compile(r"(count/)?pods|cpu|memory|ephemeral-storage|hugepages-.+|(requests|limits)\.(?!storage$).+")
"""What a quota can count of a pod: see ``MatchingResources`` in pkg/quota/v1/evaluator/core/pods.go."""
WORKLOAD_COUNT = re.compile(r"count/\w+\.(apps|batch)|(count/)?replicationcontrollers")
Substitutions = dict[str, dict[Substitution, list[str]]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Resident:
    """A pod or a policy. Its manifest names the ``written`` namespace, if any, and it is rendered in ``actual``."""

    kind: str = "pod"
    name: str
    case: str = ""
    written: str
    actual: str
    counted: tuple[str, ...] = ()
    """The resources that a quota limits."""

    def __str__(self) -> str:
        place = f"of namespace {self.written}" if self.written else "without a namespace"
        return f"{self.kind} {self.name} {place}"

    def reaches(self, pod: Resident) -> bool:
        """Return whether this policy is meant for a pod."""
        if self.written and pod.written:
            return self.written == pod.written
        return self.actual == pod.actual


def list_policies(stage: StagePods, experiment: Experiment) -> list[Resident]:
    """Return the policies that a stage applies, if they can concern a pod."""
    if not experiment.merges_namespaces:
        return []
    policies = []
    for name in dict.fromkeys([*experiment.select_objects(stage.name), *_list_step_cases(stage, experiment)]):
        for obj in experiment.cases[name].objects:
            if _concerns_pods(obj):
                policy = Resident(
                    kind=obj["kind"],
                    name=obj["metadata"]["name"],
                    case=name,
                    written=str(obj["metadata"].get("namespace") or ""),
                    actual=choose_namespace(obj, stage.use.namespace or NAMESPACE),
                    counted=_list_counted(obj),
                )
                policies.append(policy)
    return policies


def _concerns_pods(obj: JSON) -> bool:
    spec = get_mapping(obj, "spec")
    if obj["kind"] == "LimitRange":
        return any(limit.get("type") in ("Container", "Pod") for limit in list_mappings(spec, "limits"))
    return obj["kind"] == "ResourceQuota" and bool(_list_counted(obj))


def _list_counted(quota: JSON) -> tuple[str, ...]:
    keys = map(str, get_mapping(get_mapping(quota, "spec"), "hard"))
    return tuple(key for key in keys if POD_RESOURCE.fullmatch(key) or WORKLOAD_COUNT.fullmatch(key))


def _list_pods(stage: StagePods, experiment: Experiment) -> list[Resident]:
    submitted = stage.use.submitted(experiment)
    pods = [Resident(name=name, written=written, actual=NAMESPACE) for name, written in submitted.items()]
    for name in stage.list_used_pods(experiment):
        if not experiment.is_built_in(name):
            case = experiment.cases[name]
            actual = stage.use.namespace or case.namespace
            pods.append(Resident(name=name, written=case.written_namespace, actual=actual))
    return pods


def find_moves(stage: StagePods, experiment: Experiment) -> dict[Resident, str | None]:
    """Return the namespace of each policy whose pods are not where it is rendered, or None if it has no pods."""
    moves = {}
    for policy in list_policies(stage, experiment):
        if policy.written and policy.case not in _list_step_cases(stage, experiment):
            namespaces = (pod.actual for pod in _list_pods(stage, experiment) if policy.reaches(pod))
            moves[policy] = next(namespaces, None)
    return {policy: namespace for policy, namespace in moves.items() if namespace != policy.actual}


def _list_step_cases(stage: StagePods, experiment: Experiment) -> list[str]:
    """A step finds its objects where they are rendered."""
    steps = experiment.steps if stage.name == "steps" else ()
    return [name for step in steps for name in step.list_cases() if name in experiment.cases]


def format_moves(case: str, moves: dict[Resident, str | None]) -> str:
    """Return the text by which a stamp covers the moves of a case's policies."""
    return "".join(f"# {policy.kind}: {namespace}\n" for policy, namespace in moves.items() if policy.case == case)


def apply_moves(case: str, manifest: str, moves: dict[Resident, str | None]) -> str:
    """Return the manifest of a case as a stage applies it, which can be empty."""
    namespaces = {policy.kind: namespace for policy, namespace in moves.items() if policy.case == case}
    if not namespaces:
        return manifest
    objects: list[JSON] = []
    for obj in yaml.safe_load_all(manifest):
        if namespace := namespaces.get(obj["kind"], obj["metadata"]["namespace"]):
            objects.append(obj | {"metadata": obj["metadata"] | {"namespace": namespace}})
    return yaml.safe_dump_all(objects, sort_keys=False)


def list_left_out(stage: StagePods, experiment: Experiment) -> list[Resident]:
    """Return the policies that reach no pod of a stage."""
    return [policy for policy, namespace in find_moves(stage, experiment).items() if namespace is None]


def explain_conflict(stage: StagePods, experiment: Experiment) -> str:
    """Return why a stage cannot give each pod exactly the policies of its namespace, or an empty string."""
    policies = [policy for policy in list_policies(stage, experiment) if policy.written]
    if not policies:
        return ""
    moves = find_moves(stage, experiment)
    pods = _list_pods(stage, experiment)
    for pod in pods:
        reaching = {policy.written for policy in policies if policy.reaches(pod)}
        if len(reaching) > 1:
            return (
                f"{pod} would get the policies of {' and '.join(sorted(reaching))} at once: "
                f"give it a namespace, or list the policies of one in stages.{stage.name}.objects in cases.toml"
            )
        for policy in policies:
            is_applied = moves.get(policy, policy.actual) == pod.actual
            if is_applied != policy.reaches(pod):
                effect = "would also apply" if is_applied else "would not apply"
                return (
                    f"the {stage.name} stage runs its pods in one namespace, so {policy} {effect} to {pod}: "
                    f"{_advise(stage, experiment, pods)}"
                )
    return ""


def _advise(stage: StagePods, experiment: Experiment, pods: Sequence[Resident]) -> str:
    by_namespace = group_pairs((pod.written, pod.name) for pod in pods)
    has_neighbour = len(pods) > len(stage.pods(experiment))
    if has_neighbour or len(by_namespace) == 1 or not stage.use.settings:
        return "give all these pods one namespace, or use one experiment for each namespace"
    lists = " or ".join(map(json.dumps, by_namespace.values()))
    return f"set {stage.pod_list} = {lists} in cases.toml, and measure the other pods in another experiment"


def validate(stage: StagePods, experiment: Experiment) -> None:
    """Raise UsageError if a policy would act on a pod of another namespace."""
    if conflict := explain_conflict(stage, experiment):
        raise UsageError(conflict)


def list_substitutions(stage: StagePods, experiment: Experiment) -> Substitutions:
    """Return, for each pod, the substitutions that follow from the policies of a stage."""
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


def _is_assumed(policy: Resident, pod: Resident) -> bool:
    is_half_named = bool(policy.written) != bool(pod.written)
    return is_half_named and (policy.written or pod.written) not in ("default", NAMESPACE)
