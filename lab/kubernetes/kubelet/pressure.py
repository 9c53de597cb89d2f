"""Memory pressure that no measurement asked for: prevent it, relieve it, or explain it with the kubelet's figures.

For example, a package update on a 4 GB droplet fills the page cache, whose active part the kubelet counts as used.

* :func:`prevent` drops the cache of a remote node whenever it grows while free memory is within SPARE_MIB of 2Gi, the
  highest eviction threshold that the lab chooses. It covers the start of k3s, the stages class, kernel and cpu, and
  eviction until the hog starts.
* :class:`Relief` drops the cache while the lab waits for a node that is under pressure, and gives up after SHORTAGE_S.
* If pressure keeps a pod from starting, the stage waits for the node and creates the pod once more. If that fails too,
  or the pod is evicted before it is measured, the stage ends with that cause.
"""

import math
import re
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass

from lab.core.formatting import MIB
from lab.core.model import CommandError, NodeError, ParseError
from lab.kubernetes.client.kubectl import parse_object
from lab.kubernetes.client.status import Status
from lab.kubernetes.contract import ARTICLE_THRESHOLD, PROJECT_FOLDER
from lab.kubernetes.kubelet.readback import query_kubelet
from lab.nodes import find_provider, page_cache
from lab.nodes.contract import Node
from lab.nodes.host import Command, Deadline, Host
from lab.rules.quantities import parse_memory_bytes, parse_quantity

SUMMARY = "stats/summary?only_cpu_and_memory=true"
TAINT = "node.kubernetes.io/memory-pressure"
THRESHOLDS = ("evictionHard", "evictionSoft")
SPARE_MIB = 256
"""The margin above the eviction threshold, for the runtime's processes and new page cache."""
DROP_INTERVAL_S = 5.0
SHORTAGE_S = 45.0
"""How long memory may stay short. The kubelet takes a sample every 10 to 20 seconds."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeMemorySample:
    """The kubelet's sample of the node's memory, and its threshold. Active page cache counts as used."""

    sampled_at: str
    available_mib: int
    used_mib: int
    threshold_mib: int

    @property
    def lacking_mib(self) -> int:
        """The distance below the threshold; 0 if there is enough memory."""
        return max(0, self.threshold_mib - self.available_mib)

    def describe(self) -> str:
        return (
            f"the kubelet reports {self.available_mib} MiB available and {self.used_mib} MiB in use, "
            f"and it evicts below {self.threshold_mib} MiB"
        )


class Relief:
    """Drops the page cache during one wait for a node without memory pressure.

    The condition outlasts a shortage by ``evictionPressureTransitionPeriod``, so the kubelet's figures decide whether
    waiting can help. ``may_drop`` returns False while the cache belongs to a measurement.
    """

    def __init__(self, node: Node, credentials: str, may_drop: Callable[[], bool] = lambda: True) -> None:
        self._node = node
        self._credentials = credentials
        self._may_drop = may_drop
        self._next_drop = Deadline.after(0)
        self._give_up: Deadline | None = None

    def observe(self, status: Status) -> None:
        """Call this with the node's status in every poll. Raise NodeError if memory stays short for SHORTAGE_S."""
        if status.find("MemoryPressure").status != "True":
            self._give_up = None
            return
        if self._next_drop.remaining_s():
            return
        self._give_up = self._give_up or Deadline.after(SHORTAGE_S)
        remedy = self._drop()
        self._next_drop = Deadline.after(DROP_INTERVAL_S)
        sample = read_sample(self._node, self._credentials)
        if sample and not sample.lacking_mib:
            self._give_up = None
        elif not self._give_up.remaining_s():
            raise NodeError(explain(f"the node stays under memory pressure, {remedy}", self._node, sample))

    def _drop(self) -> str:
        if not self._may_drop():
            return "and the lab does not drop the page cache of running pods"
        if error := page_cache.drop(self._node.host):
            return f"and its page cache cannot be dropped ({error})"
        return "although the lab dropped its page cache"


