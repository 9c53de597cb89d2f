"""Read what went wrong from a pod's status: OOM kills, evictions, failures, restarts and missing readiness."""

from collections.abc import Iterator
from enum import StrEnum
from typing import NamedTuple

from lab.manifest.workloads import Object, get_mapping, get_name, list_containers, list_mappings
from lab.rules.messages import LOW_ON_RESOURCE
from lab.rules.statuses import (
    LOST,
    SIGKILL_EXIT_CODE,
    START_ERROR,
    Termination,
    cannot_start,
    count_restarts,
    is_stopped_by_deletion,
    shorten_scheduler_message,
)
from labtools.why.limit_ranger import read_added_defaults

_ALL_STATUSES = ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
_EVICTIONS = ("Evicted", "EvictionByEvictionAPI", "DeletionByTaintManager")


class IncidentKind(StrEnum):
    """The kinds of incident, most serious first. The values are those of ``--json``."""

    OOM_KILL = "oom_kill"
    EVICTION = "eviction"
    SIGKILL = "sigkill"
    THROTTLING = "throttling"
    PENDING = "pending"
    START_FAILURE = "start_failure"
    DISRUPTION = "disruption"
    FAILURE = "failure"
    NOT_READY = "not_ready"
    RESTART = "restart"

    @property
    def rank(self) -> int:
        return list(IncidentKind).index(self)


SERIOUS = (
    IncidentKind.OOM_KILL,
    IncidentKind.EVICTION,
    IncidentKind.SIGKILL,
    IncidentKind.THROTTLING,
    IncidentKind.PENDING,
    IncidentKind.START_FAILURE,
    IncidentKind.NOT_READY,
)
"""These are described even in a table, which only marks the others."""
_CURRENT = (IncidentKind.PENDING, IncidentKind.START_FAILURE, IncidentKind.FAILURE, IncidentKind.NOT_READY)
"""These already say why a pod is not ready now."""


class Incident(NamedTuple):
    """Something that happened to a container, or to the whole pod if ``container`` is None."""

    kind: IncidentKind
    pod: str
    container: str | None = None
    time: str | None = None
    restarts: int | None = None
    exit_code: int | None = None
    reason: str = ""
    message: str = ""
    waiting: str = ""
    """Why the container is not running now, such as ``CrashLoopBackOff``."""
    oom_events: int = 0
    """The kills that the kubelet has counted in a container that is still running."""
    has_default_limit: bool = False
    """Whether admission took the container's memory limit from a LimitRange."""
    is_spec_changed: bool = False
    node_shortage: str = ""
    """The evidence that the node was short of memory at that time."""
    scarce_resource: str = ""
    """What the node was low on when the kubelet evicted the pod, such as ``memory``."""


def read_incidents(pod: Object, status: Object) -> tuple[Incident, ...]:
    incidents = []
    disruption = _read_disruption(pod, status)
    if disruption:
        incidents.append(disruption)
    elif status.get("phase") == "Pending":
        incidents += _read_scheduling(pod, status)
    for key in _ALL_STATUSES:
        for entry in list_mappings(status, key):
            if not entry.get("ready") and not disruption:
                incidents += _read_start_failure(pod, entry)
            if not (entry.get("restartCount") or entry.get("lastState") or _get_end(entry, "state")):
                continue
            if incident := _read_container(pod, entry, disruption):
                incidents.append(incident)
    if not disruption and status.get("phase") not in ("Succeeded", "Failed"):
        incidents += _read_unready_containers(pod, status)
        if not any(incident.waiting or incident.kind in _CURRENT for incident in incidents):
            incidents += _read_ready_condition(pod, status)
    return tuple(incidents)


def is_eviction_or_oom_kill(pod: Object) -> bool:
    incidents = read_incidents(pod, get_mapping(pod, "status"))
    return any(incident.kind in (IncidentKind.OOM_KILL, IncidentKind.EVICTION) for incident in incidents)


