"""Derive what happened to pods and containers, in order, from their status, their events and the node's logs.

Times are Unix times. Those from logs have microseconds; those from the API are rounded down to seconds.
"""

import re
import sys
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import StrEnum
from functools import partial

from lab.core.formatting import group_pairs
from lab.core.model import Raw
from lab.kubernetes.client.status import ContainerStatus, StateDetails, strip_runtime
from lab.parsers.events import ApiEvent, Hook, Probe, attribute_failures, list_probe_failures, parse_api_events
from lab.parsers.kubelet_log import LIFECYCLE_MARKS, MARKS, STOP_MARKS, EvictionEvent, parse_events
from lab.parsers.pods import ListedPod, parse_pod_list
from lab.parsers.raw_lines import RawLine
from lab.rules import messages
from lab.rules.expected import INIT, REGULAR_CONTAINER

File = tuple[str, str]
"""The name and the text of raw output."""
NO_POD = "node"
UNKNOWN_CONTAINER = "?"
VICTIM_PATTERN = re.compile(r"task_memcg=\S*?pod([0-9a-f_]{36})(?:\S*?([0-9a-f]{64}))?")
OOM_KILL_MARK = "oom-kill:"
_PROCESS = re.compile(r",task=(.*),pid=\d+")
_LIMITED_CGROUP = re.compile(r"oom_memcg=([^,]*)")
_LIMIT_KIB = re.compile(r"\bmemory: usage \d+kB, limit (\d+)kB")
"""A line of the kernel's report about a kill in a cgroup. It comes before the line that names the victim."""
_CONTAINER_ID = re.compile(r"[0-9a-f]{64}")
_POD_UID = re.compile(r"pod[0-9a-f_]{36}")
GROUP_KILL = re.compile(r"Tasks in \S*?([0-9a-f]{64})\S* are going to be killed")
"""Matches an OOM kill of a whole container. With ``singleProcessOOMKill``, the container keeps running."""
_KERNEL_TIME = re.compile(r"\d{10}\.\d+")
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
    HOOK_OVERRAN = "was still in its preStop hook at the end of the grace period"
    PROBE_ERROR = "has a probe that cannot run"
    PROBE_FAILED = "failed a probe"
    PROBE_KILL = "killed by a probe"
    SIGNALLED = "got its stop signal"
    OOM_KILL = "OOM-killed"
    TERMINATED = "terminated"
    EVICTED = "evicted"
    UNREADY = "no longer ready"
    RESTARTED = "restarted"
    READY = "ready"
    RESIZE_PENDING = "resize pending"
    RESIZE_FAILED = "resize failed"
    RESIZED = "resized"


class Limit(StrEnum):
    """Whose memory ran out in an OOM kill."""

    CONTAINER = "container"
    POD = "pod"
    NODE = "node"


_LOGGED_KINDS = {"evicting": Kind.EVICTING, "evicted": Kind.EVICTED, "deleted": Kind.DELETED}
_LOGGED_CONTAINER_KINDS = {"signalled": Kind.SIGNALLED, "hook_overran": Kind.HOOK_OVERRAN}
_COUNTED_KINDS = (Kind.HOOK_FAILED, Kind.PROBE_ERROR, Kind.PROBE_FAILED, Kind.PROBE_KILL)
"""The API server keeps one event for all repetitions of these."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Event:
    """One thing that happened to a pod, or to its ``container``. ``message`` is that of the reporting component.

    It stands for ``count`` repetitions, the last one at ``time_s``. The first one was at ``first_time_s``, which is
    None if it is unknown because the series began in an earlier period.
    """

    kind: Kind
    time_s: float | None
    pod: str
    uid: str
    container: str = ""
    container_id: str = ""
    count: int = 1
    first_time_s: float | None = None
    message: str = ""
    exit_code: int | None = None
    probe: Probe | None = None
    is_definite: bool = False
    """Whether a slow node cannot have caused this failure of the probe."""
    hook: Hook | None = None
    limit: Limit | None = None
    """None if the kernel has not logged the kill."""
    limit_bytes: int | None = None
    """The limit at the moment of the kill, from the kernel's line at ``limit_source``."""
    limit_source: str = ""
    process: str = ""
    """The name of the process that the kernel chose to kill."""
    is_group_kill: bool = False
    """Whether it has killed all other processes of the container too."""
    source: RawLine = ""

    @property
    def is_refused(self) -> bool:
        """Whether a probe has failed because nothing listened on its port. Only the kubelet's message tells that."""
        return self.kind is Kind.PROBE_FAILED and messages.CONNECTION_REFUSED in self.message


