"""Decode the Events of the API server once into typed records."""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from lab.core.model import JSON
from lab.manifest.workloads import Object, list_containers
from lab.rules import messages

EVENT_BURST = 25
"""After so many Events about a pod, the kubelet sends one in five minutes (client-go's ``defaultSpamBurst``)."""
_CONTAINER_PATH = re.compile(r"spec\.\w*[cC]ontainers\{(.*)\}")
_DEFINITE_ANSWERS = (messages.CLIENT_ERROR, messages.WRONG_PROTOCOL, messages.MISSING_EXECUTABLE)
_EXEC_WRAPPER = re.compile(r"rpc error: .*?OCI runtime exec failed: (exec failed: )?")


class Probe(StrEnum):
    STARTUP = "startup"
    LIVENESS = "liveness"
    READINESS = "readiness"


class Hook(StrEnum):
    POST_START = "postStart"
    PRE_STOP = "preStop"


_FAILED_HOOKS = {"FailedPostStartHook": Hook.POST_START, "FailedPreStopHook": Hook.PRE_STOP}


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiEvent:
    """An Event about a pod, or about its ``container``. It stands for ``count`` repetitions, the last at ``time``."""

    uid: str
    pod: str
    container: str
    reason: str
    is_warning: bool
    count: int
    first_time: str
    time: str
    message: str
    failed_probe: Probe | None = None
    could_run: bool = True
    """False if that probe errored, which the kubelet then ignores."""
    is_definite: bool = False
    """Whether that probe failed in a way that a slow node cannot cause, such as a 404 or a missing executable."""
    killing_probe: Probe | None = None
    failed_hook: Hook | None = None
    is_combined: bool = False
    """Whether it stands for similar events of any container of its pod. It names the container of the first."""


def parse_api_events(text: str) -> tuple[ApiEvent, ...]:
    return tuple(read_event(item) for item in json.loads(text)["items"])


def read_event(item: JSON) -> ApiEvent:
    """Decode an Event. Only its message names the probe."""
    subject = item["involvedObject"]
    path = _CONTAINER_PATH.fullmatch(subject.get("fieldPath", ""))
    time = item.get("lastTimestamp") or item.get("eventTime") or ""
    event = ApiEvent(
        uid=subject.get("uid", ""),
        pod=subject.get("name", ""),
        container=path[1] if path else "",
        reason=item["reason"],
        is_warning=item.get("type") != "Normal",
        count=item.get("count") or 1,
        first_time=item.get("firstTimestamp") or time,
        time=time,
        message=item.get("message", ""),
        failed_hook=_FAILED_HOOKS.get(item["reason"]),
        is_combined=item.get("message", "").startswith(messages.COMBINED),
    )
    if event.reason == "Killing" and (match := messages.PROBE_KILL.search(event.message)):
        return replace(event, killing_probe=Probe(match[1]))
    return _add_failed_probe(event) if event.reason == "Unhealthy" else event


def _add_failed_probe(event: ApiEvent) -> ApiEvent:
    message = event.message.removeprefix(messages.COMBINED)
    match = messages.PROBE_FAILURE.match(message)
    if match is None:
        return event
    could_run = match[2] == "failed"
    if not could_run and messages.CONTAINER_ENDED.search(message):
        return event
    is_node_fault = any(words in message for words in messages.RUNTIME_FAULTS)
    has_answer = any(pattern.search(message) for pattern in _DEFINITE_ANSWERS)
    is_definite = has_answer if could_run else not is_node_fault
    message = _EXEC_WRAPPER.sub("", message).strip(": \n")
    probe = Probe(match[1].lower())
    return replace(event, failed_probe=probe, could_run=could_run, is_definite=is_definite, message=message)


def attribute_failures(events: Iterable[ApiEvent], specs: Mapping[str, Object]) -> list[ApiEvent]:
    """Give a combined probe failure to the only container with such a probe, or to none. ``specs`` are by UID."""
    attributed = []
    for event in events:
        if event.is_combined and event.failed_probe and event.uid in specs:
            spec = specs[event.uid]
            names = [item["name"] for item in list_containers(spec) if item.get(f"{event.failed_probe}Probe")]
            event = replace(event, container=names[0] if len(names) == 1 else "")
        attributed.append(event)
    return attributed


def list_probe_failures(events: Iterable[ApiEvent]) -> list[ApiEvent]:
    """Return one event per probe and kind of failure, with its total count and last message, oldest first."""
    failures: dict[tuple[str, str, Probe, bool], ApiEvent] = {}
    for failure in sorted(events, key=lambda event: event.time):
        if failure.failed_probe is None:
            continue
        key = (failure.uid, failure.container, failure.failed_probe, failure.could_run)
        if earlier := failures.pop(key, None):
            first_time = min(earlier.first_time, failure.first_time)
            failure = replace(failure, count=earlier.count + failure.count, first_time=first_time)
        failures[key] = failure
    return list(failures.values())
