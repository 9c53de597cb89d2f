"""Decide which objects of an experiment reach which pod.

A stage creates the pods of all manifests in one namespace, usually ``lab``, whichever they name. It creates the other
objects there too, except those of ``kube-*``. Each pod must still meet what it would meet in a cluster:

* A LimitRange or ResourceQuota of ``shop`` reaches the pods of ``shop``, so it goes wherever those run. If only one of
  the two names a namespace, kubectl's ``-n`` would decide. The lab takes them to be together, but not in ``kube-*``.
* The Pod Security labels of the Namespace ``shop`` reach only the pods that name ``shop``.
* A ServiceAccount, ConfigMap or Secret of ``kube-system`` reaches the pods of ``kube-system`` that refer to it, so it
  gets a copy wherever those run.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from lab.core.model import JSON
from lab.experiment.schema import ENFORCE, NAMESPACE
from lab.experiment.substitution.draft import BUILT_IN_OBJECTS
from lab.experiment.substitution.needs import find_references
from lab.manifest.workloads import Object, get_mapping, list_mappings

SYSTEM_PREFIX = "kube-"
POD_RESOURCE = re.compile(r"(count/)?pods|cpu|memory|ephemeral-storage|hugepages-.+|(requests|limits)\.(?!storage$).+")
"""What a quota can count of a pod: see ``MatchingResources`` in pkg/quota/v1/evaluator/core/pods.go."""
WORKLOAD_COUNT = re.compile(r"count/\w+\.(apps|batch)|(count/)?replicationcontrollers")


class Influence(Enum):
    """How an object can act on a pod."""

    POLICY = auto()
    """A LimitRange for containers or pods, or a ResourceQuota that counts something of a pod."""
    SECURITY = auto()
    """A Namespace with a Pod Security level to enforce."""
    REFERENCE = auto()
    """Any other object: it acts only on a pod that refers to it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Resident:
    """An object whose manifest names the ``written`` namespace, if any, and that the lab renders in ``actual``."""

    kind: str
    name: str
    written: str
    actual: str

    def __str__(self) -> str:
        place = f"of namespace {self.written}" if self.written else "without a namespace"
        return f"{self.kind} {self.name} {place}"


@dataclass(frozen=True, slots=True, kw_only=True)
class ResidentPod(Resident):
    """A pod. ``references`` are the kinds and names of the objects that it needs, such as ``("Secret", "tls")``."""

    kind: str = "pod"
    references: frozenset[tuple[str, str]] = frozenset()

    def refers_to(self, obj: Resident) -> bool:
        """Return whether the pod's spec has the kind and name of an object, in whichever namespace that is."""
        return (obj.kind, obj.name) in self.references


@dataclass(frozen=True, slots=True, kw_only=True)
class ResidentObject(Resident):
    """An object other than a pod. ``counted`` are the resources that a quota limits, such as ``requests.cpu``."""

    case: str
    influence: Influence
    counted: tuple[str, ...] = ()

    def reaches(self, pod: ResidentPod) -> bool:
        """Return whether this object is meant for a pod."""
        if self.influence is Influence.SECURITY:
            return self.name in (pod.written, pod.actual)
        if self.influence is Influence.REFERENCE:
            return pod.refers_to(self) and self.actual in (pod.written, pod.actual)
        if self.written and pod.written:
            return self.written == pod.written
        return self.actual == pod.actual

    def place(self, pods: Sequence[ResidentPod]) -> tuple[str, ...]:
        """Return the namespaces in which the object must exist for these pods. A policy that reaches none has none."""
        namespaces = [pod.actual for pod in pods if self.reaches(pod)]
        if self.influence is Influence.REFERENCE:
            return tuple(dict.fromkeys([self.actual, *namespaces]))
        if self.influence is Influence.POLICY and self.written:
            return tuple(namespaces[:1])
        return (self.actual,)


def choose_namespace(obj: JSON, namespace: str) -> str:
    """Return the namespace of an object if that is ``kube-*``, and otherwise the given one."""
    written = get_written_namespace(obj)
    return written if written.startswith(SYSTEM_PREFIX) else namespace


def get_written_namespace(obj: Object) -> str:
    """Return ``metadata.namespace``, or an empty string."""
    return str(obj["metadata"].get("namespace") or "")


def describe_pod(name: str, spec: Object, written: str, actual: str) -> ResidentPod:
    """Return the record of a pod whose manifest names the ``written`` namespace, and that runs in ``actual``."""
    # No node pulls an image, so imagePullSecrets do not count.
    references = {(kind, referenced) for kind, referenced, _ in find_references(dict(spec))}
    references.add(("ServiceAccount", str(spec.get("serviceAccountName") or spec.get("serviceAccount"))))
    for claim in list_mappings(spec, "resourceClaims"):
        references.add(("ResourceClaim", str(claim.get("resourceClaimName"))))
        references.add(("ResourceClaimTemplate", str(claim.get("resourceClaimTemplateName"))))
    # Every namespace has its own, and a copy would replace that of the other pods.
    references -= set(BUILT_IN_OBJECTS)
    return ResidentPod(name=name, written=written, actual=actual, references=frozenset(references))


def describe_object(obj: JSON, case: str, namespace: str, steps: Sequence[JSON]) -> ResidentObject:
    """Return the record of an object that a stage renders for ``namespace``. ``steps`` are the experiment's."""
    spec = get_mapping(obj, "spec")
    counted: tuple[str, ...] = ()
    if obj["kind"] == "ResourceQuota":
        keys = map(str, get_mapping(spec, "hard"))
        counted = tuple(key for key in keys if POD_RESOURCE.fullmatch(key) or WORKLOAD_COUNT.fullmatch(key))
    limits = list_mappings(spec, "limits") if obj["kind"] == "LimitRange" else []
    influence = Influence.REFERENCE
    if counted or any(limit.get("type") in ("Container", "Pod") for limit in limits):
        influence = Influence.POLICY
    elif obj["kind"] == "Namespace" and _restricts_pods(obj, steps):
        influence = Influence.SECURITY
    return ResidentObject(
        kind=obj["kind"],
        name=obj["metadata"]["name"],
        written=get_written_namespace(obj),
        actual=choose_namespace(obj, namespace),
        case=case,
        influence=influence,
        counted=counted,
    )


def acts_on_pods(obj: JSON) -> bool:
    """Return whether an object can change or refuse a pod. A quota that counts only Services cannot."""
    named = obj | {"metadata": {"name": "", **get_mapping(obj, "metadata")}}
    return describe_object(named, "", NAMESPACE, ()).influence is not Influence.REFERENCE


def _restricts_pods(namespace: JSON, steps: Sequence[JSON]) -> bool:
    """Return whether a Namespace enforces a level above ``privileged``, or a step names it together with that label."""
    metadata = namespace["metadata"]
    if get_mapping(metadata, "labels").get(ENFORCE) not in (None, "privileged"):
        return True
    return any(ENFORCE in text and metadata["name"] in text for text in map(str, steps))


def find_secured_namespaces(objects: Iterable[JSON], steps: object) -> frozenset[str]:
    """Return the Namespaces in which the API server must judge a pod that names them, before it runs in ``lab``.

    They have a Pod Security level, or may get one from a step. The labels of ``lab`` itself need no such help.
    """
    namespaces = [obj for obj in objects if obj["kind"] == "Namespace"]
    names = {obj["metadata"]["name"] for obj in namespaces if ENFORCE in str([obj, steps])}
    return frozenset(names - {NAMESPACE})
