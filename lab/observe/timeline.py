"""Derive what happened to pods and containers, in order, from their status, their events and the node's logs.

Times are Unix times. Those from logs have microseconds; those from the API are rounded down to seconds.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from functools import partial

from lab.core.model import JSON
from lab.kubernetes.status import StateDetails, strip_runtime
from lab.observe.events import list_probe_failures, read_container_name
from lab.observe.kubelet_log import LIFECYCLE_MARKS, MARKS, EvictionEvent, parse_events
from lab.observe.pods import ListedPod, parse_pod_list

File = tuple[str, str]
"""The name and the text of raw output."""
NO_POD, UNKNOWN_CONTAINER = "node", "?"
VICTIM = re.compile(r"task_memcg=\S*?pod([0-9a-f_]{36})(?:\S*?([0-9a-f]{64}))?")
_PROBE = re.compile(r"[Cc]ontainer (\S+) failed (\w+ probe)")
_UNHEALTHY = re.compile(r"((?:Liveness|Startup) probe) failed")
_RESIZE_ERROR = re.compile(r'"generation":(\d+),"error":"(.*)"')
_REJECTED = "Pod was rejected"
"""The start of the status message of a pod that the kubelet does not admit, or no longer admits after a restart."""
PROBE_KILL_S = 10
"""The longest time between a failed probe and a kill that is attributed to it."""


class Kind(StrEnum):
    """The kinds of events, in the order in which those of the same second are listed."""

    STARTED = "started"
    REJECTED = "rejected by the kubelet"
    PREEMPTED = "preempted"
    EVICTING = "chosen for eviction"
    DELETED = "deletion requested"
    HOOK_FAILED = "failed a hook"
    PROBE_ERROR = "has a probe that cannot run"
    PROBE_FAILED = "failed a probe"
    PROBE_KILL = "killed by a probe"
    OOM_KILL = "OOM-killed"
    TERMINATED = "terminated"
    EVICTED = "evicted"
    UNREADY = "no longer ready"
    RESTARTED = "restarted"
    READY = "ready"
    RESIZE_PENDING = "resize pending"
    RESIZE_FAILED = "resize failed"
    RESIZED = "resized"


@dataclass(frozen=True, slots=True, kw_only=True)
class Event:
    """One thing that happened to a pod, or to its ``container``. ``message`` is that of the reporting component."""

    kind: Kind
    time_s: float | None
    pod: str
    uid: str
    container: str = ""
    message: str = ""
    exit_code: int | None = None
    source: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """The output about one period: the pods and all events at its end, and the logs written during it."""

    pods: File
    events: File | None = None
    kubelet_logs: Sequence[File] = ()
    kernel_log: File | None = None


class Timeline:
    """The events of consecutive periods. Each is reported once, for the period in which it became known."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self._seen = set[tuple[Hashable, ...]]()
        self._names: dict[str, str] = {}
        self._uids: dict[str, str] = {}
        self._containers: dict[str, tuple[str, str]] = {}
        """The pod's UID and the container's name by container ID."""

    def add(self, evidence: Evidence) -> tuple[Event, ...]:
        """Add a period and return its events."""
        pods = [pod for pod in parse_pod_list(evidence.pods[1], evidence.pods[0]) if pod.is_measured]
        lines = [
            (f"{name}:{line.line}", line)
            for name, text in evidence.kubelet_logs
            for line in parse_events(text, (*MARKS, *LIFECYCLE_MARKS))
        ]
        earlier = dict(self._uids)
        self._learn(pods, [line for _, line in lines])
        candidates = [
            *self._read_kubelet_log(lines, earlier),
            *self._read_terminations(pods, lines, infers_oom=evidence.kernel_log is None),
            *(_read_api_events(evidence.events[1], pods) if evidence.events else ()),
            # The status comes last: it reports a preemption or an eviction only after the containers have ended.
            *(entry for pod in pods for entry in _read_status_events(pod)),
        ]
        new = list(self._read_kernel_log(evidence.kernel_log, pods)) if evidence.kernel_log else []
        for key, event in candidates:
            if (identity := (event.kind, event.uid, event.container, key)) not in self._seen:
                self._seen.add(identity)
                new.append(event)
        new.sort(key=lambda event: (int(event.time_s or sys.maxsize), list(Kind).index(event.kind)))
        self.events += new
        return tuple(new)

    def compute_shutdown_s(self, uid: str) -> float | None:
        """Return the time from the decision to evict or the deletion request until the last container had ended."""
        events = [event for event in self.events if event.uid == uid]
        start = next((event.time_s for event in events if event.kind in (Kind.EVICTING, Kind.DELETED)), None)
        for kind in (Kind.TERMINATED, Kind.EVICTED):
            ends = [event.time_s for event in events if event.kind is kind and event.time_s]
            if start and ends and max(ends) >= int(start):
                return round(max(0.0, max(ends) - start), 1)
        return None

    def find_terminations(self, uid: str) -> dict[str, Event]:
        """Return the last termination of every container."""
        ends = (event for event in self.events if event.uid == uid and event.kind is Kind.TERMINATED)
        return {event.container: event for event in ends}

    def locate_shutdown(self, uid: str) -> str:
        """Return the source of the decision to evict or of the deletion request."""
        starts = (event for event in self.events if event.uid == uid and event.kind in (Kind.EVICTING, Kind.DELETED))
        return next((event.source for event in starts), "")

    def _learn(self, pods: Sequence[ListedPod], lines: Sequence[EvictionEvent]) -> None:
        """Remember the names behind UIDs and container IDs, which logs still use after a pod is gone."""
        for line in lines:
            if line.pods and (uid := line.detail.get("podUID")):
                self._names[uid] = name = strip_namespace(line.pods[0])
                self._uids[name] = uid
                if line.kind == "exited":
                    self._containers[_get_id(line)] = uid, line.detail["containerName"]
        for pod in pods:
            self._names[pod.uid], self._uids[pod.name] = pod.name, pod.uid
            self._containers |= {id: (pod.uid, item.name) for item in pod.containers for id in item.status.ids}

    def _read_kubelet_log(
        self, lines: Sequence[tuple[str, EvictionEvent]], earlier: dict[str, str]
    ) -> Iterator[tuple[Hashable, Event]]:
        kinds = {"evicting": Kind.EVICTING, "evicted": Kind.EVICTED, "deleted": Kind.DELETED}
        for source, line in lines:
            for name in map(strip_namespace, line.pods if line.kind in kinds else ()):
                # The kubelet logs a deletion again when it is complete, possibly after a new pod has taken the name.
                uid = (self._uids | earlier if line.kind == "deleted" else self._uids).get(name, name)
                message = line.detail.get("message", "").replace('\\"', '"').strip()
                event = Event(kind=kinds[line.kind], time_s=line.time_s, pod=name, uid=uid, message=message)
                yield source if line.kind == "evicting" else None, replace(event, source=source)

    def _read_terminations(
        self, pods: Sequence[ListedPod], lines: Sequence[tuple[str, EvictionEvent]], *, infers_oom: bool
    ) -> Iterator[tuple[Hashable, Event]]:
        """Merge the status with the log, which also covers the containers of deleted and evicted pods."""
        states = {
            state.id: state
            for pod in pods
            for status in pod.status.containers.values()
            for state in reversed(status.terminations)
            # Without an ID the kubelet has lost the container, and the exit code is its guess.
            if state.id
        }
        times = {id: _parse_time(state.finished_at) for id, state in states.items()}
        codes = {id: state.exit_code for id, state in states.items() if state.exit_code is not None}
        sources = {}
        for source, line in lines:
            if line.kind == "exited":
                times[_get_id(line)] = line.time_s
            elif line.kind == "finished":
                times.setdefault(_get_id(line), line.time_s)
                codes.setdefault(_get_id(line), int(line.detail["exitCode"]))
                sources[_get_id(line)] = source
        known = {key[-1] for key in self._seen if key[0] is Kind.TERMINATED}
        for id in (id for id in times if id in self._containers):
            (uid, name), code, reason = self._containers[id], codes.get(id), states.get(id, StateDetails()).reason
            event = partial(Event, time_s=times[id], pod=self._names[uid], uid=uid, container=name)
            if (id, True) not in known:
                source = sources.get(id, "")
                yield (id, code is not None), event(kind=Kind.TERMINATED, message=reason, exit_code=code, source=source)
            if infers_oom and reason == "OOMKilled":
                yield id, event(kind=Kind.OOM_KILL)

    def _read_kernel_log(self, log: File, pods: Sequence[ListedPod]) -> Iterator[Event]:
        """Yield every killed process. A status has only a container's last two IDs, so older ones go by restarts."""
        older = {
            pod.uid: [item.name for item in pod.containers if item.status.restart_count >= len(item.status.ids)]
            for pod in pods
        }
        for number, line in enumerate(log[1].splitlines(), start=1):
            if "oom-kill:" not in line:
                continue
            time = re.match(r"\d{10}\.\d+", line)
            event = partial(Event, kind=Kind.OOM_KILL, time_s=float(time[0]) if time else None)
            if match := VICTIM.search(line):
                uid = match[1].replace("_", "-")
                candidates = older.get(uid, []) if match[2] else []
                guess = candidates[0] if len(candidates) == 1 else UNKNOWN_CONTAINER
                container = self._containers.get(match[2], (uid, guess))[1]
                yield event(
                    pod=self._names.get(uid, match[1]), uid=uid, container=container, source=f"{log[0]}:{number}"
                )
            else:
                yield event(pod=NO_POD, uid="", source=f"{log[0]}:{number}")


