"""Decide whether pods have settled: their last change has been applied, or is blocked for a lasting reason."""

import re
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from lab.core.model import JSON, NodeError, ParseError
from lab.experiment.model import Experiment
from lab.experiment.schema import NODE
from lab.kubernetes.client.status import NOT_CREATED, Condition, StateDetails, Status, read_status
from lab.manifest.workloads import get_mapping, list_containers
from lab.rules.quantities import parse_quantity
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.collecting.startup import CONFIRM_S, START_ERRORS, StartWatch, Stuck, StuckCause

RETRY_S = 15.0
"""The kubelet retries a failed pod within this time (``backOffPeriod`` with jitter)."""
UNSCHEDULABLE = "is unschedulable"
RESIZE_PENDING = "has a pending resize"
RESIZING = "is being resized"
_FAILING = "cannot start"
ROUNDING = {"cpu": parse_quantity("10m"), "memory": parse_quantity("4Ki")}
"""The resizable resources, with the granularity of their cgroup limits."""
NO_STATISTICS = re.compile(r"missing (pod|container).* memory usage|unable to read memory usage")
"""The kubelet cannot lower a memory limit until it has statistics of a new pod."""
NOT_READY_TAINT = "node.kubernetes.io/not-ready"


class PodsStuck(NodeError):
    """Every unsettled pod has a reason from the kubelet. Unlike a timeout, this is a result."""


class SettleWatch:
    """Follows the pods during one wait."""

    def __init__(self, ctx: StageContext) -> None:
        self._ctx = ctx
        self._starts = StartWatch(ctx.kubectl, with_probes=ctx.experiment.node.real_images)
        self._since: dict[tuple[str, str], float] = {}

    def probe(self, *, is_last: bool) -> tuple[bool, str]:
        """Return whether all pods have settled, and the states of the others. Raise PodsStuck if they will not."""
        pods = self._ctx.list_pods()
        now = time.monotonic()
        states = {name: state for name, pod in pods.items() if (state := get_transient_state(pod))}
        blocked = {name: state for name, state in states.items() if state in (UNSCHEDULABLE, RESIZE_PENDING)}
        failing = self._find_failing({name: pods[name] for name in states if name not in blocked})
        failing |= _find_refused_resizes(pods)
        if blocked and self._is_node_starting():
            blocked = {}
        for name, obstacle in failing.items():
            if (name, _FAILING) not in self._since:
                self._ctx.progress(f"{name}: {obstacle.text}")
        ages_s = self._update_ages(blocked | dict.fromkeys(failing, _FAILING), now)

        reasons: dict[str, Stuck | None] = {}
        for name in states:
            is_blocked_for_good = name in blocked and ages_s[name] >= CONFIRM_S
            if not is_blocked_for_good:
                reasons[name] = failing.get(name) or _explain_delay(read_status(pods[name]))
        if not reasons:
            return True, ""
        text = _describe_unsettled(states, reasons)
        is_lasting = is_last or all(ages_s.get(name, 0) >= RETRY_S for name in reasons)
        is_explained = all(reason and not reason.is_node_fault for reason in reasons.values())
        if is_lasting and is_explained:
            raise PodsStuck(text)
        return False, text

    def _update_ages(self, states: dict[str, str], now: float) -> dict[str, float]:
        """Return how long each pod has been in its state, and forget all other states."""
        self._since = {key: self._since.get(key, now) for key in states.items()}
        return {name: now - since for (name, _), since in self._since.items()}

    def _find_failing(self, pods: dict[str, JSON]) -> dict[str, Stuck]:
        """Return why pods cannot start. A load that ran and is about to restart does not count."""
        stuck = self._starts.find_stuck(pods)
        if self._ctx.experiment.node.real_images:
            return stuck
        failing = {}
        for name, reason in stuck.items():
            is_pending = read_status(pods[name]).phase == "Pending"
            if is_pending or reason.reason in START_ERRORS:
                failing[name] = reason
        return failing

    def _is_node_starting(self) -> bool:
        node = self._ctx.kubectl.get("node", NODE)
        taints = node["spec"].get("taints", ())
        return any(taint["key"] == NOT_READY_TAINT for taint in taints)


