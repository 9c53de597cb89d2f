"""Find out whether the scheduling constraints of a pod, which the lab removes, could have kept it off the node."""

from lab.experiment.schema import NODE
from lab.experiment.substitution.pod_state import PodState
from lab.manifest import selectors
from lab.manifest.workloads import Object, get_mapping, list_containers, list_mappings

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def is_constrained(spec: Object, state: PodState) -> bool:
    """Return whether a constraint may keep a pod off the node even if no other pod is there."""
    if spec.get("nodeName", NODE) != NODE or spec.get("schedulingGates"):
        return True
    if spec.get("schedulerName", "default-scheduler") != "default-scheduler":
        return True
    if any(spread.get("topologyKey") not in state.node_labels for spread in _list_required_spreads(spec)):
        return True
    return bool(_list_required_terms(spec, "podAffinity")) or not _selects_node(spec, state.node_labels)


def list_repelling_selectors(spec: Object) -> list[Object]:
    """Return the selectors of the pods with which this one may not share the only node.

    One node is one domain, so a spread constraint has a skew only if its ``minDomains`` asks for more.
    """
    spreads = [spread for spread in _list_required_spreads(spec) if spread.get("minDomains") not in (None, 1)]
    return [get_mapping(term, "labelSelector") for term in (*_list_required_terms(spec, "podAntiAffinity"), *spreads)]


def _list_required_spreads(spec: Object) -> list[Object]:
    spreads = list_mappings(spec, "topologySpreadConstraints")
    return [spread for spread in spreads if spread.get("whenUnsatisfiable") != "ScheduleAnyway"]


def _list_required_terms(spec: Object, kind: str) -> list[Object]:
    return list(list_mappings(get_mapping(get_mapping(spec, "affinity"), kind), _REQUIRED))


def list_host_ports(spec: Object) -> set[str]:
    """Return the ports of the node that a pod claims, such as ``8080/TCP``."""
    ports = set()
    for container in list_containers(spec):
        for port in list_mappings(container, "ports"):
            number = port.get("containerPort") if spec.get("hostNetwork") else port.get("hostPort")
            if number:
                ports.add(f"{number}/{port.get('protocol', 'TCP')}")
    return ports


def _selects_node(spec: Object, labels: Object) -> bool:
    if not selectors.matches({"matchLabels": get_mapping(spec, "nodeSelector")}, labels):
        return False
    required = get_mapping(get_mapping(get_mapping(spec, "affinity"), "nodeAffinity"), _REQUIRED)
    return not required or any(_is_term_met(term, labels) for term in list_mappings(required, "nodeSelectorTerms"))


def _is_term_met(term: Object, labels: Object) -> bool:
    fields = {"matchExpressions": list_mappings(term, "matchFields")}
    return bool(term) and selectors.matches(term, labels) and selectors.matches(fields, {"metadata.name": NODE})