@dataclass(frozen=True, slots=True, kw_only=True)
class PeriodOutput:
    """The output about one period: the pods and all events at its end, and the logs written during it."""

    pods: File
    events: File | None = None
    kubelet_logs: Sequence[File] = ()
    kernel_log: File | None = None
    history: File | None = None
    """The earlier statuses of the pods, as a pod list."""
    changes: Sequence[ListedPod] | None = None
    """The same from a watch of the API server, which has every status in order."""
    containers: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """The pod's UID and the container's name by ID, for instances that no status may have shown."""

    @classmethod
    def from_window(cls, raw: Raw, name: object) -> PeriodOutput:
        """Return the files of a window of the watch stage. Releases up to 0.5.0 stored only pods and events."""

        def find(file: str) -> File | None:
            return (file, raw[file]) if file in raw else None

        kubelet_log = find(f"kubelet-{name}.log")
        return cls(
            pods=(f"pods-{name}.json", raw[f"pods-{name}.json"]),
            events=(f"events-{name}.json", raw[f"events-{name}.json"]),
            kubelet_logs=[kubelet_log] if kubelet_log else [],
            kernel_log=find(f"kernel-{name}.log"),
            history=find(f"history-{name}.json"),
        )


Candidate = tuple[Hashable, Event]
"""An event, after the key that distinguishes it from others of its kind and container."""
LogLine = tuple[str, EvictionEvent]
"""The source and the content of a line of the kubelet's log."""


