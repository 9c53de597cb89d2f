"""List the pods and the other objects of a stage, each with the namespace that its manifest names."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field

from lab.core.model import JSON
from lab.experiment import dry_runs
from lab.experiment.model import Experiment
from lab.experiment.namespaces import SYSTEM_PREFIX, get_written_namespace
from lab.experiment.schema import NAMESPACE
from lab.experiment.substitution.draft import BUILT_IN_OBJECTS
from lab.experiment.substitution.needs import find_references
from lab.manifest.workloads import Object, get_mapping, list_mappings
from lab.stages.common.admissions.exemptions import get_parameter_kind
from lab.stages.common.pod_use import StagePods

POD_RESOURCE = re.compile(r"(count/)?pods|cpu|memory|ephemeral-storage|hugepages-.+|(requests|limits)\.(?!storage$).+")
"""What a quota can count of a pod: see ``MatchingResources`` in pkg/quota/v1/evaluator/core/pods.go."""
WORKLOAD_COUNT = re.compile(r"count/\w+\.(apps|batch)|(count/)?replicationcontrollers")


@dataclass(frozen=True, slots=True, kw_only=True)
class Resident:
    """A pod or another object. ``written`` is the namespace that its manifest names, or an empty string."""

    kind: str
    name: str
    written: str

    def __str__(self) -> str:
        place = f"of namespace {self.written}" if self.written else "without a namespace"
        return f"{self.kind} {self.name} {place}"

    @property
    def is_system(self) -> bool:
        """Whether it names a namespace such as ``kube-system``."""
        return self.written.startswith(SYSTEM_PREFIX)


@dataclass(frozen=True, slots=True, kw_only=True)
class ResidentPod(Resident):
    """A pod. ``references`` are the kinds and names of the objects that it needs, such as ``("Secret", "tls")``."""

    kind: str = "pod"
    references: frozenset[tuple[str, str]]
    labels: Object = field(compare=False)
    is_templated: bool = False
    """Whether it comes from cases.toml, and has no manifest."""
    has_service_links: bool = False
    """Whether it sets ``enableServiceLinks: true``. Otherwise the lab switches those variables off."""

    def refers_to(self, obj: Resident) -> bool:
        """Return whether the pod's spec has the kind and name of an object, in whichever namespace that is."""
        return (obj.kind, obj.name) in self.references


@dataclass(frozen=True, slots=True, kw_only=True)
class ResidentObject(Resident):
    """An object other than a pod, with the name of its ``case``."""

    case: str
    manifest: JSON = field(compare=False)

    @property
    def counted(self) -> list[str]:
        """For a ResourceQuota, what it limits of pods and workloads, such as ``requests.cpu``."""
        hard = get_mapping(get_mapping(self.manifest, "spec"), "hard") if self.kind == "ResourceQuota" else ()
        return [key for key in map(str, hard) if POD_RESOURCE.fullmatch(key) or WORKLOAD_COUNT.fullmatch(key)]

    @property
    def parameter_kind(self) -> str:
        """For an admission policy, the kind of its parameters. The API server can look for them beside each pod."""
        return get_parameter_kind(self.manifest)

    @property
    def is_policy(self) -> bool:
        """Whether it is a LimitRange or ResourceQuota that can change or refuse a pod. A quota on Services cannot."""
        limits = list_mappings(get_mapping(self.manifest, "spec"), "limits") if self.kind == "LimitRange" else []
        return bool(self.counted) or any(limit.get("type") in ("Container", "Pod") for limit in limits)


def list_objects(stage: StagePods, experiment: Experiment) -> list[ResidentObject]:
    """Return the objects that a stage applies before its pods, and those that its steps apply or delete.

    `lab try` has none here, because it chooses the namespaces itself.
    """
    if not experiment.places_pods:
        return []
    steps = experiment.steps if stage.name == "steps" else ()
    in_steps = [name for step in steps for name in step.list_cases() if name in experiment.cases]
    objects = []
    for case in dict.fromkeys([*experiment.select_objects(stage.name), *in_steps]):
        for obj in experiment.list_objects(case):
            written = get_written_namespace(obj)
            if written == NAMESPACE and not experiment.cases[case].objects:
                # That is the default of a template's variable.
                written = ""
            name = str(obj["metadata"].get("name"))
            objects.append(ResidentObject(kind=obj["kind"], name=name, written=written, case=case, manifest=obj))
    return objects


def list_pods(stage: StagePods, experiment: Experiment) -> list[ResidentPod]:
    """Return the user's pods that a stage creates or submits."""
    if stage.name == dry_runs.STAGE_NAME:
        return list_submitted(experiment)
    names = dict.fromkeys(stage.list_used_pods(experiment))
    return describe_pods([name for name in names if not experiment.is_built_in(name)], experiment)


def describe_pods(names: Iterable[str], experiment: Experiment) -> list[ResidentPod]:
    """Return the records of the named pods of an experiment."""
    pods = []
    for name in names:
        case = experiment.cases[name]
        if case.spec:
            pod = {"metadata": case.metadata, "spec": case.spec}
        else:
            pod = experiment.load_documents(name)[-1]
        pods.append(_describe_pod(name, pod, case.written_namespace, is_templated=not case.spec))
    return pods


def list_submitted(experiment: Experiment) -> list[ResidentPod]:
    """Return the pods that the dry-run stage submits, from the file named by its ``manifest`` key in cases.toml."""
    items = dry_runs.read_items(experiment).items()
    return [_describe_pod(name, item.value, get_written_namespace(item.value)) for name, item in items]


def _describe_pod(name: str, pod: Object, written: str, *, is_templated: bool = False) -> ResidentPod:
    spec = get_mapping(pod, "spec")
    # No node pulls an image, so imagePullSecrets do not count.
    references = {(kind, referenced) for kind, referenced, _ in find_references(dict(spec))}
    references.add(("ServiceAccount", str(spec.get("serviceAccountName") or spec.get("serviceAccount"))))
    for claim in list_mappings(spec, "resourceClaims"):
        references.add(("ResourceClaim", str(claim.get("resourceClaimName"))))
        references.add(("ResourceClaimTemplate", str(claim.get("resourceClaimTemplateName"))))
    # Every namespace has its own.
    references -= set(BUILT_IN_OBJECTS)
    labels = get_mapping(get_mapping(pod, "metadata"), "labels")
    return ResidentPod(
        name=name,
        written=written,
        references=frozenset(references),
        labels=labels,
        is_templated=is_templated,
        has_service_links=spec.get("enableServiceLinks") is True,
    )
