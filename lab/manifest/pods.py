"""Build the Pod that the lab creates for a workload."""

import re

from lab.core.model import JSON
from lab.manifest.controllers import add_identity
from lab.manifest.numbers import convert_numerals
from lab.manifest.workloads import Workload, drop_nulls, get_mapping

MEASURED = "lab/measured"
"""The annotation of a pod that the lab measures in the namespace that it has in the input."""


def make_pod_name(workload: Workload) -> str:
    """Return a pod name whose number distinguishes it from other workloads and from the lab's own pods."""
    name = re.sub(r"[^a-z0-9]", "-", workload.name.lower()).strip("-")
    prefix = name[:50].strip("-") or "pod"
    return f"{prefix}-{workload.number}"


def build_pod(workload: Workload) -> JSON:
    """Return the first pod that the workload's controller would create, under the lab's name for it."""
    pod: JSON = convert_numerals(build_from_template(workload))
    add_identity(pod, workload)
    return pod


def build_from_template(workload: Workload) -> JSON:
    """Return the Pod with its full spec and the metadata that admission controllers read."""
    fields = {**workload.metadata, "namespace": workload.namespace, "name": make_pod_name(workload)}
    metadata = {key: fields[key] for key in ("namespace", "labels", "annotations", "name") if fields.get(key)}
    spec = drop_nulls(dict(workload.spec))
    if workload.kind == "StatefulSet":
        _add_claim_volumes(spec, get_mapping(workload.owner, "spec").get("volumeClaimTemplates"))
    return {"apiVersion": "v1", "kind": "Pod", "metadata": drop_nulls(metadata), "spec": spec}


def _add_claim_volumes(spec: JSON, templates: object) -> None:
    """Add the volumes that the StatefulSet controller adds. They replace those of the same name."""
    volumes = spec.get("volumes", [])
    if not isinstance(templates, list) or not isinstance(volumes, list):
        return
    names = []
    for template in templates:
        if isinstance(template, dict):
            names.append(get_mapping(template, "metadata").get("name"))
    spec["volumes"] = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in names]
    for volume in volumes:
        if not isinstance(volume, dict) or volume.get("name") not in names:
            spec["volumes"].append(volume)


def select_metadata(pod: JSON) -> JSON:
    return {key: value for key, value in pod["metadata"].items() if key in ("labels", "annotations") and value}
