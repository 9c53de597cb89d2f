"""The actions that restart the kubelet, containerd or the API server while pods run."""

import re
from dataclasses import replace

from lab.core.model import CommandError, ComponentRefusal
from lab.experiment.schema import NODE, Step
from lab.kubernetes.client.status import read_status
from lab.kubernetes.health.node_check import start_units
from lab.kubernetes.kubelet.readback import query_kubelet
from lab.nodes.host import Command, Deadline
from lab.stages.common.collecting.context import StageContext, poll
from lab.workload_stages.steps.answers import ActionResult

REJECTIONS = re.compile(r"^kubelet_admission_rejections_total\{.*\} (\d+)$", re.MULTILINE)
UNAVAILABLE_TAINTS = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
NODE_LOST_S = 180.0
"""The node controller notices a stopped kubelet after its ``--node-monitor-grace-period`` of 50 s."""


def list_restarts(step: Step) -> dict[str, str]:
    """Return the components that a step restarts, with their new version or feature gate; empty to keep them."""
    if step.kubelet is not None:
        return {"kubelet": ""}
    if step.restart:
        return {step.restart: ""}
    changes = step.upgrade or {}
    return {str(component): change for component, change in changes.items()}


def restart_components(ctx: StageContext, step: Step) -> tuple[ActionResult, StageContext]:
    """Restart the components of a step. A kubelet that refuses to start stays stopped until a later step."""
    for component, change in list_restarts(step).items():
        if component == "containerd":
            command = Command(argv=("systemctl", "restart", "containerd"), timeout_s=max(step.deadline_s, 60))
            start_units(ctx.host, command, ("containerd",))
        elif component == "apiserver":
            ctx = replace(ctx, cluster=ctx.cluster.swap(component, change, {}))
        else:
            try:
                ctx = _restart_kubelet(ctx, change, step)
            except ComponentRefusal as refusal:
                if refusal.component != "kubelet":
                    raise
                _wait_until_node_is_lost(ctx)
                return ActionResult(exit=1, text=refusal.error), ctx
    return ActionResult(), ctx


def _restart_kubelet(ctx: StageContext, change: str, step: Step) -> StageContext:
    was_stopped = ctx.cluster.is_kubelet_stopped
    failed = _list_failed(ctx)
    try:
        cluster = ctx.cluster.swap("kubelet", change, step.kubelet or {})
        ctx = replace(ctx, cluster=cluster)
        _wait_for_admission(ctx, failed, Deadline.after(step.deadline_s))
    except CommandError:
        # The kubelet tells systemd that it is ready before it starts its container manager, which may still refuse.
        ctx.cluster.check_processes(force=True)
        raise
    if was_stopped:
        _wait_until_node_is_available(ctx)
    return ctx


def _wait_for_admission(ctx: StageContext, failed_before: set[str], deadline: Deadline) -> None:
    """A new kubelet admits every pod again, and those that it rejects stay Running for a while."""

    def probe() -> tuple[bool, str]:
        metrics = query_kubelet(ctx.host, ctx.cluster.credentials_folder, "metrics")
        # Housekeeping sets this gauge, and first runs after admission.
        if "kubelet_desired_pods{" not in metrics:
            return False, "admission has not finished"
        rejected = sum(int(count) for count in REJECTIONS.findall(metrics))
        reported = len(_list_failed(ctx) - failed_before)
        return reported >= rejected, f"{rejected} rejected, {reported} reported as failed"

    poll(ctx, "the kubelet to admit its pods", probe, deadline, interval_s=1.0)


def _list_failed(ctx: StageContext) -> set[str]:
    pods = ctx.kubectl.get("pods", "-A")["items"]
    return {pod["metadata"]["uid"] for pod in pods if read_status(pod).phase == "Failed"}


def _wait_until_node_is_lost(ctx: StageContext) -> None:
    """Until then, a snapshot would show the node as the previous kubelet last reported it."""
    ctx.cluster.stopped_units.add(ctx.cluster.kubelet_unit)
    ctx.progress("the kubelet refuses to start; waiting until the control plane notices")

    def probe() -> tuple[bool, str]:
        node = ctx.kubectl.get("node", NODE)
        ready = read_status(node).find("Ready").status
        return ready == "Unknown", f"Ready is {ready}"

    deadline = Deadline.after(NODE_LOST_S)
    poll(ctx, "the node controller to notice the stopped kubelet", probe, deadline, interval_s=2.0)


def _wait_until_node_is_available(ctx: StageContext) -> None:
    def probe() -> tuple[bool, str]:
        node = ctx.kubectl.get("node", NODE)
        taints = [taint["key"] for taint in node["spec"].get("taints", ())]
        is_available = not any(taint in UNAVAILABLE_TAINTS for taint in taints)
        return is_available, f"it has the taints {', '.join(taints)}"

    poll(ctx, "the node controller to remove its taints", probe, Deadline.after(NODE_LOST_S))
