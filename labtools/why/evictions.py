"""Explain an eviction by the resource that the node lacked, and by how the kubelet ranks pods for that resource.

Source: ``rankMemoryPressure``, ``rankDiskPressureFunc`` and ``rankPIDPressure`` in ``pkg/kubelet/eviction/helpers.go``.
"""

from lab.core.model import ParseError
from lab.manifest.workloads import Object
from lab.rules.defaults import read_pod

_BY_REQUEST = (
    "The kubelet first evicts pods that use more {resource} than they request, then those with lower priority, then "
    "those furthest above their request."
)
_BY_PRIORITY = "The kubelet first evicts pods with lower priority, then those with the most {unit}."
_EXPLANATIONS = {
    "memory": f"The node was short of memory. {_BY_REQUEST.format(resource='memory')}",
    "ephemeral-storage": f"The node's disk was nearly full. {_BY_REQUEST.format(resource='ephemeral-storage')}",
    "inodes": f"The node's disk was short of inodes. {_BY_PRIORITY.format(unit='files')}",
    "pids": f"The node was short of process IDs. {_BY_PRIORITY.format(unit='processes')}",
}
_REQUESTABLE = ("memory", "ephemeral-storage")


def explain_eviction(resource: str, spec: Object) -> str:
    """Return why a pod can be chosen when its node is low on a resource; an empty string for an unknown one."""
    if resource not in _EXPLANATIONS:
        return ""
    sentences = [_EXPLANATIONS[resource], "The QoS class does not count."]
    if resource in _REQUESTABLE and _requests_none(resource, spec):
        sentences.append(f"This pod requests no {resource}, so any use counts: set a request that covers its usage.")
    return " ".join(sentences)


def _requests_none(resource: str, spec: Object) -> bool:
    try:
        pod = read_pod(spec)
    except ParseError:
        # The explanation of the pod names the quantity.
        return False
    parts = [*pod.all_containers, pod.block] if pod.block else pod.all_containers
    # A limit is the default of its request.
    return not any(part.requests.get(resource, part.limits.get(resource)) for part in parts)
