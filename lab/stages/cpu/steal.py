"""Estimate how much CPU the pods would have received without steal time.

Some kernels count stolen time as part of a pod's CPU usage, and others do not. The lab therefore checks each claim in
CLAIM.md against both the measured usage and the estimate. A claim that passes one check and fails the other is UNKNOWN.
"""

from collections.abc import Collection
from dataclasses import replace

from lab.nodes import find_provider
from lab.stages.common.contract import Disturbance
from lab.stages.common.values.tables import PERCENTAGE, format_range
from lab.stages.cpu.observation import Shares, Window, describe_pod_steal, group_steal, is_complete
from lab.stages.cpu.window import MAX_STEAL_DIFFERENCE, compute_steal_difference

UNEVEN_SHARE = 0.1
"""The assumed relative difference between a pod's CPU steal time and the node's. Only the node's can be measured.

For example, if the node has 20 % steal time, a pod is assumed to have 18 % to 22 %.
"""
LEAST_MARGIN = 0.002
"""The minimum relative margin of error when the lab corrects a pod's CPU usage for steal time.

It covers rounding in the kernel's counters.
"""
NOTABLE_STEAL = 0.05
"""Reports mention CPU steal time beside the pods' CPU usage if it reaches this fraction."""


def find_disturbance(shares: Shares) -> Disturbance[Shares] | None:
    """Describe how CPU steal time may have changed the results of the cpu stage.

    The returned object has a range of estimates for the pods' CPU usage without steal time, and CLAIM.md is checked
    against each. Return None if there was no steal time, or if a pod lacks a valid measurement.
    """
    stolen = [part for part in shares.rounds if is_complete(part) and any(map(any, group_steal(part).values()))]
    if not stolen:
        return None
    restored = [_restore(part, raised=(), lowered=()) for part in shares.rounds]
    alternatives = [restored]
    everyone = set(shares.compare)
    for position, part in enumerate(shares.rounds):
        for pods in [everyone, *({name} for name in shares.compare)]:
            for raised, lowered in ((pods, everyone - pods), (everyone - pods, pods)):
                extreme = _restore(part, raised=raised, lowered=lowered)
                alternatives.append([*restored[:position], extreme, *restored[position + 1 :]])
    return Disturbance(
        cause="; ".join(part.name_round(describe_pod_steal(part)) for part in stolen),
        remedy=find_provider(shares.provider).steal_remedy,
        alternatives=[replace(first, further=tuple(further)) for first, *further in alternatives],
        is_severe=any(compute_steal_difference(group_steal(part)) > MAX_STEAL_DIFFERENCE for part in stolen),
    )


def _restore(shares: Shares, *, raised: Collection[str], lowered: Collection[str]) -> Shares:
    """Estimate each pod's CPU usage without steal time: 0.51 cores at 15 % steal time become about 0.60 cores.

    To test the worst cases, the caller can push the estimates to the ends of their margin of error: up for the pods in
    ``raised``, and down for the pods in ``lowered``.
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
    """Return a note that CPU steal time may have lowered the pods' CPU usage.

    The note is empty if the steal time stayed below ``NOTABLE_STEAL``, or if a measurement is missing.
    """
    by_pod = [fractions for part in shares.rounds if is_complete(part) for fractions in group_steal(part).values()]
    fractions = [fraction for pod_fractions in by_pod for fraction in pod_fractions]
    if max(fractions, default=0.0) < NOTABLE_STEAL:
        return ""
    steal = format_range(fractions, PERCENTAGE)
    return f"CPU steal time was {steal}, so the pods may have received that much less than on an idle machine"
