"""Reduce workloads to compact records, so that pods with equal resources are explained once."""

import functools
import json
import sys
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from lab.core.formatting import encode_json
from lab.manifest.read import Item
from lab.manifest.workloads import (
    ContextObject,
    Object,
    ScopeWarning,
    Title,
    Workload,
    get_controller,
    get_mapping,
    list_mappings,
)
from lab.rules.validation import find_validation_errors
from lab.workload_stages.pod_history.downward_api import list_limit_variables
from labtools.fragments import explain_partial
from labtools.why.computing import FINISHED, explain_workload
from labtools.why.explanation import Explanation, drop_advice
from labtools.why.incidents import Incident, read_incidents
from labtools.why.limit_ranger import LIMIT_RANGER, get_annotation
from labtools.why.running import STATUSES, read_resize_state
from labtools.why.volumes import list_sized_volumes

_FIELDS = ("name", "resources", "restartPolicy", "overhead", "runtimeClassName", "priorityClassName", "os")
_SHORT_NAMES = {
    "sts": "statefulset",
    "ds": "daemonset",
    "rs": "replicaset",
    "rc": "replicationcontroller",
    "cj": "cronjob",
}
RELEASE_PREFIX = "release-name-"
"""What `helm template` puts before most names. Tables leave it out."""
Case = tuple[str, tuple[str, ...], tuple[ScopeWarning, ...], bool]


class PodRecord(NamedTuple):
    """A pod or template. ``workload`` is the title of a pod's controller, or else its own."""

    title: Title
    workload: Title
    namespace: str | None
    file: str
    line: int | None
    replicas: int | None
    is_owned: bool
    why_partial: str
    shape: str
    """The fields that affect resources, as JSON."""
    context: tuple[ContextObject, ...] = ()
    warnings: tuple[ScopeWarning, ...] = ()
    """What its placement assumes."""
    incidents: tuple[Incident, ...] = ()
    withholds_advice: bool = False
    """Whether a pod of its workload has a problem. Advice on its class would distract, or repeat a harmful limit."""
    minors: tuple[int, ...] = ()
    """The versions for which its chart renders it like this, unless that is all of them. ``warnings`` names them."""

    @property
    def case(self) -> Case:
        """A key that is equal for records with the same explanation."""
        return self.shape, tuple(obj.key for obj in self.context), self.warnings, self.withholds_advice

    @property
    def location(self) -> str:
        return f"{self.file}:{self.line}" if self.line else self.file

    def as_json(self) -> dict[str, Any]:
        """Return the keys that identify the pod."""
        return {
            "pod": str(self.title),
            "workload": str(self.workload),
            "namespace": self.namespace,
            "location": {"file": self.file, "line": self.line},
            "replicas": self.replicas,
            "partial": self.why_partial or None,
        }

    def build_workload(self) -> Workload:
        """Return a workload with the fields that affect resources."""
        obj = json.loads(self.shape)
        item = Item(value=obj, file=self.file)
        return Workload(item, ("spec",), obj["spec"], obj["metadata"], obj, obj["kind"], self.context)

    def has_name(self, name: str) -> bool:
        """Return whether ``web`` or ``deployment/web`` names this pod or its controller."""
        return is_named(self.title, name) or is_named(self.workload, name)


class Explainer(NamedTuple):
    """Explains records for some versions and a node size. The other fields say where `lab try` can read a pod."""

    minors: Sequence[int]
    node_memory: int | None
    workloads_per_file: Mapping[str, int] = {}
    kubectl_flags: Sequence[str] = ()

    def explain(self, record: PodRecord, *, brief: bool = False) -> Explanation:
        workload = record.build_workload()
        errors = workload.owner["errors"]
        minors = record.minors or self.minors
        result = explain_workload(workload, minors, self.node_memory, brief=brief)
        if record.withholds_advice:
            result = replace(result, answers=[drop_advice(answer) for answer in result.answers])
        if errors and result.answers:
            answer = replace(result.answers[0], minors=tuple(minors), refused=tuple(errors))
            result = replace(result, answers=[answer])
        if record.warnings:
            assumptions = [warning.text for warning in record.warnings]
            result = replace(result, warnings=[*assumptions, *result.warnings])
        return result


def is_named(title: Title, name: str) -> bool:
    """Return whether a title such as ``Deployment web`` matches ``web``, ``deploy/web`` or ``deployment.apps/web``."""
    wanted_kind, _, wanted_name = name.rpartition("/")
    kind, _, _ = wanted_kind.lower().partition(".")
    plural = f"{title.kind.lower()}s"
    has_name = title.name in (wanted_name, RELEASE_PREFIX + wanted_name)
    return has_name and plural.startswith(_SHORT_NAMES.get(kind, kind))