class Timeline:
    """The events of consecutive periods. Each is reported once, for the period in which it became known."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.single_container_uids: set[str] = set()
        """The pods that never run two containers at a time."""
        self._seen: set[tuple[Kind, str, str, Hashable]] = set()
        self._names: dict[str, str] = {}
        self._uids: dict[str, str] = {}
        self._containers: dict[str, tuple[str, str]] = {}
        """The pod's UID and the container's name by container ID."""
        self._counts: dict[tuple[Kind, str, str, Probe | Hook | None], int] = {}
        self._readiness: dict[str, list[bool]] = {}
        """By UID, the values through which the Ready condition of a watched pod has gone."""

    def add(self, output: PeriodOutput) -> tuple[Event, ...]:
        """Add a period and return its events."""
        listed = _parse_pods(output.pods)
        pods = [pod for pod in listed if pod.is_measured]
        history = [pod for pod in _parse_pods(output.history) if pod.is_measured]
        is_watched = output.changes is not None
        statuses = [*history, *(output.changes or ()), *pods]
        lines = _parse_kubelet_logs(output.kubelet_logs)
        earlier_uids = dict(self._uids)
        self._learn(statuses, lines)
        self._learn_other_namespaces(listed)
        for container_id, (uid, name) in output.containers.items():
            if uid in self._names:
                self._containers[container_id] = (uid, name)

        new: list[Event] = []
        if output.kernel_log:
            new += self._read_kernel_log(output.kernel_log, pods)
        candidates = list(self._read_kubelet_log(lines, earlier_uids))
        candidates += self._read_stop_lines(lines)
        candidates += self._read_terminations(statuses, lines, [*self.events, *new])
        if output.events:
            _, events_text = output.events
            candidates += _read_api_events(events_text, pods)
        # The status comes last: it reports a preemption or an eviction only after the containers have ended.
        for pod in statuses:
            readiness = self._follow_readiness(pod) if is_watched else ()
            candidates += _read_status_events(pod, readiness)

        for key, event in candidates:
            identity = (event.kind, event.uid, event.container, key)
            if identity not in self._seen:
                self._seen.add(identity)
                new.append(self._count_new(event))
        ordered = sorted(new, key=rank_event)
        if is_watched:
            ordered = _restore_readiness_order(ordered, new)
        self.events += ordered
        return tuple(ordered)

    @property
    def names(self) -> Mapping[str, str]:
        """The name of every pod so far, by UID."""
        return self._names

    def name_pod(self, logged: str) -> str:
        """Return what events call a pod of the kubelet's log: ``web`` for ``shop/web`` if it is the experiment's."""
        name = strip_namespace(logged)
        return self._names.get(self._uids.get(name, ""), name)

    def _follow_readiness(self, pod: ListedPod) -> Sequence[bool]:
        values = self._readiness.setdefault(pod.uid, [False])
        is_ready = bool(pod.status.is_ready)
        if is_ready != values[-1]:
            values.append(is_ready)
        return tuple(values)

    def _count_new(self, event: Event) -> Event:
        """Return an event without the repetitions that an earlier period has reported."""
        if event.kind not in _COUNTED_KINDS:
            return event
        series = (event.kind, event.uid, event.container, event.probe or event.hook)
        earlier = self._counts.get(series, 0)
        self._counts[series] = event.count
        if not 0 < earlier < event.count:
            return event
        return replace(event, count=event.count - earlier, first_time_s=None)

    def compute_shutdown_s(self, uid: str) -> float | None:
        """Return the time from the decision to evict or the deletion request until the last container had ended."""
        start = self.find_shutdown_start(uid)
        if start is None or not start.time_s:
            return None
        for kind in (Kind.TERMINATED, Kind.EVICTED):
            times = [event.time_s for event in self._select(uid, kind) if event.time_s]
            if times and max(times) >= int(start.time_s):
                elapsed_s = max(times) - start.time_s
                return round(max(0.0, elapsed_s), 1)
        return None

    def find_terminations(self, uid: str) -> dict[str, Event]:
        return {event.container: event for event in self._select(uid, Kind.TERMINATED)}

    def find_shutdown_start(self, uid: str) -> Event | None:
        """Return the decision to evict, or the deletion request."""
        return next(self._select(uid, Kind.EVICTING, Kind.DELETED), None)

    def _select(self, uid: str, *kinds: Kind) -> Iterator[Event]:
        return (event for event in self.events if event.uid == uid and event.kind in kinds)

    def _learn(self, pods: Sequence[ListedPod], lines: Sequence[LogLine]) -> None:
        """Remember the names behind UIDs and container IDs, which logs still use after a pod is gone."""
        for _, line in lines:
            uid = line.detail.get("podUID")
            if not line.pods or not uid:
                continue
            name = strip_namespace(line.pods[0])
            self._names.setdefault(uid, name)
            self._uids[name] = uid
            if line.kind in ("exited", "signalled"):
                self._containers[_get_id(line)] = (uid, line.detail["containerName"])
        for pod in pods:
            self._names[pod.uid] = pod.name
            self._uids[pod.name] = pod.uid
            self._uids[f"{pod.namespace}/{pod.name}"] = pod.uid
            if sum(container.kind != INIT for container in pod.containers) == 1:
                self.single_container_uids.add(pod.uid)
            self._learn_containers(pod)

    def _learn_other_namespaces(self, pods: Sequence[ListedPod]) -> None:
        """The kernel's log has only UIDs. Call the pods as the kubelet's log does."""
        for pod in pods:
            if not pod.is_measured:
                self._names[pod.uid] = f"{pod.namespace}/{pod.name}"
                self._learn_containers(pod)

    def _learn_containers(self, pod: ListedPod) -> None:
        for container in pod.containers:
            for container_id in container.status.ids:
                self._containers[container_id] = (pod.uid, container.name)

    def _read_kubelet_log(self, lines: Sequence[LogLine], earlier_uids: dict[str, str]) -> Iterator[Candidate]:
        for source, line in lines:
            kind = _LOGGED_KINDS.get(line.kind)
            if kind is None:
                continue
            key = source if kind is Kind.EVICTING else None
            message = _unescape(line.detail.get("message", "")).strip()
            for pod in line.pods:
                name = strip_namespace(pod)
                uid = self._uids.get(name, name)
                if kind is Kind.DELETED:
                    # The kubelet logs a deletion again when it is complete,
                    # possibly after a new pod has taken the name.
                    uid = earlier_uids.get(name, uid)
                name = self._names.get(uid, name)
                yield key, Event(kind=kind, time_s=line.time_s, pod=name, uid=uid, message=message, source=source)

    def _read_stop_lines(self, lines: Sequence[LogLine]) -> Iterator[Candidate]:
        for source, line in lines:
            kind = _LOGGED_CONTAINER_KINDS.get(line.kind)
            if kind is None:
                continue
            container_id = _get_id(line)
            uid = line.detail["podUID"]
            event = Event(
                kind=kind,
                time_s=line.time_s,
                pod=self._names[uid],
                uid=uid,
                container=line.detail["containerName"],
                container_id=container_id,
                source=source,
            )
            yield container_id, event

    def _read_terminations(
        self, pods: Sequence[ListedPod], lines: Sequence[LogLine], earlier: Sequence[Event]
    ) -> Iterator[Candidate]:
        """The kernel limits the rate of its reports, so an OOM kill that it has not logged is taken from the status."""
        kills = {(event.uid, event.container_id): event.time_s for event in earlier if event.kind is Kind.OOM_KILL}
        known = {key for kind, _, _, key in self._seen if kind is Kind.TERMINATED}
        for container_id, end in _merge_exits(pods, lines).items():
            if container_id not in self._containers:
                continue
            uid, name = self._containers[container_id]
            pod = self._names[uid]
            if (kill_s := kills.get((uid, container_id))) and end.time_s and end.time_s < kill_s:
                # The status rounds the time down, but the end cannot precede its cause.
                end.time_s = kill_s
            event = partial(Event, time_s=end.time_s, pod=pod, uid=uid, container=name, container_id=container_id)
            # A termination is reported again if its exit code becomes known later.
            is_known_with_code = (container_id, True) in known
            if not is_known_with_code:
                key = (container_id, end.code is not None)
                yield key, event(kind=Kind.TERMINATED, message=end.reason, exit_code=end.code, source=end.source)
            is_logged = (uid, container_id) in kills or (uid, "") in kills
            if end.is_oom_kill and not is_logged:
                yield container_id, event(kind=Kind.OOM_KILL)

    def _read_kernel_log(self, log: File, pods: Sequence[ListedPod]) -> Iterator[Event]:
        """Yield every killed process."""
        file, text = log
        ended_ids = set(GROUP_KILL.findall(text))
        limit_bytes, limit_source = None, ""
        for number, line in enumerate(text.splitlines(), start=1):
            source = f"{file}:{number}"
            if reported := _LIMIT_KIB.search(line):
                limit_bytes, limit_source = int(reported[1]) * 1024, source
            if OOM_KILL_MARK not in line:
                continue
            time = _KERNEL_TIME.match(line)
            time_s = float(time[0]) if time else None
            task = _PROCESS.search(line)
            process = task[1] if task else ""
            limit = _read_limit(line)
            event = partial(Event, kind=Kind.OOM_KILL, time_s=time_s, limit=limit, process=process, source=source)
            event = partial(event, limit_bytes=limit_bytes, limit_source=limit_source)
            limit_bytes, limit_source = None, ""
            victim = VICTIM_PATTERN.search(line)
            if victim is None:
                yield event(pod=NO_POD, uid="")
                continue
            escaped_uid, container_id = victim.groups()
            uid = escaped_uid.replace("_", "-")
            container = self._name_victim(uid, container_id, pods)
            pod = self._names.get(uid, escaped_uid)
            yield event(
                pod=pod,
                uid=uid,
                container=container,
                container_id=container_id or "",
                is_group_kill=container_id in ended_ids,
            )

    def _name_victim(self, uid: str, container_id: str | None, pods: Sequence[ListedPod]) -> str:
        """Return the name of a killed container. A status has only its last two IDs, so older ones go by restarts."""
        if not container_id:
            return UNKNOWN_CONTAINER
        if container_id in self._containers:
            _, name = self._containers[container_id]
            return name
        containers_by_uid = {pod.uid: pod.containers for pod in pods}
        names = []
        for container in containers_by_uid.get(uid, ()):
            if container.status.restarts >= len(container.status.ids):
                names.append(container.name)
        return names[0] if len(names) == 1 else UNKNOWN_CONTAINER


def _read_limit(line: str) -> Limit | None:
    """The limit of the cgroup of all pods is the node's allocatable memory."""
    match = _LIMITED_CGROUP.search(line)
    if match is None:
        return Limit.NODE if ",global_oom," in line else None
    if _CONTAINER_ID.search(match[1]):
        return Limit.CONTAINER
    return Limit.POD if _POD_UID.search(match[1]) else Limit.NODE


