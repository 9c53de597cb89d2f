"""Find the pods that would not share a node, because of a host port or an anti-affinity that the lab has removed."""

from collections.abc import Iterator, Mapping, Sequence

from lab.claims.stand_ins.written import Written
from lab.core.formatting import group_pairs
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import KEEP_A_CLUSTER, USE_REAL_IMAGES, Decision
from lab.experiment.substitution.edited import EditedPod
from lab.experiment.substitution.scheduling import list_host_ports, list_repelling_selectors
from lab.manifest import selectors
from lab.manifest.workloads import Object
from lab.stages.common.cluster_state import ClusterState, States
from lab.stages.common.pod_use import Addition

_PLACE = values.SCHEDULING | values.NODE_ROOM
_PORTS = Decision(values=_PLACE, action="removes the host ports of {pods}", remedy=USE_REAL_IMAGES)


def list_additions(pods: Mapping[str, EditedPod], written: Written, states: States) -> Iterator[Addition]:
    """Yield what the removed constraints of each pod decide beside the other pods on the node, and its replicas."""
    ports = {name: list_host_ports(pod.original) for name, pod in pods.items()}
    for moment, state in states.items():
        placed = [name for name, pod in state.pods.items() if pod.takes_node_room]
        for names in group_pairs((port, name) for name in placed for port in ports.get(name, ())).values():
            if len(names) > 1:
                yield Addition(decision=_PORTS, pods=names, steps=[moment])
        for name, pod in state.pods.items():
            if name not in pods or not pod.is_on_node:
                continue
            repelling = list_repelling_selectors(pods[name].original)
            repelled = [other for other in placed if other != name and _is_selected(other, repelling, state)]
            action = f"removes the scheduling constraints of {name}"
            if repelled:
                decision = Decision(values=_PLACE, action=action, remedy=KEEP_A_CLUSTER)
                yield Addition(decision=decision, pods=[name] if pod.has_ended else [name, *repelled], steps=[moment])
            has_replicas = name in written.pods and written.pods[name].replicas > 1
            if has_replicas and (ports[name] or _is_selected(name, repelling, state)):
                action = f"runs one pod of {name}, whose replicas need the same host port" if ports[name] else action
                decision = Decision(values=values.SCHEDULING, action=action, remedy=KEEP_A_CLUSTER)
                yield Addition(decision=decision, pods=[name], steps=[moment])


def _is_selected(name: str, repelling: Sequence[Object], state: ClusterState) -> bool:
    return any(selectors.matches(selector, state.pods[name].labels) for selector in repelling)