def prevent(node: Node) -> AbstractContextManager[None]:
    """Keep the page cache of other programs, such as a package update, from causing memory pressure in the block.

    Relief alone comes too late for running pods: the kubelet evicts one as soon as it sees the shortage.
    """
    # A local node runs no other programs.
    if find_provider(node.provider).is_local:
        return nullcontext()
    floor_mib = parse_memory_bytes(ARTICLE_THRESHOLD) // MIB + SPARE_MIB
    return page_cache.keep_dropping(node.host, floor_mib, PROJECT_FOLDER)


def has_displaced(pod: Status) -> bool:
    """Return whether the kubelet has evicted a pod, or refused to admit it, because of memory pressure."""
    if pod.reason != "Evicted":
        return False
    return "low on resource: memory" in pod.message or "MemoryPressure" in pod.message


def explain(event: str, node: Node, sample: NodeMemorySample | None) -> str:
    """Return a message about an ``event``, with the kubelet's figures and a larger node to try."""
    if sample is None:
        return f"{event}; the kubelet gave no figures. {suggest_node(node, 0)}."
    return f"{event}: {sample.describe()}. {suggest_node(node, sample.lacking_mib)}."


def suggest_node(node: Node, lacking_mib: int) -> str:
    """Say how to get a node with enough memory from this node's provider."""
    needed_mib = int(node.facts["memory_mib"]) + lacking_mib + SPARE_MIB
    return find_provider(node.provider).suggest_memory(math.ceil(needed_mib / 1024))


def read_sample(node: Node, credentials: str) -> NodeMemorySample | None:
    """Return the kubelet's newest sample with the threshold that decides its condition, or None if it has none."""
    try:
        summary = query_kubelet(node.host, credentials, SUMMARY)
        configz = query_kubelet(node.host, credentials, "configz")
        return parse_sample(summary, configz, THRESHOLDS)
    except CommandError, ParseError:
        return None


def read_meminfo_mib(host: Host, *names: str) -> list[int]:
    text = host.run(Command(argv=("cat", "/proc/meminfo"), repeatable=True)).stdout
    sizes_kib = dict(re.findall(r"^(\S+): +(\d+) kB$", text, flags=re.MULTILINE))
    if absent := [name for name in names if name not in sizes_kib]:
        raise ParseError(f"/proc/meminfo lacks {', '.join(absent)}", text)
    return [int(sizes_kib[name]) // 1024 for name in names]


def parse_sample(summary: str, configz: str, settings: Sequence[str]) -> NodeMemorySample:
    """Parse the node's memory, with the highest threshold among these ``settings`` of the kubelet."""
    memory = parse_object(summary).get("node", {}).get("memory", {})
    if not memory.keys() >= {"time", "availableBytes", "workingSetBytes"}:
        raise ParseError("the kubelet's summary lacks the node's memory", summary)
    capacity_bytes = memory["availableBytes"] + memory["workingSetBytes"]
    return NodeMemorySample(
        sampled_at=memory["time"],
        available_mib=memory["availableBytes"] // MIB,
        used_mib=memory["workingSetBytes"] // MIB,
        threshold_mib=parse_threshold_mib(configz, settings, capacity_bytes),
    )


def parse_threshold_mib(configz: str, settings: Sequence[str], capacity_bytes: int) -> int:
    """Return the highest threshold among these ``settings`` of the kubelet."""
    config = parse_object(configz)["kubeletconfig"]
    thresholds = [config.get(name, {}).get("memory.available", "0%") for name in settings]
    return max(parse_threshold_bytes(threshold, capacity_bytes) for threshold in thresholds) // MIB


def parse_threshold_bytes(threshold: str, capacity_bytes: int) -> int:
    """Parse a quantity or a percentage, or raise ParseError. The kubelet treats 100% as disabled, like 0%."""
    if threshold == "100%":
        return 0
    if threshold.endswith("%"):
        percent = parse_quantity(threshold.removesuffix("%"))
        return capacity_bytes * percent // 100
    return parse_memory_bytes(threshold)
