"""Find the variables that take the node's size, because they refer to a limit that is not set.

Source: ``defaultPodLimitsForDownwardAPI`` in pkg/kubelet/kubelet_resources.go.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.rules.defaults import PodResources
from lab.rules.expected import iter_containers

_LIMITS = {"limits.cpu": "cpu", "limits.memory": "memory", "limits.ephemeral-storage": "ephemeral-storage"}


def list_limit_variables(container: Mapping[str, Any]) -> list[dict[str, Any]]:
    variables = []
    for variable in list_mappings(container, "env"):
        reference = get_mapping(get_mapping(variable, "valueFrom"), "resourceFieldRef")
        if str(reference.get("resource")) in _LIMITS:
            variables.append(variable)
    return variables


def find_node_sized_variables(spec: Mapping[str, Any], pod: PodResources) -> Iterator[str]:
    """Yield a warning for each container that has such variables. ``pod`` includes the defaults of LimitRanges."""
    limits = {name: resources.limits for name, _, resources in iter_containers(spec, pod)}
    pod_limits = pod.block.limits if pod.block else {}
    for container in list_containers(spec):
        name = str(container.get("name"))
        variables = []
        for variable in list_limit_variables(container):
            reference = variable["valueFrom"]["resourceFieldRef"]
            resource = _LIMITS[reference["resource"]]
            own_limits = limits.get(str(reference.get("containerName") or name))
            if own_limits is not None and not own_limits.get(resource) and not pod_limits.get(resource):
                variables.append(f"${variable.get('name')} ({reference['resource']})")
        if variables:
            subject = f"{' and '.join(variables)} {'get' if len(variables) > 1 else 'gets'}"
            yield f"container `{name}`: without that limit, {subject} the node's allocatable amount, not the request"
