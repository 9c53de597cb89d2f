"""What the controller of a workload sends to the API server on the way to its pod, and as which user.

Sources: ``getNewReplicaSet`` in pkg/controller/deployment/sync.go, ``getJobFromTemplate2`` in
pkg/controller/cronjob/utils.go, and plugin/pkg/auth/authorizer/rbac/bootstrappolicy/controller_policy.go.
"""

from lab.core.model import JSON
from lab.manifest.controllers import LONGEST_HASH, SCHEDULED_MINUTE
from lab.manifest.workloads import Object, get_group, get_mapping, list_mappings

_ACCOUNTS = {
    "CronJob": "cronjob-controller",
    "DaemonSet": "daemon-set-controller",
    "Deployment": "deployment-controller",
    "Job": "job-controller",
    "ReplicaSet": "replicaset-controller",
    "ReplicationController": "replication-controller",
    "StatefulSet": "statefulset-controller",
}
"""The ServiceAccount in kube-system that the controller of each kind uses."""
POD_KINDS = ("Pod", *_ACCOUNTS)
_GROUPS = ("", "apps", "batch")
_CHILD_KINDS = {"Deployment": "ReplicaSet", "CronJob": "Job"}
_TEMPLATE_HASH = {"pod-template-hash": LONGEST_HASH}
_UID = "00000000-0000-0000-0000-000000000000"


def list_created_kinds(kind: str) -> tuple[str, ...]:
    """Return the kinds from a workload down to its pod, such as Deployment, ReplicaSet and Pod."""
    return tuple(dict.fromkeys((kind, _CHILD_KINDS.get(kind, kind), "Pod")))


def find_pod_owner(obj: Object) -> JSON | None:
    """Return the entry of ``ownerReferences`` for the pod of a workload, or the one that an exported Pod has."""
    if obj["kind"] != "Pod":
        return refer_to(build_child(obj) or obj)
    references = list_mappings(get_mapping(obj, "metadata"), "ownerReferences")
    return next(({"uid": _UID, **reference} for reference in references if reference.get("controller")), None)


def refer_to(owner: Object) -> JSON:
    """Return the entry of ``ownerReferences`` that a controller gives to what it creates for an object."""
    return {
        "apiVersion": owner.get("apiVersion") or "v1",
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": _UID,
        "controller": True,
        "blockOwnerDeletion": True,
    }


def name_controller(reference: Object) -> str:
    """Return the user who creates objects with this owner, or an empty string if the owner is a custom resource."""
    account = _ACCOUNTS.get(str(reference.get("kind"))) if get_group(reference) in _GROUPS else None
    return f"system:serviceaccount:kube-system:{account}" if account else ""


def add_owner(obj: JSON, reference: Object | None) -> JSON:
    """Return an object with its owner. Only a dry run may have it: the garbage collector would delete a real one."""
    if reference is None:
        return obj
    metadata = obj["metadata"] | {"ownerReferences": [reference]}
    return obj | {"metadata": metadata}


def build_child(workload: Object) -> JSON | None:
    """Return the ReplicaSet of a Deployment, or the Job of a CronJob. Other workloads create their pods directly."""
    kind = _CHILD_KINDS.get(workload["kind"]) if get_group(workload) in _GROUPS else None
    if kind is None:
        return None
    metadata, spec = _describe_job(workload) if kind == "Job" else _describe_replica_set(workload)
    child = {"apiVersion": workload.get("apiVersion"), "kind": kind, "metadata": metadata, "spec": spec}
    return add_owner(child, refer_to(workload))


def _describe_job(cron_job: Object) -> tuple[JSON, JSON]:
    template = get_mapping(get_mapping(cron_job, "spec"), "jobTemplate")
    written = get_mapping(template, "metadata")
    metadata: JSON = {key: written[key] for key in ("labels", "annotations") if key in written}
    metadata["name"] = f"{cron_job['metadata']['name']}-{SCHEDULED_MINUTE}"
    return metadata, dict(get_mapping(template, "spec"))


def _describe_replica_set(deployment: Object) -> tuple[JSON, JSON]:
    written = get_mapping(deployment, "spec")
    template = get_mapping(written, "template")
    selector = get_mapping(written, "selector")
    pod_metadata = get_mapping(template, "metadata")
    labels = {**get_mapping(pod_metadata, "labels"), **_TEMPLATE_HASH}
    metadata = {
        "name": f"{deployment['metadata']['name']}-{LONGEST_HASH}",
        "labels": labels,
        "annotations": get_mapping(deployment["metadata"], "annotations"),
    }
    spec: JSON = {key: written[key] for key in ("replicas", "minReadySeconds") if key in written}
    spec["selector"] = {**selector, "matchLabels": {**get_mapping(selector, "matchLabels"), **_TEMPLATE_HASH}}
    spec["template"] = {**template, "metadata": {**pod_metadata, "labels": labels}}
    return metadata, spec
