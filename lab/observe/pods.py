"""Parse kubectl's JSON pod lists into typed records."""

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
"""The annotation of a mirror pod that holds the UID of its static pod."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Container:
    """A container's status. ``position`` is its index in the status list.

    ``id`` has no runtime prefix and is None until the container is created; ``ids`` includes the previous instance.
    ``ended`` is the last termination reason, such as ``OOMKilled``. ``last_message`` is the message of that
    termination. ``termination_message`` is set only for an init container that has exited.
    """

    name: str
    kind: str
    id: str | None
    ids: tuple[str, ...]
    restarts: int
    running: bool
    ended: str
    last_message: str
    termination_message: str
    position: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedPod:
    """A stored pod. ``uid`` is the kubelet's; ``resize`` holds conditions such as ``PodResizeInProgress Error``."""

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
    def is_measured(self) -> bool:
        """Whether the pod is the experiment's. `lab try` uses a namespace for each set of LimitRanges and quotas."""
        return self.namespace == "lab" or self.namespace.startswith("lab-try-")

    @property
    def stored(self) -> str:
        """The stored ``spec.resources`` as JSON, or ``absent``."""
        return json.dumps(self.spec["resources"], sort_keys=True) if "resources" in self.spec else "absent"

    @property
    def priority(self) -> int:
        """The priority resolved from the PriorityClass."""
        return int(self.spec.get("priority", 0))

    def source(self, *path: str | int) -> str:
        """Return the location of a field, such as ``pods.json:12``, or an empty string."""
        return self.lines.source("items", self.position, *path)


class PodLines:
    """A lazy line index of a JSON document. It uses the YAML parser, which tracks line numbers."""

    def __init__(self, name: str, text: str) -> None:
        self._name, self._text = name, text

    @functools.cached_property
    def _root(self) -> Any:
        return yaml.compose(self._text, Loader=yaml.CSafeLoader)

    def source(self, *path: str | int) -> str:
        """Return the ``name:line`` at a path of keys and indexes, or an empty string."""
        node = self._root
        for part in path:
            if isinstance(node, yaml.MappingNode):
                node = next((value for key, value in node.value if key.value == part), None)
            elif isinstance(node, yaml.SequenceNode) and isinstance(part, int) and part < len(node.value):
                node = node.value[part]
            else:
                return ""
        return "" if node is None else f"{self._name}:{node.start_mark.line + 1}"


def parse_pod_list(text: str, name: str = "pods.json") -> list[ListedPod]:
    """Parse the pod list in the raw output file ``name``. Raise ParseError if it is malformed."""
    lines = PodLines(name, text)
    try:
        return [_parse_pod(item, position, lines) for position, item in enumerate(json.loads(text)["items"])]
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise ParseError(f"not a pod list ({type(error).__name__}: {error})", text) from error


def parse_lab_pods(text: str, name: str = "pods.json", namespace: str = "lab") -> dict[str, ListedPod]:
    """Return the pods of one namespace by name."""
    return {pod.name: pod for pod in parse_pod_list(text, name) if pod.namespace == namespace}


def find_critical_pods(text: str) -> set[str]:
    """Return the critical pods of a pod list as ``namespace/name``."""
    return {f"{pod.namespace}/{pod.name}" for pod in parse_pod_list(text) if pod.priority >= CRITICAL_PRIORITY}


def _parse_pod(item: Mapping[str, Any], position: int, lines: PodLines) -> ListedPod:
    metadata, spec, status = item["metadata"], item["spec"], item.get("status", {})
    resizing = [entry for entry in status.get("conditions", []) if entry["type"].startswith("PodResize")]
    containers = tuple(_parse_containers(spec, status))
    return ListedPod(
        namespace=metadata["namespace"],
        name=metadata["name"],
        uid=str(metadata.get("annotations", {}).get(MIRROR, metadata["uid"])),
        spec=spec,
        status_class=status.get("qosClass"),
        phase=status.get("phase"),
        reason=status.get("reason", ""),
        message=status.get("message", ""),
        restarts=sum(container.restarts for container in containers),
        resize=" ".join(f"{entry['type']} {entry.get('reason', '')}".strip() for entry in resizing),
        containers=containers,
        lines=lines,
        position=position,
    )


def _parse_containers(spec: Mapping[str, Any], status: Mapping[str, Any]) -> Iterator[Container]:
    """Yield the regular containers, then the init containers."""
    for key, statuses in (("containers", "containerStatuses"), ("initContainers", "initContainerStatuses")):
        by_name = {entry["name"]: (index, entry) for index, entry in enumerate(status.get(statuses, []))}
        for entry in spec.get(key, []):
            kind = CONTAINER if key == "containers" else SIDECAR if entry.get("restartPolicy") == "Always" else INIT
            index, current = by_name.get(entry["name"], (0, {}))
            terminations = [current.get(state, {}).get("terminated") for state in ("state", "lastState")]
            ids = [instance.get("containerID", "") for instance in (current, *terminations) if instance]
            yield Container(
                name=entry["name"],
                kind=kind,
                ids=tuple(dict.fromkeys(id.rpartition("//")[2] for id in ids if id)),
                restarts=current.get("restartCount", 0),
                running="running" in current.get("state", {}),
                last_message=next((instance.get("message", "") for instance in terminations if instance), ""),
                ended=next((instance.get("reason", "") for instance in terminations if instance), ""),
                id=current.get("containerID", "").rpartition("//")[2] or None,
                termination_message=current.get("state", {}).get("terminated", {}).get("message", "")
                if kind == INIT
                else "",
                position=index,
            )
