"""Find out why a pod does not start, from its status and its Warning events."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping, Sequence

from lab.core.model import JSON
from lab.kubernetes.kubectl import Kubectl, parse_object
from lab.kubernetes.status import NOT_CREATED, ContainerStatus, StateDetails, read_status
from lab.manifest.workloads import get_mapping, list_mappings
from lab.observe.events import list_probe_failures, read_container_name
from lab.rules.quantities import parse_memory_bytes
from lab.rules.statuses import (
    BACKING_OFF,
    START_ERROR,
    STARTING,
    TIMEOUTS,
    is_start_failure,
    is_timeout,
    shorten_scheduler_message,
)

CONFIRM_S = 3.0
"""How long a reason must last: the scheduler and the kubelet work from caches that may lag."""
SLOW_CONFIRM_S = 40.0
SLOW_TO_CLEAR = ("untolerated taint", "claim", "no nodes available", "FailedMount")
"""Reasons that are normal while a node, a driver or a namespace is new."""
HUGE_PAGES_HINT = " The node has too few huge pages; under User-Mode Linux it cannot have any (see docs/nodes.md)."
NO_SYSCTL = "the lab node's kernel lacks the sysctl"
NODE_FAULTS = (
    "ErrImage",
    "ImagePull",
    "ImageInspect",
    *TIMEOUTS,
    "code = Unavailable",
    "failed to setup network",
    NO_SYSCTL,
)
"""Reasons that describe the lab's node or images rather than the pod. They must not decide a claim."""
_NOISE = re.compile(r'rpc error: .*runc create failed: | \(properties \[.*\]\)| ["`]\S*[0-9a-f]{64}\S*["`]')
"""The runtime's wrappers and IDs in an event message."""


class StartWatch:
    """Tracks how long pods have had a reason not to start or, ``with_probes``, not to become ready."""

    def __init__(self, kubectl: Kubectl, *, with_probes: bool = False) -> None:
        self._kubectl = kubectl
        self._with_probes = with_probes
        self._since: dict[tuple[str, float], float] = {}
        self._events: list[JSON] = []
        self._read_at = time.monotonic()

    def find_stuck(self, pods: Mapping[str, JSON]) -> dict[str, str]:
        """Return the lasting reasons by pod name. Call this in every poll."""
        now = time.monotonic()
        if now - self._read_at >= 1:
            response = self._kubectl.raw("/api/v1/events?fieldSelector=type%3DWarning")
            self._events = parse_object(response)["items"]
            if any(map(_list_hooked, pods.values())):
                response = self._kubectl.raw("/api/v1/events?fieldSelector=reason%3DStarted")
                self._events += parse_object(response)["items"]
            self._read_at = now
        since = {}
        stuck = {}
        for name, pod in pods.items():
            reason = explain_stuck(pod, self._events)
            will_be_retried = is_timeout(reason)
            if self._with_probes and not reason:
                reason = explain_unready(pod, self._events)
            if reason:
                is_slow = will_be_retried or any(text in reason for text in SLOW_TO_CLEAR)
                delay = SLOW_CONFIRM_S if is_slow else CONFIRM_S
                since[name, delay] = self._since.get((name, delay), now)
                if now - since[name, delay] >= delay:
                    stuck[name] = reason
        self._since = since
        return stuck

    def find_hook(self, pod: JSON) -> str:
        """Return the container that was in its postStart hook at the last :meth:`find_stuck`, if any."""
        return find_running_hook(pod, self._events)


def find_running_hook(pod: JSON, events: Sequence[JSON]) -> str:
    """Return a container that is in its postStart hook. Its status is not updated until the hook returns."""
    own = [event for event in events if event["involvedObject"].get("uid") == pod["metadata"]["uid"]]
    started = {read_container_name(event) for event in own if event["reason"] == "Started"}
    failed = {read_container_name(event) for event in own if event["reason"] == "FailedPostStartHook"}
    statuses = read_status(pod).containers
    for name in _list_hooked(pod):
        status = statuses.get(name, NOT_CREATED)
        is_being_created = status.state.waiting is not None and status.state.waiting.reason in STARTING
        if name in started - failed and is_being_created and not status.ids:
            return name
    return ""


