"""What containers see: ``resourceFieldRef`` variables, memory-backed volumes and the outcome of a write."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.core.formatting import MIB
from lab.observe.lines import Record, add_sources, parse_records
from lab.observe.pods import Container, ListedPod

FILE = "inside.jsonl"
WRITE_REPORT = re.compile(r"^lab-write (.+)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Sourced:
    """A value, or None if it was not read, and its ``file:line``."""

    value: float | str | None = None
    source: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Inside:
    """The values of a pod. ``env`` and ``writes`` are keyed by container."""

    volumes: Mapping[str, Mapping[str, Sourced]] = field(default_factory=dict)
    env: Mapping[str, Mapping[str, Sourced]] = field(default_factory=dict)
    writes: Mapping[str, Sourced] = field(default_factory=dict)


def list_memory_volumes(spec: Mapping[str, Any]) -> list[str]:
    """Return the names of the emptyDirs with ``medium: Memory``."""
    volumes = _list_mappings(spec, "volumes")
    return [str(volume.get("name")) for volume in volumes if _get(volume.get("emptyDir"), "medium") == "Memory"]


def list_variables(spec: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the names of the ``resourceFieldRef`` variables by container."""
    return {
        container["name"]: [
            str(variable.get("name"))
            for variable in _list_mappings(container, "env")
            if _get(variable.get("valueFrom"), "resourceFieldRef")
        ]
        for container in _list_mappings(spec, "containers", "initContainers")
    }


def list_writers(spec: Mapping[str, Any]) -> list[str]:
    """Return the names of the containers whose load writes."""
    containers = _list_mappings(spec, "containers", "initContainers")
    return [container["name"] for container in containers if "lab-write" in str(container.get("command"))]


def has_values(spec: Mapping[str, Any]) -> bool:
    """Return whether a pod has anything to read. The spec need not be valid."""
    return bool(list_memory_volumes(spec) or any(list_variables(spec).values()) or list_writers(spec))


def _get(owner: Any, key: str) -> Any:
    return owner.get(key) if isinstance(owner, dict) else None


def _list_mappings(owner: Mapping[str, Any], *keys: str) -> list[dict[str, Any]]:
    return [item for key in keys if isinstance(owner.get(key), list) for item in owner[key] if isinstance(item, dict)]


def parse_inside(text: str | None, file: str = FILE) -> list[Record]:
    """Parse the output of ``pod_inside.py``, which is None if the script did not run."""
    return [] if text is None else add_sources(parse_records(text, "pod-inside"), file)


def observe_inside(pod: ListedPod, records: Sequence[Record]) -> Inside:
    """Return an entry for every value that the pod's spec calls for."""
    own = {(record["kind"], record["name"]): record for record in records if record.get("pod") == pod.name}
    return Inside(
        volumes={
            name: {f"{key}_mib": _read_size(own.get(("volume", name)), key) for key in ("size", "used")}
            for name in list_memory_volumes(pod.spec)
        },
        env={
            container: {name: _read_variable(own.get(("container", container)), name) for name in names}
            for container, names in list_variables(pod.spec).items()
        },
        writes={
            container.name: _read_write(pod, container, own.get(("container", container.name)))
            for container in pod.containers
            if container.name in list_writers(pod.spec)
        },
    )


def _read_size(record: Record | None, key: str) -> Sourced:
    if record is None:
        return Sourced()
    size = record[key]
    return Sourced(round(size / MIB, 3) if size % MIB else size // MIB, record["source"])


def _read_variable(record: Record | None, name: str) -> Sourced:
    if record is None or (text := record["env"].get(name)) is None:
        return Sourced()
    return Sourced(int(text) if text.isdecimal() else text, record["source"])


def _read_write(pod: ListedPod, container: Container, record: Record | None) -> Sourced:
    """Return the outcome in the running instance of a container, or in the last one if none runs."""
    if container.status.is_running:
        match = WRITE_REPORT.search(record["report"] or "") if record else None
        return Sourced(match[1], record["source"]) if record and match else Sourced()
    ended = container.status.last_termination
    match = WRITE_REPORT.search(ended.message)
    if not match and ended.reason != "OOMKilled":
        return Sourced()
    return Sourced(match[1] if match else ended.reason, pod.source(*container.path))