def rank_event(event: Event) -> tuple[int, int]:
    """Order by second and then by kind. Events without a time come last."""
    second = int(event.time_s or sys.maxsize)
    return second, list(Kind).index(event.kind)


def _restore_readiness_order(ordered: Sequence[Event], observed: Sequence[Event]) -> list[Event]:
    """A pod can become ready and unready within one second, and only the watch knows in which order."""
    kinds = (Kind.READY, Kind.UNREADY)
    by_uid = group_pairs((event.uid, event) for event in observed if event.kind in kinds)
    remaining = {uid: iter(events) for uid, events in by_uid.items()}
    return [next(remaining[event.uid]) if event.kind in kinds else event for event in ordered]


def _parse_pods(file: File | None) -> list[ListedPod]:
    if file is None:
        return []
    name, text = file
    return parse_pod_list(text, name)


def _parse_kubelet_logs(logs: Sequence[File]) -> list[LogLine]:
    lines = []
    for file, text in logs:
        for line in parse_events(text, (*MARKS, *LIFECYCLE_MARKS, *STOP_MARKS)):
            lines.append((f"{file}:{line.line}", line))
    return lines


@dataclass(slots=True)
class _Exit:
    """What is known about the end of one instance of a container."""

    time_s: float | None
    code: int | None = None
    reason: str = ""
    is_oom_kill: bool = False
    source: str = ""


