"""The record of a container that the watch and steps stages share."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from lab.kubernetes.client.status import ContainerStatus
from lab.parsers.raw_lines import RawLine
from lab.parsers.starvation import Starvation, Waits
from lab.rules.statuses import LOST, OOM_KILLED
from lab.workload_stages.pod_history.starved_containers import was_killed_by_probe
from lab.workload_stages.pod_history.timeline import Event, Kind


class Run(NamedTuple):
    """The life of an instance that has ended. The times are Unix times on the node's clock."""

    started_s: float
    finished_s: float
    duration_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainerRecord:
    """A container at one moment. Reason, exit code and run time are those of its last termination, if it had one."""

    status: ContainerStatus | None = None
    events: Sequence[Event] = ()
    ready: bool | None = None
    restarts: int | None = None
    reason: str | None = None
    exit_code: int | None = None
    run_s: float | None = None
    oom_kills: int | None = None
    """None unless all of them are known."""
    starvation: Starvation | None = None
    """The evidence that the node may have made it fail a probe, or kept it from becoming ready."""
    timing_starvation: Starvation | None = None
    """The evidence that work outside the node has distorted its run time."""
    late_kill: Starvation | None = None
    """The evidence that the node may have made it miss its grace period."""

    def locate(self, name: str) -> RawLine:
        """Return the raw line of a value, by its name in claims. That depends on the files of the stage."""
        raise NotImplementedError

    def find(self, *kinds: Kind) -> Event | None:
        """Return its last event of these kinds."""
        for event in reversed(self.events):
            if event.kind in kinds:
                return event
        return None

    @property
    def ended(self) -> str | None:
        """The reason of the last termination in its status; empty if there was none."""
        return self.status.last_termination.reason if self.status else None

    @property
    def was_created(self) -> bool:
        return self.restarts is not None

    @property
    def has_timed_out(self) -> bool:
        """Whether the runtime ran out of time while it started the instance that ended last."""
        return self.status is not None and self.status.last_termination.meaning.has_timed_out

    @property
    def end_starvation(self) -> Starvation | None:
        """The evidence that the node may have decided how it ended. An OOM kill stands, and so does its own exit."""
        was_ended = self.has_timed_out or was_killed_by_probe(self.events)
        return self.starvation if was_ended and self.ended != OOM_KILLED else None


def select_events(events: Sequence[Event], uid: str, container: str) -> list[Event]:
    return [event for event in events if event.uid == uid and event.container == container]


def count_restarts(status: ContainerStatus, *, was_seen: bool) -> int | None:
    """Return None for a container that never started, which must not satisfy `restarts == 0`.

    The kubelet also reports a container as lost if its pod ended before it could start. A lost container therefore
    counts only if one of its instances ``was_seen``.
    """
    ended = status.last_termination
    has_run = bool(status.ids)
    if ended.meaning.is_placeholder:
        has_run = was_seen or ended.reason != LOST
    return status.restarts if has_run else None


def sum_restarts(containers: Sequence[ContainerRecord]) -> int | None:
    """Return the restarts of a pod, or None if none of its containers has started."""
    counts = [container.restarts for container in containers if container.restarts is not None]
    return sum(counts) if counts else None


def find_timing_starvation(run: Run | None, waits: Waits) -> Starvation | None:
    """Return the evidence that work outside the node has distorted the duration of a run."""
    return waits.find_outside(run.started_s, run.finished_s) if run else None
