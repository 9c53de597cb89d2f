"""What the status of a pod says has become of it."""

import enum
from typing import NamedTuple

from lab.kubernetes.client.status import ContainerState, ContainerStatus, Status
from lab.responses.paths import ABSENT
from lab.rules.statuses import STARTING


class State(enum.IntEnum):
    """How far a pod has got, the worst first."""

    REJECTED = enum.auto()
    DOWN = enum.auto()
    """It is pending, evicted, failed or gone, or one of its containers has failed."""
    UNREADY = enum.auto()
    UP = enum.auto()
    """It is ready, or has succeeded."""


class PodOutcome(NamedTuple):
    """Two outcomes are the same if their ``phase`` and ``state`` are. ``words`` are the cluster's own, if any."""

    state: State
    phase: str
    trouble: str = ""
    words: str = ""

    @property
    def text(self) -> str:
        """Such as ``Pending, container app waits (CreateContainerError)``."""
        return f"{self.phase}, {self.trouble}" if self.trouble else self.phase


GONE = PodOutcome(State.DOWN, ABSENT)


def read_outcome(status: Status) -> PodOutcome:
    """Return the outcome. The kubelet gives a pod a reason only if it rejects or ends it."""
    phase = status.phase or "Unknown"
    words = status.message
    if reason := status.reason:
        if not status.containers:
            return PodOutcome(State.REJECTED, f"rejected by the kubelet ({reason})", words=words)
        return PodOutcome(State.DOWN, "evicted" if reason == "Evicted" else f"{phase} ({reason})", words=words)
    if phase == "Succeeded":
        return PodOutcome(State.UP, phase)
    for container in status.containers.values():
        if trouble := _find_trouble(container):
            return PodOutcome(State.DOWN, phase, *trouble)
    if phase == "Running":
        return (
            PodOutcome(State.UNREADY, phase, "not ready") if status.is_ready is False else PodOutcome(State.UP, phase)
        )
    messages = [condition.message for condition in status.conditions]
    return PodOutcome(State.DOWN, phase, words=next(filter(None, messages), words))


def is_steady(status: Status) -> bool:
    """Return whether a pod is ready, and has had no restart, resize or disruption."""
    is_changing = any(condition.type.startswith(("PodResize", "Disruption")) for condition in status.conditions)
    has_restarted = any(container.last_state != ContainerState() for container in status.containers.values())
    return bool(status.is_ready) and not (is_changing or has_restarted)


def _find_trouble(container: ContainerStatus) -> tuple[str, str] | None:
    """Return what has gone wrong with a container, and the kubelet's message about it."""
    name = f"container {container.name}"
    end = container.state.terminated
    if end and end.written_exit_code:
        return f"{name} has ended ({end.reason or 'no reason'})", end.message
    if last := container.last_state.terminated:
        return f"{name} is restarted ({last.reason or 'no reason'})", last.message
    waiting = container.state.waiting
    if waiting and waiting.reason and waiting.reason not in STARTING:
        return f"{name} waits ({waiting.reason})", waiting.message
    return None
