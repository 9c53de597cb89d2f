"""Estimate how much CPU the pods would have received without steal time, on any kind of node.

A kernel either charges stolen time to the process that was running, or leaves it out. A pod that shows 0.51 cores with
15 % steal time would therefore get 0.51 or 0.60 cores on an idle machine. `cores > 0.4` holds for both, and `cores >
0.55` is UNKNOWN. Steal time that is the same for two pods cancels out in their ratio.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from lab.nodes import find_provider
from lab.stages.common.contract import Disturbance
from lab.stages.common.values.tables import format_range
from lab.stages.cpu.observation import Shares, Window, describe_pod_steal, group_steal, is_complete
from lab.stages.cpu.window import MAX_STEAL_DIFFERENCE, compute_steal_difference

UNEVEN_SHARE = 0.1
"""The fraction by which a pod's steal time may differ from the node's average, which is all that is recorded."""
LEAST_MARGIN = 0.002
"""The smallest relative margin around an estimate without steal time. It covers the rounding of the counters."""
NOTABLE_STEAL = 0.05
"""The fraction of CPU steal time from which reports mention it next to the cores that the pods received."""


def find_disturbance(shares: Shares) -> Disturbance[Shares] | None:
    """Return the results that the cpu stage might have had without CPU steal time, so claims can be checked on each.

    Return None if there was no steal time, or if a pod lacks a valid measurement.
    """
    steal = group_steal(shares)
    if not is_complete(shares) or not any(map(any, steal.values())):
        return None
    alternatives = [_restore(shares, raised=(), lowered=())]
    everyone = set(shares.compare)
    for pods in [everyone, *({name} for name in shares.compare)]:
        alternatives.append(_restore(shares, raised=pods, lowered=everyone - pods))
        alternatives.append(_restore(shares, raised=everyone - pods, lowered=pods))
    is_legacy = shares.max_steal_difference is None
    return Disturbance(
        cause=describe_pod_steal(shares),
        remedy=find_provider(shares.provider).steal_remedy,
        alternatives=alternatives,
        keeps_verdicts=is_legacy,
        is_severe=compute_steal_difference(steal) > MAX_STEAL_DIFFERENCE,
    )


def _restore(shares: Shares, *, raised: Collection[str], lowered: Collection[str]) -> Shares:
    """Return the results with each pod's cores increased by what it lost to CPU steal time.

    The pods in ``raised`` also get a margin of error added, and those in ``lowered`` get it subtracted.
    """
    directions = dict.fromkeys(raised, 1) | dict.fromkeys(lowered, -1)
    windows = [_restore_window(window, directions.get(window.pod, 0)) for window in shares.windows]
    return replace(shares, windows=tuple(windows))


def _restore_window(window: Window, direction: int) -> Window:
    usage = window.usage
    if window.problems or usage is None or not usage.steal:
        return window
    cores = usage.cores[usage.demand.cgroup]
    assert cores is not None
    margin = max(LEAST_MARGIN, UNEVEN_SHARE * usage.steal / (1 - usage.steal))
    restored = cores / (1 - usage.steal) * (1 + direction * margin)
    return replace(window, usage=replace(usage, cores={**usage.cores, usage.demand.cgroup: restored}))


def write_note(shares: Shares) -> str:
    """Return a clause about steal time that may have lowered the pods' cores visibly, or an empty string."""
    fractions = [fraction for pod_fractions in group_steal(shares).values() for fraction in pod_fractions]
    if not is_complete(shares) or max(fractions) < NOTABLE_STEAL:
        return ""
    steal = format_range(fractions, "{:.1%}")
    return f"CPU steal time was {steal}, so the pods may have received that much less than on an idle machine"
