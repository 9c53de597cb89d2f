"""Find the ``exec`` steps that use a PersistentVolumeClaim of several pods. In the lab, each has its own emptyDir."""

import posixpath
import re
from collections.abc import Iterator, Sequence

from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import ONLY_YOUR_CLUSTER, Decision
from lab.manifest.controllers import list_claim_names
from lab.manifest.workloads import Object, get_mapping, list_containers, list_mappings
from lab.stages.common.pod_use import Addition


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield a doubt for each command that names the mount path of such a claim."""
    for moment in moments:
        client = get_mapping(moment.step, "exec").get("pod")
        if client not in written.pods or client not in moment.state.pods or client not in moment.edited:
            continue
        # Without real images, the lab removes the volume, which decides every command.
        if not moment.edited[client].runs_own_program:
            continue
        container, command = moment.read_command()
        for path, claim in _list_mounted_claims(moment.edited[client].select_container(container).original):
            is_named = re.search(rf"(?<![\w./-]){re.escape(posixpath.normpath(path))}(?![\w.-])", command)
            if is_named and _count_users(claim, written.pods[client].namespace, written, moment) > 1:
                action = f"does not share the PersistentVolumeClaim {claim} between {{pods}} and other pods"
                yield moment.doubt(Decision(values=values.COMMAND, action=action, remedy=ONLY_YOUR_CLUSTER), [client])


def _list_mounted_claims(spec: Object) -> Iterator[tuple[str, str]]:
    """Yield the mount path and the ``claimName`` of each mounted PersistentVolumeClaim."""
    volumes = {volume.get("name"): volume for volume in list_mappings(spec, "volumes")}
    for container in list_containers(spec):
        for mount in list_mappings(container, "volumeMounts"):
            if claim := get_mapping(volumes.get(mount.get("name"), {}), "persistentVolumeClaim").get("claimName"):
                yield str(mount.get("mountPath")), str(claim)


def _count_users(claim: str, namespace: str, written: Written, moment: Moment) -> int:
    """Return how many pods have mounted a claim up to this step. Those that have gone may have left files.

    All replicas of a workload mount the same claim, unless it comes from the template of a StatefulSet.
    """
    users = 0
    for name, pod in written.pods.items():
        if pod.namespace != namespace or name not in moment.turns or name not in moment.edited:
            continue
        if claim in list_claim_names(name, pod.specs.get("StatefulSet", {})):
            users += 1
        elif any(claim == mounted for _, mounted in _list_mounted_claims(moment.edited[name].original)):
            users += max(pod.replicas, 1)
    return users