def make_record(workload: Workload) -> PodRecord:
    """Return a record that holds no reference to the parsed object."""
    item = workload.item
    title = workload.subject
    why_partial = explain_partial(workload)
    is_pod = workload.is_pod
    status = workload.status
    controller = _find_controller(workload) if is_pod else None
    # An object can have several templates. Only then is it parsed again for their lines.
    if why_partial or workload.owner is not item.value:
        _, line = workload.location
    else:
        line = item.first_line
    shape = {
        "kind": "Pod" if is_pod else None,
        "metadata": _reduce_metadata(workload),
        "errors": workload.errors,
        "spec": _reduce_spec(workload.spec),
        "status": _reduce_status(status, workload.spec),
    }
    return PodRecord(
        title=title,
        workload=controller or title,
        namespace=workload.namespace,
        file=item.file,
        line=line,
        replicas=workload.replicas,
        is_owned=bool(controller),
        why_partial=why_partial,
        shape=sys.intern(encode_json(shape)),
        incidents=read_incidents(workload.owner, status) if status else (),
        minors=workload.minors,
    )


def merge_replicas(records: Iterable[PodRecord]) -> list[PodRecord]:
    """Merge the pods of a controller that have equal resources into the first of them."""
    groups: dict[object, list[PodRecord]] = {}
    for index, record in enumerate(records):
        key = (record.file, record.namespace, record.workload, record.case) if record.is_owned else index
        groups.setdefault(key, []).append(record)
    return list(map(_merge_group, groups.values()))


def rank_by_incidents(record: PodRecord) -> int:
    """Return a sort key that puts the records with the most serious incidents first."""
    return min((incident.kind.rank for incident in record.incidents), default=sys.maxsize)


def _merge_group(group: Sequence[PodRecord]) -> PodRecord:
    if len(group) == 1:
        return group[0]
    incidents: list[Incident] = []
    for record in group:
        incidents += record.incidents
    return group[0]._replace(replicas=len(group), incidents=tuple(incidents))


def _find_controller(pod: Workload) -> Title | None:
    owner = get_controller(pod.owner)
    if owner is None or owner.get("kind") == "Node":
        return None
    name = str(owner.get("name"))
    template_hash = get_mapping(pod.metadata, "labels").get("pod-template-hash")
    suffix = f"-{template_hash}"
    if owner.get("kind") == "ReplicaSet" and name.endswith(suffix):
        return Title("Deployment", sys.intern(name.removesuffix(suffix)))
    return Title(sys.intern(str(owner.get("kind"))), sys.intern(name))


@functools.lru_cache(1024)
def _is_relevant(field: str) -> bool:
    """Return whether the rules read a field of a spec or container, if only to reject its spelling."""
    return field in _FIELDS or any(find_validation_errors({field: None}))


def _reduce(owner: Object) -> dict[str, Any]:
    reduced = {field: value for field, value in owner.items() if _is_relevant(field)}
    if "env" in owner and (variables := list_limit_variables(owner)):
        reduced["env"] = variables
    return reduced


def _reduce_metadata(workload: Workload) -> Object:
    reduced: dict[str, Any] = {"uid": workload.is_stored}
    if annotation := get_annotation(workload.metadata):
        reduced["annotations"] = {LIMIT_RANGER: annotation}
    return reduced


def _reduce_spec(spec: Object) -> Object:
    reduced = _reduce(spec)
    for key in STATUSES:
        if spec.get(key):
            reduced[key] = [_reduce(container) for container in spec[key]]
    if claims := list_mappings(spec, "resourceClaims"):
        reduced["resourceClaims"] = [{"name": claim.get("name")} for claim in claims]
    if volumes := list_sized_volumes(spec):
        _add_volumes(reduced, spec, volumes)
    return reduced


def _add_volumes(reduced: dict[str, Any], spec: Object, volumes: Sequence[Object]) -> None:
    """Add some volumes and their mounts. Others, such as that of the API token, have another name in each replica."""
    reduced["volumes"] = volumes
    names = [volume.get("name") for volume in volumes]
    for key in STATUSES:
        originals = spec.get(key) or ()
        containers = reduced.get(key) or ()
        for original, container in zip(originals, containers, strict=True):
            mounts = list_mappings(original, "volumeMounts")
            container["volumeMounts"] = [mount for mount in mounts if mount.get("name") in names]


def _reduce_status(status: Object, spec: Object) -> Object:
    """Omit container statuses that repeat the spec, so that started and waiting replicas are equal."""
    if not status:
        return {}
    resize = read_resize_state(status)
    reduced = {"qosClass": status.get("qosClass")}
    if status.get("phase") in FINISHED:
        reduced["phase"] = status["phase"]
    if resize:
        reduced["resize"] = resize
        reduced["resources"] = status.get("resources")
    for key, status_key in STATUSES.items():
        desired = {str(entry.get("name")): entry.get("resources") for entry in spec.get(key) or ()}
        differing = []
        for entry in list_mappings(status, status_key):
            name = entry.get("name")
            actual = entry.get("resources")
            if actual is not None and actual != desired.get(str(name)):
                differing.append({"name": name, "resources": actual})
        if differing:
            reduced[status_key] = differing
    return reduced
