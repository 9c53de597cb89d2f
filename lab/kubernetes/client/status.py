"""The status of a pod or node of the lab's cluster, decoded once into typed records."""

from collections.abc import Collection, Mapping
from typing import Any

from msgspec import Struct, ValidationError, convert, field, structs

from lab.core.model import JSON, ParseError
from lab.rules.pods import will_restart
from lab.rules.statuses import SIGKILL_EXIT_CODE, Termination, count_restarts, is_stopped_by_deletion

ABSENT = "absent"
"""The phase of a pod or node that does not exist."""


class _Record(Struct, frozen=True, rename="camel"):
    pass


class Condition(_Record, frozen=True):
    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""
    last_transition_time: str | None = None
    last_heartbeat_time: str | None = None
    observed_generation: int | None = None


class StateDetails(_Record, frozen=True):
    """The details of a running, waiting or terminated container."""

    reason: str = ""
    message: str = ""
    written_exit_code: int | None = field(default=None, name="exitCode")
    started_at: str | None = None
    finished_at: str | None = None
    container_id: str = field(default="", name="containerID")

    @property
    def id(self) -> str:
        """The ID of a terminated container; empty if the kubelet has lost it."""
        return strip_runtime(self.container_id)

    @property
    def meaning(self) -> Termination:
        """What the fields of a terminated container say."""
        return Termination(self.reason, self.message, self.written_exit_code)

    @property
    def exit_code(self) -> int | None:
        """The exit code of a terminated container, unless it is the kubelet's placeholder."""
        return self.meaning.exit_code


class ContainerState(_Record, frozen=True):
    """The state of a container. At most one field is set."""

    running: StateDetails | None = None
    waiting: StateDetails | None = None
    terminated: StateDetails | None = None


class ContainerStatus(_Record, frozen=True, kw_only=True):
    """The status of a container. The API server always sends the fields without a default."""

    name: str = ""
    ready: bool | None = None
    started: bool | None = None
    written_restart_count: int = field(name="restartCount")
    container_id: str = field(default="", name="containerID")
    state: ContainerState
    last_state: ContainerState = ContainerState()
    resources: JSON | None = None
    """None if in-place resize is disabled. Otherwise, even a container without requests reports ``{}``."""
    counts_as_written: bool = False
    """Whether ``restarts`` is the written count. Set by :func:`read_status`."""

    @property
    def restarts(self) -> int:
        """How often it was started again. An eviction is no restart."""
        if self.counts_as_written:
            return self.written_restart_count
        current = self.state.terminated.meaning if self.state.terminated else None
        previous = self.last_state.terminated.meaning if self.last_state.terminated else None
        return count_restarts(self.written_restart_count, current, previous, is_running=self.is_running)

    @property
    def id(self) -> str:
        """The ID of the current instance; empty until the container is created."""
        return strip_runtime(self.container_id)

    @property
    def ids(self) -> tuple[str, ...]:
        """The IDs of the current and the previous instance."""
        ids = [self.id] if self.id else []
        for termination in self.terminations:
            if termination.id and termination.id not in ids:
                ids.append(termination.id)
        return tuple(ids)

    @property
    def is_running(self) -> bool:
        return self.state.running is not None

    @property
    def terminations(self) -> list[StateDetails]:
        """The terminations of the current and the previous instance, the newest first."""
        return [state.terminated for state in (self.state, self.last_state) if state.terminated]

    @property
    def reason(self) -> str | None:
        """The reason of its last termination, or else its state. None if the runtime has not created it."""
        if self.last_termination.reason:
            return self.last_termination.reason
        return self.describe_state() if self.ids else None

    def describe_state(self) -> str:
        """Return ``Running``, ``Terminated``, or the reason why it waits."""
        if self.is_running:
            return "Running"
        waiting = self.state.waiting or StateDetails()
        return waiting.reason or "Terminated"

    @property
    def last_termination(self) -> StateDetails:
        """The newest termination; an empty one if there is none."""
        terminations = self.terminations
        return terminations[0] if terminations else StateDetails()


NOT_CREATED = ContainerStatus(written_restart_count=0, state=ContainerState())
"""Stands for a container that has no status yet."""


