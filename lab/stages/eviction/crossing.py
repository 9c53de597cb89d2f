"""Choose a MemAvailable at which the kubelet sees memory pressure, and detect when it saw none.

The hog, the process that fills the node's memory, steers by the kernel's MemAvailable. Unlike that estimate, the
kubelet's ``memory.available`` includes the kernel's own memory and its reserves, and excludes the active page cache.
Either figure can therefore be the higher one.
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
"""The lowest MemAvailable to which the lab fills the node's memory.

Below it, the kernel reclaims the programs' code: the kubelet's ``memory.available`` hardly falls, and at 60 MiB an
emulated kubelet stopped answering.
"""
ROOMY_MIB = 200
"""The MemAvailable that remains under pressure if the user adopts the eviction threshold that an error suggests."""
BLOCK_MIB = 16
"""The precision with which node-scripts/hog.py keeps MemAvailable at its target."""
LEAST_GROWTH_MIB = 32
"""The least by which the kubelet's ``memory.available`` is assumed to gain on MemAvailable under pressure.

It gained this much on Debian's kernel, which reported no active page cache.
"""
LAST_SAMPLES = 30
"""How many of the last memory samples are evaluated. At one per second, they cover three eviction rounds."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Available:
    """The kubelet's ``memory.available`` and the kernel's MemAvailable at one moment."""

    kubelet_mib: int
    kernel_mib: int
    active_cache_mib: int = 0
    """The active page cache. If the kernel reclaims it under pressure, only ``kubelet_mib`` rises."""

    @property
    def excess_mib(self) -> int:
        """By how many MiB the kubelet's ``memory.available`` exceeds the kernel's MemAvailable. It can be negative."""
        return self.kubelet_mib - self.kernel_mib

    @property
    def _margin_mib(self) -> int:
        growth_mib = max(self.active_cache_mib, LEAST_GROWTH_MIB)
        return self.excess_mib + growth_mib + 2 * BLOCK_MIB

    def choose_target_mib(self, threshold_mib: int, highest_mib: int) -> int | None:
        """Return a MemAvailable, at most ``highest_mib``, at which ``memory.available`` is below the threshold.

        Return None if MemAvailable would have to be dangerously low for that.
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
    """Return the last memory figures if the memory hog failed because the kubelet saw no pressure, or else None.

    MemAvailable was then below the eviction threshold, but the kubelet's ``memory.available`` was not. ``hog`` is the
    output of node-scripts/hog.py, and ``config`` the kubelet configuration.
    """
    held = None if hog[-1]["ok"] else read_held(hog, config)
    if held is None:
        return None
    available, threshold_mib = held
    return available if available.kernel_mib < threshold_mib <= available.kubelet_mib else None


def read_held(hog: Sequence[Record], config: Mapping[str, Any]) -> tuple[Available, int] | None:
    """Return the median available memory in the last samples of hog.py, and the eviction threshold in MiB.

    Return None if none of those samples has the figures of both the kubelet and the kernel.
    """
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