def _read_disruption(pod: Object, status: Object) -> Incident | None:
    """Read ``status.reason`` and the DisruptionTarget condition. An eviction at a storage limit sets only the first."""
    entry = _get_condition(status, "DisruptionTarget")
    condition = entry if entry.get("status") in ("True", True) else {}
    if not (condition or status.get("reason")):
        return None
    reason = str(status.get("reason") or condition.get("reason") or "DisruptionTarget")
    message = str(status.get("message") or condition.get("message") or "").strip()
    shortage = LOW_ON_RESOURCE.match(message)
    is_eviction = reason in _EVICTIONS or shortage is not None
    return Incident(
        kind=IncidentKind.EVICTION if is_eviction else IncidentKind.DISRUPTION,
        pod=get_name(pod),
        time=_get_text(condition, "lastTransitionTime"),
        reason=reason,
        message=message,
        scarce_resource=shortage[1] if shortage else "",
    )


def _read_scheduling(pod: Object, status: Object) -> Iterator[Incident]:
    condition = _get_condition(status, "PodScheduled")
    if condition.get("status") in ("False", False):
        reason = _get_text(condition, "reason") or "not scheduled"
        message = shorten_scheduler_message(_get_text(condition, "message") or "")
        yield Incident(kind=IncidentKind.PENDING, pod=get_name(pod), reason=reason, message=message)


def _read_unready_containers(pod: Object, status: Object) -> Iterator[Incident]:
    spec = get_mapping(pod, "spec")
    by_name = {str(container.get("name")): container for container in list_containers(spec, init_last=True)}
    initialized = _get_condition(status, "Initialized")
    for entry in (*list_mappings(status, "initContainerStatuses"), *list_mappings(status, "containerStatuses")):
        if entry.get("ready") is not False or "running" not in get_mapping(entry, "state"):
            continue
        name = str(entry.get("name"))
        probe = "startup" if entry.get("started") is False else "readiness"
        message = "It is running."
        if get_mapping(pod, "metadata").get("deletionTimestamp"):
            message = "The pod is being deleted."
        elif by_name.get(name, {}).get(f"{probe}Probe"):
            message = f"It is running, but its {probe} probe is not passing. `kubectl describe pod` shows the failures."
        elif initialized.get("status") in ("False", False):
            detail = _get_text(initialized, "message") or "its status says no more"
            message = f"It is still running, and the pod is not initialized: {detail}"
        yield Incident(kind=IncidentKind.NOT_READY, pod=get_name(pod), container=name, message=message)


def _read_ready_condition(pod: Object, status: Object) -> Iterator[Incident]:
    ready = _get_condition(status, "Ready")
    # The result of a dry run is Pending too, but it has no conditions and was never stored.
    exists = list_mappings(status, "conditions") or get_mapping(pod, "metadata").get("resourceVersion")
    if ready.get("status") in ("False", False, "Unknown") or (exists and status.get("phase") == "Pending"):
        reason = _get_text(ready, "reason") or ""
        message = _get_text(ready, "message") or f"The pod is {status.get('phase')}, and its status says no more."
        yield Incident(kind=IncidentKind.NOT_READY, pod=get_name(pod), reason=reason, message=message)


def _read_start_failure(pod: Object, entry: Object) -> Iterator[Incident]:
    waiting = get_mapping(get_mapping(entry, "state"), "waiting")
    reason = _get_text(waiting, "reason") or ""
    # The termination of such a container has the same error.
    has_start_error = reason == "RunContainerError" and _get_end(entry, "lastState").get("reason") == START_ERROR
    if cannot_start(reason) and not has_start_error:
        yield Incident(
            kind=IncidentKind.START_FAILURE,
            pod=get_name(pod),
            container=str(entry.get("name")),
            reason=reason,
            message=_get_text(waiting, "message") or "",
        )


