"""Find the NetworkPolicies that may block the connections of a pod. The lab's node enforces none."""

import re
from collections.abc import Iterator, Sequence

from lab.experiment.services import selects
from lab.experiment.substitution.needs import join_command, list_settings
from lab.manifest import selectors
from lab.manifest.workloads import (
    CONFIG_KINDS,
    NETWORK_POLICY,
    SERVICE,
    ContextObject,
    Object,
    Workload,
    get_mapping,
    list_containers,
    list_mappings,
)


def list_blocking(workload: Workload, workloads: Sequence[Workload]) -> list[ContextObject]:
    """Return the policies that restrict a pod's egress, or the ingress of another pod whose Service it names."""
    policies = _list_restricting(workload, "Egress")
    text = join_settings(workload)
    for other in workloads:
        if other is not workload and any(_is_named(host, text) for host in _iter_hosts(other, workload)):
            policies += _list_restricting(other, "Ingress")
    return policies


def _list_restricting(workload: Workload, direction: str) -> list[ContextObject]:
    """Policies add up, so one rule that allows everything lifts all of them."""
    labels = get_mapping(workload.metadata, "labels")
    policies = []
    for policy in workload.get_context(NETWORK_POLICY):
        spec = get_mapping(policy, "spec")
        default_types = ["Ingress", "Egress"] if spec.get("egress") else ["Ingress"]
        types = selectors.list_texts(spec, "policyTypes") or default_types
        if direction in types and selectors.matches(get_mapping(spec, "podSelector"), labels):
            if any(_allows_all(rule, direction, workload) for rule in list_mappings(spec, direction.lower())):
                return []
            policies.append(policy)
    return policies


def _allows_all(rule: Object, direction: str, workload: Workload) -> bool:
    """Many charts admit any client to the ports that their containers declare, which blocks no Service."""
    if rule.get("from") or rule.get("to"):
        return False
    allowed = [port.get("port") for port in list_mappings(rule, "ports")]
    declared = [port for container in list_containers(workload.spec) for port in list_mappings(container, "ports")]
    are_open = [port.get("containerPort") in allowed or port.get("name", "") in allowed for port in declared]
    return not allowed or (direction == "Ingress" and bool(are_open) and all(are_open))


def _iter_hosts(server: Workload, client: Workload) -> Iterator[str]:
    """Yield how the host names begin under which a client reaches the Services of a server."""
    is_remote = server.namespace and client.namespace and server.namespace != client.namespace
    for service in server.get_context(SERVICE):
        if selects(dict(service), get_mapping(server.metadata, "labels")):
            yield f"{service.name}.{server.namespace}" if is_remote else service.name


def join_settings(workload: Workload) -> str:
    """Return the commands and variables of a pod, and the values of its ConfigMaps and Secrets, line by line."""
    objects = {(obj["kind"], obj.name): obj for obj in workload.get_context(*CONFIG_KINDS)}
    lines = []
    for container in list_containers(workload.spec):
        lines += [join_command(container), *list_settings(container, workload.spec, objects)]
    return "\n".join(lines)


def _is_named(host: str, text: str) -> bool:
    """``http://db:80``, ``nc db 80`` and ``db-0.db`` name the host ``db``, but ``/var/db`` and ``db-tools`` do not."""
    return re.search(rf"(?<![\w-])(?:(?<!/)|(?<=//)){re.escape(host)}(?![\w-])", text) is not None
