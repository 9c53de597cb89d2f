"""The one list of what differs between any two runs: identifiers, times, counters and the machine.

Noise is removed from the status and the metadata of an object. The rest is what was sent, so it stays as it is, except
for the random names that the API server writes into it.
"""

import json
import re
from typing import Any

from lab.core.model import JSON

REMOVED_FIELDS = frozenset(
    {
        # Identifiers.
        "addresses", "bootID", "containerID", "hostIP", "hostIPs", "imageID", "machineID", "podIP", "podIPs",
        "resourceClaimName", "systemUUID",
        # Counters and bookkeeping. The node lists its images only some time after it has got them.
        "images", "managedFields", "resourceVersion", "restartCount",
        # The version under test.
        "kubeletVersion",
    }
)  # fmt: skip
_MACHINE_INFO = ("architecture", "containerRuntimeVersion", "kernelVersion", "operatingSystem", "osImage", "swap")
_MACHINE_LABELS = ("arch", "instance-type")
REMOVED_FROM_NODE = (
    ("metadata", "annotations"),
    *(
        ("metadata", "labels", f"{prefix}kubernetes.io/{name}")
        for prefix in ("", "beta.", "node.")
        for name in _MACHINE_LABELS
    ),
    ("spec", "providerID"),
    ("status", "allocatable"),
    ("status", "capacity"),
    *(("status", "nodeInfo", name) for name in _MACHINE_INFO),
)
"""These describe the machine. A comparison reports another kind of node among its inputs."""
_TOKEN_VOLUME = re.compile(r"(?<=kube-api-access-)\w{5}")
MASKS = (
    (re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)"), "TIME"),
    (re.compile(r"[0-9a-f]{8}([-_][0-9a-f]{4}){3}[-_][0-9a-f]{12}|[0-9a-f]{32,}|\b0x[0-9a-f]{8,}"), "ID"),
    (_TOKEN_VOLUME, "ID"),
)
_NUMBER = re.compile(r"\d+(\.\d+)*")


def remove_noise(value: Any) -> Any:
    """Return a status or a message without the removed fields, and with masks in place of times and identifiers.

    The numbers in a ``message`` are measurements, such as the memory that an evicted pod used.

    >>> remove_noise({"podIP": "10.0.0.7", "startTime": "2026-12-29T23:24:20Z", "message": "back-off 20s"})
    {'startTime': 'TIME', 'message': 'back-off Ns'}
    """
    if isinstance(value, list):
        return [remove_noise(item) for item in value]
    if isinstance(value, str):
        for pattern, mask in MASKS:
            value = pattern.sub(mask, value)
        return value
    if not isinstance(value, dict):
        return value
    kept = {key: remove_noise(item) for key, item in value.items() if key not in REMOVED_FIELDS}
    if isinstance(kept.get("message"), str):
        kept["message"] = _NUMBER.sub("N", kept["message"])
    return kept


def remove_object_noise(obj: JSON) -> JSON:
    """Return an object without noise. A Job repeats its UID and its generated name in its spec."""
    metadata = obj.get("metadata", {})
    text = _TOKEN_VOLUME.sub("ID", json.dumps(obj))
    if uid := metadata.get("uid"):
        text = text.replace(uid, "ID")
    if metadata.get("generateName") and metadata.get("name"):
        text = text.replace(metadata["name"], f"{metadata['generateName']}ID")
    kept: JSON = json.loads(text, object_hook=_remove_empty_timestamp)
    return kept | {key: remove_noise(kept[key]) for key in ("metadata", "status") if key in kept}


def _remove_empty_timestamp(mapping: JSON) -> JSON:
    """Return a mapping without the ``creationTimestamp: null`` that every template has before 1.34."""
    if mapping.get("creationTimestamp") is None:
        mapping.pop("creationTimestamp", None)
    return mapping


def remove_node_noise(node: JSON) -> JSON:
    """Return a Node without noise, and without what describes only its machine. Its spec has the times of taints."""
    kept: JSON = remove_noise(node)
    for *parents, key in REMOVED_FROM_NODE:
        owner = kept
        for parent in parents:
            owner = owner.get(parent, {})
        owner.pop(key, None)
    return kept