def _read_container(pod: Object, entry: Object, disruption: Incident | None) -> Incident | None:
    current = _get_end(entry, "state")
    previous = _get_end(entry, "lastState")
    restarts = _count_restarts(pod, entry)
    name = str(entry.get("name"))
    if not _interpret(current).is_oom_kill and (disruption or _is_stopped_with_pod(pod, name)):
        current = {}
    if disruption and previous.get("reason") == LOST:
        previous = {}
    kind, end = _select_end(current, previous)
    if kind is IncidentKind.RESTART and not restarts:
        return None
    generation = _get_integer(get_mapping(pod, "metadata"), "generation") or 1
    is_in_shortage = disruption and end is current and disruption.scarce_resource == "memory"
    message = ""
    if end.get("reason") == START_ERROR:
        message = str(end.get("message") or "")
    waiting = get_mapping(get_mapping(entry, "state"), "waiting")
    return Incident(
        kind=kind,
        pod=get_name(pod),
        container=name,
        time=_get_text(end, "finishedAt"),
        restarts=restarts,
        exit_code=_interpret(end).exit_code,
        reason=_get_text(end, "reason") or "",
        message=message,
        waiting=_get_text(waiting, "reason") or "",
        has_default_limit=_has_default_limit(pod, name),
        is_spec_changed=generation > 1,
        node_shortage="the kubelet evicted the pod for that reason" if is_in_shortage else "",
    )


def _count_restarts(pod: Object, entry: Object) -> int | None:
    written = _get_integer(entry, "restartCount")
    if written is None or is_stopped_by_deletion(pod):
        return written
    current = _get_end(entry, "state")
    previous = _interpret(_get_end(entry, "lastState"))
    is_running = "running" in get_mapping(entry, "state")
    return count_restarts(written, _interpret(current) if current else None, previous, is_running=is_running)


def _select_end(current: Object, previous: Object) -> tuple[IncidentKind, Object]:
    """Return the more serious of a container's two terminations, or the later of equal ones."""
    for end in (current, previous):
        if _interpret(end).is_oom_kill:
            return IncidentKind.OOM_KILL, end
    for end in (current, previous):
        if _interpret(end).exit_code == SIGKILL_EXIT_CODE:
            return IncidentKind.SIGKILL, end
    if _interpret(current).exit_code or current.get("reason") == LOST:
        return IncidentKind.FAILURE, current
    return IncidentKind.RESTART, previous


def _interpret(end: Object) -> Termination:
    reason = _get_text(end, "reason") or ""
    message = _get_text(end, "message") or ""
    return Termination(reason, message, _get_integer(end, "exitCode"))


def _is_stopped_with_pod(pod: Object, container: str) -> bool:
    """Return whether the kubelet stops the container because the pod ends, so that its exit code means nothing."""
    if get_mapping(pod, "metadata").get("deletionTimestamp"):
        return True
    if get_mapping(pod, "status").get("phase") not in ("Succeeded", "Failed"):
        return False
    init_containers = list_mappings(get_mapping(pod, "spec"), "initContainers")
    return any(entry.get("name") == container and entry.get("restartPolicy") == "Always" for entry in init_containers)


def _has_default_limit(pod: Object, container: str) -> bool:
    defaults = read_added_defaults(get_mapping(pod, "metadata"))
    limits = [entry for entry in defaults if entry.container == container and entry.field == "limit"]
    return any("memory" in entry.resources for entry in limits)


def _get_condition(status: Object, name: str) -> Object:
    return next((entry for entry in list_mappings(status, "conditions") if entry.get("type") == name), {})


def _get_end(entry: Object, state: str) -> Object:
    return get_mapping(get_mapping(entry, state), "terminated")


def _get_text(owner: Object, key: str) -> str | None:
    return str(owner[key]) if owner.get(key) else None


def _get_integer(owner: Object, key: str) -> int | None:
    value = owner.get(key)
    return value if type(value) is int else None
