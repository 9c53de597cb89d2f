"""Select the object around a pod template that an API server can judge, such as a Deployment."""

import json

from lab.core.model import JSON
from lab.manifest.numbers import convert_to_json
from lab.manifest.workloads import Object, Workload, drop_nulls, get_group, get_mapping, list_containers

_GROUPS = ("", "apps", "batch", "extensions")
"""Those of Kubernetes itself. The lab's API server has no custom resources."""
_SELECTING_KINDS = ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet")
_KINDS = (*_SELECTING_KINDS, "ReplicationController", "Job", "CronJob")
_SHORT_NAMES = ("cj", "deploy", "ds", "rc", "rs", "sts")


def select_owner(workload: Workload) -> JSON | None:
    """Return the workload's object as kubectl would send it, or None if only its pod can be judged.

    An object from a cluster was accepted there, and has fields that a new one must not set.
    """
    owner = workload.owner
    is_known = owner.get("kind") in _KINDS and "apiVersion" in owner and get_group(owner) in _GROUPS
    metadata = get_mapping(owner, "metadata")
    is_stored = metadata.get("uid") or metadata.get("resourceVersion")
    if not is_known or is_stored or owner is not workload.item.value:
        return None
    return dict(drop_nulls(convert_to_json(owner)))


def select_workload_specs(obj: Object) -> dict[str, JSON]:
    """Return by kind the spec of a built-in workload without its template, and for a CronJob that of its Job too."""
    if obj["kind"] not in _KINDS or get_group(obj) not in _GROUPS:
        return {}
    spec = get_mapping(obj, "spec")
    fields = {key: value for key, value in spec.items() if key not in ("template", "jobTemplate")}
    specs = {obj["kind"]: drop_nulls(convert_to_json(fields))}
    if obj["kind"] == "CronJob":
        specs |= select_workload_specs({**get_mapping(spec, "jobTemplate"), "kind": "Job"})
    return specs


def is_job(owner: Object | None) -> bool:
    """Return whether the pods of a selected object are meant to end."""
    return owner is not None and owner["kind"] in ("Job", "CronJob")


def is_partial(owner: Object) -> bool:
    """Return whether an object lacks what a tool such as Kustomize or envsubst may add.

    That is a name, a selector, an image, or the value of a variable in its name, labels or replicas.
    """
    metadata = get_mapping(owner, "metadata")
    if not (metadata.get("name") or metadata.get("generateName")):
        return True
    spec = get_mapping(owner, "spec")
    if "$" in json.dumps([metadata.get("name"), metadata.get("labels"), spec.get("replicas"), spec.get("selector")]):
        return True
    if owner["kind"] in _SELECTING_KINDS and not spec.get("selector"):
        return True
    spec = get_mapping(get_mapping(spec, "jobTemplate"), "spec") or spec
    pod = get_mapping(get_mapping(spec, "template"), "spec")
    return not all(container.get("image") for container in list_containers(pod))


def is_workload_resource(resource: str, own_kind: str = "Pod") -> bool:
    """Return whether a word such as ``Job``, ``jobs.batch`` or ``sts`` names a built-in workload, or a custom kind."""
    name, _, _ = resource.lower().partition(".")
    kinds = {*_KINDS, own_kind} - {"Pod"}
    return name in _SHORT_NAMES or any(name.removesuffix("s") == kind.lower() for kind in kinds)
