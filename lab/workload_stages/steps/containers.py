"""Fill the record of a container from a snapshot and the timeline up to it."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from lab.core.partial_text import UnknownPart
from lab.kubernetes.client.status import ContainerStatus
from lab.parsers.node import ObservedContainer, ObservedPod
from lab.parsers.pods import Container, ListedPod
from lab.parsers.raw_lines import RawLine
from lab.parsers.starvation import Starvation, Waits
from lab.rules.statuses import SIGKILL_EXIT_CODE
from lab.workload_stages.pod_history.container_logs import ContainerLog
from lab.workload_stages.pod_history.containers import (
    ContainerRecord,
    Run,
    count_restarts,
    find_timing_starvation,
    select_events,
)
from lab.workload_stages.pod_history.starved_containers import find_starved_containers
from lab.workload_stages.pod_history.timeline import UNKNOWN_CONTAINER, Event, Kind, parse_time
from lab.workload_stages.steps.late_values import check_unreported_kill
from lab.workload_stages.steps.samples.values import NO_SAMPLES, Sampled

_STATUS_PATHS = {"restarts": ("restartCount",), "ready": ("ready",), "started": ("started",)}


@dataclass(frozen=True, slots=True, kw_only=True)
class Ending:
    """How a pod and its containers have ended so far. ``shutdown_s`` is None until an eviction or deletion is over."""

    shutdown_s: float | None
    source: RawLine
    terminations: Mapping[str, Event]
    oom_kills: Sequence[Event]
    logs: Mapping[str, Sequence[ContainerLog]]
    """The logs of the last instances of every container, the newest last. Only pods with real images have logs."""
    starvation: Starvation | None = None
    """The evidence that the node may have delayed the shutdown."""
    program_starvation: Starvation | None = None
    """The evidence that its programs lacked CPU time during the shutdown."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StepContainer(ContainerRecord):
    """A container after a step. It has no status and is not ``observed`` on the node if its pod no longer exists."""

    observed: ObservedContainer | None = None
    termination: Event | None
    logs: Sequence[ContainerLog] | None
    locate_in_status: Callable[..., RawLine] = lambda *path: ""
    samples: Sampled = NO_SAMPLES
    unreported_kill: UnknownPart | None = None
    """Why its status is outdated."""

    @property
    def load_doubt(self) -> UnknownPart | None:
        """Why a kill may still come: a load of the step was unfinished."""
        return self.observed.cgroup.usage_doubt if self.observed else None

    def locate(self, name: str) -> RawLine:
        """Return the line of a log that has the value, or else that of the status."""
        source: RawLine = ""
        if name == "exit_code" and self.termination:
            source = self.termination.source
        elif name == "oom_kills":
            sources = [event.source for event in self.events if event.kind is Kind.OOM_KILL]
            source = next(filter(None, sources), "")
        return source or self.locate_in_status(*_STATUS_PATHS.get(name, ()))


def read_containers(
    item: ObservedPod, ending: Ending, events: Sequence[Event], waits: Waits, *, now_s: float, counts_unstarted: bool
) -> dict[str, StepContainer]:
    """Return the containers of a listed pod. With ``counts_unstarted``, one that never started has 0 restarts."""
    pod = item.listed
    assert pod is not None
    starved = find_starved_containers(pod, events, waits, now_s)
    containers = {}
    for container, observed in zip(pod.containers, item.containers, strict=True):
        name = container.name
        status = container.status
        own_events = select_events(events, pod.uid, name)
        was_seen = any(event.container_id or event.kind is Kind.STARTED for event in own_events)
        termination = ending.terminations.get(name)
        run = _read_run(status)
        containers[name] = StepContainer(
            observed=observed,
            status=status,
            events=own_events,
            ready=status.ready,
            restarts=status.restarts if counts_unstarted else count_restarts(status, was_seen=was_seen),
            reason=status.reason,
            exit_code=termination.exit_code if termination else None,
            run_s=run.duration_s if run else None,
            oom_kills=_count_oom_kills(container, ending),
            starvation=starved.get(name),
            timing_starvation=find_timing_starvation(run, waits),
            late_kill=_find_late_kill(ending, termination),
            termination=termination,
            logs=ending.logs.get(name),
            locate_in_status=partial(_locate_in_status, pod, container),
            unreported_kill=check_unreported_kill(pod.name, status, ending.oom_kills),
        )
    return containers


def read_gone_containers(ending: Ending) -> dict[str, StepContainer]:
    """Return what is known about the containers of a pod that no longer exists."""
    containers = {}
    for name in (*ending.terminations, *ending.logs):
        termination = ending.terminations.get(name)
        containers[name] = StepContainer(
            exit_code=termination.exit_code if termination else None,
            late_kill=_find_late_kill(ending, termination),
            termination=termination,
            logs=ending.logs.get(name) or None,
        )
    return containers


def add_samples(containers: Mapping[str, StepContainer], pod: Sampled) -> dict[str, StepContainer]:
    return {name: replace(item, samples=replace(pod, container=name)) for name, item in containers.items()}


def _locate_in_status(pod: ListedPod, container: Container, *path: str) -> RawLine:
    return pod.source(*container.path, *path) if container.path else ""


def _read_run(status: ContainerStatus) -> Run | None:
    started_s = parse_time(status.last_termination.started_at)
    finished_s = parse_time(status.last_termination.finished_at)
    return Run(started_s, finished_s, finished_s - started_s) if started_s and finished_s else None


def _count_oom_kills(container: Container, ending: Ending) -> int | None:
    victims = [event.container for event in ending.oom_kills]
    has_run = container.status.ids or container.status.terminations
    if UNKNOWN_CONTAINER in victims or not has_run:
        return None
    return victims.count(container.name)


def _find_late_kill(ending: Ending, termination: Event | None) -> Starvation | None:
    """On a starved node, a container can miss its grace period. An OOM kill stands."""
    if termination is None or termination.exit_code != SIGKILL_EXIT_CODE:
        return None
    is_oom_kill = any(kill.container_id == termination.container_id for kill in ending.oom_kills)
    return None if is_oom_kill else ending.program_starvation
