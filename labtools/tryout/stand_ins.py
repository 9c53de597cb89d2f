"""Find what the lab lacks of a cluster, as far as that can have decided the outcome of a pod with its own images.

Other substitutions, such as a removed selector, change nothing that a program sees, and are only named.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core.formatting import join_with_and
from lab.experiment.substitution.decisions import limits_ephemeral_storage
from lab.manifest.workloads import Workload
from lab.workload_stages.pod_history.timeline import Limit
from lab.workload_stages.watch.observation import WatchedPod
from lab.workload_stages.watch.outcome import Assessment, Cause, Outcome, is_up_to_the_program
from labtools.pods.scope import cite
from labtools.tryout import network_policies

_ONLY_A_CLUSTER = "Only a cluster can tell."
_REPLACED_VOLUME = ("an emptyDir replaced its volume {names}", _ONLY_A_CLUSTER)
_WORDS_BY_ROW = {
    "missing-objects": ("the input lacks {names}", "Correct the name, or add the object to the input."),
    "hosts": ("the input lacks the host {names}", "Add each host to the input, as a pod and a Service."),
    "no-services": ("the node had no Services or DNS", _ONLY_A_CLUSTER),
    "api-access": ("it could not reach the API server", _ONLY_A_CLUSTER),
    "persistent-volumes": _REPLACED_VOLUME,
    "new-volumes": _REPLACED_VOLUME,
}
"""The cause and the remedy for each row of the substitution table that can decide an outcome."""


@dataclass(frozen=True, slots=True)
class StandIn:
    """Why the lab cannot tell an outcome. ``row`` is the ID of its substitution, if it has one."""

    cause: str
    remedy: str
    row: str = ""


def list_deciding(pod: WatchedPod, seen: Assessment, workload: Workload, others: Sequence[Workload]) -> list[StandIn]:
    """Return the stand-ins without which the pod may have had another outcome than the one that was ``seen``."""
    edited = pod.admission and pod.admission.edited
    has_reached_limit = any(item.cause is Cause.OOM_KILL and item.limit is Limit.CONTAINER for item in seen.indications)
    if not edited or has_reached_limit:
        return []
    rows = ["missing-objects"]
    if seen.outcome < Outcome.UNKNOWN and is_up_to_the_program(pod, seen):
        rows += ["hosts", "no-services", "api-access", "persistent-volumes"]
    elif pod.eviction and limits_ephemeral_storage(edited):
        rows += ["persistent-volumes", "new-volumes"]
    stand_ins = []
    for row in rows:
        if effect := edited.effects.get(row):
            cause, remedy = _WORDS_BY_ROW[row]
            stand_ins.append(StandIn(cause.format(names=", ".join(effect.names)), remedy, row))
    if seen.is_good and (policies := network_policies.list_blocking(workload, others)):
        names = join_with_and(list(dict.fromkeys(map(cite, policies))))
        stand_ins.append(StandIn(f"the lab does not enforce {names}", _ONLY_A_CLUSTER))
    return stand_ins
