"""Abort a CPU measurement as soon as the load of other programs on this machine has made it invalid."""

import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from lab.core.model import JSON, NodeError
from lab.core.signals import defer_signals
from lab.stages.common.other_work.contention import compute_allowance, compute_load

LAUNCH_S = 1.0
"""The seconds that the node needs to start the measuring script, cpu_window.py."""


class SpoilWatch:
    """Calls ``stop`` as soon as other programs on this machine have used too much CPU for a measurement to be valid.

    For example, a limit of 0.5 cores over 20 s allows 10 s of CPU time. Once the programs have used more, the
    measurement is invalid whatever happens next. ``other_cores`` then holds their average usage so far.
    """

    def __init__(self, params: Mapping[str, Any], max_other_cores: float, stop: Callable[[], None]) -> None:
        self.other_cores: float | None = None
        self._params = params
        self._max_other_cores = max_other_cores
        self._stopper = threading.Thread(target=_call_safely, args=(stop,), daemon=True)

    def __call__(self, snapshots: Sequence[JSON]) -> None:
        """Check this machine's CPU counters, and stop the measurement if other programs have used too much CPU."""
        start = snapshots[0]["wall"] + LAUNCH_S + self._params["warmup_s"]
        sampled = [snapshot for snapshot in snapshots if start <= snapshot["wall"] <= start + self._params["window_s"]]
        if self.other_cores is not None or not sampled:
            return
        load = compute_load(sampled, sampled[0]["wall"], sampled[-1]["wall"])
        if load is None or load.other_cores is None:
            return
        allowed_s = compute_allowance(self._max_other_cores, load.free_cores) * self._params["window_s"]
        if load.other_cores * load.seconds > allowed_s:
            self.other_cores = load.other_cores
            # The monitor's thread must not wait for a slow node.
            with defer_signals():
                self._stopper.start()

    def join(self) -> None:
        """If this object has begun to abort a CPU measurement, wait until the abort is complete.

        Otherwise the abort could hit the next measurement.
        """
        if self.other_cores is not None:
            self._stopper.join()


def _call_safely(stop: Callable[[], None]) -> None:
    """Call ``stop``, which aborts a CPU measurement. Ignore a NodeError, as the measurement soon ends anyway."""
    with suppress(NodeError):
        stop()
