"""Parse kubectl's JSON pod lists into typed records."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.model import JSON, ParseError
from lab.kubernetes.client.status import NOT_CREATED, ContainerStatus, Status, read_status
from lab.manifest.pods import MEASURED
from lab.manifest.workloads import get_mapping, list_containers
from lab.parsers.raw_lines import JsonFile, RawLine
from lab.rules.expected import INIT, REGULAR_CONTAINER, SIDECAR
from lab.rules.pods import CRITICAL_PRIORITY

CONFIG_HASH = "kubernetes.io/config.hash"
"""The annotation of a mirror pod that holds the UID of its static pod."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Container:
    """A container of the spec. ``path`` leads to its status in the pod's JSON, and is empty until it has one."""

    name: str
    kind: str
    spec: Mapping[str, Any]
    status: ContainerStatus
    path: tuple[str | int, ...]

    @property
    def termination_message(self) -> str:
        """The message of an init container that has exited."""
        terminated = self.status.state.terminated
        return terminated.message if terminated and self.kind == INIT else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedPod:
    """A stored pod. ``uid`` is the kubelet's; ``item`` is the undecoded object."""

    namespace: str
    name: str
    uid: str
    spec: Mapping[str, Any]
    status: Status
    containers: tuple[Container, ...]
    item: JSON
    file: JsonFile
    position: int

    @property
    def resize(self) -> str:
        """The conditions of a resize, such as ``PodResizeInProgress Error``."""
        texts = []
        for condition in self.status.conditions:
            if condition.type.startswith("PodResize"):
                texts.append(f"{condition.type} {condition.reason}".strip())
        return " ".join(texts)

    @property
    def is_measured(self) -> bool:
        """Whether the pod is the experiment's. `lab try` uses a namespace for each set of LimitRanges and quotas."""
        return self.namespace.startswith("lab-try-") or is_measured(self.item)

    @property
    def stored(self) -> str:
        """The stored ``spec.resources`` as JSON, or ``absent``."""
        if "resources" not in self.spec:
            return "absent"
        return json.dumps(self.spec["resources"], sort_keys=True)

    @property
    def priority(self) -> int:
        """The priority resolved from the PriorityClass."""
        return int(self.spec.get("priority", 0))

    def source(self, *path: str | int) -> RawLine:
        """Return the location of a field, such as ``pods.json:12``, or an empty string."""
        return self.file.locate("items", self.position, *path)


def parse_pod_list(text: str, name: str = "pods.json", *, counts_as_written: bool = False) -> list[ListedPod]:
    """Parse the pod list in the raw output file ``name``. Raise ParseError if it is malformed."""
    try:
        file = JsonFile(name, text)
        items = file.document["items"]
        return [_parse_pod(item, position, file, counts_as_written) for position, item in enumerate(items)]
    except (ParseError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise ParseError(f"not a pod list ({type(error).__name__}: {error})", text) from error


def parse_lab_pods(text: str) -> dict[str, ListedPod]:
    return {pod.name: pod for pod in parse_pod_list(text) if is_measured(pod.item)}


def is_measured(pod: JSON) -> bool:
    """Return whether a Pod is the experiment's: it is in the namespace ``lab``, or has the lab's annotation."""
    return pod["metadata"]["namespace"] == "lab" or MEASURED in get_mapping(pod["metadata"], "annotations")


def find_critical_pods(text: str) -> set[str]:
    """Return the critical pods of a pod list as ``namespace/name``."""
    critical = [pod for pod in parse_pod_list(text) if pod.priority >= CRITICAL_PRIORITY]
    return {f"{pod.namespace}/{pod.name}" for pod in critical}


def has_readiness_probes(spec: Mapping[str, Any]) -> bool:
    """Return whether a readiness or startup probe decides when a pod is ready."""
    return any(container.get("readinessProbe") or container.get("startupProbe") for container in list_containers(spec))


def _parse_pod(item: JSON, position: int, file: JsonFile, counts_as_written: bool) -> ListedPod:
    metadata = item["metadata"]
    spec = item["spec"]
    status = read_status(item, counts_as_written=counts_as_written)
    return ListedPod(
        namespace=metadata["namespace"],
        name=metadata["name"],
        uid=str(metadata.get("annotations", {}).get(CONFIG_HASH, metadata["uid"])),
        spec=spec,
        status=status,
        containers=(
            *_join_statuses(spec, "container", status.container_statuses),
            *_join_statuses(spec, "initContainer", status.init_container_statuses),
        ),
        item=item,
        file=file,
        position=position,
    )


def _join_statuses(spec: Mapping[str, Any], prefix: str, statuses: Sequence[ContainerStatus]) -> Iterator[Container]:
    """Yield the containers or the init containers in the order of the spec. The kubelet sorts statuses by name."""
    positions = {status.name: position for position, status in enumerate(statuses)}
    for entry in spec.get(f"{prefix}s", []):
        position = positions.get(entry["name"])
        yield Container(
            name=entry["name"],
            kind=_classify_container(entry, prefix),
            spec=entry,
            status=NOT_CREATED if position is None else statuses[position],
            path=() if position is None else ("status", f"{prefix}Statuses", position),
        )


def _classify_container(entry: Mapping[str, Any], prefix: str) -> str:
    if prefix == "container":
        return REGULAR_CONTAINER
    return SIDECAR if entry.get("restartPolicy") == "Always" else INIT
