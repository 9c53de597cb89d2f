"""Decide which pods of `lab try` keep their network settings. The others share the node's network, without ports."""

from dataclasses import replace

from msgspec import structs

from lab.core.model import JSON
from lab.experiment.model import Experiment
from lab.experiment.substitution.table import NODE_PORTS
from lab.manifest.workloads import list_containers, list_mappings


def keep_networks(experiment: Experiment, *, is_kept: bool) -> Experiment:
    """Return the experiment in which a pod keeps its network, unless the node or an earlier pod has its host port.

    In a cluster that ``is_kept``, all host ports stay free for the pods that the user applies.
    """
    cases = dict(experiment.cases)
    taken = {f"{port}/TCP" for port in NODE_PORTS}
    for name in experiment.pods:
        ports = _list_host_ports(cases[name].spec or {})
        is_blocking = is_kept and ports
        if taken.isdisjoint(ports) and not is_blocking:
            taken.update(ports)
            cases[name] = structs.replace(cases[name], keeps_network=True)
    return replace(experiment, cases=cases)


def _list_host_ports(spec: JSON) -> list[str]:
    key = "containerPort" if spec.get("hostNetwork") else "hostPort"
    ports = []
    for container in list_containers(spec, init_last=True):
        for port in list_mappings(container, "ports"):
            if port.get(key):
                protocol = port.get("protocol") or "TCP"
                ports.append(f"{port[key]}/{protocol}")
    return ports
