"""Run the hog, a process that fills the node's memory, and save what the kubelet and the kernel did meanwhile."""

import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from typing import NoReturn

from lab.core.model import NodeError, ParseError, WaitTimeout
from lab.experiment.substitution.decisions import Decision
from lab.kubernetes.client.kubectl import parse_object
from lab.kubernetes.contract import KUBELET_URL
from lab.kubernetes.kubelet import pressure
from lab.parsers.lines import parse_records
from lab.stages.common.collecting.context import RunningPod, StageContext
from lab.stages.eviction.crossing import Available, find_miss
from lab.stages.eviction.headroom import wait_for_sample
from lab.stages.eviction.threshold import SHORTAGE_MIB, SIGNAL, Threshold

DECISION = Decision(
    values=frozenset({"stage.len(orders)", "stage.len(spared)"}),
    action="takes back the memory that each eviction frees",
    remedy='to see which pods survive a shortage, use a `press` step with once = true and until = "60 s"',
)
SPARED_HOLD_S = 30
"""How long the memory pressure continues once only critical pods are left.

That gives the eviction manager three rounds in which to log that it refuses to evict those pods.
"""


def press(
    ctx: StageContext, started: Mapping[str, RunningPod], critical: set[str], threshold: Threshold, number: int
) -> None:
    """Keep the node under memory pressure until only critical pods are left. Then save logs, Pods, Node and Events.

    ``number`` is the repetition's number. Raise NodeError if the eviction threshold cannot be crossed safely.
    """
    target_mib = _choose_target_mib(ctx, threshold, number)
    cursor = ctx.get_journal_cursor()
    args = [f"url={KUBELET_URL}", f"folder={ctx.cluster.credentials_folder}"]
    evictable = {name: pod.uid for name, pod in started.items() if ctx.experiment.qualify(name) not in critical}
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
    output, problem = ctx.measure("hog.py", f"{number}-hog.jsonl", *args, timeout_s=limit_s)
    if problem:
        ctx.progress(f"repetition {number}: {problem}")
    ctx.save(f"{number}-kubelet.log", ctx.read_journal(cursor, unit=ctx.cluster.kubelet_unit))
    ctx.save(f"{number}-kernel.log", ctx.read_journal(cursor, unit=None))
    ctx.save(f"{number}-pods-after.json", ctx.kubectl.get_text("pods", "-A"))
    ctx.save(f"{number}-node-after.json", ctx.get_node_json())
    warnings = ctx.kubectl.get_text("events", "-A", "--field-selector", "type=Warning")
    ctx.save(f"{number}-events.json", warnings)
    # The parser reports output that is cut.
    with suppress(ParseError):
        config = parse_object(ctx.cluster.texts["configz.json"])["kubeletconfig"]
        if missed := find_miss(parse_records(output, "hog", 3), config):
            give_up(ctx, _explain_unsafe(threshold, missed))


def give_up(ctx: StageContext, reason: str) -> NoReturn:
    """Raise NodeError because the memory pressure cannot be created as asked, and record that a retry will not help."""
    ctx.unstartable.add("hog")
    raise NodeError(reason)


def _choose_target_mib(ctx: StageContext, threshold: Threshold, number: int) -> int:
    """Return the MemAvailable in MiB at which to hold the node, so that the kubelet sees memory pressure.

    The target is normally 1000 MiB, or less for a low eviction threshold. It must be lower still if the kubelet reports
    much more available memory than the kernel does. The kubelet's figure can be outdated, so a second sample has to
    confirm such a gap.
    """
    highest_mib = min(int(ctx.params["target_mib"]), threshold.target_mib)

    def read(sample: pressure.NodeMemorySample) -> Available:
        kernel_mib, cache_mib = pressure.read_meminfo_mib(ctx.host, "MemAvailable", "Active(file)")
        return Available(kubelet_mib=sample.available_mib, kernel_mib=kernel_mib, active_cache_mib=cache_mib)

    def keeps_target(figures: Available) -> bool:
        return figures.choose_target_mib(threshold.mib, highest_mib) == highest_mib

    try:
        available, _ = wait_for_sample(ctx, read, keeps_target)
    except WaitTimeout as error:
        ctx.progress(f"cannot check that the hog will cross the threshold: {error}")
        return highest_mib
    ctx.save(f"{number}-available.json", json.dumps(asdict(available)) + "\n")
    target_mib = available.choose_target_mib(threshold.mib, highest_mib)
    if target_mib is None:
        give_up(ctx, _explain_unsafe(threshold, available))
    return target_mib


def _explain_unsafe(threshold: Threshold, available: Available) -> str:
    suggested_mib = max(available.suggest_mib(), threshold.mib + SHORTAGE_MIB // 2)
    return (
        f"the hog cannot safely cross the threshold of {threshold.mib} MiB on this node: {available.describe()}. "
        f'Set "{SIGNAL}" = "{suggested_mib}Mi" or more in {threshold.setting}, under [kubelet] in cases.toml.'
    )