def _read_status_events(pod: ListedPod) -> Iterator[tuple[Hashable, Event]]:
    event, status, starts = partial(Event, pod=pod.name, uid=pod.uid), pod.status, []
    for container in status.containers.values():
        instances = [state.running or state.terminated for state in (container.state, container.last_state)]
        times = [time for instance in instances if instance and (time := _parse_time(instance.started_at))]
        starts += times
        for count, time in zip(range(container.restart_count, -1, -1), times, strict=False):
            kind = Kind.RESTARTED if count else Kind.STARTED
            yield count, event(kind=kind, time_s=time, container=container.name)
    if status.message.startswith(_REJECTED):
        yield (
            None,
            event(kind=Kind.REJECTED, time_s=None, message=status.message, source=pod.source("status", "message")),
        )
    elif status.reason == "Evicted":
        # The eviction manager logs no success if the kill takes longer than it waits.
        yield None, event(kind=Kind.EVICTED, time_s=None)
    for condition in status.conditions:
        name, reason, time = condition.type, condition.reason, _parse_time(condition.last_transition_time)
        key = time, reason, condition.observed_generation
        message = ": ".join(filter(None, [reason, condition.message]))
        if name == "Ready" and condition.status == "True":
            yield time, event(kind=Kind.READY, time_s=time)
        elif name == "Ready" and status.phase == "Running" and time and starts and time > min(starts):
            yield time, event(kind=Kind.UNREADY, time_s=time)
        elif name == "PodResizePending":
            yield key, event(kind=Kind.RESIZE_PENDING, time_s=time, message=message)
        elif name == "PodResizeInProgress" and reason:
            yield condition.observed_generation or key, event(kind=Kind.RESIZE_FAILED, time_s=time, message=message)
        elif name == "DisruptionTarget" and (reason == "PreemptionByScheduler" or status.reason == "Preempting"):
            yield None, event(kind=Kind.PREEMPTED, time_s=time, message=status.message or condition.message)


