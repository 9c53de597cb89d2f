"""Find the pods that may not start in a cluster, because a volume that the lab has taken out cannot be mounted."""

import posixpath
from collections.abc import Iterator, Sequence

from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written
from lab.core.formatting import join_with_and
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import ONLY_YOUR_CLUSTER, Decision
from lab.manifest.controllers import list_claim_names, list_missing_claims
from lab.manifest.workloads import Object, get_mapping, list_containers, list_mappings
from lab.stages.common.pod_use import Addition

_START = values.RUNNING | values.COMMAND
_CHECKED_TYPES = ("Directory", "File", "Socket", "CharDevice", "BlockDevice")
"""The kubelet starts no container until the path of such a hostPath exists."""
_ON_EVERY_NODE = ("/", "/dev", "/proc", "/sys", "/var/log")


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield a doubt for each pod on the node that lacks a PersistentVolumeClaim, or needs a path of its node."""
    provided: dict[str, set[str]] = {pod.namespace: set() for pod in written.pods.values()}
    for name, owner in written.pods.items():
        provided[owner.namespace].update(list_claim_names(name, owner.specs.get("StatefulSet", {})))
    for moment in moments:
        # A claim that a step deletes stays until its pods have gone.
        for claim in written.claims:
            if claim.exists_at(moment.name) and claim.namespace in provided:
                provided[claim.namespace].add(claim.name)
        for name, edited in moment.edited.items():
            if name not in moment.state.pods or not moment.state.pods[name].is_on_node:
                continue
            if paths := _list_needed_paths(edited.original):
                action = f"runs {{pods}} without the hostPath {join_with_and(paths)}"
                yield moment.doubt(Decision(values=_START, action=action, remedy=ONLY_YOUR_CLUSTER), [name])
            pod = written.pods.get(name)
            # The record lacks the volume claim templates of a custom StatefulSet.
            if pod is None or ("StatefulSet" in pod.kinds and "StatefulSet" not in pod.specs):
                continue
            stateful_set = pod.specs.get("StatefulSet", {})
            if missing := list_missing_claims(edited.original, stateful_set, provided[pod.namespace]):
                decision = Decision(
                    values=_START | values.OUTCOME if edited.runs_own_program else _START,
                    action=f"runs {{pods}} without the PersistentVolumeClaim {join_with_and(missing)}",
                    remedy="correct the claimName, or add the PersistentVolumeClaim to manifests/",
                )
                yield moment.doubt(decision, [name])


def _list_needed_paths(spec: Object) -> list[str]:
    """The kubelet skips a volume that no container mounts."""
    mounts = [mount for container in list_containers(spec) for mount in list_mappings(container, "volumeMounts")]
    mounted = [mount.get("name") for mount in mounts]
    sources = [get_mapping(item, "hostPath") for item in list_mappings(spec, "volumes") if item.get("name") in mounted]
    paths = [posixpath.normpath(str(source.get("path"))) for source in sources if source.get("type") in _CHECKED_TYPES]
    return [path for path in paths if path not in _ON_EVERY_NODE]
