"""Assign the stored changes of the pods to the steps in which they happened."""

import json
from collections.abc import Sequence

from lab.parsers.pods import ListedPod, parse_pod_list
from lab.workload_stages.pod_history.timeline import File

CHANGES_FILE = "changes.json"


class ChangeReader:
    """Reads the files of consecutive steps. A file is written after its snapshot, and may have later changes."""

    def __init__(self) -> None:
        self._later: list[ListedPod] = []
        self._may_lack_later = False
        self._shown: dict[str, int] = {}
        """The version of each pod in the last snapshot that had it."""

    @property
    def later_containers(self) -> dict[str, tuple[str, str]]:
        """The pod's UID and the container's name by ID, from the changes after the last snapshot.

        The kernel's log is read after the snapshot too, so it can have a kill of such a container.
        """
        return {
            container_id: (pod.uid, container.name)
            for pod in self._later
            for container in pod.containers
            for container_id in container.status.ids
        }

    def read(self, file: File, snapshot: Sequence[ListedPod]) -> tuple[list[ListedPod], bool]:
        """Return the statuses between the previous snapshot and this one, and whether some may be missing."""
        name, text = file
        stored = [pod for pod in parse_pod_list(text, name) if pod.is_measured]
        has_own_gap = bool(json.loads(text)["gaps"])
        has_gap = has_own_gap or self._may_lack_later
        listed = {_get_uid(pod): _get_version(pod) for pod in snapshot}
        statuses = []
        later = []
        for pod in [*self._later, *stored]:
            uid = _get_uid(pod)
            version = _get_version(pod)
            if version > listed.get(uid, version):
                later.append(pod)
            elif version > self._shown.get(uid, 0):
                statuses.append(pod)
        self._later = later
        self._may_lack_later = has_own_gap and any(pod.item["type"] == "LISTED" for pod in later)
        self._shown |= listed
        return statuses, has_gap


def _get_uid(pod: ListedPod) -> str:
    """Return the UID in the API server, which for a mirror pod is not the kubelet's."""
    return str(pod.item["metadata"]["uid"])


def _get_version(pod: ListedPod) -> int:
    return int(pod.item["metadata"]["resourceVersion"])