class Status(_Record, frozen=True):
    phase: str | None = None
    reason: str = ""
    message: str = ""
    qos_class: str | None = None
    nominated_node_name: str = ""
    observed_generation: int | None = None
    resources: JSON = {}
    conditions: tuple[Condition, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()

    @property
    def containers(self) -> dict[str, ContainerStatus]:
        statuses = (*self.init_container_statuses, *self.container_statuses)
        return {status.name: status for status in statuses}

    @property
    def restarts(self) -> int:
        return sum(status.restarts for status in self.containers.values())

    @property
    def is_running(self) -> bool:
        """Whether the phase is Running and every container is ready."""
        statuses = self.container_statuses
        return self.phase == "Running" and bool(statuses) and all(status.ready for status in statuses)

    @property
    def waiting_reasons(self) -> list[str]:
        """Why containers wait. A pod can be Running while one does."""
        return [status.state.waiting.reason for status in self.containers.values() if status.state.waiting]

    @property
    def is_ready(self) -> bool | None:
        """The Ready condition, which decides whether a pod gets traffic; None until it is reported."""
        return {"True": True, "False": False}.get(self.find("Ready").status)

    @property
    def is_finished(self) -> bool:
        return self.phase in ("Succeeded", "Failed")

    @property
    def reports_completion(self) -> bool:
        """Whether the kubelet says that the pod has succeeded. It sets the phase only once the sandbox has stopped."""
        if self.is_finished:
            return self.phase == "Succeeded"
        return self.find("Ready").reason == "PodCompleted"

    def has_ended(self, container: Mapping[str, Any], spec: Mapping[str, Any]) -> bool:
        """Return whether a container of the pod with this ``spec`` has exited, and will not be restarted."""
        ended = self.containers.get(container["name"], NOT_CREATED).state.terminated
        return ended is not None and not will_restart(container, spec, ended.exit_code, is_init=False)

    def is_phase_outdated(self, spec: Mapping[str, Any], killed: Collection[str] = ()) -> bool:
        """Return whether all containers have ended for good. The kubelet sets the last phase seconds after that.

        ``killed`` are the containers that the kernel has ended, which the status may still show as running.
        """
        if self.is_finished or any(item.is_running and name not in killed for name, item in self.containers.items()):
            return False
        return all(
            not will_restart(container, spec, SIGKILL_EXIT_CODE, is_init=False)
            if container["name"] in killed
            else self.has_ended(container, spec)
            for container in spec["containers"]
        )

    def find(self, condition: str) -> Condition:
        """Return a condition; an empty one if it is absent."""
        for entry in self.conditions:
            if entry.type == condition:
                return entry
        return Condition()

    def describe_condition(self, name: str) -> str:
        condition = self.find(name)
        text = f"{name} is {condition.status or 'not reported'}"
        return f"{text} ({condition.message})" if condition.message else text

    def list_node_problems(self) -> list[str]:
        """Describe why a node is not healthy; empty if it is Ready and has no memory pressure."""
        if self.phase == ABSENT:
            return ["the node has not registered"]
        problems = []
        for name, wanted in (("Ready", "True"), ("MemoryPressure", "False")):
            if self.find(name).status != wanted:
                problems.append(self.describe_condition(name))
        return problems

    def summarize(self) -> str:
        """Describe a pod in a few words. It is ``Running`` only if every container is ready."""
        if self.is_running:
            return "Running"
        if self.phase == "Failed":
            return f"Failed ({self.reason or self.message or 'no reason'})"
        phase = self.phase or "unknown"
        words = ["not ready" if phase == "Running" else phase]
        for status in self.container_statuses:
            if status.state.waiting:
                words.append(status.state.waiting.reason)
        return " ".join(words).strip()


def read_status(obj: Mapping[str, Any] | None, *, counts_as_written: bool = False) -> Status:
    """Decode the status of a pod or node, or raise ParseError. One that does not exist has the phase ``absent``.

    With ``counts_as_written``, an eviction counts as a restart, as it does for the kubelet.
    """
    if obj is None:
        return Status(phase=ABSENT)
    try:
        status = convert(obj.get("status", {}), Status)
    except ValidationError as error:
        raise ParseError(f"not the status of a pod or node ({error})", str(obj["status"])) from error
    if not status.container_statuses or not (counts_as_written or is_stopped_by_deletion(obj)):
        return status
    return structs.replace(
        status,
        init_container_statuses=_mark_as_written(status.init_container_statuses),
        container_statuses=_mark_as_written(status.container_statuses),
    )


def _mark_as_written(statuses: tuple[ContainerStatus, ...]) -> tuple[ContainerStatus, ...]:
    return tuple(structs.replace(status, counts_as_written=True) for status in statuses)


def strip_runtime(container_id: str) -> str:
    """Return a container ID without a prefix such as ``containerd://``."""
    return container_id.rpartition("//")[2]
