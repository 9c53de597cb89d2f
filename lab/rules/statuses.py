"""What the fields of a pod's status mean. `lab why` and the stages both read a status through this module.

The placeholders are those of ``convertToAPIContainerStatuses`` in Kubernetes' ``pkg/kubelet/kubelet_pods.go``.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

OOM_KILLED = "OOMKilled"
START_ERROR = "StartError"
LOST = "ContainerStatusUnknown"
"""The kubelet no longer finds the container, as after an eviction."""
REMOVED = "RestartingAllContainers"
"""The kubelet has removed the container, because a rule of the pod restarts all of them."""
KILLED_AT_START = "init was OOM-killed"
SIGKILL_EXIT_CODE = 137
STARTING = ("", "ContainerCreating", "PodInitializing")
"""The reasons of a waiting container that nothing is wrong with."""
BACKING_OFF = "CrashLoopBackOff"
HOOK_ERROR = "PostStartHookError"
TIMEOUTS = (
    "DeadlineExceeded",
    "deadline exceeded",
    "timed out",
    "context canceled",
    "failed to reserve sandbox name",
    "failed to reserve container name",
)
"""How the kubelet and the runtime report one; no field tells it from other errors. A call that timed out still holds
the name of its sandbox or container when the kubelet tries again. The runtime sees the kubelet's timeout as a
cancellation."""


class Termination(NamedTuple):
    """The ``terminated`` state of a container.

    The kubelet writes exit code 137 for a container that it has lost or removed, whatever the container returned::

        Termination("Error", "", 137).exit_code                    # 137
        Termination("RestartingAllContainers", "", 137).exit_code  # None
    """

    reason: str = ""
    message: str = ""
    written_exit_code: int | None = None

    @property
    def is_placeholder(self) -> bool:
        """Whether the kubelet has made this state up."""
        return self.reason in (LOST, REMOVED)

    @property
    def exit_code(self) -> int | None:
        """The container's own exit code, or None if the status does not have it."""
        return None if self.is_placeholder else self.written_exit_code

    @property
    def has_timed_out(self) -> bool:
        """Whether the runtime ran out of time before the container's program had started."""
        return self.reason == START_ERROR and is_timeout(self.message)

    @property
    def is_oom_kill(self) -> bool:
        """Whether it ran out of memory. If the limit is too low for runc itself, the container fails to start."""
        is_at_start = self.reason == START_ERROR and KILLED_AT_START in self.message
        return self.reason == OOM_KILLED or is_at_start


def count_restarts(written: int, current: Termination | None, previous: Termination | None, *, is_running: bool) -> int:
    """Return the real restarts of a container, given its ``restartCount`` and its two terminations.

    The kubelet counts a restart when it loses a running container, although an evicted one never starts again::

        count_restarts(1, None, Termination("ContainerStatusUnknown"), is_running=False)  # 0

    It does not do so in a pod that :func:`is_stopped_by_deletion`, whose count is right as it is written.
    """
    has_instance = is_running or (current is not None and not current.is_placeholder)
    is_lost = previous is not None and previous.reason == LOST and not has_instance
    return max(0, written - 1) if is_lost else written


def is_stopped_by_deletion(pod: Mapping[str, Any]) -> bool:
    """Return whether a pod is being deleted, and the kubelet had not ended it before."""
    metadata = pod.get("metadata")
    return isinstance(metadata, Mapping) and bool(metadata.get("deletionTimestamp")) and not pod["status"].get("reason")


def cannot_start(waiting_reason: str) -> bool:
    """Return whether a container waits because of an error, and not for its turn or for a restart."""
    return waiting_reason not in (*STARTING, BACKING_OFF, REMOVED)


def is_timeout(message: str) -> bool:
    """Return whether the kubelet has run out of time, as in "failed to sync configmap cache". It then tries again."""
    return any(text in message for text in TIMEOUTS)


def is_start_failure(event_reason: str) -> bool:
    """Return whether an event of a pending pod is the kubelet's report of why it does not start."""
    return event_reason.startswith("Failed") and event_reason != "FailedScheduling"


def shorten_scheduler_message(message: str) -> str:
    """Return why no node fits, without the scheduler's remarks on what it tried next."""
    reason, _, _ = message.partition(" no new claims to deallocate")
    reason, _, _ = reason.partition(" preemption:")
    return reason
