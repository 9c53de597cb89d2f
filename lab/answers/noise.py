"""The one list of what differs between any two runs: identifiers, times and counters."""

from __future__ import annotations

import json
import re
from typing import Any

REMOVED_FIELDS = frozenset(
    {
        # Identifiers.
        "addresses", "bootID", "containerID", "hostIP", "hostIPs", "imageID", "machineID", "nodeName", "podIP",
        "podIPs", "providerID", "resourceClaimName", "systemUUID",
        # Counters and bookkeeping. The node lists its images only some time after it has got them.
        "images", "managedFields", "resourceVersion", "restartCount",
        # The version under test.
        "kubeletVersion",
    }
)  # fmt: skip
REMOVED_FROM_NODE = (("metadata", "annotations"), ("status", "capacity", "memory"), ("status", "allocatable", "memory"))
"""These identify the machine, and its memory can differ by a few pages from one boot to the next."""
MASKS = (
    (re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)"), "TIME"),
    (re.compile(r"[0-9a-f]{8}([-_][0-9a-f]{4}){3}[-_][0-9a-f]{12}|[0-9a-f]{32,}|\b0x[0-9a-f]{8,}"), "ID"),
    (re.compile(r"(?<=kube-api-access-)\w{5}"), "ID"),
)
_NUMBER = re.compile(r"\d+(\.\d+)*")


def remove_noise(value: Any) -> Any:
    """Return an object without the removed fields, and with masks in place of times and identifiers.

    The numbers in a ``message`` are measurements, such as the memory that an evicted pod used.

    >>> remove_noise({"podIP": "10.0.0.7", "startTime": "2026-12-29T23:24:20Z", "message": "back-off 20s"})
    {'startTime': 'TIME', 'message': 'back-off Ns'}
    """
    if isinstance(value, list):
        return [remove_noise(item) for item in value]
    if isinstance(value, str):
        return _mask(value)
    if not isinstance(value, dict):
        return value
    kept = {key: remove_noise(item) for key, item in value.items() if key not in REMOVED_FIELDS}
    if isinstance(kept.get("message"), str):
        kept["message"] = _NUMBER.sub("N", kept["message"])
    return kept


def remove_node_noise(node: dict[str, Any]) -> dict[str, Any]:
    """Return a Node as :func:`remove_noise` does, and without what describes only its machine."""
    kept: dict[str, Any] = remove_noise(node)
    for *parents, key in REMOVED_FROM_NODE:
        owner = kept
        for parent in parents:
            owner = owner.get(parent, {})
        owner.pop(key, None)
    return kept


def mask_generated_name(text: str) -> str:
    """Mask the random part of an object's name, wherever its JSON repeats it, as the labels of a Job do."""
    metadata = json.loads(text).get("metadata", {})
    prefix = metadata.get("generateName")
    return text.replace(metadata["name"], f"{prefix}ID") if prefix and metadata.get("name") else text


def _mask(text: str) -> str:
    for pattern, mask in MASKS:
        text = pattern.sub(mask, text)
    return text
