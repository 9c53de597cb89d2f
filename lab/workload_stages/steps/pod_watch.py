"""Collect every change of the pods from a watch of the API server.

The API server records each change when it happens, and a watch from an earlier ``resourceVersion`` gets all of them
in order. So the watch need not stay open: it is resumed after every step, and often enough during a long one. That
works through kubectl for every distribution, and leaves no process on the node whose memory a step would measure.

The watch has a gap if a pod changed just as the API server was replaced, or if the server did not answer. ``'web' in
became_ready`` is then still true if the change was seen, but ``'web' not in became_ready`` is UNKNOWN. The lists that
come from logs, Events and lasting states are not affected.
"""

import json
import logging
import re
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from lab.core.model import JSON, LabError
from lab.kubernetes.client.kubectl import Kubectl, parse_object

log = logging.getLogger(__name__)

PODS = "/api/v1/pods"
RESUME_S = 30.0
"""The API server keeps the changes of at least 75 s (``DefaultEventFreshDuration``)."""
TRIES = 5
"""How often the watch is resumed to reach a snapshot. A busy API server may end it before it has sent everything."""
_OLDEST_VERSION = re.compile(r"too old resource version: \d+ \((\d+)\)")


class PodWatch:
    """Follows the pods of all namespaces from the moment of its creation."""

    def __init__(self, kubectl: Kubectl) -> None:
        self._kubectl = kubectl
        self._lock = threading.Lock()
        self._items: list[JSON] = []
        self._gaps: list[str] = []
        listing = parse_object(kubectl.raw(PODS))
        self._version: str = listing["metadata"]["resourceVersion"]
        self._existing = _map_versions(listing["items"])
        self._newest = dict(self._existing)
        """The last version of every pod by UID, including the deleted ones."""
        self._last_listed = set(self._existing)

    def advance(self) -> bool:
        """Receive the changes since the last call. Return False if that needs another call."""
        with self._lock:
            try:
                return self._resume()
            except LabError as error:
                log.info("cannot watch the pods: %s", error)
                return False

    def take_changes(self, snapshot: str) -> str:
        """Return the changes since the last call, at least up to a pod list, and the gaps among them, as JSON."""
        listed = _map_versions(parse_object(snapshot)["items"])
        is_complete = any(self.advance() and self._has_reached(listed) for _ in range(TRIES))
        self._last_listed = set(listed)
        with self._lock:
            if not is_complete:
                self._gaps.append("the watch did not reach the snapshot")
            text = json.dumps({"gaps": self._gaps, "items": self._items}, indent=1)
            self._items = []
            self._gaps = []
        return text + "\n"

    def _has_reached(self, listed: Mapping[str, int]) -> bool:
        has_updates = all(self._newest.get(uid, 0) >= version for uid, version in listed.items())
        gone = self._last_listed.difference(listed)
        return has_updates and not any(uid in self._existing for uid in gone)

    def _resume(self) -> bool:
        """Read until the API server ends the watch. One second is the shortest time that it accepts."""
        text = self._kubectl.raw(f"{PODS}?watch=true&resourceVersion={self._version}&timeoutSeconds=1")
        for line in filter(None, text.split("\n")):
            event = parse_object(line)
            if event["type"] == "ERROR":
                self._skip_expired(event["object"].get("message", ""))
                return False
            self._add(event["type"], event["object"])
            self._version = event["object"]["metadata"]["resourceVersion"]
        return True

    def _skip_expired(self, message: str) -> None:
        """Continue from the oldest version that the API server has, as is necessary after its restart.

        Nothing was missed if the pods at that version are those that the watch saw last.
        """
        listing = self._list_oldest(message)
        versions = _map_versions(listing["items"])
        if versions != self._existing:
            self._gaps.append(message)
        for pod in listing["items"]:
            uid = pod["metadata"]["uid"]
            if versions[uid] != self._existing.get(uid):
                self._add("LISTED", pod)
        self._existing = versions
        self._version = listing["metadata"]["resourceVersion"]

    def _list_oldest(self, message: str) -> JSON:
        """Return the pods at the version that an error names, or else the current ones."""
        if oldest := _OLDEST_VERSION.search(message):
            try:
                return parse_object(self._kubectl.raw(f"{PODS}?resourceVersion={oldest[1]}&resourceVersionMatch=Exact"))
            except LabError as error:
                log.info("cannot list the pods at version %s: %s", oldest[1], error)
        return parse_object(self._kubectl.raw(PODS))

    def _add(self, kind: str, pod: JSON) -> None:
        self._items.append({"type": kind, **_reduce(pod)})
        version = _map_versions([pod])
        self._newest |= version
        self._existing |= version
        if kind == "DELETED":
            del self._existing[pod["metadata"]["uid"]]


@contextmanager
def watch_pods(kubectl: Kubectl) -> Iterator[PodWatch]:
    """Start a watch, and keep it from expiring until the block ends."""
    watch = PodWatch(kubectl)
    has_ended = threading.Event()

    def keep_up() -> None:
        while not has_ended.wait(RESUME_S):
            watch.advance()

    threading.Thread(target=keep_up, name="pod-watch", daemon=True).start()
    try:
        yield watch
    finally:
        has_ended.set()


def _map_versions(pods: Sequence[JSON]) -> dict[str, int]:
    return {pod["metadata"]["uid"]: int(pod["metadata"]["resourceVersion"]) for pod in pods}


def _reduce(pod: JSON) -> JSON:
    """Return the metadata, the whole status and the names of the containers. The snapshots have the spec."""
    metadata = {key: value for key, value in pod["metadata"].items() if key != "managedFields"}
    spec = {}
    for key in ("initContainers", "containers"):
        spec[key] = [{"name": container["name"]} for container in pod["spec"].get(key, ())]
    return {"metadata": metadata, "spec": spec, "status": pod["status"]}
