"""Delete the pods that still run after a watch, and read from the timeline how their containers stopped."""

import json
import time
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass

from lab.core.formatting import group_pairs
from lab.core.model import Raw
from lab.kubernetes.client.status import NOT_CREATED, read_status
from lab.manifest.workloads import Object, get_mapping
from lab.nodes.host import Deadline
from lab.parsers.events import Hook
from lab.parsers.pods import ListedPod, parse_pod_list
from lab.parsers.starvation import Starvation, Waits
from lab.preparation.masks.masked_output import mask_output
from lab.rules.statuses import SIGKILL_EXIT_CODE
from lab.stages.common.collecting.context import StageContext, poll
from lab.workload_stages.pod_history.timeline import Event, Kind, PeriodOutput, Timeline
from lab.workload_stages.watch.collect import read_pod_events, save_logs
from lab.workload_stages.watch.history import History

SHUTDOWN_FILE = "shutdown.json"
"""The grace period of each deleted pod, and how long the lab waited. It is the last file of a shutdown."""
LONGEST_WAIT_S = 40.0
REPORT_S = 8.0
"""After the grace period, a container gets two more seconds, and the kubelet needs some to report its end."""
DEFAULT_GRACE_S = 30


def collect(ctx: StageContext) -> None:
    """Delete the pods, and wait until they have stopped or their grace periods have passed."""
    ctx = mask_output(ctx)
    servers = [name for name in ctx.experiment.pods if not ctx.experiment.cases[name].helm_hook]
    pods = {name: pod for name, pod in ctx.find_pods(servers).items() if not read_status(pod).is_finished}
    if not pods:
        return
    ctx.status("deleting the pods", 1.0)
    history = History()
    history.add(pods.values())
    cursor = ctx.get_journal_cursor()
    grace_s = {name: pod["spec"].get("terminationGracePeriodSeconds", DEFAULT_GRACE_S) for name, pod in pods.items()}
    started_s = time.monotonic()
    groups = group_pairs(((pod["metadata"]["namespace"], grace_s[name]), name) for name, pod in pods.items())
    for (namespace, seconds), names in groups.items():
        ctx.kubectl.request_deletion(namespace, names, seconds)
    deadline = Deadline.after(min(max(grace_s.values()) + REPORT_S, LONGEST_WAIT_S))

    def probe() -> tuple[bool, str]:
        remaining = ctx.find_pods(list(pods)).values()
        history.add(remaining)
        have_stopped = all(read_status(pod).is_finished for pod in remaining)
        return have_stopped or not deadline.remaining_s(), ""

    poll(ctx, "the pods to stop", probe, interval_s=0.2)
    record = {"grace_s": grace_s, "wait_s": round(time.monotonic() - started_s, 1)}
    ctx.save("pods-shutdown.json", json.dumps(ctx.kubectl.get("pods", "-A"), indent=1) + "\n")
    ctx.save("history-shutdown.json", history.format())
    ctx.save("events-shutdown.json", read_pod_events(ctx))
    save_logs(ctx, cursor, "shutdown")
    ctx.save(SHUTDOWN_FILE, json.dumps(record) + "\n")


@dataclass(frozen=True, slots=True, kw_only=True)
class Stop:
    """How a running container reacted to the deletion. Times count from the kubelet's receipt of it.

    ``signal_s`` is None if it got no signal, and ``end_s`` if it was not seen to end.
    """

    signal_s: float | None
    end_s: float | None
    exit_code: int | None
    is_oom_killed: bool
    pre_stop: Object
    has_hook_failed: bool
    has_hook_overrun: bool
    grace_s: int

    @property
    def was_killed(self) -> bool:
        """Whether the kubelet killed it. A program can also return this exit code by itself, before its time is up."""
        if self.exit_code != SIGKILL_EXIT_CODE or self.is_oom_killed:
            return False
        return self.end_s is not None and self.end_s >= self.grace_s - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Shutdown:
    """The end of a deleted pod. ``containers`` are those that ran, or were in their postStart hook."""

    grace_s: int
    wait_s: float
    has_ended: bool
    duration_s: float | None
    containers: Mapping[str, Stop]
    was_ready: bool
    unready_s: float | None
    """When it lost its readiness, if that was before its last container ended."""
    probe_errors: Sequence[str]
    starvation: Starvation | None = None
    """The evidence that the node may have delayed it."""
    program_starvation: Starvation | None = None
    """The evidence that its programs lacked CPU time. A slow runtime delays SIGTERM, but SIGKILL by as much."""


