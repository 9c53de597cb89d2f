"""Record the CPU load of this machine and of the node while a stage runs. ``lab.runner.monitor`` takes the samples."""

import json
import os
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from lab.core.model import JSON
from lab.nodes.contract import Node, SchedulerTimes
from lab.nodes.local import load
from lab.parsers.starvation import Starvation, Waits

Listener = Callable[[Sequence[JSON]], None]


class LoadLog:
    """The samples of CPU load that are taken on the lab's machine and on the node while a stage runs.

    ``snapshots`` are readings of the machine's CPU counters. The node's samples come from node-scripts/cpu_waits.py.

    Two arguments matter only if a run pins its nodes to CPUs. ``get_own_core`` returns this node's current CPU, and
    ``spare_cpus`` are the CPUs to which no node is pinned.
    """

    def __init__(
        self,
        node: Node | None = None,
        read_plane_cpu_s: Callable[[], Mapping[str, float]] = dict,
        *,
        asks_for_contention: bool = False,
        spare_cpus: Collection[int] = (),
        get_own_core: Callable[[], Collection[int]] = tuple,
    ) -> None:
        self.snapshots: list[JSON] = []
        self.read_node_lines: Callable[[], Sequence[str]] = list
        self._node = node
        self._spare_cpus = spare_cpus
        self._get_own_core = get_own_core
        self._read_plane_cpu_s = read_plane_cpu_s
        self._records: list[JSON] = [{"kind": "start", "asks_for_contention": asks_for_contention}]
        self._silent_s = 0.0
        """The seconds since the last sample of the node's load, from any source."""
        self._listener: Callable[[], None] = lambda: None
        self._lock = threading.RLock()

    def expect_samples(self) -> None:
        """Record that the node should send CPU samples, so that their absence later counts as missing evidence."""
        self._records[0]["expects_samples"] = True

    def sample(self) -> None:
        """Add new samples to this log: read the host's CPU counters, and collect any samples that the node has sent.

        Any thread may call this.
        """
        with self._lock:
            snapshot = self._take_snapshot()
            elapsed_s = snapshot["wall"] - self.snapshots[-1]["wall"] if self.snapshots else 0.0
            known = len(self._records)
            self.snapshots.append(snapshot)
            if "stat" in snapshot:
                self._add_machine_record(snapshot)
            for line in self.read_node_lines():
                # A login script of an SSH host may print other lines.
                with suppress(ValueError, TypeError, KeyError):
                    record = json.loads(line)
                    if record["kind"] == "node":
                        self._records.append(record)
            self._silent_s = 0.0 if len(self._records) > known else self._silent_s + elapsed_s
            self._listener()

    @contextmanager
    def record(self, listener: Listener = lambda snapshots: None) -> Iterator[list[JSON]]:
        """Yield a list that collects the readings of this machine's CPU counters while the ``with`` block runs.

        The first reading is taken just before the block, and the last just after it. During the block, ``listener`` is
        called with the list after each reading. ``listener`` must not block.
        """
        taken: list[JSON] = []

        def add() -> None:
            taken.append(self.snapshots[-1])
            listener(taken)

        self._listener = add
        self.sample()
        try:
            yield taken
        finally:
            with self._lock:
                self._listener = lambda: taken.append(self.snapshots[-1])
                self.sample()
                self._listener = lambda: None

    def format(self) -> str:
        """Return the samples as JSON lines, which :class:`lab.parsers.starvation.Waits` reads."""
        with self._lock:
            return "".join(json.dumps(record, separators=(",", ":")) + "\n" for record in self._records)

    def find_recent_starvation(self) -> Starvation | None:
        """Return the evidence that the node got too little CPU time in the last minute, or None."""
        with self._lock:
            waits = Waits.from_records(self._records, self._node.provider if self._node else "")
            silent_s = self._silent_s
        return waits.find_recent(silent_s)

    def add_up_recent(self, seconds: float) -> SchedulerTimes:
        """Return how long a local node's virtual machine ran on a host CPU, and how long it waited for one.

        The times cover about the last ``seconds``.
        """
        with self._lock:
            since_s = self.snapshots[-1]["wall"] - seconds
            records = [record for record in self._records if record["kind"] != "node"]
        spans = [span for span in Waits.from_records(records).machine if span.end_s > since_s]
        return SchedulerTimes(sum(span.ran_s for span in spans), sum(span.waited_s for span in spans))

    def _take_snapshot(self) -> JSON:
        node = self._node
        if node is None:
            return {"wall": time.time(), "control_plane_s": {}, "node_s": None}
        snapshot = {"wall": time.time(), "control_plane_s": dict(self._read_plane_cpu_s()), "node_s": node.cpu_s()}
        if node.local_address is None:
            return snapshot
        if self._spare_cpus:
            snapshot["spare_stat"] = load.read_cpu_times(self._spare_cpus)
        return snapshot | {
            "stat": load.read_cpu_times(),
            "loadavg": Path("/proc/loadavg").read_text().strip(),
            "free_cores": load.count_free_cores(int(node.facts["vcpus"])),
            # This process, and the kubectl commands that it has run.
            "lab_s": round(sum(os.times()[:4]), 2),
        }

    def _add_machine_record(self, snapshot: JSON) -> None:
        assert self._node is not None
        times = self._node.read_scheduler_times()
        if times is None:
            return
        own_s = (snapshot["node_s"] or 0) + sum(snapshot["control_plane_s"].values()) + snapshot["lab_s"]
        record = {
            "kind": "machine",
            "t": round(snapshot["wall"], 3),
            "stat": snapshot["stat"],
            "ran_s": round(times.ran_s, 3),
            "waited_s": round(times.waited_s, 3),
            "own_s": round(own_s, 2),
        }
        if cpus := self._get_own_core():
            record["core"] = {"stat": load.read_cpu_times(cpus), "node_s": round(snapshot["node_s"], 2)}
        self._records.append(record)
