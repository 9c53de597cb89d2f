"""What containers see: ``resourceFieldRef`` variables, memory-backed volumes and the result of a write."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.core.formatting import MIB
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.observe.lines import Record, add_sources, parse_records
from lab.observe.pods import Container, ListedPod
from lab.observe.raw_lines import RawLine
from lab.rules.statuses import OOM_KILLED

INSIDE_FILE = "inside.jsonl"
WRITE_REPORT = re.compile(r"^lab-write (.+)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Sourced:
    """A value, or None if it was not read, and its ``file:line``."""

    value: float | str | None = None
    source: RawLine = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Inside:
    """The values of a pod. ``env`` and ``writes`` are keyed by container."""

    volumes: Mapping[str, Mapping[str, Sourced]] = field(default_factory=dict)
    env: Mapping[str, Mapping[str, Sourced]] = field(default_factory=dict)
    writes: Mapping[str, Sourced] = field(default_factory=dict)


def list_memory_volumes(spec: Mapping[str, Any]) -> list[str]:
    """Return the names of the emptyDirs with ``medium: Memory``."""
    names = []
    for volume in list_mappings(spec, "volumes"):
        if get_mapping(volume, "emptyDir").get("medium") == "Memory":
            names.append(str(volume.get("name")))
    return names


def list_variables(spec: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the names of the ``resourceFieldRef`` variables by container."""
    containers = list_containers(spec, init_last=True)
    return {container["name"]: _list_resource_variables(container) for container in containers}


def _list_resource_variables(container: Mapping[str, Any]) -> list[str]:
    names = []
    for variable in list_mappings(container, "env"):
        if get_mapping(variable, "valueFrom").get("resourceFieldRef"):
            names.append(str(variable.get("name")))
    return names


def list_writers(spec: Mapping[str, Any]) -> list[str]:
    """Return the names of the containers whose load writes."""
    containers = list_containers(spec, init_last=True)
    return [container["name"] for container in containers if "lab-write" in str(container.get("command"))]


def has_values(spec: Mapping[str, Any]) -> bool:
    """Return whether a pod has anything to read. The spec need not be valid."""
    return bool(list_memory_volumes(spec) or any(list_variables(spec).values()) or list_writers(spec))


def parse_inside(text: str | None, file: str = INSIDE_FILE) -> list[Record]:
    """Parse the output of ``pod_inside.py``, which is None if the script did not run."""
    return [] if text is None else add_sources(parse_records(text, "pod-inside"), file)


def observe_inside(pod: ListedPod, records: Sequence[Record]) -> Inside:
    """Return an entry for every value that the pod's spec calls for."""
    by_kind_and_name = {}
    for record in records:
        if record.get("pod") == pod.name:
            by_kind_and_name[record["kind"], record["name"]] = record

    volumes = {}
    for name in list_memory_volumes(pod.spec):
        volume = by_kind_and_name.get(("volume", name))
        volumes[name] = {"size_mib": _read_size(volume, "size"), "used_mib": _read_size(volume, "used")}

    env = {}
    for name, variables in list_variables(pod.spec).items():
        seen = by_kind_and_name.get(("container", name))
        env[name] = {variable: _read_variable(seen, variable) for variable in variables}

    writes = {}
    writers = list_writers(pod.spec)
    for container in pod.containers:
        if container.name in writers:
            seen = by_kind_and_name.get(("container", container.name))
            writes[container.name] = _read_write(pod, container, seen)
    return Inside(volumes=volumes, env=env, writes=writes)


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


def _read_write(pod: ListedPod, container: Container, record: Record | None) -> Sourced:
    """Return the result in the running instance of a container, or in the last one if none runs."""
    if container.status.is_running:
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
