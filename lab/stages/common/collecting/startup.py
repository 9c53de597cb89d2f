"""Find out why a pod does not start, from its status and its Warning events."""

import enum
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.model import JSON
from lab.kubernetes.client.kubectl import Kubectl, parse_object
from lab.kubernetes.client.status import NOT_CREATED, ContainerStatus, StateDetails, read_status
from lab.manifest.workloads import get_mapping, list_containers
from lab.nodes.host import read_connected_s
from lab.parsers.events import ApiEvent, Hook, Probe, attribute_failures, list_probe_failures, read_event
from lab.rules.messages import MISSING_SYSCTL, RUNTIME_FAULTS
from lab.rules.quantities import parse_memory_bytes
from lab.rules.statuses import (
    BACKING_OFF,
    START_ERROR,
    STARTING,
    is_start_failure,
    is_timeout,
    shorten_scheduler_message,
)

CONFIRM_S = 3.0
"""How many seconds a pod must stay stuck before the lab reports it. The scheduler's and kubelet's caches may lag."""
SLOW_CONFIRM_S = 40.0
SLOW_TO_CLEAR = ("untolerated taint", "claim", "no nodes available")
"""Phrases in Kubernetes messages which show that a stuck pod may still start, as when a new node is still tainted."""
START_ERRORS = (START_ERROR, "RunContainerError", "CreateContainerError", "CreateContainerConfigError")
HUGE_PAGES_HINT = " The node has too few huge pages; under User-Mode Linux it cannot have any."
IMAGE_FAULTS = ("ErrImageNeverPull", "ErrImagePull", "ImagePullBackOff", "ImageInspectError")
"""The waiting reasons of a container whose image is unavailable. The lab blames these on its node, not on the pod."""
_NOISE = re.compile(r'rpc error: .*runc create failed: | \(properties \[.*\]\)| ["`]\S*[0-9a-f]{64}\S*["`]')
"""Matches what is removed from an event's message: the container runtime's error prefixes and IDs."""


class StuckCause(enum.Enum):
    """The point at which the start of a pod is stuck, such as scheduling, the sandbox or a postStart hook."""

    POD_FAILED = enum.auto()
    UNSCHEDULABLE = enum.auto()
    SANDBOX = enum.auto()
    MISSING_SYSCTL = enum.auto()
    CONTAINER = enum.auto()
    HOOK = enum.auto()
    PROBE = enum.auto()
    RESIZE = enum.auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Stuck:
    """Why a pod does not run. ``reason`` and ``message`` come from Kubernetes; ``text`` is shown to users."""

    cause: StuckCause
    text: str
    container: str = ""
    reason: str = ""
    message: str = ""

    @property
    def is_timeout(self) -> bool:
        """Whether the kubelet's message reports a timeout, after which the kubelet will try again.

        The message of a failed probe is not searched for a timeout, because a probe can print any text.
        """
        return self.cause not in (StuckCause.PROBE, StuckCause.POD_FAILED) and is_timeout(self.message)

    @property
    def is_slow_to_clear(self) -> bool:
        """Whether the pod's obstacle, such as a FailedMount, may clear by itself but take more than a few seconds."""
        is_normal_at_first = self.reason == "FailedMount" or any(words in self.message for words in SLOW_TO_CLEAR)
        return self.is_timeout or is_normal_at_first

    @property
    def is_due_to_pod(self) -> bool:
        """Whether a retry would not help, because the pod itself is unschedulable or has a failing container."""
        is_lasting = not (self.is_slow_to_clear or self.is_node_fault)
        return is_lasting and self.cause in (StuckCause.UNSCHEDULABLE, StuckCause.CONTAINER)

    @property
    def is_node_fault(self) -> bool:
        """Whether the node is at fault, not the pod: the node lacks a sysctl or an image, or its runtime failed."""
        if self.cause is StuckCause.MISSING_SYSCTL or self.reason in IMAGE_FAULTS:
            return True
        return self.cause is not StuckCause.PROBE and any(words in self.message for words in RUNTIME_FAULTS)


class StartWatch:
    """Detects pods that are stuck while starting, from their status and events over several polls.

    With ``with_probes``, a pod whose startup or readiness probe keeps failing also counts as stuck.
    """

    def __init__(self, kubectl: Kubectl, *, with_probes: bool = False) -> None:
        self._kubectl = kubectl
        self._with_probes = with_probes
        self._since: dict[tuple[str, float], float] = {}
        self._events: list[ApiEvent] = []
        self._read_at = read_connected_s()

    def find_stuck(self, pods: Mapping[str, JSON]) -> dict[str, Stuck]:
        """Return the reason for each stuck pod, by pod name. Call this method in every poll.

        A pod is included once it has been stuck for 3 seconds, or for 40 seconds if the obstacle is often temporary.
        """
        now = read_connected_s()
        if now - self._read_at >= 1:
            self._events = self._read_events("type%3DWarning")
            if any(map(_list_hooked, pods.values())):
                self._events += self._read_events("reason%3DStarted")
            self._read_at = now
        since = {}
        stuck = {}
        for name, pod in pods.items():
            reason = explain_stuck(pod, self._events)
            if self._with_probes and not reason:
                reason = explain_unready(pod, self._events)
            if reason:
                delay = SLOW_CONFIRM_S if reason.is_slow_to_clear else CONFIRM_S
                since[name, delay] = self._since.get((name, delay), now)
                if now - since[name, delay] >= delay:
                    stuck[name] = reason
        self._since = since
        return stuck

    def _read_events(self, selector: str) -> list[ApiEvent]:
        response = self._kubectl.raw(f"/api/v1/events?fieldSelector={selector}")
        return [read_event(item) for item in parse_object(response)["items"]]

    def find_hook(self, pod: JSON) -> str:
        """Return the name of the pod's container that is still in its postStart hook, or an empty string.

        The answer is based on the events that :meth:`find_stuck` last read.
        """
        return find_running_hook(pod, self._events)