def _merge_exits(pods: Sequence[ListedPod], lines: Sequence[LogLine]) -> dict[str, _Exit]:
    """Merge by container ID the status with the log, which also covers the containers of deleted and evicted pods."""
    exits = {}
    for pod in pods:
        for status in pod.status.containers.values():
            for state in reversed(status.terminations):
                if state.id and not state.meaning.is_placeholder:
                    time_s = parse_time(state.finished_at)
                    exits[state.id] = _Exit(time_s, state.exit_code, state.reason, state.meaning.is_oom_kill)
    for source, line in lines:
        if line.kind not in ("exited", "finished"):
            continue
        end = exits.setdefault(_get_id(line), _Exit(line.time_s))
        if line.kind == "exited":
            end.time_s = line.time_s
        else:
            logged_code = int(line.detail["exitCode"])
            if end.code is None:
                end.code = logged_code
            end.source = source
    return exits


def _read_status_events(pod: ListedPod, readiness: Sequence[bool]) -> Iterator[Candidate]:
    event = partial(Event, pod=pod.name, uid=pod.uid)
    status = pod.status
    starts: list[float] = []
    for container in status.containers.values():
        instances = _number_instances(container)
        starts += filter(None, (parse_time(instance.started_at) for instance in instances.values()))
        if 0 in instances and (time := parse_time(instances[0].started_at)):
            # A static pod can get an earlier UID back in an upgrade, and then starts for the first time again.
            yield time, event(kind=Kind.STARTED, time_s=time, container=container.name)
        for count in range(1, container.restarts + 1):
            time = _date_start(instances.get(count))
            yield count, event(kind=Kind.RESTARTED, time_s=time, container=container.name)
    if status.message.startswith(messages.REJECTED):
        yield None, _build_rejection(pod, time_s=None)
    elif status.reason == "Evicted":
        # The eviction manager logs no success if the kill takes longer than it waits.
        yield None, event(kind=Kind.EVICTED, time_s=None)
    yield from _read_conditions(pod, readiness, first_start_s=min(starts, default=None))