def _find_refused_resizes(pods: Mapping[str, JSON]) -> dict[str, Stuck]:
    """Return the kubelet's error for the current resize of each pod. It tries again only after 10 to 15 seconds."""
    refused = {}
    for name, pod in pods.items():
        condition = read_status(pod).find("PodResizeInProgress")
        is_current = condition.observed_generation in (None, pod["metadata"].get("generation"))
        is_refusal = condition.reason == "Error" and not NO_STATISTICS.search(condition.message)
        if is_current and is_refusal and get_transient_state(pod) == RESIZING:
            refused[name] = _build_stuck(StuckCause.RESIZE, condition)
    return refused


def _build_stuck(cause: StuckCause, state: Condition | StateDetails) -> Stuck:
    return Stuck(cause=cause, text=f"{state.reason}: {state.message}", reason=state.reason, message=state.message)


def _describe_unsettled(states: Mapping[str, str], reasons: Mapping[str, Stuck | None]) -> str:
    texts = []
    for name, reason in reasons.items():
        text = f"{name} {states[name]}"
        texts.append(f"{text}: {reason.text}".removesuffix(": ") if reason else text)
    return "; ".join(texts)


def get_transient_state(pod: JSON) -> str:
    """Return the state of a pod, or an empty string if it has terminated or runs as its spec says."""
    metadata = pod["metadata"]
    status = read_status(pod)
    # The QoS class is immutable, so after a kubelet upgrade a mirror pod's status may be rejected forever.
    is_mirror = "kubernetes.io/config.mirror" in metadata.get("annotations", {})
    if is_mirror or status.is_finished:
        return ""
    if "deletionTimestamp" in metadata:
        return "is terminating"
    if status.find("PodScheduled").reason == "Unschedulable":
        return "is preempting other pods" if status.nominated_node_name else UNSCHEDULABLE
    if state := _get_resize_state(pod, status):
        return state
    if status.phase != "Running":
        return status.summarize()
    # Once all containers have ended, the pod is about to get its final phase.
    remaining = _list_remaining(pod, status)
    are_ready = all(status.containers.get(entry["name"], NOT_CREATED).ready for entry in remaining)
    if remaining and are_ready:
        return _compare_with_spec(pod, status, remaining)
    return status.summarize()


def explain_unapplied_spec(pod: JSON | None) -> str:
    """Say why a pod does not run with the resources of its spec; empty if it does. It need not be ready."""
    status = read_status(pod)
    if pod is None or status.phase != "Running":
        return f"is {status.summarize()}"
    if state := _get_resize_state(pod, status):
        messages = [status.find(name).message for name in ("PodResizePending", "PodResizeInProgress")]
        return ": ".join(filter(None, [state, *messages]))
    remaining = _list_remaining(pod, status)
    are_running = all(status.containers.get(entry["name"], NOT_CREATED).is_running for entry in remaining)
    if remaining and are_running:
        return _compare_with_spec(pod, status, remaining)
    return "has a container that is not running"


def _get_resize_state(pod: JSON, status: Status) -> str:
    """A status or condition of an older generation describes the previous resize."""
    pending = status.find("PodResizePending")
    observed = pending.observed_generation if pending.type else status.observed_generation
    is_outdated = observed is not None and observed < pod["metadata"].get("generation", 0)
    if _is_resize_in_progress(pod, status) or is_outdated:
        return RESIZING
    return RESIZE_PENDING if pending.type else ""


def _is_resize_in_progress(pod: JSON, status: Status) -> bool:
    """With memory such as ``1.2Gi``, only an error in the condition counts, and the containers' resources decide.

    The kubelet records what it has applied in whole bytes, and clears the condition only if that equals the spec
    (``IsPodResizeInProgress``). On v1.37.1, it stayed after both cgroups had their new limits.
    """
    condition = status.find("PodResizeInProgress")
    if not condition.type:
        return False
    return bool(condition.reason) or not any(map(_has_fractional_memory, _list_resources(pod["spec"])))


