"""Decide whether pods have settled: their last change has been applied, or is blocked for a lasting reason."""

from __future__ import annotations

import re
import time

from lab.core.model import JSON, NodeError
from lab.experiment import NODE
from lab.kubernetes.status import NOT_CREATED, Condition, ContainerStatus, StateDetails, Status, read_status
from lab.rules.quantities import parse_quantity
from lab.stages.common.context import StageContext
from lab.stages.common.real_images import mask_text
from lab.stages.common.startup import CONFIRM_S, NODE_FAULTS, StartWatch

RETRY_S = 15.0
"""The kubelet retries a failed pod within this time (``backOffPeriod`` with jitter)."""
START_ERRORS = ("StartError", "RunContainerError", "CreateContainer")
UNSCHEDULABLE, RESIZE_PENDING, RESIZING = "is unschedulable", "has a pending resize", "is being resized"
ROUNDING = {"cpu": parse_quantity("10m"), "memory": parse_quantity("4Ki")}
"""The resizable resources, with the granularity of their cgroup limits."""
PROBE_FAILURE = re.compile(r"^container \S+ is not ready: \w+ probe failed")
NOT_READY = "node.kubernetes.io/not-ready"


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
        pods, now = self._ctx.list_pods(), time.monotonic()
        states = {name: state for name, pod in pods.items() if (state := get_transient_state(pod))}
        blocked = {name: state for name, state in states.items() if state in (UNSCHEDULABLE, RESIZE_PENDING)}
        failing = self._find_failing({name: pods[name] for name in states if name not in blocked})
        if blocked and self._is_node_starting():
            blocked = {}
        for name, reason in failing.items():
            if (name, "") not in self._since:
                self._ctx.progress(mask_text(self._ctx.experiment, f"{name}: {reason}"))
        self._since = {key: self._since.get(key, now) for key in (blocked | dict.fromkeys(failing, "")).items()}
        ages = {name: now - since for (name, _), since in self._since.items()}
        reasons = {
            name: failing.get(name) or _explain_delay(read_status(pods[name]))
            for name in states
            if name not in blocked or ages[name] < CONFIRM_S
        }
        text = "; ".join(f"{name} {states[name]}: {reason}".removesuffix(": ") for name, reason in reasons.items())
        is_lasting = is_last or all(ages.get(name, 0) >= RETRY_S for name in reasons)
        if reasons and is_lasting and all(reasons.values()) and not any(map(_blames_node, reasons.values())):
            raise PodsStuck(text)
        return not reasons, text

    def _find_failing(self, pods: dict[str, JSON]) -> dict[str, str]:
        """Return why pods cannot start. A load that ran and is about to restart does not count."""
        stuck = self._starts.find_stuck(pods)
        if self._ctx.experiment.node.real_images:
            return stuck
        return {
            name: reason
            for name, reason in stuck.items()
            if read_status(pods[name]).phase == "Pending" or any(error in reason for error in START_ERRORS)
        }

    def _is_node_starting(self) -> bool:
        return any(taint["key"] == NOT_READY for taint in self._ctx.kubectl.get("node", NODE)["spec"].get("taints", ()))


def _blames_node(reason: str) -> bool:
    """A probe may time out or print anything without the node being at fault."""
    return not PROBE_FAILURE.search(reason) and any(fault in reason for fault in NODE_FAULTS)


def get_transient_state(pod: JSON) -> str:
    """Return the state of a pod, or an empty string if it has terminated or runs as its spec says."""
    metadata, status = pod["metadata"], read_status(pod)
    # The QoS class is immutable, so after a kubelet upgrade a mirror pod's status may be rejected forever.
    if "kubernetes.io/config.mirror" in metadata.get("annotations", {}) or status.is_finished:
        return ""
    if "deletionTimestamp" in metadata:
        return "is terminating"
    if status.find("PodScheduled").reason == "Unschedulable":
        return "is preempting other pods" if status.nominated_node_name else UNSCHEDULABLE
    # A status or condition of an older generation describes the previous resize.
    pending = status.find("PodResizePending")
    observed = (pending if pending.type else status).observed_generation
    if status.find("PodResizeInProgress").type or (observed is not None and observed < metadata.get("generation", 0)):
        return RESIZING
    if pending.type:
        return RESIZE_PENDING
    return _compare_with_spec(pod, status) if status.is_running else status.summarize()


def _compare_with_spec(pod: JSON, status: Status) -> str:
    spec, statuses = pod["spec"], status.containers
    sidecars = [entry for entry in spec.get("initContainers", ()) if entry.get("restartPolicy") == "Always"]
    if not all(statuses.get(entry["name"], NOT_CREATED).is_running for entry in sidecars):
        return "has a sidecar that is not running"
    if pod["metadata"].get("generation") == 1:
        return ""
    applied = all(_has_resources(entry, statuses[entry["name"]]) for entry in (*sidecars, *spec["containers"]))
    return "" if applied and _has_pod_limits(spec, status) else RESIZING


def _has_resources(container: JSON, status: ContainerStatus) -> bool:
    """Compare what can be resized. The status may also list limits that are inherited from the pod."""
    for kind in ("requests", "limits"):
        desired, actual = container.get("resources", {}).get(kind, {}), status.resources.get(kind, {})
        for name in desired.keys() & ROUNDING.keys():
            if name not in actual or parse_quantity(actual[name]) != parse_quantity(desired[name]):
                return False
    return True


def _has_pod_limits(spec: JSON, status: Status) -> bool:
    """Compare pod-level limits. The status has those of the cgroup, which are rounded and include the overhead."""
    desired, actual = spec.get("resources", {}).get("limits", {}), status.resources.get("limits", {})
    overhead = spec.get("overhead", {})
    return all(
        abs(parse_quantity(actual[name]) - parse_quantity(desired[name]) - parse_quantity(overhead.get(name, 0))) < unit
        for name, unit in ROUNDING.items()
        if name in desired and name in actual
    )


def _explain_delay(status: Status) -> str:
    """Return the kubelet's reasons for an unfinished resize and for waiting containers."""
    waiting = [container.state.waiting for container in status.containers.values()]
    states: list[Condition | StateDetails | None] = [status.find("PodResizeInProgress"), *waiting]
    return "; ".join(f"{state.reason}: {state.message}" for state in states if state and state.message)
