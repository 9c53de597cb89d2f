"""Read the Events of the API server about containers and their probes."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace

from lab.core.model import JSON

_CONTAINER_PATH = re.compile(r"spec\.\w*[cC]ontainers\{(.*)\}")
_COMBINED = "(combined from similar events): "
_PROBE_FAILURE = re.compile(r"(Liveness|Readiness|Startup) probe (failed|errored)")
_EXEC_WRAPPER = re.compile(r"rpc error: .*?OCI runtime exec failed: (exec failed: )?")
_CONTAINER_ENDED = re.compile(
    r"probe errored.*(CONTAINER_EXITED|cannot exec in a (stopped|deleted)|no running task found|code = NotFound)"
)
"""The kubelet may probe a container once more after it has exited, which says nothing about the probe."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProbeFailure:
    """The failures of one probe so far. ``could_run`` is False if it errored, which the kubelet then ignores."""

    uid: str
    pod: str
    container: str
    probe: str
    could_run: bool
    count: int
    first_time: str
    time: str
    message: str


def read_container_name(event: JSON) -> str:
    """Return the container that an event is about; empty if it is about the whole pod."""
    match = _CONTAINER_PATH.fullmatch(event["involvedObject"].get("fieldPath", ""))
    return match[1] if match else ""


def list_probe_failures(events: Iterable[JSON]) -> list[ProbeFailure]:
    """Return an entry per probe and kind of failure with its newest message, the newest last."""
    failures: dict[tuple[str, str, str, bool], ProbeFailure] = {}
    for event in sorted(events, key=lambda event: event.get("lastTimestamp") or ""):
        failure = _read_probe_failure(event)
        if failure is None:
            continue
        key = (failure.uid, failure.container, failure.probe, failure.could_run)
        if earlier := failures.pop(key, None):
            first_time = min(earlier.first_time, failure.first_time)
            failure = replace(failure, count=earlier.count + failure.count, first_time=first_time)
        failures[key] = failure
    return list(failures.values())


def _read_probe_failure(event: JSON) -> ProbeFailure | None:
    message = event.get("message", "").removeprefix(_COMBINED)
    match = _PROBE_FAILURE.match(message)
    if match is None or _CONTAINER_ENDED.search(message):
        return None
    return ProbeFailure(
        uid=event["involvedObject"].get("uid", ""),
        pod=event["involvedObject"].get("name", ""),
        container=read_container_name(event),
        probe=match[1].lower(),
        could_run=match[2] == "failed",
        count=event.get("count") or 1,
        first_time=event.get("firstTimestamp") or event.get("lastTimestamp") or "",
        time=event.get("lastTimestamp") or "",
        message=_EXEC_WRAPPER.sub("", message).strip(": \n"),
    )