def _number_instances(container: ContainerStatus) -> dict[int, StateDetails]:
    """Return the current and the previous instance by their restart count. One that the kubelet lost has no times."""
    instances = [state.running or state.terminated for state in (container.state, container.last_state)]
    dated = [instance for instance in instances if instance and _date_start(instance)]
    return dict(zip(range(container.restarts, -1, -1), dated, strict=False))


def _date_start(instance: StateDetails | None) -> float | None:
    """Return when an instance started, or when it failed to."""
    if instance is None:
        return None
    return parse_time(instance.started_at) or parse_time(instance.finished_at)


def _build_rejection(pod: ListedPod, time_s: float | None) -> Event:
    return Event(
        kind=Kind.REJECTED,
        time_s=time_s,
        pod=pod.name,
        uid=pod.uid,
        message=pod.status.message,
        source=pod.source("status", "message"),
    )


def _read_conditions(pod: ListedPod, readiness: Sequence[bool], first_start_s: float | None) -> Iterator[Candidate]:
    """``readiness`` has the values of the Ready condition so far, and is empty without a watch."""
    status = pod.status
    for condition in status.conditions:
        name = condition.type
        reason = condition.reason
        time = parse_time(condition.last_transition_time)
        key = (time, reason, condition.observed_generation)
        message = ": ".join(text for text in (reason, condition.message) if text)
        event = partial(Event, time_s=time, pod=pod.name, uid=pod.uid)
        if name == "Ready" and condition.status == "True":
            source = pod.source("status", "conditions") if readiness else ""
            yield (time, len(readiness)), event(kind=Kind.READY, source=source)
        elif name == "Ready" and status.phase == "Running":
            has_changed_since_start = time and first_start_s and time > first_start_s
            if any(readiness) or has_changed_since_start:
                yield (time, len(readiness)), event(kind=Kind.UNREADY)
        elif name == "PodResizePending":
            yield key, event(kind=Kind.RESIZE_PENDING, message=message)
        elif name == "PodResizeInProgress" and reason:
            yield condition.observed_generation or key, event(kind=Kind.RESIZE_FAILED, message=message)
        elif name == "DisruptionTarget":
            if reason == "PreemptionByScheduler" or status.reason == "Preempting":
                yield None, event(kind=Kind.PREEMPTED, message=status.message or condition.message)


def _read_api_events(text: str, pods: Sequence[ListedPod]) -> Iterator[Candidate]:
    items = attribute_failures(parse_api_events(text), {pod.uid: pod.spec for pod in pods})
    for pod in pods:
        pod_events = [item for item in items if item.uid == pod.uid]
        yield from _infer_probe_kills(pod, pod_events)
        yield from _date_rejection(pod, pod_events)
    for failure in list_probe_failures(items):
        # It is a new event if the probe has failed again since an earlier period.
        kind = Kind.PROBE_FAILED if failure.could_run else Kind.PROBE_ERROR
        event = replace(_convert_series(failure, kind), probe=failure.failed_probe, is_definite=failure.is_definite)
        yield (failure.failed_probe, failure.count), event
    for item in items:
        yield from _read_api_event(item)


