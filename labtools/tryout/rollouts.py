"""What a manifest says about the number of its pods, and about their replacement in a rollout."""

from collections.abc import Sequence

from lab.core.model import JSON
from lab.manifest.autoscalers import count_pods, list_minimums
from lab.manifest.numbers import convert_to_json
from lab.manifest.owners import is_job, select_owner
from lab.manifest.workloads import Workload, drop_nulls, get_controller, get_mapping, is_built_in
from lab.workload_stages.watch.helm_hooks import find_install_hook


def select_rollout(workload: Workload) -> JSON | None:
    """Return the replicas and strategy of a Deployment, or None for another workload."""
    if not _is_deployment(workload):
        return None
    spec = get_mapping(workload.owner, "spec")
    fields = {key: spec.get(key) for key in ("replicas", "strategy")}
    if count_pods(workload) > workload.parallel_pods:
        fields["replicas"] = count_pods(workload)
    return dict(drop_nulls(convert_to_json(fields)))


def _is_deployment(workload: Workload) -> bool:
    return workload.kind == "Deployment" and workload.owner.get("apiVersion", "apps/v1") == "apps/v1"


def has_controller_among(workload: Workload, workloads: Sequence[Workload]) -> bool:
    """Return whether another workload accounts for its pods, as in the output of ``kubectl get all``."""
    controller = get_controller(workload.owner)
    if controller is None:
        return False
    name = str(controller.get("name"))
    titles = [f"{controller.get('kind')} {name}"]
    template_hash = get_mapping(workload.metadata, "labels").get("pod-template-hash")
    if controller.get("kind") == "ReplicaSet" and template_hash:
        deployment = name.removesuffix(f"-{template_hash}")
        titles.append(f"Deployment {deployment}")
    return any(other.title in titles and other.namespace == workload.namespace for other in workloads)


def find_count_caveat(workload: Workload) -> str:
    """Return why a workload may use another share of a quota than its submitted pods do, or an empty string."""
    spec = get_mapping(workload.owner, "spec")
    if workload.kind == "DaemonSet" and is_built_in(workload.owner):
        settings = get_mapping(get_mapping(spec, "updateStrategy"), "rollingUpdate")
        if settings.get("maxSurge") in (None, 0, "0%"):
            return "counted once, but it has a pod on every node"
        return "counted once; cannot tell whether its surge fits, which depends on the number of nodes"
    if workload.parallel_pods and list_minimums(workload.kind, workload.name, workload.context):
        return "counted with at least the minReplicas of its autoscaler; cannot tell how many that adds under load"
    if _is_deployment(workload) and spec.get("replicas") is None:
        return "counted once, as it sets no replicas; cannot tell how many an autoscaler adds"
    has_other_strategy = workload.kind in ("Deployment", "DeploymentConfig") and not _is_deployment(workload)
    if has_other_strategy or not is_built_in(workload.owner):
        return "cannot tell how many pods its controller runs, or whether their surge fits"
    if is_job(select_owner(workload)) or find_install_hook(workload):
        return "counted only until its pods end"
    if workload.spec.get("restartPolicy") in ("Never", "OnFailure"):
        return "counted as running, but its pods free the quota when they finish"
    return ""
