"""Find the pods that would not share a node, because of a host port or an anti-affinity that the lab has removed."""

from collections.abc import Iterator, Mapping

from lab.claims.stand_ins.written import Written
from lab.core.formatting import group_pairs
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import ONLY_A_CLUSTER, USE_REAL_IMAGES, Decision
from lab.experiment.substitution.edited import EditedPod
from lab.experiment.substitution.scheduling import list_host_ports, list_required_terms
from lab.manifest import selectors
from lab.manifest.workloads import get_mapping
from lab.stages.common.cluster_state import States
from lab.stages.common.pod_use import Addition

_PORTS = Decision(values=values.SCHEDULING, action="removes the host ports of {pods}", remedy=USE_REAL_IMAGES)


def list_additions(pods: Mapping[str, EditedPod], written: Written, states: States) -> Iterator[Addition]:
    """Yield what the removed constraints of each pod decide about the other pods on the node."""
    ports = {name: list_host_ports(pod.original) for name, pod in pods.items()}
    terms = {name: list_required_terms(pod.original, "podAntiAffinity") for name, pod in pods.items()}
    for moment, state in states.items():
        placed = {name: pod for name, pod in state.pods.items() if pod.is_on_node and not pod.has_ended}
        users = group_pairs((port, name) for name in placed for port in ports.get(name, ()))
        for names in users.values():
            if len(names) > 1:
                yield Addition(decision=_PORTS, pods=names, steps=[moment])
        for name in placed:
            if ports.get(name) and name in written.pods and written.pods[name].replicas > 1:
                action = f"runs one pod of {name}, whose replicas need the same host port"
                decision = Decision(values=values.SCHEDULING, action=action, remedy=ONLY_A_CLUSTER)
                yield Addition(decision=decision, pods=[name], steps=[moment])
            for term in terms.get(name, ()):
                selector = get_mapping(term, "labelSelector")
                repelled = [other for other, pod in placed.items() if selectors.matches(selector, pod.labels)]
                action = f"removes the scheduling constraints of {name}"
                decision = Decision(values=values.SCHEDULING, action=action, remedy=ONLY_A_CLUSTER)
                yield Addition(decision=decision, pods=repelled, steps=[moment])