def _list_hooked(pod: JSON) -> list[str]:
    spec = pod.get("spec", {})
    containers = list_mappings(spec, "initContainers") + list_mappings(spec, "containers")
    return [container["name"] for container in containers if "postStart" in get_mapping(container, "lifecycle")]


def describe_hook(container: str) -> str:
    """Say that a container is in its hook."""
    return f"container {container} is still in its postStart hook"


def explain_stuck(pod: JSON, events: Sequence[JSON] = ()) -> str:
    """Return why the scheduler, kubelet or runtime does not run a pod; an empty string if it runs or is starting."""
    status = read_status(pod)
    if status.is_running:
        return ""
    failure = status.message or status.reason
    if status.phase == "Failed" and failure:
        return f"failed: {failure}"
    scheduler_message = status.find("PodScheduled").message
    if scheduler_message and not status.nominated_node_name:
        return _explain_unschedulable(scheduler_message)
    if hooked := find_running_hook(pod, events):
        return describe_hook(hooked)
    for name, container in status.containers.items():
        may_exit = container in status.init_container_statuses
        if text := _explain_container(container, may_exit=may_exit):
            return f"container {name} {text}"
    has_sandbox = status.find("PodReadyToStartContainers").status == "True"
    if not has_sandbox and (text := _explain_failure_event(pod, events)):
        return f"does not start: {text}"
    return "failed: no reason given" if status.phase == "Failed" else ""


def _explain_unschedulable(message: str) -> str:
    reason = shorten_scheduler_message(message)
    if "Insufficient hugepages" in reason:
        reason += HUGE_PAGES_HINT
    return f"cannot be scheduled: {reason}"


def _explain_failure_event(pod: JSON, events: Sequence[JSON]) -> str:
    """Return the newest failure that the kubelet has reported for a pod, if any."""
    for event in reversed(events):
        reason = event["reason"]
        if not is_start_failure(reason) or event["involvedObject"].get("uid") != pod["metadata"]["uid"]:
            continue
        if match := re.search(r"open sysctl (\S+) file: .*no such file", event["message"]):
            return f"{NO_SYSCTL} {match[1]}; try without it"
        message = _NOISE.sub("", event["message"])
        return f"{reason}: {message}{_hint_units(pod)}"
    return ""


def explain_unready(pod: JSON, events: Sequence[JSON]) -> str:
    """Return the newest failure of a startup or readiness probe of a container that is not ready."""
    containers = read_status(pod).containers
    for failure in reversed(list_probe_failures(events)):
        if failure.uid != pod["metadata"]["uid"] or failure.probe == "liveness":
            continue
        if failure.container in containers and not containers[failure.container].ready:
            return f"container {failure.container} is not ready: {failure.message}"
    return ""


def _hint_units(pod: JSON) -> str:
    spec = pod.get("spec", {})
    for owner in (spec, *spec.get("containers", ())):
        limit = owner.get("resources", {}).get("limits", {}).get("memory")
        if limit and 0 < parse_memory_bytes(limit) < 1 << 20:
            return f". The memory limit {limit} is less than 1Mi: check its unit."
    return ""


def _explain_container(status: ContainerStatus, *, may_exit: bool) -> str:
    waiting = status.state.waiting or StateDetails()
    state = status.last_state if waiting.reason == BACKING_OFF else status.state
    terminated = state.terminated
    if terminated and terminated.meaning.is_placeholder:
        return f"terminated: {terminated.reason}"
    if terminated and (terminated.exit_code or not may_exit):
        if terminated.reason == START_ERROR and terminated.message:
            return f"terminated: {terminated.reason}: {terminated.message}"
        return f"terminated: {terminated.reason}: exit code {terminated.exit_code}"
    if waiting.reason in STARTING:
        return ""
    return f"does not start: {waiting.reason}: {waiting.message}"
