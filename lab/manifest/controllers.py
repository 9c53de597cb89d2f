"""Give a pod what the controller of a StatefulSet, Job or DaemonSet gives its first pod.

Sources: ``initIdentity`` in pkg/controller/statefulset/stateful_set_utils.go, ``manageJob`` in
pkg/controller/job/job_controller.go, ``generateSelector`` in pkg/registry/batch/job/strategy.go, and
``AddOrUpdateDaemonPodTolerations`` in pkg/controller/daemon/util/daemonset_util.go.
Malformed fields stay as they are, so that the API server names them.
"""

from collections.abc import Container
from typing import Any

from lab.core.model import JSON
from lab.manifest.numbers import convert_numerals, read_integer
from lab.manifest.workloads import Object, Workload, get_mapping, is_built_in, list_containers, list_mappings

POD_NAME_LABEL = "statefulset.kubernetes.io/pod-name"
POD_INDEX = "apps.kubernetes.io/pod-index"
REVISION_LABEL = "controller-revision-hash"
LONGEST_HASH = "x" * 10
"""A revision's hash has a character for each decimal digit of a 32-bit number."""
JOB_NAMES = ("batch.kubernetes.io/job-name", "job-name")
COMPLETION_INDEX = "batch.kubernetes.io/job-completion-index"
INDEX_FAILURES = "batch.kubernetes.io/job-index-failure-count"
INDEX_VARIABLE = "JOB_COMPLETION_INDEX"
GENERATED_NAME = "lab/pod-name"
"""The annotation with the name that the Job controller would generate."""
RANDOM_SUFFIX = "xxxxx"
SCHEDULED_MINUTE = 29000000
"""A CronJob names its Jobs after the minutes since 1970. A constant keeps the stamp the same in every run."""
DEFAULT_BACKOFF_LIMIT = 6
MAX_LISTED_REPLICAS = 10_000
DAEMON_TAINTS = {
    "not-ready": "NoExecute",
    "unreachable": "NoExecute",
    "disk-pressure": "NoSchedule",
    "memory-pressure": "NoSchedule",
    "pid-pressure": "NoSchedule",
    "unschedulable": "NoSchedule",
}


def add_identity(pod: JSON, workload: Workload) -> None:
    """Edit a pod that was built from the workload's template."""
    if not is_built_in(workload.owner):
        return
    spec = get_mapping(workload.owner, "spec")
    if workload.kind == "StatefulSet":
        _add_ordinal(pod, _get_name(workload), spec)
    elif workload.kind == "Job":
        _add_job(pod, _get_name(workload), spec)
    elif workload.kind == "CronJob":
        job = get_mapping(get_mapping(spec, "jobTemplate"), "spec")
        _add_job(pod, f"{_get_name(workload)}-{SCHEDULED_MINUTE}", job)
    elif workload.kind == "DaemonSet":
        _add_tolerations(pod["spec"])


def add_revision(pod: JSON, owner: Object | None) -> JSON:
    """Return the pod with the revision label of its StatefulSet, which a long name makes invalid.

    Only dry runs get it. ``owner`` must be one that the API server accepts.
    """
    if owner is None or owner["kind"] != "StatefulSet":
        return pod
    revision = f"{_find_own_name(owner)}-{LONGEST_HASH}"
    labels = {**get_mapping(pod["metadata"], "labels"), REVISION_LABEL: revision}
    return {**pod, "metadata": {**pod["metadata"], "labels": labels}}


def build_claims(pod: JSON, owner: Object | None) -> dict[str, JSON]:
    """Return the claims that a StatefulSet creates before a pod, by the names of their templates."""
    spec = get_mapping(owner or {}, "spec")
    claims = {}
    for template in list_mappings(spec, "volumeClaimTemplates"):
        written = get_mapping(template, "metadata")
        name = str(written.get("name", ""))
        metadata = {
            "name": f"{name}-{pod['metadata']['name']}",
            "namespace": pod["metadata"].get("namespace"),
            "labels": {**get_mapping(written, "labels"), **get_mapping(get_mapping(spec, "selector"), "matchLabels")},
            "annotations": get_mapping(written, "annotations"),
        }
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata}
        claims[name] = {**claim, "spec": get_mapping(template, "spec")}
    return claims


def list_new_volumes(owner: Object) -> tuple[str, ...]:
    """Return the volumes for which a StatefulSet creates an empty filesystem."""
    templates = list_mappings(get_mapping(owner, "spec"), "volumeClaimTemplates")
    empty = filter(starts_empty, templates)
    return tuple(str(get_mapping(template, "metadata").get("name")) for template in empty)


def list_claim_names(set_name: str, stateful_set: Object) -> list[str]:
    """Return the PersistentVolumeClaims that a StatefulSet with this spec creates, such as ``data-db-0``."""
    first = read_integer(get_mapping(stateful_set, "ordinals").get("start")) or 0
    replicas = min(read_integer(stateful_set.get("replicas")) or 1, MAX_LISTED_REPLICAS)
    ordinals = range(first, first + replicas)
    return [f"{name}-{set_name}-{ordinal}" for name in _list_template_names(stateful_set) for ordinal in ordinals]