def find_running_hook(pod: JSON, events: Sequence[ApiEvent]) -> str:
    """Return the name of a container that is still in its postStart hook, or an empty string if the pod has none.

    The events are needed because the kubelet does not update the container's status until the hook returns.
    """
    pod_events = [event for event in events if event.uid == pod["metadata"]["uid"]]
    started = {event.container for event in pod_events if event.reason == "Started"}
    failed = {event.container for event in pod_events if event.failed_hook is Hook.POST_START}
    statuses = read_status(pod).containers
    for name in _list_hooked(pod):
        status = statuses.get(name, NOT_CREATED)
        is_being_created = status.state.waiting is not None and status.state.waiting.reason in STARTING
        if name in started - failed and is_being_created and not status.ids:
            return name
    return ""


def _list_hooked(pod: JSON) -> list[str]:
    spec = pod.get("spec", {})
    return [
        container["name"] for container in list_containers(spec) if "postStart" in get_mapping(container, "lifecycle")
    ]


def describe_hook(container: str) -> str:
    return f"container {container} is still in its postStart hook"


def explain_stuck(pod: JSON, events: Sequence[ApiEvent] = ()) -> Stuck | None:
    """Return why the scheduler, kubelet or runtime does not run a pod, or None if the pod is running or starting."""
    status = read_status(pod)
    if status.is_running:
        return None
    failure = status.message or status.reason
    if status.phase == "Failed" and failure:
        text = f"failed: {failure}"
        return Stuck(cause=StuckCause.POD_FAILED, text=text, reason=status.reason, message=status.message)
    scheduler_message = status.find("PodScheduled").message
    if scheduler_message and not status.nominated_node_name:
        message = shorten_scheduler_message(scheduler_message)
        hint = HUGE_PAGES_HINT if "Insufficient hugepages" in message else ""
        return Stuck(cause=StuckCause.UNSCHEDULABLE, text=f"cannot be scheduled: {message}{hint}", message=message)
    if hooked := find_running_hook(pod, events):
        return Stuck(cause=StuckCause.HOOK, text=describe_hook(hooked), container=hooked)
    for container in status.containers.values():
        if stuck := _explain_container(container, may_exit=container in status.init_container_statuses):
            return stuck
    has_sandbox = status.find("PodReadyToStartContainers").status == "True"
    if not has_sandbox and (stuck := _explain_failure_event(pod, events)):
        return stuck
    return Stuck(cause=StuckCause.POD_FAILED, text="failed: no reason given") if status.phase == "Failed" else None


def _explain_failure_event(pod: JSON, events: Sequence[ApiEvent]) -> Stuck | None:
    """Return the newest failure that the kubelet has reported for a pod, if any."""
    for event in reversed(events):
        if not is_start_failure(event.reason) or event.uid != pod["metadata"]["uid"]:
            continue
        if match := MISSING_SYSCTL.search(event.message):
            text = f"does not start: the lab node's kernel lacks the sysctl {match[1]}; try without it"
            return Stuck(cause=StuckCause.MISSING_SYSCTL, text=text)
        message = _NOISE.sub("", event.message)
        text = f"does not start: {event.reason}: {message}{_hint_units(pod)}"
        return Stuck(cause=StuckCause.SANDBOX, text=text, reason=event.reason, message=message)
    return None


def explain_unready(pod: JSON, events: Sequence[ApiEvent]) -> Stuck | None:
    """Return the newest startup or readiness probe failure among the pod's unready containers, or None."""
    containers = read_status(pod).containers
    events = attribute_failures(events, {pod["metadata"]["uid"]: pod.get("spec", {})})
    for failure in reversed(list_probe_failures(events)):
        if failure.uid != pod["metadata"]["uid"] or failure.failed_probe is Probe.LIVENESS:
            continue
        if failure.container in containers and not containers[failure.container].ready:
            # If the runtime could not run the probe, the message is the runtime's.
            cause = StuckCause.PROBE if failure.could_run else StuckCause.CONTAINER
            text = f"container {failure.container} is not ready: {failure.message}"
            return Stuck(cause=cause, text=text, container=failure.container, message=failure.message)
    return None


def _hint_units(pod: JSON) -> str:
    spec = pod.get("spec", {})
    for owner in (spec, *spec.get("containers", ())):
        limit = owner.get("resources", {}).get("limits", {}).get("memory")
        if limit and 0 < parse_memory_bytes(limit) < 1 << 20:
            return f". The memory limit {limit} is less than 1Mi: check its unit."
    return ""


def _explain_container(status: ContainerStatus, *, may_exit: bool) -> Stuck | None:
    def build(state: StateDetails, text: str, message: str = "") -> Stuck:
        text = f"container {status.name} {text}"
        return Stuck(cause=StuckCause.CONTAINER, text=text, container=status.name, reason=state.reason, message=message)

    waiting = status.state.waiting or StateDetails()
    state = status.last_state if waiting.reason == BACKING_OFF else status.state
    terminated = state.terminated
    if terminated and terminated.meaning.is_placeholder:
        return build(terminated, f"terminated: {terminated.reason}")
    if terminated and (terminated.exit_code or not may_exit):
        if terminated.reason == START_ERROR and terminated.message:
            return build(terminated, f"terminated: {terminated.reason}: {terminated.message}", terminated.message)
        return build(terminated, f"terminated: {terminated.reason}: exit code {terminated.exit_code}")
    if waiting.reason in STARTING:
        return None
    return build(waiting, f"does not start: {waiting.reason}: {waiting.message}".removesuffix(": "), waiting.message)
