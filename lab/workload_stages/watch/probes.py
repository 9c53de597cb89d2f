"""Tell from a ready container's events whether its probes pass. The kubelet reports only their failures."""

import enum
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.manifest.workloads import Object, get_mapping, list_mappings
from lab.parsers.events import Probe
from lab.parsers.starvation import Starvation
from lab.workload_stages.pod_history.timeline import Event, Kind

LAG_S = 2
"""The times of events are rounded down to seconds, and the kubelet needs a moment to send one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedule:
    """When a probe runs, and after how many failures the kubelet acts."""

    delay_s: int
    period_s: int
    timeout_s: int
    threshold: int
    is_command: bool
    successes: int = 1

    def compute_time_s(self, runs: int) -> int:
        """Return the longest time until so many further results are reported."""
        return runs * max(self.period_s, self.timeout_s) + self.timeout_s + LAG_S

    @property
    def allowance_s(self) -> int:
        """How long a container may take to pass this as its startup probe."""
        return self.delay_s + self.threshold * self.period_s


def find_port(container: Object, probe: Probe) -> int | None:
    """Return the port of its own pod to which a probe connects, if it does."""
    spec = get_mapping(container, f"{probe}Probe")
    handler = get_mapping(spec, "httpGet") or get_mapping(spec, "tcpSocket") or get_mapping(spec, "grpc")
    if handler.get("host"):
        return None
    named = {port.get("name"): port["containerPort"] for port in list_mappings(container, "ports") if "name" in port}
    port = named.get(handler.get("port"), handler.get("port"))
    return port if isinstance(port, int) else None


def read_schedule(container: Object, probe: Probe) -> Schedule | None:
    spec = get_mapping(container, f"{probe}Probe")
    if not spec:
        return None
    return Schedule(
        delay_s=spec.get("initialDelaySeconds") or 0,
        period_s=spec.get("periodSeconds") or 10,
        timeout_s=spec.get("timeoutSeconds") or 1,
        threshold=spec.get("failureThreshold") or 3,
        is_command="exec" in spec,
        successes=spec.get("successThreshold") or 1,
    )


class ProbeState(enum.Enum):
    """Why a probe is not known to pass."""

    FAILING = enum.auto()
    UNCLEAR = enum.auto()
    """It has failed, and its next result may be late or dropped."""
    NOT_SEEN = enum.auto()
    """It may not have run yet."""
    ERRORED = enum.auto()
    """Its last attempt could not run, so it has had no result yet."""
    UNREPORTED = enum.auto()
    """It has run, but the kubelet would have dropped the event of a failure."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenProbe:
    """A probe that the watch has not decided. A watch until ``decided_s``, a Unix time, would."""

    probe: Probe
    state: ProbeState
    since_s: float
    """When it last failed, or when it could first run."""
    decided_s: float
    next_result_s: float | None = None
    """When its next result would show, which can decide it sooner."""
    starvation: Starvation | None = None
    """The evidence that the node may have made it fail."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Life:
    """When the running instance of a container started, when its pod became ready, and when the watch ended."""

    started_s: float
    ready_s: float | None
    end_s: float
    has_dropped_events: bool
    pod_events: Sequence[Event] = ()
    """The events of its pod that name no container."""


def find_open_probes(container: Object, events: Sequence[Event], life: Life) -> list[OpenProbe]:
    """Return the probes of a ready container that are not known to pass. ``events`` are the container's own.

    For example, a liveness probe with a period of 10 s that last failed 25 s before the end has passed since.
    """
    found = []
    if liveness := read_schedule(container, Probe.LIVENESS):
        # A startup probe holds it back until about the time when the pod became ready.
        held_s = (life.ready_s or life.end_s) if read_schedule(container, Probe.STARTUP) else 0
        first_s = max(life.started_s + liveness.delay_s, held_s)
        failed_s = _find_last_failure(Probe.LIVENESS, events, life.started_s, life)
        errored_s = _find_last_failure(Probe.LIVENESS, events, life.started_s, life, Kind.PROBE_ERROR)
        if failed_s is not None:
            found.append(_judge(Probe.LIVENESS, liveness, ProbeState.FAILING, failed_s, life))
        elif errored_s is not None:
            # The kubelet does not react to an error, so without its events nothing shows that the errors have ended.
            since_s = life.end_s if life.has_dropped_events else errored_s
            found.append(_judge(Probe.LIVENESS, liveness, ProbeState.ERRORED, since_s, life))
        else:
            found.append(_judge(Probe.LIVENESS, liveness, ProbeState.NOT_SEEN, first_s, life))
    readiness = read_schedule(container, Probe.READINESS)
    # Its failures are normal until it first passes.
    if readiness and life.ready_s and (failed_s := _find_last_failure(Probe.READINESS, events, life.ready_s + 1, life)):
        found.append(_judge(Probe.READINESS, readiness, ProbeState.FAILING, failed_s, life))
    open_probes = [item for item in found if item]
    failing = [item.probe for item in open_probes if item.state is ProbeState.FAILING]
    shared = [item for item in _find_shared_failures(container, life) if item.probe not in failing]
    return open_probes + shared


def _find_shared_failures(container: Object, life: Life) -> Iterator[OpenProbe]:
    """A failure that names no container may be that of any container with such a probe."""
    for probe in (Probe.LIVENESS, Probe.READINESS):
        schedule = read_schedule(container, probe)
        since_s = life.ready_s + 1 if probe is Probe.READINESS and life.ready_s else life.started_s
        failed_s = _find_last_failure(probe, life.pod_events, since_s, life)
        if schedule and failed_s and (item := _judge(probe, schedule, ProbeState.UNCLEAR, failed_s, life)):
            yield item


def _find_last_failure(
    probe: Probe, events: Sequence[Event], since_s: float, life: Life, kind: Kind = Kind.PROBE_FAILED
) -> float | None:
    times = [event.time_s or life.end_s for event in events if event.kind is kind and event.probe is probe]
    return max((time_s for time_s in times if time_s >= since_s), default=None)


def _judge(probe: Probe, schedule: Schedule, state: ProbeState, since_s: float, life: Life) -> OpenProbe | None:
    """Return None if a failure after ``since_s`` would have shown: by its event, or else by the kubelet's reaction."""
    runs = schedule.threshold if life.has_dropped_events else 1
    next_result_s = since_s + schedule.compute_time_s(runs)
    if life.end_s > next_result_s:
        return None
    is_recent = life.end_s <= since_s + max(schedule.period_s, schedule.timeout_s) + LAG_S
    if state is ProbeState.FAILING and not is_recent:
        state = ProbeState.UNCLEAR
    if state is ProbeState.NOT_SEEN and life.end_s > since_s + schedule.compute_time_s(1):
        state = ProbeState.UNREPORTED
    decided_s = since_s + schedule.compute_time_s(schedule.threshold)
    return OpenProbe(probe=probe, state=state, since_s=since_s, decided_s=decided_s, next_result_s=next_result_s)