def _read_api_event(item: ApiEvent) -> Iterator[Candidate]:
    event = partial(Event, time_s=parse_time(item.time), pod=item.pod, uid=item.uid)
    if item.reason in ("Preempted", "Preempting"):
        yield None, event(kind=Kind.PREEMPTED, message=item.message)
    elif item.killing_probe:
        yield item.count, replace(_convert_series(item, Kind.PROBE_KILL), probe=item.killing_probe, message="")
    elif item.failed_hook:
        yield (item.failed_hook, item.count), replace(_convert_series(item, Kind.HOOK_FAILED), hook=item.failed_hook)
    elif item.reason == "ResizeCompleted":
        yield (item.message, item.count), event(kind=Kind.RESIZED)
    elif item.reason == "ResizeError" and (match := messages.RESIZE_ERROR.search(item.message)):
        # The condition reports the same error later, under the same generation.
        error, _, _ = item.message[match.end() :].rpartition('"')
        yield int(match[1]), event(kind=Kind.RESIZE_FAILED, message=f"Error: {_unescape(error)}")


def _convert_series(item: ApiEvent, kind: Kind) -> Event:
    return Event(
        kind=kind,
        time_s=parse_time(item.time),
        pod=item.pod,
        uid=item.uid,
        container=item.container,
        count=item.count,
        first_time_s=parse_time(item.first_time),
        message=item.message,
    )


def _date_rejection(pod: ListedPod, items: Sequence[ApiEvent]) -> Iterator[Candidate]:
    """The status of a rejected pod has no time, but the kubelet's event has the same reason."""
    if not pod.status.message.startswith(messages.REJECTED):
        return
    for item in items:
        if item.reason == pod.status.reason:
            yield None, _build_rejection(pod, parse_time(item.time))


def _infer_probe_kills(pod: ListedPod, items: Sequence[ApiEvent]) -> Iterator[Candidate]:
    """Find a probe that killed the last container of a pod with ``restartPolicy: Never``.

    The kubelet then stops the whole pod, and its Killing event does not name the probe.
    """
    is_deleted = "deletionTimestamp" in pod.item["metadata"]
    if pod.spec.get("restartPolicy") != "Never" or pod.status.reason or is_deleted:
        return
    regular = {container.name for container in pod.containers if container.kind == REGULAR_CONTAINER}
    stops = [item for item in items if item.reason == "Killing" and not item.killing_probe]
    stopped_at = {item.container: parse_time(item.time) for item in stops if item.container in regular}
    for failure in list_probe_failures(items):
        stopped_s = stopped_at.get(failure.container)
        failed_s = parse_time(failure.time)
        can_kill = failure.could_run and failure.failed_probe is not Probe.READINESS
        if can_kill and stopped_s and failed_s and 0 <= stopped_s - failed_s <= PROBE_KILL_S:
            event = partial(Event, time_s=stopped_s, pod=pod.name, uid=pod.uid, container=failure.container)
            yield 1, event(kind=Kind.PROBE_KILL, probe=failure.failed_probe)


def strip_namespace(pod: str) -> str:
    """Return the name in ``namespace/name`` for the pods in the namespace ``lab``."""
    return pod.removeprefix("lab/")


def _get_id(line: EvictionEvent) -> str:
    return strip_runtime(line.detail["containerID"])


def find_creation_s(pod: ListedPod, earliest_s: float = 0.0) -> float | None:
    """Return when a pod was created, which was after ``earliest_s`` on the node's clock.

    The API server of a local node has this machine's clock, so its time counts only as far as the node's allow it.
    """
    created_s = parse_time(pod.item["metadata"].get("creationTimestamp"))
    if created_s is None:
        return None
    accepted_s = parse_time(pod.item.get("status", {}).get("startTime")) or created_s
    return max(min(created_s, accepted_s), earliest_s // 1)


def parse_time(text: str | None) -> float | None:
    """Return None also for 1970, which the runtime reports for a container that could not start."""
    if not text:
        return None
    return datetime.fromisoformat(text).timestamp() or None


def _unescape(text: str) -> str:
    return text.replace('\\"', '"')
