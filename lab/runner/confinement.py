"""Pin a User-Mode Linux node to one core of this machine, as long as one core is enough for the node's pods.

Every system call in such a node switches between two processes of this machine. The switch is faster if both processes
share a CPU, because no other CPU has to wake up. The node also gets the SCHED_BATCH policy, so that the woken process
does not preempt the other process, which is about to sleep anyway.

Only the virtual machine is pinned. The control plane and the lab keep all their CPUs.

The module also defines timer slack for the kubelet and containerd, which allows Linux to delay their timers. These Go
programs otherwise wake as often as every 20 µs, and each wake-up costs a system call.
"""

import logging
import os
import socket
from contextlib import suppress
from pathlib import Path

from lab.nodes.local import processes
from lab.parsers.starvation import MOST_CONFINED_CPUS
from lab.runner.cores import Cpus, list_cores, measure_use
from lab.stages.common.other_work.load_log import LoadLog

logger = logging.getLogger(__name__)

TIMER_SLACK_FILES = {
    f"/etc/systemd/system/{unit}.service.d/timer-slack.conf": Path(__file__).with_name("timer-slack.conf")
    for unit in ("containerd", "lab-kubelet")
}
"""The systemd drop-ins that let Linux delay the timers of containerd and the kubelet (timer slack).

Each key is a path on the node, and its value is the local file to copy there.
"""
RESERVATION = "\0node-lab-core-{}"
"""The name of the abstract Unix socket that a run binds to reserve a core; ``{}`` is the CPU number.

Unlike a lock file, the socket is visible to every run on this machine, whatever its user or cache folder. The socket
also disappears when its process ends.
"""
SAMPLE_S = 0.25
MOST_OTHER_WORK = 0.4
"""The largest share of a core that other processes may use while a node is pinned to that core.

Above this share, competing for the core costs the node more time than pinning saves.
"""
OTHER_WORK_S = 15.0
"""The period, in seconds, over which the load of other processes on a node's core is averaged.

It is long enough to ignore the short bursts of the run's own control plane and kubectl.
"""
FULL_SHARE = 0.95
FULL_S = 60.0
"""A virtual machine is unpinned from its one host core after it has saturated that core for this many seconds.

That must happen well before the lab's wait for pods to start times out.
"""


class Confinement:
    """Pins a User-Mode Linux node to one core of this machine, which makes its system calls faster.

    ``cpus`` holds the number of the reserved CPU, and is empty while none is reserved.
    """

    def __init__(self, engine: str | None, vcpus: int) -> None:
        self.cpus = Cpus()
        self.is_suitable = engine == "user-mode" and vcpus <= MOST_CONFINED_CPUS
        self._is_possible = self.is_suitable
        self._reservation: socket.socket | None = None
        self._machine_pid: int | None = None

    def reserve(self) -> None:
        """Reserve the least busy core that no other node has reserved. Do nothing if all cores are too busy."""
        if self._reservation or not self._is_possible:
            return
        use = measure_use(list_cores(), SAMPLE_S)
        free = [core for core in use if use[core] <= MOST_OTHER_WORK]
        for core in sorted(free, key=lambda core: use[core]):
            cpu = min(core)
            with suppress(OSError), socket.socket(socket.AF_UNIX) as reservation:
                reservation.bind(RESERVATION.format(cpu))
                self._reservation = reservation.dup()
                self.cpus = Cpus({cpu})
                return

    def confine(self, machine_pid: int | None) -> None:
        """Pin the node's virtual machine to the host core that :meth:`reserve` chose, if the host permits that."""
        if not self.cpus or machine_pid is None:
            return
        try:
            # Another policy is the user's choice.
            if os.sched_getscheduler(0) in (os.SCHED_OTHER, os.SCHED_BATCH):
                self._machine_pid = machine_pid
                processes.schedule_group(machine_pid, self.cpus, os.SCHED_BATCH)
                return
        except OSError as error:
            logger.info("the node is not confined to one core: %s", error)
        self._is_possible = False
        self.release()

    def release_if_short(self, log: LoadLog) -> None:
        """Unpin the node if it is short of CPU time, because other processes use its core or one core is too few."""
        if not self.cpus:
            return
        lost_s = log.add_up_recent(OTHER_WORK_S).waited_s
        times = log.add_up_recent(FULL_S)
        if lost_s > MOST_OTHER_WORK * OTHER_WORK_S or times.ran_s + times.waited_s > FULL_SHARE * FULL_S:
            self.release()

    def release(self) -> None:
        """Unpin the node: give its threads this process's CPU affinity and scheduling policy, and free the core."""
        if self._machine_pid is not None:
            processes.schedule_group(self._machine_pid, os.sched_getaffinity(0), os.sched_getscheduler(0))
            self._machine_pid = None
        if self._reservation:
            self._reservation.close()
            self._reservation = None
        self.cpus = Cpus()
