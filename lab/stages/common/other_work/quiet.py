"""Detect that other programs keep this machine too busy for a measurement, and limit the time spent waiting."""

import multiprocessing
import time
from collections.abc import Sequence

from lab.core.model import JSON
from lab.parsers.cpu_times import subtract_cpu_times
from lab.stages.common.other_work.contention import compute_allowance, compute_load

BUDGET_S = 600.0
"""How many seconds a run may spend on waiting and on measuring again because other programs keep the machine busy."""
QUIET_S = 5.0
"""The seconds over which the CPU usage of other programs is averaged to decide whether a measurement can start."""
POLL_S = 1.0


class WaitBudget:
    """The time that a run may still lose to other programs that keep this machine busy.

    The run loses time by waiting for those programs to finish, and by repeating measurements that they have disturbed.

    With ``is_shared``, forked processes use one budget. If several processes wait at once, that time counts only once.
    """

    def __init__(self, seconds: float = BUDGET_S, *, is_shared: bool = False) -> None:
        self.total_s = seconds
        # The remaining seconds, and the time until which they have been charged.
        state = [seconds, 0.0]
        self._state = multiprocessing.get_context("fork").RawArray("d", state) if is_shared else state

    @property
    def remaining_s(self) -> float:
        """How many more seconds the run may wait for other programs to stop using the CPU."""
        return max(0.0, float(self._state[0]))

    def charge(self, since_s: float) -> None:
        """Deduct the time since ``since_s`` from the budget. ``since_s`` is a value of ``time.monotonic()``."""
        now_s = time.monotonic()
        self._state[0] -= max(0.0, now_s - max(since_s, self._state[1]))
        self._state[1] = now_s


def find_excess(snapshots: Sequence[JSON], max_other_cores: float) -> float | None:
    """Return the recent CPU usage of other programs, in cores, if it is in excess of their limit.

    The usage is the average over about the last 5 seconds, without the lab's own commands. Return None if the usage is
    within the limit, or if ``snapshots`` (readings of the CPU counters) do not show the usage, as for a remote node.
    """
    if not snapshots or "lab_s" not in snapshots[-1]:
        return None
    last = snapshots[-1]
    earlier = [snapshot for snapshot in snapshots if snapshot["wall"] <= last["wall"] - QUIET_S]
    first = earlier[-1] if earlier else snapshots[0]
    recent = compute_load([first, last], first["wall"], last["wall"])
    if recent is None or recent.other_cores is None or recent.seconds < POLL_S:
        return None
    cores = recent.other_cores - (last["lab_s"] - first["lab_s"]) / recent.seconds
    if "spare_stat" in last:
        # Between windows, the node's own CPUs are idle and attract work, which moves on once they are busy.
        cores -= subtract_cpu_times(first["spare_stat"], last["spare_stat"]).idle_s / recent.seconds
    return cores if cores > compute_allowance(max_other_cores, recent.free_cores) else None


def format_budget(seconds: float) -> str:
    """Format a time to wait, as in ``10 min`` or ``40 s``."""
    return f"{seconds / 60:.0f} min" if seconds >= 120 else f"{seconds:.0f} s"