def _list_remaining(pod: JSON, status: Status) -> list[JSON]:
    """Return the regular containers that have not ended for good."""
    return [entry for entry in pod["spec"]["containers"] if not status.has_ended(entry, pod["spec"])]


def _compare_with_spec(pod: JSON, status: Status, containers: Sequence[JSON]) -> str:
    """Return the state of a pod whose regular ``containers`` run, and whose others have ended."""
    spec = pod["spec"]
    statuses = status.containers
    init_containers = spec.get("initContainers", ())
    sidecars = [entry for entry in init_containers if entry.get("restartPolicy") == "Always"]
    for sidecar in sidecars:
        if not statuses.get(sidecar["name"], NOT_CREATED).is_running:
            return "has a sidecar that is not running"
    if pod["metadata"].get("generation") == 1:
        return ""
    for container in (*sidecars, *containers):
        reported = statuses[container["name"]].resources
        if reported is not None and not _has_resources(container, reported):
            return RESIZING
    return "" if _has_pod_limits(spec, status) else RESIZING


def _has_resources(container: JSON, reported: JSON) -> bool:
    """Compare what can be resized. The status may also list limits that are inherited from the pod."""
    for kind in ("requests", "limits"):
        desired = container.get("resources", {}).get(kind, {})
        actual = reported.get(kind, {})
        for name in desired.keys() & ROUNDING.keys():
            if name not in actual or not _is_same_amount(name, actual[name], desired[name]):
                return False
    return True


def _is_same_amount(resource: str, actual: str, desired: str) -> bool:
    """The spec keeps ``1.2Gi`` as ``1288490188800m``, but the runtime reports whole bytes."""
    difference = abs(parse_quantity(actual) - parse_quantity(desired))
    return difference < 1 if resource == "memory" else difference == 0


def _has_fractional_memory(resources: Mapping[str, Any]) -> bool:
    """Return whether the request or the limit has a fraction of a byte."""
    for kind in ("requests", "limits"):
        with suppress(ParseError):
            if not parse_quantity(get_mapping(resources, kind).get("memory", 0)).is_integer():
                return True
    return False


def _list_resources(spec: JSON) -> list[Mapping[str, Any]]:
    return [get_mapping(container, "resources") for container in list_containers(spec)]


def resizes_fractional_limit(experiment: Experiment) -> bool:
    """Return whether a step resizes a pod in which a container has or gets memory with a fraction of a byte."""
    resources: list[Mapping[str, Any]] = []
    for step in experiment.steps:
        pod = None
        if step.resize:
            pod = step.resize.pod
            if step.resize.level == "container":
                resources.append({"requests": step.resize.requests, "limits": step.resize.limits})
        elif step.patch and step.patch.subresource == "resize":
            pod = step.patch.pod
        if pod and pod in experiment.pods:
            resources += _list_resources(experiment.render_spec(pod))
    return any(map(_has_fractional_memory, resources))


def _has_pod_limits(spec: JSON, status: Status) -> bool:
    """Compare pod-level limits. The status has those of the cgroup, which are rounded and include the overhead."""
    desired = spec.get("resources", {}).get("limits", {})
    actual = status.resources.get("limits", {})
    overhead = spec.get("overhead", {})
    for name, granularity in ROUNDING.items():
        if name not in desired or name not in actual:
            continue
        expected = parse_quantity(desired[name]) + parse_quantity(overhead.get(name, 0))
        if abs(parse_quantity(actual[name]) - expected) >= granularity:
            return False
    return True


def _explain_delay(status: Status) -> Stuck | None:
    """Return the kubelet's reasons for an unfinished resize and for waiting containers. A fault of the node decides."""
    reasons = [_build_stuck(StuckCause.RESIZE, status.find("PodResizeInProgress"))]
    for container in status.containers.values():
        if container.state.waiting:
            reasons.append(_build_stuck(StuckCause.CONTAINER, container.state.waiting))
    reasons = [reason for reason in reasons if reason.message]
    if not reasons:
        return None
    deciding = max(reasons, key=lambda reason: reason.is_node_fault)
    return replace(deciding, text="; ".join(reason.text for reason in reasons))
