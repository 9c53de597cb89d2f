"""Decide whether a starved node may have caused a container's failed probes or slow start."""

from collections.abc import Sequence

from lab.core.formatting import group_pairs
from lab.kubernetes.client.status import ContainerStatus
from lab.parsers.pods import ListedPod
from lab.parsers.starvation import Starvation, Waits
from lab.rules.statuses import STARTING, is_timeout
from lab.workload_stages.pod_history.timeline import PROBE_KILL_S, Event, Kind, find_creation_s, parse_time

_STARTS = (Kind.STARTED, Kind.RESTARTED)


def find_starved_containers(
    pod: ListedPod, events: Sequence[Event], waits: Waits, now_s: float
) -> dict[str, Starvation]:
    """Return the containers whose state at ``now_s`` may be due to the node, with the evidence.

    These are the ones that a probe has killed, that timed out at their start, or that are not ready yet. A probe that
    fails on a node with CPU to spare is the container's own failure, whatever happened to its earlier instances.
    """
    was_ready = any(event.kind is Kind.READY and event.uid == pod.uid for event in events)
    starved: dict[str, Starvation] = {}
    for container in pod.containers:
        container_events = [event for event in events if event.uid == pod.uid and event.container == container.name]
        kills = _list_kill_times(container_events, container.status, now_s)
        if has_definite_failure(container_events) or not (kills or _is_late(pod, container.status)):
            continue
        moment_s = kills[-1] if kills else now_s
        # The kubelet drops events, so a refusal from before the pod was ready may not be the last failure.
        may_be_timeout = was_ready or not _was_refused(container_events)
        if starvation := _find_before(pod, container_events, waits, moment_s, may_be_timeout=may_be_timeout):
            starved[container.name] = starvation
    return starved


def has_definite_failure(events: Sequence[Event]) -> bool:
    """Return whether a starved node cannot cause the last failure of a container's probes, or of one that killed it."""
    failure = _find_last_failure(events)
    return failure is not None and failure.is_definite


def find_failed_probes(events: Sequence[Event]) -> set[tuple[str, str]]:
    """Return the pod's UID and the name of each container for which :func:`has_definite_failure` holds."""
    by_container = group_pairs(((event.uid, event.container), event) for event in events)
    return {container for container, own in by_container.items() if has_definite_failure(own)}


def _was_refused(events: Sequence[Event]) -> bool:
    failure = _find_last_failure(events)
    return failure is not None and failure.is_refused


def _find_last_failure(events: Sequence[Event]) -> Event | None:
    killing = {event.probe for event in events if event.kind is Kind.PROBE_KILL}
    failures = [event for event in events if event.kind in (Kind.PROBE_FAILED, Kind.PROBE_ERROR)]
    if killing:
        failures = [event for event in failures if event.probe in killing]
    return failures[-1] if failures else None


def was_killed_by_probe(events: Sequence[Event]) -> bool:
    """Return whether a container's events have such a kill. Without one, its exits are its own."""
    kinds = {event.kind for event in events}
    return Kind.PROBE_KILL in kinds or {Kind.PROBE_FAILED, Kind.SIGNALLED} <= kinds


def _list_kill_times(events: Sequence[Event], status: ContainerStatus, now_s: float) -> list[float]:
    """The kubelet logs a kill before it sends the event, which a starved one may not have done yet."""
    kinds = [Kind.PROBE_KILL]
    has_failed_probe = any(event.kind is Kind.PROBE_FAILED for event in events)
    if has_failed_probe and status.restarts:
        kinds.append(Kind.SIGNALLED)
    times = [event.time_s for event in events if event.kind in kinds]
    times += [parse_time(ended.finished_at) for ended in status.terminations if ended.meaning.has_timed_out]
    return sorted(time_s or now_s for time_s in times)


def _is_late(pod: ListedPod, status: ContainerStatus) -> bool:
    """Return whether a container only needs time. One that waits for a reason, such as a missing Secret, does not."""
    if status.ready or status.state.terminated or pod.status.is_finished or "nodeName" not in pod.spec:
        return False
    waiting = status.state.waiting
    return waiting is None or waiting.reason in STARTING or is_timeout(waiting.message)


def _find_before(
    pod: ListedPod, events: Sequence[Event], waits: Waits, moment_s: float, *, may_be_timeout: bool
) -> Starvation | None:
    """Look at the whole life of the instance for a slow start, and at its last seconds for a probe's timeout."""
    created_s = find_creation_s(pod) or moment_s
    starts = [event.time_s for event in events if event.kind in _STARTS and event.time_s]
    started_s = max((time_s for time_s in starts if time_s < moment_s), default=created_s)
    # The times of events are rounded down to seconds.
    end_s = moment_s + 1
    recent_s = max(started_s, end_s - PROBE_KILL_S)
    # A program that catches up afterwards would hide a starved start in the figures of its whole life.
    middle_s = (started_s + end_s) / 2
    whole = waits.find(started_s, end_s, pod.uid)
    recent = waits.find(recent_s, end_s, pod.uid) if may_be_timeout else None
    return whole or recent or waits.find_for_program(started_s, middle_s, pod.uid)
