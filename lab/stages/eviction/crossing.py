"""Choose a MemAvailable at which the kubelet sees a shortage, and recognize a hog that caused none.

The hog steers by MemAvailable. Unlike that estimate, the kubelet's ``memory.available`` includes the kernel's own
memory and its reserves, and excludes the active page cache. Either figure can therefore be the higher one.
"""

from __future__ import annotations

import math
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import MIB
from lab.observe.lines import Record, filter_by_kind
from lab.stages.eviction.threshold import LEAST_MIB, select_threshold

SAFE_MIB = LEAST_MIB // 2
"""The least MemAvailable that the hog holds. Below it, the kernel reclaims the programs' code: the kubelet's figure
hardly falls, and at 60 MiB an emulated kubelet stopped answering."""
ROOMY_MIB = 200
"""The MemAvailable that a suggested threshold leaves."""
BLOCK_MIB = 16
"""node-scripts/hog.py holds its target to within this."""
LEAST_GROWTH_MIB = 32
"""Under pressure, the kubelet's excess grew by this much on Debian's kernel, which reported no active page cache."""
LAST_SAMPLES = 30
"""The hog takes one per second, so these cover three rounds of the eviction manager."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Available:
    """The kubelet's ``memory.available`` and the kernel's MemAvailable at one moment."""

    kubelet_mib: int
    kernel_mib: int
    active_cache_mib: int = 0
    """Under pressure, the kernel can reclaim this, which raises only the kubelet's figure."""

    @property
    def excess_mib(self) -> int:
        """How much more the kubelet sees than the kernel."""
        return self.kubelet_mib - self.kernel_mib

    @property
    def _margin_mib(self) -> int:
        growth_mib = max(self.active_cache_mib, LEAST_GROWTH_MIB)
        return self.excess_mib + growth_mib + 2 * BLOCK_MIB

    def choose_target_mib(self, threshold_mib: int, highest_mib: int) -> int | None:
        """Return the MemAvailable that takes the kubelet below a threshold, or None if no safe one does."""
        if SAFE_MIB + BLOCK_MIB + self.excess_mib > threshold_mib:
            return None
        target_mib = max(SAFE_MIB, threshold_mib - self._margin_mib)
        return min(highest_mib, target_mib)

    def suggest_mib(self) -> int:
        """Return a round figure of the kubelet that the hog can safely get below."""
        return math.ceil((ROOMY_MIB + max(0, self._margin_mib)) / 50) * 50

    def describe(self) -> str:
        """Return both figures in words."""
        return (
            f"the kubelet counts {self.kubelet_mib} MiB as available when MemAvailable is {self.kernel_mib} MiB, "
            "because it includes the kernel's memory and reserves"
        )


def find_miss(hog: Sequence[Record], config: Mapping[str, Any]) -> Available | None:
    """Return the last figures of a hog that ran out of time with only MemAvailable below the threshold."""
    held = None if hog[-1]["ok"] else read_held(hog, config)
    if held is None:
        return None
    available, threshold_mib = held
    return available if available.kernel_mib < threshold_mib <= available.kubelet_mib else None


def read_held(hog: Sequence[Record], config: Mapping[str, Any]) -> tuple[Available, int] | None:
    """Return the figures that a hog held at its end and the threshold in MiB, or None if no sample has them."""
    samples = [sample for sample in filter_by_kind(hog, "sample")[-LAST_SAMPLES:] if _has_figures(sample)]
    if not samples:
        return None
    last = samples[-1]["summary"]
    threshold = select_threshold(config, (last["available"] + last["working_set"]) // MIB)
    available = Available(
        kubelet_mib=statistics.median_low(sample["summary"]["available"] for sample in samples) // MIB,
        kernel_mib=statistics.median_low(sample["mem_available_kib"] for sample in samples) // 1024,
    )
    return available, threshold.mib


def _has_figures(sample: Record) -> bool:
    summary = sample.get("summary", {})
    return None not in (sample["mem_available_kib"], summary.get("available"), summary.get("working_set"))
