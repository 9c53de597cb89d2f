"""Pods as the API server listed them: kubectl's JSON is taken apart here, and nowhere behind. Pure."""

from __future__ import annotations

import functools
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import yaml

from lab.core.model import ParseError
from lab.rules.expected import CONTAINER, INIT, SIDECAR
from lab.rules.pods import CRITICAL_PRIORITY

MIRROR = "kubernetes.io/config.hash"
"""Annotation of the pod that stands for a static one in the API server: the UID that the kubelet knows it by."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Container:
    """``kind``: ``container``, ``sidecar`` or ``init``. ``id`` is bare; None before it has one.

    ``said`` is what an init container left in its termination log, ``position`` the place of its status. ``ended`` is
    why it ended last, such as ``OOMKilled``; empty when it never did. ``ids`` has that of before the last restart too.
    """

    name: str
    kind: str
    id: str | None
    ids: tuple[str, ...]
    restarts: int
    ended: str
    said: str
    position: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedPod:
    """One pod of a list. ``spec`` is as stored, for the rules to read; ``uid`` is the kubelet's.

    ``resize`` says how a resize stands, such as ``PodResizeInProgress Error``.
    """

    namespace: str
    name: str
    uid: str
    spec: Mapping[str, Any]
    status_class: str | None
    phase: str | None
    reason: str
    message: str
    restarts: int
    resize: str
    containers: tuple[Container, ...]
    lines: PodLines
    position: int

    @property
    def stored(self) -> str:
        """The pod-level block as stored: ``absent``, or its JSON."""
        return json.dumps(self.spec["resources"], sort_keys=True) if "resources" in self.spec else "absent"

    @property
    def priority(self) -> int:
        """The priority that its class gave it."""
        return int(self.spec.get("priority", 0))

    def source(self, *path: str | int) -> str:
        """Where a part of it stands in the list, as ``pods.json:12``; empty when it is not there."""
        return self.lines.source("items", self.position, *path)


class PodLines:
    """Where values stand in a text of JSON. YAML's reader knows the lines, and JSON is YAML; it reads when asked."""

    def __init__(self, name: str, text: str) -> None:
        self._name, self._text = name, text

    @functools.cached_property
    def _root(self) -> Any:
        return yaml.compose(self._text, Loader=yaml.CSafeLoader)

    def source(self, *path: str | int) -> str:
        """``name:line`` of what a path of keys and positions leads to; empty when nothing is there."""
        node = self._root
        for part in path:
            if isinstance(node, yaml.MappingNode):
                node = next((value for key, value in node.value if key.value == part), None)
            elif isinstance(node, yaml.SequenceNode) and isinstance(part, int) and part < len(node.value):
                node = node.value[part]
            else:
                return ""
        return "" if node is None else f"{self._name}:{node.start_mark.line + 1}"


def listed_pods(text: str, name: str = "pods.json") -> list[ListedPod]:
    """A pod list in JSON, in its order; ParseError when it is not one. ``name`` is that of the raw text."""
    lines = PodLines(name, text)
    try:
        return [_listed(item, position, lines) for position, item in enumerate(json.loads(text)["items"])]
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise ParseError(f"not a pod list ({type(error).__name__}: {error})", text) from error


def lab_pods(text: str, name: str = "pods.json", namespace: str = "lab") -> dict[str, ListedPod]:
    """The pods of one namespace by name."""
    return {pod.name: pod for pod in listed_pods(text, name) if pod.namespace == namespace}


def critical_pods(text: str) -> set[str]:
    """Critical pods of a pod list as ``namespace/name``."""
    return {f"{pod.namespace}/{pod.name}" for pod in listed_pods(text) if pod.priority >= CRITICAL_PRIORITY}


def _listed(item: Mapping[str, Any], position: int, lines: PodLines) -> ListedPod:
    metadata, spec, status = item["metadata"], item["spec"], item.get("status", {})
    resizing = [entry for entry in status.get("conditions", []) if entry["type"].startswith("PodResize")]
    containers = tuple(_containers(spec, status))
    return ListedPod(
        namespace=metadata["namespace"],
        name=metadata["name"],
        uid=str(metadata.get("annotations", {}).get(MIRROR, metadata["uid"])),
        spec=spec,
        status_class=status.get("qosClass"),
        phase=status.get("phase"),
        reason=status.get("reason", ""),
        message=status.get("message", ""),
        restarts=sum(each.restarts for each in containers),
        resize=" ".join(f"{entry['type']} {entry.get('reason', '')}".strip() for entry in resizing),
        containers=containers,
        lines=lines,
        position=position,
    )


def _containers(spec: Mapping[str, Any], status: Mapping[str, Any]) -> Iterator[Container]:
    """Containers first, then init containers, as a spec lists them."""
    for key, statuses in (("containers", "containerStatuses"), ("initContainers", "initContainerStatuses")):
        by_name = {entry["name"]: (place, entry) for place, entry in enumerate(status.get(statuses, []))}
        for entry in spec.get(key, []):
            kind = CONTAINER if key == "containers" else SIDECAR if entry.get("restartPolicy") == "Always" else INIT
            place, mine = by_name.get(entry["name"], (0, {}))
            ends = [mine.get(state, {}).get("terminated") for state in ("state", "lastState")]
            ids = [each.get("containerID", "") for each in (mine, *ends) if each]
            yield Container(
                name=entry["name"],
                kind=kind,
                ids=tuple(dict.fromkeys(id.rpartition("//")[2] for id in ids if id)),
                restarts=mine.get("restartCount", 0),
                ended=next((each.get("reason", "") for each in ends if each), ""),
                id=mine.get("containerID", "").rpartition("//")[2] or None,
                said=mine.get("state", {}).get("terminated", {}).get("message", "") if kind == INIT else "",
                position=place,
            )
