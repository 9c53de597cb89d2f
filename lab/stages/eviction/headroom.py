"""Check that the pods fit above the eviction threshold, so that the hog causes the first eviction.

The kubelet's ``availableBytes`` decides. Unlike MemAvailable, it counts active page cache as used.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass

from lab.core.formatting import MIB
from lab.core.model import JSON, CommandError, NodeError, ParseError, WaitTimeout
from lab.kubernetes.kubectl import parse_object
from lab.kubernetes.readback import query_kubelet
from lab.kubernetes.status import read_status
from lab.nodes.contract import Node
from lab.nodes.digitalocean.sizes import suggest_size
from lab.nodes.host import Deadline
from lab.rules.quantities import parse_memory_bytes
from lab.stages.common.context import StageContext, poll

SUMMARY = "stats/summary?only_cpu_and_memory=true"
SAMPLE_S = 45.0
"""The time limit for a new sample of the node's memory. The kubelet takes one every 10 to 20 seconds."""
SPARE_MIB = 256
"""The margin of a suggested size, for the runtime's processes and new page cache."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Headroom:
    """The kubelet's sample of the node's memory before the pods start, and what they will need of it."""

    sampled_at: str
    available_mib: int
    pods_mib: int
    threshold_mib: int

    @property
    def left_mib(self) -> int:
        """The memory above the threshold once the pods run; negative if they do not fit."""
        return self.available_mib - self.pods_mib - self.threshold_mib

    def describe(self) -> str:
        """Return the three figures in words."""
        return (
            f"the kubelet reported {self.available_mib} MiB available without the pods, they use {self.pods_mib} MiB, "
            f"and it evicts below {self.threshold_mib} MiB"
        )


def check(ctx: StageContext, pods_mib: int) -> Headroom | None:
    """Raise NodeError if the pods alone would cause evictions. Return None if the kubelet gives no current figure.

    The first sample can be older than the last reset of the node, so only a later one can prove a shortage.
    """
    samples: list[Headroom] = []

    def probe() -> tuple[tuple[Headroom, str] | None, str]:
        try:
            summary = query_kubelet(ctx.host, ctx.cluster.credentials_folder, SUMMARY)
            sample = _parse_headroom(summary, ctx.cluster.texts["configz.json"], pods_mib)
        except (CommandError, ParseError) as error:
            return None, str(error)
        samples.append(sample)
        if sample.left_mib > 0 or sample.sampled_at != samples[0].sampled_at:
            return (sample, summary), ""
        return None, f"no sample since {sample.sampled_at}"

    try:
        deadline = Deadline.after(SAMPLE_S)
        headroom, summary = poll(ctx, "the node's available memory", probe, deadline, trust_s=SAMPLE_S)
    except WaitTimeout as error:
        ctx.progress(f"cannot check that the pods fit: {error}")
        return None
    ctx.save("stats-summary.json", summary)
    if headroom.left_mib <= 0:
        advice = _suggest_node(ctx.cluster.node, headroom)
        raise NodeError(f"the node has too little memory for this stage: {headroom.describe()}. {advice}.")
    return headroom


def check_not_evicted(pods: Mapping[str, JSON], node: Node, headroom: Headroom | None) -> None:
    """Raise NodeError if the kubelet has evicted one of these pods. Call this only before the hog starts."""
    messages = {}
    for name, pod in pods.items():
        status = read_status(pod)
        if status.reason == "Evicted":
            messages[name] = status.message.strip()
    if not messages:
        return
    event = f"the kubelet evicted {', '.join(messages)} before the hog started"
    for message in messages.values():
        # The second text is that of a pod that the kubelet refuses to admit.
        if "low on resource: memory" in message or "MemoryPressure" in message:
            sentences = [f"the node has too little memory for this stage: {event}."]
            if headroom is not None:
                sentences.append(f"At the start, {headroom.describe()}.")
            sentences.append(f"{_suggest_node(node, headroom)}.")
            sentences.append(f"The kubelet's message: {message}")
            raise NodeError(" ".join(sentences))
    first_message = next(iter(messages.values()))
    raise NodeError(f"{event}: {first_message}")


def _parse_headroom(summary: str, configz: str, pods_mib: int) -> Headroom:
    memory = parse_object(summary).get("node", {}).get("memory", {})
    if not memory.keys() >= {"time", "availableBytes", "workingSetBytes"}:
        raise ParseError("the kubelet's summary lacks the node's memory", summary)
    capacity_bytes = memory["availableBytes"] + memory["workingSetBytes"]
    return Headroom(
        sampled_at=memory["time"],
        available_mib=memory["availableBytes"] // MIB,
        pods_mib=pods_mib,
        threshold_mib=_parse_threshold_bytes(configz, capacity_bytes) // MIB,
    )


def _parse_threshold_bytes(configz: str, capacity_bytes: int) -> int:
    """Return the hard threshold that is in effect, which an experiment can override or disable."""
    thresholds = parse_object(configz)["kubeletconfig"].get("evictionHard", {})
    threshold = thresholds.get("memory.available", "0%")
    # The kubelet treats 100% as disabled, like 0%.
    if threshold == "100%":
        return 0
    if threshold.endswith("%"):
        percent = float(threshold.removesuffix("%"))
        return int(capacity_bytes * percent / 100)
    return parse_memory_bytes(threshold)


def _suggest_node(node: Node, headroom: Headroom | None) -> str:
    """Say how to get a node with enough memory from this node's provider."""
    needed_mib = int(node.facts["memory_mib"]) + SPARE_MIB
    if headroom is not None and headroom.left_mib < 0:
        needed_mib -= headroom.left_mib
    needed_gib = math.ceil(needed_mib / 1024)
    if node.provider == "digitalocean":
        return f"Use {suggest_size(needed_gib * 1024)}"
    if node.provider == "local":
        return f"Set `[node] memory_mib = {needed_gib * 1024}` in cases.toml"
    return f"Stop other programs on the host, or use one with {needed_gib} GiB of memory"
