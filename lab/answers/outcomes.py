"""What the status of a pod says has become of it."""

from __future__ import annotations

import enum
from typing import NamedTuple

from lab.answers.paths import ABSENT
from lab.core.model import JSON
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


def read_outcome(status: JSON) -> PodOutcome:
    """Return the outcome. The kubelet gives a pod a reason only if it rejects or ends it."""
    containers = list_containers(status)
    phase = status.get("phase", "Unknown")
    words = status.get("message", "")
    if reason := status.get("reason"):
        if not containers:
            return PodOutcome(State.REJECTED, f"rejected by the kubelet ({reason})", words=words)
        return PodOutcome(State.DOWN, "evicted" if reason == "Evicted" else f"{phase} ({reason})", words=words)
    if phase == "Succeeded":
        return PodOutcome(State.UP, phase)
    for container in containers:
        if trouble := _find_trouble(container):
            return PodOutcome(State.DOWN, phase, *trouble)
    if phase == "Running":
        is_unready = any(
            entry["type"] == "Ready" and entry["status"] == "False" for entry in status.get("conditions", ())
        )
        return PodOutcome(State.UNREADY, phase, "not ready") if is_unready else PodOutcome(State.UP, phase)
    messages = [condition.get("message") for condition in status.get("conditions", ())]
    return PodOutcome(State.DOWN, phase, words=next(filter(None, messages), words))


def list_containers(status: JSON) -> list[JSON]:
    """Return the statuses of the init containers and the containers."""
    return [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]


def _find_trouble(container: JSON) -> tuple[str, str] | None:
    """Return what has gone wrong with a container, and the kubelet's message about it."""
    name = f"container {container['name']}"
    state = container.get("state", {})
    if state.get("terminated", {}).get("exitCode"):
        return _describe_end(f"{name} has ended", state["terminated"])
    if last := container.get("lastState", {}).get("terminated"):
        return _describe_end(f"{name} is restarted", last)
    waiting = state.get("waiting", {})
    if waiting.get("reason") and waiting["reason"] not in STARTING:
        return f"{name} waits ({waiting['reason']})", waiting.get("message", "")
    return None


def _describe_end(text: str, terminated: JSON) -> tuple[str, str]:
    return f"{text} ({terminated.get('reason', 'no reason')})", terminated.get("message", "")