def parse(
    raw: Raw, timeline: Timeline, watched: Mapping[str, ListedPod], waits: Waits, exited: Set[str], watch_end_s: float
) -> dict[str, Shutdown]:
    """Add the shutdown to the timeline of the watch, and return it by pod.

    ``exited`` has the IDs of the containers that had exited before, whatever their status said.
    """
    if SHUTDOWN_FILE not in raw:
        return {}
    record = json.loads(raw[SHUTDOWN_FILE])
    evidence = PeriodOutput.from_window(raw, "shutdown")
    events = timeline.add(evidence)
    remaining = parse_pod_list(raw["pods-shutdown.json"])
    unfinished = {pod.uid: pod for pod in remaining if not pod.status.is_finished}
    at_deletion: dict[str, ListedPod] = {}
    for pod in parse_pod_list(raw["history-shutdown.json"]):
        at_deletion.setdefault(pod.name, pod)
    shutdowns = {}
    for name, grace_s in record["grace_s"].items():
        pod = at_deletion[name]
        pod_events = [event for event in events if event.uid == pod.uid]
        origin = _find_time(pod_events, Kind.DELETED)
        stops = _read_stops([pod, unfinished.get(pod.uid, pod)], watched[name], pod_events, grace_s, exited)
        ends = [stop.end_s for stop in stops.values() if stop.end_s is not None]
        have_all_ended = bool(stops) and len(ends) == len(stops)
        duration_s = max(ends) if have_all_ended else None
        start_s = origin or watch_end_s
        period = (start_s, start_s + (record["wait_s"] if duration_s is None else duration_s))
        shutdowns[name] = Shutdown(
            grace_s=grace_s,
            wait_s=record["wait_s"],
            has_ended=have_all_ended or pod.uid not in unfinished,
            duration_s=duration_s,
            containers=stops,
            was_ready=bool(pod.status.is_ready),
            unready_s=_find_unready_s(pod_events, origin, duration_s),
            probe_errors=[event.message for event in pod_events if event.kind is Kind.PROBE_ERROR],
            starvation=waits.find(*period, pod.uid),
            program_starvation=waits.find_for_program(*period, pod.uid),
        )
    return shutdowns


def _read_stops(
    statuses: Sequence[ListedPod], watched: ListedPod, events: Sequence[Event], grace_s: int, exited: Set[str]
) -> dict[str, Stop]:
    """Read the last instance of each container: the kubelet may still complete a restart after the deletion."""
    origin = _find_time(events, Kind.DELETED)
    stops = {}
    for container in watched.containers:
        container_events = [event for event in events if event.container == container.name]
        instance_id = _find_last_instance(container.name, statuses, container_events)
        if instance_id is None or instance_id in exited:
            continue
        instance = [event for event in container_events if event.container_id == instance_id]
        ends = [event for event in instance if event.kind is Kind.TERMINATED]
        kinds = {event.kind for event in instance}
        stops[container.name] = Stop(
            signal_s=_subtract(_find_time(instance, Kind.SIGNALLED), origin),
            end_s=_subtract(ends[-1].time_s, origin) if ends else None,
            exit_code=ends[-1].exit_code if ends else None,
            is_oom_killed=Kind.OOM_KILL in kinds,
            pre_stop=get_mapping(get_mapping(container.spec, "lifecycle"), "preStop"),
            has_hook_failed=any(event.hook is Hook.PRE_STOP for event in container_events),
            has_hook_overrun=Kind.HOOK_OVERRAN in kinds,
            grace_s=grace_s,
        )
    return stops


def _find_last_instance(name: str, statuses: Sequence[ListedPod], events: Sequence[Event]) -> str | None:
    """Return the ID of the newest instance that ran, from the statuses at the deletion and at the end of the wait."""
    at_deletion, at_end = (pod.status.containers.get(name, NOT_CREATED) for pod in statuses)
    signalled = [event.container_id for event in events if event.kind is Kind.SIGNALLED]
    if at_end.is_running and at_end.id not in (at_deletion.id, *signalled):
        return at_end.id
    if signalled:
        return signalled[-1]
    return at_deletion.id if at_deletion.is_running else None


def _find_unready_s(events: Sequence[Event], origin: float | None, end_s: float | None) -> float | None:
    unready_s = _subtract(_find_time(events, Kind.UNREADY), origin)
    if unready_s is None or end_s is None:
        return unready_s
    # Every pod loses its readiness when it ends, and the status rounds its times down to seconds.
    return unready_s if unready_s + 1 < end_s else None


def _find_time(events: Sequence[Event], kind: Kind) -> float | None:
    return next((event.time_s for event in events if event.kind is kind), None)


def _subtract(time_s: float | None, origin: float | None) -> float | None:
    if time_s is None or origin is None:
        return None
    return max(0.0, round(time_s - origin, 1))
