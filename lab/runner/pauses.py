"""Detect that the lab or its node was frozen during a stage, for example because a laptop was suspended.

Such a pause invalidates the durations that the stage measures.
"""

import json
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime

from lab.kubernetes.contract import Cluster
from lab.nodes.local import processes

THRESHOLD_S = 5.0
"""If the lab or its node is frozen for at least this many seconds, as on a suspended laptop, the lab records a pause.

The value is high so that a machine that is only busy or swapping does not count as frozen. A shorter pause does little
harm, because the durations that the lab measures by polling are uncertain by a few seconds anyway.
"""
MOST_DRIFT = 0.1
"""The largest fraction by which the monotonic clock is assumed to run fast. Under WSL 2, it gains up to 7 %."""
CLOCK_STOOD_STILL = "the node's clock stood still"


@dataclass(frozen=True, slots=True, kw_only=True)
class Pause:
    """A period in which the lab or the node was frozen, as on a suspended laptop, or the connection was down.

    ``noticed`` is the time at which the lab detected the pause, in ISO 8601 and UTC.
    """

    cause: str
    seconds: float
    noticed: str


class PauseDetector:
    """Detects that the lab or its node was frozen, as on a suspended laptop, by sampling clocks and process states.

    To count SSH outages as pauses too, pass ``outages_s``. The SSH connection appends the duration of each outage to
    that list.
    """

    def __init__(self, cluster: Cluster, outages_s: Sequence[float] = ()) -> None:
        self.pauses: list[Pause] = []
        self._cluster = cluster
        self._node_start_s = cluster.read_clock_s()
        self._start_s = time.monotonic()
        self._monotonic_s = self._start_s
        self._wall_s = time.time()
        self._start_wall_s = self._wall_s
        self._stopped_s = 0.0
        self._outages_s = outages_s
        self._earlier_outages = len(outages_s)
        self._outages_before_step: int | None = None

    def end_step(self) -> None:
        """Compare the node's clock while the node can still be asked, and note which outages this step has had."""
        self.compare_node_clock()
        self._outages_before_step = len(self._outages_s)

    def ignore_outages_of_current_step(self) -> None:
        """The connection is lost for good. That costs the current step, and cannot have changed the earlier ones."""
        self._outages_s = self._outages_s[: self._outages_before_step]

    def finish(self) -> None:
        """At the end of a stage, complete ``pauses``, the list of periods in which the lab or the node was frozen.

        This adds SSH outages, and the time for which the node's processes were stopped by SIGSTOP. It also takes a last
        sample, because after a pause the stage can end before the monitor thread wakes up.
        """
        self.sample()
        self._add("a process of the node was stopped", self._stopped_s)
        for outage_s in self._outages_s[self._earlier_outages :]:
            self._add("the connection to the node was lost", outage_s)

    def sample(self) -> None:
        """Check whether the lab, this machine or a node process was frozen since the last call, and record that."""
        monotonic_s = time.monotonic()
        wall_s = time.time()
        elapsed_s = monotonic_s - self._monotonic_s
        self._add("the lab was stopped", elapsed_s)
        # On Linux and macOS, the monotonic clock stands still during a suspend.
        self._add("this machine was suspended, or its clock was set forward", wall_s - self._wall_s - elapsed_s)
        self._monotonic_s = monotonic_s
        self._wall_s = wall_s
        if elapsed_s < THRESHOLD_S and processes.is_any_stopped(self._cluster.node.folder):
            self._stopped_s += elapsed_s

    def compare_node_clock(self) -> None:
        """Add a pause if the node's clock fell behind, as it does while a hypervisor pauses a virtual machine."""
        if any(pause.cause == CLOCK_STOOD_STILL for pause in self.pauses):
            return
        # This interval lies within the node's, so a slow command cannot look like a pause.
        elapsed_s = self._measure_elapsed_s()
        node_end_s = self._cluster.read_clock_s()
        if node_end_s is not None and self._node_start_s is not None:
            self._add(CLOCK_STOOD_STILL, elapsed_s - (node_end_s - self._node_start_s))

    def _measure_elapsed_s(self) -> float:
        """Return the seconds since the detector was created, corrected for a monotonic clock that runs fast.

        If the wall clock shows up to 10 % less elapsed time than the monotonic clock, the wall clock is trusted. A
        larger difference is taken to mean that the wall clock was set back.
        """
        monotonic_s = time.monotonic() - self._start_s
        wall_s = time.time() - self._start_wall_s
        if wall_s < (1 - MOST_DRIFT) * monotonic_s:
            return monotonic_s
        return min(monotonic_s, wall_s)

    def _add(self, cause: str, seconds: float) -> None:
        if seconds >= THRESHOLD_S:
            noticed = datetime.fromtimestamp(time.time(), UTC).isoformat(timespec="seconds")
            self.pauses.append(Pause(cause=cause, seconds=round(seconds, 1), noticed=noticed))


def format_pauses(pauses: Sequence[Pause]) -> str:
    """Return the pauses as JSON, for the file ``pauses.json`` in a stage's raw output."""
    return json.dumps([asdict(pause) for pause in pauses], indent=1) + "\n"


def explain_pauses(pauses: Sequence[Pause]) -> str:
    """Return the message that a stage's times are invalid because the run was frozen. It names the longest pause."""
    longest = max(pauses, key=lambda pause: pause.seconds)
    return f"the run was paused for {longest.seconds:.0f} s ({longest.cause}), so its times are invalid: measure again"
