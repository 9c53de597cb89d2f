"""Check that the pods fit on the node, so that none is evicted before the eviction stage creates memory pressure.

The check uses the kubelet's ``availableBytes``, which counts active page cache as used, unlike MemAvailable.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from lab.core.model import CommandError, NodeError, ParseError, WaitTimeout
from lab.kubernetes.client.kubectl import parse_object
from lab.kubernetes.kubelet import pressure
from lab.kubernetes.kubelet.readback import query_kubelet
from lab.nodes.contract import Node
from lab.nodes.host import Deadline
from lab.parsers.pods import ListedPod
from lab.stages.common.collecting.context import StageContext, poll
from lab.stages.eviction.threshold import select_threshold

SAMPLE_S = 45.0
"""How long to wait for the kubelet to sample the node's memory again. It does so every 10 to 20 seconds."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Headroom:
    """The memory that is available before the pods start, the memory that they will use, and the eviction threshold."""

    available_mib: int
    pods_mib: int
    capacity_mib: int
    threshold_mib: int

    @property
    def left_mib(self) -> int:
        """The available memory above the eviction threshold once the pods run; negative if they do not fit."""
        return self.available_mib - self.pods_mib - self.threshold_mib

    def describe(self) -> str:
        """Return a clause for an error message with the available memory, the pods' usage and the threshold."""
        return (
            f"the kubelet reported {self.available_mib} MiB available without the pods, they use {self.pods_mib} MiB, "
            f"and it evicts below {self.threshold_mib} MiB"
        )


def wait_for_sample[T](
    ctx: StageContext, read: Callable[[pressure.NodeMemorySample], T], is_enough: Callable[[T], bool]
) -> tuple[T, str]:
    """Read the node's memory figures from the kubelet's stats summary. Return them, and the text of the summary.

    ``read`` extracts the figures. The kubelet's first sample can be outdated, so a shortage must be confirmed: if
    ``is_enough`` returns False, the kubelet's next sample is returned instead. Raise WaitTimeout if none arrives.
    """
    times: set[str] = set()

    def probe() -> tuple[tuple[T, str] | None, str]:
        try:
            summary = query_kubelet(ctx.host, ctx.cluster.credentials_folder, pressure.SUMMARY)
            sample = pressure.parse_sample(summary, ctx.cluster.texts["configz.json"], ("evictionHard",))
            figures = read(sample)
        except (CommandError, ParseError) as error:
            return None, str(error)
        times.add(sample.sampled_at)
        if len(times) > 1 or is_enough(figures):
            return (figures, summary), ""
        return None, f"no sample since {sample.sampled_at}"

    return poll(ctx, "the node's available memory", probe, Deadline.after(SAMPLE_S), trust_s=SAMPLE_S)


def check(ctx: StageContext, pods_mib: int) -> Headroom | None:
    """Raise NodeError if starting pods that use ``pods_mib`` in total would take the node to its eviction threshold.

    The kubelet's first memory sample can be outdated, so a second sample must confirm a shortage. Return the memory
    figures, or None if the kubelet gives no usable sample in time.
    """

    def read(sample: pressure.NodeMemorySample) -> Headroom:
        config = parse_object(ctx.cluster.texts["configz.json"])["kubeletconfig"]
        capacity_mib = sample.available_mib + sample.used_mib
        return Headroom(
            available_mib=sample.available_mib,
            pods_mib=pods_mib,
            capacity_mib=capacity_mib,
            threshold_mib=select_threshold(config, capacity_mib).mib,
        )

    try:
        headroom, summary = wait_for_sample(ctx, read, lambda figures: figures.left_mib > 0)
    except WaitTimeout as error:
        ctx.progress(f"cannot check that the pods fit: {error}")
        return None
    ctx.save("stats-summary.json", summary)
    if headroom.left_mib <= 0:
        advice = _suggest_node(ctx.cluster.node, headroom)
        raise NodeError(f"the node has too little memory for this stage: {headroom.describe()}. {advice}.")
    return headroom


def check_not_evicted(pods: Mapping[str, ListedPod], node: Node, headroom: Headroom | None) -> None:
    """Raise NodeError if the kubelet has evicted one of these pods. Call this before causing memory pressure."""
    evicted = {name: pod.status for name, pod in pods.items() if pod.status.reason == "Evicted"}
    if not evicted:
        return
    event = f"the kubelet evicted {', '.join(evicted)} before the hog started"
    for status in evicted.values():
        if pressure.has_displaced(status):
            sentences = [f"the node has too little memory for this stage: {event}."]
            if headroom is not None:
                sentences.append(f"At the start, {headroom.describe()}.")
            sentences.append(f"{_suggest_node(node, headroom)}.")
            sentences.append(f"The kubelet's message: {status.message.strip()}")
            raise NodeError(" ".join(sentences))
    first = next(iter(evicted.values()))
    raise NodeError(f"{event}: {first.message.strip()}")


def _suggest_node(node: Node, headroom: Headroom | None) -> str:
    lacking_mib = max(0, -headroom.left_mib) if headroom else 0
    return pressure.suggest_node(node, lacking_mib)