def _read_api_events(text: str, pods: Sequence[ListedPod]) -> Iterator[tuple[Hashable, Event]]:
    items = json.loads(text)["items"]
    for pod in pods:
        own = [item for item in items if item["involvedObject"].get("uid") == pod.uid]
        yield from _infer_probe_kills(pod, own)
        yield from _date_rejection(pod, own)
    yield from _read_probe_failures(items)
    for item in items:
        subject, reason, message = item["involvedObject"], item["reason"], item.get("message", "")
        time = _parse_time(item.get("lastTimestamp") or item.get("eventTime"))
        event = partial(Event, time_s=time, pod=subject.get("name", ""), uid=subject.get("uid", ""))
        if reason in ("Preempted", "Preempting"):
            yield None, event(kind=Kind.PREEMPTED, message=message)
        elif reason == "Killing" and (match := _PROBE.search(message)):
            yield item.get("count"), event(kind=Kind.PROBE_KILL, container=match[1], message=match[2])
        elif reason in ("FailedPostStartHook", "FailedPreStopHook"):
            container = read_container_name(item)
            yield (reason, item.get("count")), event(kind=Kind.HOOK_FAILED, container=container, message=message)
        elif reason == "ResizeCompleted":
            yield (message, item.get("count")), event(kind=Kind.RESIZED)
        elif reason == "ResizeError" and (match := _RESIZE_ERROR.search(message)):
            # The condition reports the same error later, under the same generation.
            yield int(match[1]), event(kind=Kind.RESIZE_FAILED, message="Error: " + match[2].replace('\\"', '"'))


