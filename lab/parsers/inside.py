"""What containers see: ``resourceFieldRef`` variables, memory-backed volumes and the result of a write."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import MIB
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.parsers.lines import Record, add_sources, filter_by_kind, parse_records
from lab.parsers.pods import Container, ListedPod
from lab.parsers.raw_lines import RawLine
from lab.rules.statuses import OOM_KILLED

INSIDE_FILE = "inside.jsonl"
WRITE_REPORT = re.compile(r"^lab-write (.+)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Sourced:
    """A value, or None if it was not read, and its ``file:line``."""

    value: float | str | None = None
    source: RawLine = ""


def list_memory_volumes(spec: Mapping[str, Any]) -> list[str]:
    """Return the names of the emptyDirs with ``medium: Memory``."""
    names = []
    for volume in list_mappings(spec, "volumes"):
        if get_mapping(volume, "emptyDir").get("medium") == "Memory":
            names.append(str(volume.get("name")))
    return names


def list_variables(spec: Mapping[str, Any]) -> dict[str, list[str]]:
    containers = list_containers(spec, init_last=True)
    return {container["name"]: _list_resource_variables(container) for container in containers}


def _list_resource_variables(container: Mapping[str, Any]) -> list[str]:
    names = []
    for variable in list_mappings(container, "env"):
        if get_mapping(variable, "valueFrom").get("resourceFieldRef"):
            names.append(str(variable.get("name")))
    return names


def list_writers(spec: Mapping[str, Any]) -> list[str]:
    containers = list_containers(spec, init_last=True)
    return [container["name"] for container in containers if "lab-write" in str(container.get("command"))]


def has_values(spec: Mapping[str, Any]) -> bool:
    """Return whether a pod has anything to read. The spec need not be valid."""
    return bool(list_memory_volumes(spec) or any(list_variables(spec).values()) or list_writers(spec))


def parse_inside(text: str | None, file: str = INSIDE_FILE) -> list[Record]:
    """Parse the output of ``pod_inside.py``, which is None if the script did not run."""
    return [] if text is None else add_sources(parse_records(text, "pod-inside"), file)


def read_volumes(pod: ListedPod, records: Sequence[Record]) -> dict[str, dict[str, Sourced]]:
    """Return the sizes of every memory-backed volume in a pod's spec."""
    volumes = {}
    for name in list_memory_volumes(pod.spec):
        volume = _find_record(records, pod, "volume", name)
        volumes[name] = {"size_mib": _read_size(volume, "size"), "used_mib": _read_size(volume, "used")}
    return volumes


def read_variables(pod: ListedPod, container: Container, records: Sequence[Record]) -> dict[str, Sourced]:
    record = _find_record(records, pod, "container", container.name)
    return {name: _read_variable(record, name) for name in _list_resource_variables(container.spec)}


def _find_record(records: Sequence[Record], pod: ListedPod, kind: str, name: str) -> Record | None:
    for record in reversed(filter_by_kind(records, kind)):
        if record.get("pod") == pod.name and record["name"] == name:
            return record
    return None


def _read_size(record: Record | None, key: str) -> Sourced:
    if record is None:
        return Sourced()
    size = record[key]
    size_mib = round(size / MIB, 3) if size % MIB else size // MIB
    return Sourced(size_mib, record["source"])


def _read_variable(record: Record | None, name: str) -> Sourced:
    if record is None:
        return Sourced()
    text = record["env"].get(name)
    if text is None:
        return Sourced()
    value = int(text) if text.isdecimal() else text
    return Sourced(value, record["source"])


def read_write(pod: ListedPod, container: Container, records: Sequence[Record]) -> Sourced | None:
    """Return the result in the running instance of a container, or else in the last one. None if it has no write."""
    if container.name not in list_writers(pod.spec):
        return None
    if container.status.is_running:
        record = _find_record(records, pod, "container", container.name)
        if not record:
            return Sourced()
        match = WRITE_REPORT.search(record["report"] or "")
        return Sourced(match[1], record["source"]) if match else Sourced()
    ended = container.status.last_termination
    if match := WRITE_REPORT.search(ended.message):
        return Sourced(match[1], pod.source(*container.path))
    if ended.meaning.is_oom_kill:
        return Sourced(OOM_KILLED, pod.source(*container.path))
    return Sourced()
