"""Record how the status of each pod changes. A single status has only the last two instances of a container."""

import json
from collections import Counter
from collections.abc import Iterable

from lab.core.model import JSON
from lab.manifest.pods import MEASURED
from lab.manifest.workloads import get_mapping

MOST_CHANGES = 300
"""For each pod. A probe that keeps changing its result would otherwise fill the disk in a long watch."""


class History:
    """A pod list in which a pod appears again whenever its status has changed."""

    def __init__(self) -> None:
        self._items: list[JSON] = []
        self._statuses: dict[str, JSON] = {}
        self._changes: Counter[str] = Counter()

    def add(self, pods: Iterable[JSON]) -> None:
        """Record the pods whose status is new."""
        for pod in pods:
            uid = pod["metadata"]["uid"]
            if pod["status"] == self._statuses.get(uid) or self._changes[uid] >= MOST_CHANGES:
                continue
            self._statuses[uid] = pod["status"]
            self._changes[uid] += 1
            self._items.append(_reduce(pod))

    def format(self) -> str:
        return json.dumps({"items": self._items}, indent=1) + "\n"


def _reduce(pod: JSON) -> JSON:
    """Return the status, and as much of the rest as identifies the pod and its containers."""
    metadata = {key: pod["metadata"][key] for key in ("name", "namespace", "uid")}
    if MEASURED in get_mapping(pod["metadata"], "annotations"):
        metadata["annotations"] = {MEASURED: "true"}
    spec = {}
    for key in ("initContainers", "containers"):
        spec[key] = [{"name": container["name"]} for container in pod["spec"].get(key, ())]
    return {"metadata": metadata, "spec": spec, "status": pod["status"]}