def list_missing_claims(pod_spec: Object, owner_spec: Object, provided: Container[str]) -> list[str]:
    """Return each ``claimName`` of a pod that is neither ``provided`` nor replaced by a template of its StatefulSet."""
    own = _list_template_names(owner_spec)
    volumes = [volume for volume in list_mappings(pod_spec, "volumes") if volume.get("name") not in own]
    names = [get_mapping(volume, "persistentVolumeClaim").get("claimName") for volume in volumes]
    return [str(name) for name in names if name and str(name) not in provided]


def _list_template_names(stateful_set: Object) -> list[Any]:
    return [get_mapping(item, "metadata").get("name") for item in list_mappings(stateful_set, "volumeClaimTemplates")]


def starts_empty(claim_template: Object) -> bool:
    """Return whether the claim gets a new filesystem, and not a copy, an existing volume or a block device."""
    spec = get_mapping(claim_template, "spec")
    has_source = any(spec.get(key) for key in ("dataSource", "dataSourceRef", "volumeName", "selector"))
    return not has_source and spec.get("volumeMode") != "Block" and spec.get("storageClassName") != ""


def _get_name(workload: Workload) -> str:
    return _find_own_name(workload.owner) or workload.name


def _find_own_name(owner: Object) -> str:
    metadata = get_mapping(owner, "metadata")
    if metadata.get("generateName") and not metadata.get("name"):
        return f"{str(metadata['generateName'])[:58]}{RANDOM_SUFFIX}"
    return str(metadata.get("name") or "")


def _add_ordinal(pod: JSON, set_name: str, stateful_set: Object) -> None:
    ordinal = convert_numerals(get_mapping(stateful_set, "ordinals").get("start")) or 0
    name = f"{set_name}-{ordinal}"
    _update(pod["metadata"], "labels", {POD_NAME_LABEL: name, POD_INDEX: str(ordinal)})
    spec = pod["spec"]
    spec["hostname"] = name
    spec.pop("subdomain", None)
    if service := stateful_set.get("serviceName"):
        spec["subdomain"] = service
    claims = _list_template_names(stateful_set)
    for volume in list_mappings(spec, "volumes"):
        if volume.get("name") in claims:
            volume["persistentVolumeClaim"] = {"claimName": f"{volume.get('name')}-{name}"}
    for reference in _find_name_references(spec):
        reference["fieldPath"] = f"metadata.labels['{POD_NAME_LABEL}']"


def _add_job(pod: JSON, job_name: str, job: Object) -> None:
    metadata = pod["metadata"]
    if not job.get("manualSelector"):
        labels = get_mapping(metadata, "labels")
        _update(metadata, "labels", {key: job_name for key in JOB_NAMES if key not in labels})
    if job.get("completionMode") != "Indexed":
        return
    _update(metadata, "labels", {COMPLETION_INDEX: "0"})
    _update(metadata, "annotations", {COMPLETION_INDEX: "0"})
    if job.get("backoffLimitPerIndex") is not None:
        _update(metadata, "annotations", {INDEX_FAILURES: "0"})
    spec = pod["spec"]
    spec["hostname"] = f"{job_name}-0"
    for container in list_containers(spec):
        _add_index_variable(container)
    for reference in _find_name_references(spec):
        _update(metadata, "annotations", {GENERATED_NAME: f"{job_name[:55]}-0-{RANDOM_SUFFIX}"})
        reference["fieldPath"] = f"metadata.annotations['{GENERATED_NAME}']"


def _add_tolerations(spec: JSON) -> None:
    """Each replaces those of the template that differ only in ``tolerationSeconds``."""
    tolerations = spec.setdefault("tolerations", [])
    if not isinstance(tolerations, list):
        return
    taints = DAEMON_TAINTS | ({"network-unavailable": "NoSchedule"} if spec.get("hostNetwork") else {})
    for name, effect in taints.items():
        added = {"key": f"node.kubernetes.io/{name}", "operator": "Exists", "effect": effect}
        for written in list_mappings(spec, "tolerations"):
            if added.items() <= written.items() and not written.get("value"):
                written.pop("tolerationSeconds", None)
                break
        else:
            tolerations.append(added)


def _add_index_variable(container: JSON) -> None:
    if any(variable.get("name") == INDEX_VARIABLE for variable in list_mappings(container, "env")):
        return
    variables = container.setdefault("env", [])
    if isinstance(variables, list):
        source = {"fieldRef": {"fieldPath": f"metadata.labels['{COMPLETION_INDEX}']"}}
        variables.append({"name": INDEX_VARIABLE, "valueFrom": source})


def _find_name_references(value: Any) -> list[JSON]:
    """Return the downward API's references to the pod's name. The lab's own name for the pod has no ordinal."""
    if isinstance(value, dict):
        if get_mapping(value, "fieldRef").get("fieldPath") == "metadata.name":
            return [value["fieldRef"]]
        value = list(value.values())
    references = []
    if isinstance(value, list):
        for child in value:
            references += _find_name_references(child)
    return references


def _update(metadata: JSON, key: str, values: dict[str, str]) -> None:
    mapping = metadata.setdefault(key, {})
    if isinstance(mapping, dict):
        mapping.update(values)
