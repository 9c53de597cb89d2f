"""Find what the lab lacks of a cluster, as far as that can have decided the outcome of a pod with its own images.

Other substitutions, such as a removed selector, change nothing that a program sees, and are only named.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.core.formatting import join_with_and
from lab.core.texts import printable
from lab.experiment.services import selects
from lab.experiment.substitution.decisions import limits_ephemeral_storage
from lab.manifest.controllers import list_claim_names, list_missing_claims
from lab.manifest.pods import build_pod
from lab.manifest.workloads import SERVICE, VOLUME_CLAIM, ContextObject, Workload, get_mapping, get_namespace
from lab.parsers import host_names
from lab.workload_stages.pod_history.timeline import Limit
from lab.workload_stages.watch.observation import WatchedPod
from lab.workload_stages.watch.outcome import Assessment, Cause, Outcome, is_up_to_the_program
from labtools.pods.scope import cite
from labtools.tryout import network_policies

_ONLY_YOUR_CLUSTER = "Only your own cluster can tell."
_KEEP_A_CLUSTER = (
    "To find out, run `lab try PATH --keep --provider local` without --real-images, "
    "and apply your manifests to that cluster."
)
_ADD_OBJECT = "Correct the name, or add the object to the input."
_ADD_HOST = "Add each host to the input, as a pod and a Service."
_REPLACED_VOLUME = ("an emptyDir replaced its volume {names}", _ONLY_YOUR_CLUSTER)
_WORDS_BY_ROW = {
    "missing-objects": ("the input lacks {names}", _ADD_OBJECT),
    "no-services": ("the node had no Services or DNS", _ONLY_YOUR_CLUSTER),
    "persistent-volumes": _REPLACED_VOLUME,
    "new-volumes": _REPLACED_VOLUME,
}
"""The cause and the remedy for each row of the substitution table that can decide an outcome."""
_QUOTED_CHARS = 200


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
    stand_ins = []
    if claims := _list_missing_claims(workload, others):
        stand_ins.append(StandIn(f"the input lacks {VOLUME_CLAIM} {', '.join(claims)}", _ADD_OBJECT))
    rows = ["missing-objects"]
    if seen.outcome < Outcome.UNKNOWN and is_up_to_the_program(pod, seen):
        stand_ins += _iter_logged_needs(pod, seen, workload, others)
        stand_ins += _iter_empty_services(workload, others)
        rows += ["no-services", "persistent-volumes"]
    elif pod.eviction and limits_ephemeral_storage(edited):
        rows += ["persistent-volumes", "new-volumes"]
    for row in rows:
        if effect := edited.effects.get(row):
            cause, remedy = _WORDS_BY_ROW[row]
            stand_ins.append(StandIn(cause.format(names=", ".join(effect.names)), remedy, row))
    if seen.is_good and (policies := network_policies.list_blocking(workload, others)):
        names = join_with_and(list(dict.fromkeys(map(cite, policies))))
        stand_ins.append(StandIn(f"the lab does not enforce {names}", _ONLY_YOUR_CLUSTER))
    return stand_ins


def _list_missing_claims(workload: Workload, others: Sequence[Workload]) -> list[str]:
    provided = {claim.name for claim in workload.get_context(VOLUME_CLAIM)}
    for other in others:
        if other.kind == "StatefulSet" and _may_share_namespace(other.namespace, workload.namespace):
            provided.update(list_claim_names(other.name, get_mapping(other.owner, "spec")))
    return list_missing_claims(workload.spec, get_mapping(workload.owner, "spec"), provided)


def _iter_logged_needs(
    pod: WatchedPod, seen: Assessment, workload: Workload, others: Sequence[Workload]
) -> Iterator[StandIn]:
    """Quote the last line in which a failing container has missed a host, and the same for the API server."""
    names = dict.fromkeys(item.container for item in seen.indications if item.container) or pod.containers
    newest_first = [(name, line) for name in names for line in reversed(pod.containers[name].known_lines)]
    log = list(dict.fromkeys(newest_first))
    for name, line in log:
        if host_names.FAILED_LOOKUP.search(line) and not _names_running_pod(line, workload, others):
            yield StandIn(f"container {name} could not find a host: {_quote(line)}", _ADD_HOST, "hosts")
            break
    for name, line in log:
        # A program that prints its variables has not called the API server.
        if host_names.API_SERVER.search(line) and not host_names.API_VARIABLE.search(line):
            cause = f"container {name} could not reach the API server: {_quote(line)}"
            yield StandIn(cause, _KEEP_A_CLUSTER, "api-access")
            break


def _quote(line: str) -> str:
    text = printable(line.strip())
    return f'"{text[:_QUOTED_CHARS]}…"' if len(text) > _QUOTED_CHARS else f'"{text}"'


def _names_running_pod(line: str, workload: Workload, others: Sequence[Workload]) -> bool:
    """Return whether a failed lookup is of a pod that the lab runs. In a cluster, it fails too until that is ready."""
    for server in others:
        is_local = _may_share_namespace(server.namespace, workload.namespace)
        for service in [service for service in server.get_context(SERVICE) if service.name in line]:
            namespace = server.namespace or get_namespace(service) or "default"
            members = host_names.find_service_hosts(line, service.name, namespace, is_local=is_local)
            if not {"", f"{server.name}-0"}.isdisjoint(members) and _selects(service, server):
                return True
    return False


def _iter_empty_services(workload: Workload, others: Sequence[Workload]) -> Iterator[StandIn]:
    """The name of a Service without pods resolves, so the log of its client shows only a refused connection."""
    text = network_policies.join_settings(workload)
    for service in workload.get_context(SERVICE):
        namespace = workload.namespace or get_namespace(service) or "default"
        if not host_names.names_service(text, service.name, namespace, is_local=True):
            continue
        neighbours = [other for other in others if _may_share_namespace(other.namespace, workload.namespace)]
        if not any(_selects(service, other) for other in neighbours):
            cause = f"it names the Service {service.name}, which selects no pod of the input"
            yield StandIn(cause, "Correct its selector, or add its pod to the input.", "hosts")


def _selects(service: ContextObject, workload: Workload) -> bool:
    """The pod also has the labels that its controller adds."""
    return selects(service, get_mapping(build_pod(workload)["metadata"], "labels"))


def _may_share_namespace(one: str | None, other: str | None) -> bool:
    return one is None or other is None or one == other
