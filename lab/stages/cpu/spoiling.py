"""Give up a CPU window as soon as other work on this machine has spoiled it. Only that work's CPU time decides."""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from lab.core.model import JSON, NodeError
from lab.core.signals import defer_signals
from lab.stages.common.other_work.contention import compute_allowance, compute_load

LAUNCH_S = 1.0
"""The time that the node needs to start the window's script."""


class SpoilWatch:
    """Calls ``stop`` once other work has used all the CPU time that the whole window allows it.

    With 0.5 cores allowed in a window of 20 s, that is after 10 s of CPU time: the window is invalid even if the work
    ends at once. ``other_cores`` is then the load until that moment.
    """

    def __init__(self, params: Mapping[str, Any], max_other_cores: float, stop: Callable[[], None]) -> None:
        self.other_cores: float | None = None
        self._params = params
        self._max_other_cores = max_other_cores
        self._stopper = threading.Thread(target=_call_safely, args=(stop,), daemon=True)

    def __call__(self, snapshots: Sequence[JSON]) -> None:
        """Look at the snapshots since the window was started."""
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
        """Wait until the request to stop has ended, so that it cannot hit the next window."""
        if self.other_cores is not None:
            self._stopper.join()


def _call_safely(stop: Callable[[], None]) -> None:
    """If the node does not respond, the window ends by itself."""
    with suppress(NodeError):
        stop()
