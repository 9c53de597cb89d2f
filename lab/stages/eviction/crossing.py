"""Choose how far to lower MemAvailable to trigger evictions, and detect afterwards if that was not far enough.

The lab fills the node's memory until the kernel's MemAvailable falls to a target. The kubelet, however, evicts pods
according to its own figure, ``memory.available``. The two are computed differently, and either can be the higher one.
"""

import math
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import MIB
from lab.parsers.lines import Record, filter_by_kind
from lab.stages.eviction.threshold import LEAST_MIB, select_threshold

SAFE_MIB = LEAST_MIB // 2
"""The lowest MemAvailable (90 MiB) that the lab aims at when it fills the node's memory.

Below this level, the kernel drops the code pages of running programs. That does not help to trigger an eviction,
because the kubelet's own figure for available memory hardly falls. At 60 MiB, the kubelet of an emulated node stopped
answering.
"""
ROOMY_MIB = 200
"""The MemAvailable that the lab's suggested eviction threshold would leave on the node.

The lab makes that suggestion in an error message, if the user's threshold is dangerously low.
"""
BLOCK_MIB = 16
"""The precision with which node-scripts/hog.py keeps MemAvailable at its target."""
LEAST_GROWTH_MIB = 32
"""A safety margin by which the lab lowers MemAvailable further than seems necessary to trigger an eviction.

As the memory fills, the kubelet's ``memory.available`` does not fall quite as fast as MemAvailable. This is the minimum
margin, measured on Debian's kernel.
"""
LAST_SAMPLES = 30
"""The lab uses this many final samples of a node's available memory to judge whether the pressure was strong enough.

At one sample per second, they cover three passes of the kubelet's eviction loop.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Available:
    """The kubelet's ``memory.available`` and the kernel's MemAvailable at one moment."""

    kubelet_mib: int
    kernel_mib: int
    active_cache_mib: int = 0
    """The size of the active page cache, which the kubelet counts as used memory and the kernel as available.

    If the kernel reclaims this cache, ``memory.available`` rises, but MemAvailable does not.
    """

    @property
    def excess_mib(self) -> int:
        """By how many MiB the kubelet's ``memory.available`` exceeds the kernel's MemAvailable. It can be negative."""
        return self.kubelet_mib - self.kernel_mib

    @property
    def _margin_mib(self) -> int:
        growth_mib = max(self.active_cache_mib, LEAST_GROWTH_MIB)
        return self.excess_mib + growth_mib + 2 * BLOCK_MIB

    def choose_target_mib(self, threshold_mib: int, highest_mib: int) -> int | None:
        """Return how low the lab must push the kernel's MemAvailable for the kubelet to start evicting pods.

        The kubelet compares ``threshold_mib`` with a figure of its own, ``memory.available``, so the target allows for
        the gap between the two. The target is at most ``highest_mib``. Return None if it would be dangerously low.
        """
        if SAFE_MIB + BLOCK_MIB + self.excess_mib > threshold_mib:
            return None
        target_mib = max(SAFE_MIB, threshold_mib - self._margin_mib)
        return min(highest_mib, target_mib)

    def suggest_mib(self) -> int:
        """Return an eviction threshold, in a multiple of 50 MiB, that the lab can safely cross on this node."""
        return math.ceil((ROOMY_MIB + max(0, self._margin_mib)) / 50) * 50

    def describe(self) -> str:
        """Return a clause for an error message that compares the kubelet's available memory with MemAvailable."""
        return (
            f"the kubelet counts {self.kubelet_mib} MiB as available when MemAvailable is {self.kernel_mib} MiB, "
            "because it includes the kernel's memory and reserves"
        )


def find_miss(hog: Sequence[Record], config: Mapping[str, Any]) -> Available | None:
    """Detect a miss: the lab filled the node's memory, but the kubelet saw no memory pressure.

    In a miss, MemAvailable is below the eviction threshold but the kubelet's ``memory.available`` is not. Return both
    figures, or None if there was no miss. ``hog`` is the output of node-scripts/hog.py, and ``config`` is the kubelet
    configuration. Each figure is the median of the last samples.
    """
    if hog[-1]["ok"]:
        return None
    samples = [sample for sample in filter_by_kind(hog, "sample")[-LAST_SAMPLES:] if _has_figures(sample)]
    if not samples:
        return None
    last = samples[-1]["summary"]
    threshold = select_threshold(config, (last["available"] + last["working_set"]) // MIB)
    available = Available(
        kubelet_mib=statistics.median_low(sample["summary"]["available"] for sample in samples) // MIB,
        kernel_mib=statistics.median_low(sample["mem_available_kib"] for sample in samples) // 1024,
    )
    return available if available.kernel_mib < threshold.mib <= available.kubelet_mib else None


def _has_figures(sample: Record) -> bool:
    summary = sample.get("summary", {})
    return None not in (sample["mem_available_kib"], summary.get("available"), summary.get("working_set"))