def _read_probe_failures(items: Sequence[JSON]) -> Iterator[tuple[Hashable, Event]]:
    """Yield the newest failure of every probe. It is a new event if the probe has failed again since."""
    for failure in list_probe_failures(items):
        event = Event(
            kind=Kind.PROBE_FAILED if failure.could_run else Kind.PROBE_ERROR,
            time_s=_parse_time(failure.time),
            pod=failure.pod,
            uid=failure.uid,
            container=failure.container,
            message=failure.message,
        )
        yield (failure.probe, failure.count), event


def _date_rejection(pod: ListedPod, items: Sequence[JSON]) -> Iterator[tuple[Hashable, Event]]:
    """The status of a rejected pod has no time, but the kubelet's event has the same reason."""
    if not pod.status.message.startswith(_REJECTED):
        return
    for item in items:
        if item["reason"] == pod.status.reason:
            time_s = _parse_time(item.get("lastTimestamp"))
            event = Event(kind=Kind.REJECTED, time_s=time_s, pod=pod.name, uid=pod.uid, message=pod.status.message)
            yield None, replace(event, source=pod.source("status", "message"))


def _infer_probe_kills(pod: ListedPod, items: Sequence[JSON]) -> Iterator[tuple[Hashable, Event]]:
    """Find a probe that killed the last container of a pod with ``restartPolicy: Never``.

    The kubelet then stops the whole pod, and its Killing event does not name the probe.
    """
    if pod.spec.get("restartPolicy") != "Never" or pod.status.reason or "deletionTimestamp" in pod.item["metadata"]:
        return
    for name in (container.name for container in pod.containers):
        own = [item for item in items if item["involvedObject"].get("fieldPath") == f"spec.containers{{{name}}}"]
        times = {item.get("message", ""): _parse_time(item.get("lastTimestamp")) for item in own}
        stopped = times.get(f"Stopping container {name}")
        for message, failed in times.items():
            if (match := _UNHEALTHY.match(message)) and stopped and failed and 0 <= stopped - failed <= PROBE_KILL_S:
                event = Event(kind=Kind.PROBE_KILL, time_s=stopped, pod=pod.name, uid=pod.uid, container=name)
                yield 1, replace(event, message=match[1].lower())


def strip_namespace(pod: str) -> str:
    """Return the name in ``namespace/name`` for the pods of the experiment."""
    return pod.removeprefix("lab/")


def _get_id(line: EvictionEvent) -> str:
    return strip_runtime(line.detail["containerID"])


def _parse_time(text: str | None) -> float | None:
    """Return None also for 1970, which the runtime reports for a container that could not start."""
    return datetime.fromisoformat(text).timestamp() or None if text else None
