"""Run the memory hog of one repetition, and save what the kubelet and the kernel did meanwhile."""

from __future__ import annotations

from collections.abc import Mapping

from lab.experiment import NAMESPACE
from lab.kubernetes.contract import KUBELET_URL
from lab.stages.common.context import RunningPod, StageContext
from lab.stages.eviction.threshold import Threshold

SPARED_HOLD_S = 30
"""How long the pressure lasts once only critical pods are left: three rounds in which the kubelet can spare them."""


def press(
    ctx: StageContext, started: Mapping[str, RunningPod], critical: set[str], threshold: Threshold, number: int
) -> None:
    """Keep the node below the threshold until only critical pods are left."""
    cursor = ctx.get_journal_cursor()
    args = [f"url={KUBELET_URL}", f"folder={ctx.cluster.credentials_folder}"]
    evictable = {name: pod.uid for name, pod in started.items() if f"{NAMESPACE}/{name}" not in critical}
    target_mib = min(ctx.params["target_mib"], threshold.target_mib)
    floor_mib = min(ctx.params["floor_mib"], target_mib // 2)
    # The memory of an evicted pod can end the pressure for a moment, which restarts the grace period.
    deadline_s = ctx.params["deadline_s"] + len(evictable) * (threshold.grace_s + threshold.pod_grace_s)
    hold_s = ctx.params["hold_s"]
    if len(evictable) < len(started):
        hold_s = SPARED_HOLD_S + threshold.grace_s
        deadline_s += hold_s
    args += [f"target_mib={target_mib}", f"floor_mib={floor_mib}", f"deadline_s={deadline_s}", f"hold_s={hold_s}"]
    args += [f"{name}={uid}" for name, uid in evictable.items()]
    limit_s = deadline_s + hold_s + 90.0
    _, problem = ctx.measure("hog.py", f"{number}-hog.jsonl", *args, timeout_s=limit_s)
    if problem:
        ctx.progress(f"repetition {number}: {problem}")
    ctx.save(f"{number}-kubelet.log", ctx.read_journal(cursor, unit=ctx.cluster.kubelet_unit))
    ctx.save(f"{number}-kernel.log", ctx.read_journal(cursor, unit=None))
    ctx.save(f"{number}-pods-after.json", ctx.kubectl.get_text("pods", "-A"))
    ctx.save(f"{number}-node-after.json", ctx.get_node_json())
    warnings = ctx.kubectl.get_text("events", "-A", "--field-selector", "type=Warning")
    ctx.save(f"{number}-events.json", warnings)
