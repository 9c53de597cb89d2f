"""Build the Pod that `lab try` creates for a workload."""

from typing import Any

from lab.core.model import JSON
from lab.manifest.workloads import Workload, get_mapping

KEPT = ("containers", "initContainers", "resources", "overhead", "restartPolicy")
DEFAULTED = ("terminationGracePeriodSeconds", "dnsPolicy", "schedulerName", "enableServiceLinks", "hostNetwork")
"""Fields unrelated to resources, whose omission is not reported."""
IN_CONTAINER = {
    "volumeMounts": "volumes", "volumeDevices": "volumes", "livenessProbe": "probes", "readinessProbe": "probes",
    "startupProbe": "probes", "env": "environment", "envFrom": "environment", "lifecycle": "lifecycle hooks",
    "ports": "ports", "securityContext": "security contexts",
}  # fmt: skip


def make_pod_name(workload: Workload) -> str:
    """Return a pod name whose number distinguishes it from other workloads and from the lab's own pods."""
    name = "".join(char if char.isalnum() else "-" for char in workload.name.lower())
    return f"{name.strip('-')[:50].strip('-')}-{workload.number}"


def build_pod(workload: Workload) -> JSON:
    """Return the Pod with its full spec and the metadata that admission controllers read."""
    fields = {**workload.metadata, "namespace": workload.namespace, "name": make_pod_name(workload)}
    metadata = {key: fields[key] for key in ("namespace", "labels", "annotations", "name") if fields.get(key)}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": dict(workload.spec)}


def build_node_pod(workload: Workload) -> JSON:
    """Return the Pod without the fields that a lab node does not support."""
    spec = {key: value for key, value in workload.spec.items() if _is_kept(key, value)}
    return {**build_pod(workload), "metadata": {"name": make_pod_name(workload)}, "spec": spec}


def list_omitted(workload: Workload) -> tuple[str, ...]:
    """Return the names of the fields and resources that do not reach a lab node."""
    spec = workload.spec
    names = [key for key, value in spec.items() if value and key not in DEFAULTED and not _is_kept(key, value)]
    for container in [*spec["containers"], *(spec.get("initContainers") or ())]:
        names += [title for key, title in IN_CONTAINER.items() if container.get(key)]
        resources = get_mapping(container, "resources")
        for kind in ("requests", "limits"):
            names += [name for name in get_mapping(resources, kind) if name not in ("cpu", "memory")]
        if resources.get("claims"):
            names.append("resource claims")
    return tuple(dict.fromkeys(names))


def _is_kept(key: str, value: Any) -> bool:
    # A lab node has only the built-in PriorityClasses.
    return key in KEPT or (key == "priorityClassName" and str(value).startswith("system-"))
