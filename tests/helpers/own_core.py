"""One core for the node of a test that measures no time. It then needs less CPU time, also beside other tests."""

import math
import os
from contextlib import contextmanager

import psutil
import pytest

from lab.nodes.local import processes
from lab.runner import confinement


@contextmanager
def confine(machine_pid):
    """Confine a node with two CPUs for the block, unless it runs under QEMU or other nodes have all cores."""
    is_qemu = psutil.Process(machine_pid).name().startswith("qemu")
    core = confinement.Confinement("kvm" if is_qemu else "user-mode", 2)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(confinement, "MOST_OTHER_WORK", math.inf)
        core.reserve()
    core.confine(machine_pid)
    try:
        yield
    finally:
        core.release()


def find_machine(folder):
    """Return the leader of the process group of a node's virtual machine."""
    pids = [pid for pid in processes._find_pids(folder) if os.getpgid(pid) == pid]
    (leader,) = [pid for pid in pids if os.readlink(f"/proc/{pid}/fd/1").endswith("console.log")]
    return leader


def list_schedules(*leaders):
    """Return the CPUs and the policies that the threads of these process groups have."""
    schedules = set()
    for process in psutil.process_iter():
        try:
            if os.getpgid(process.pid) in leaders:
                schedules.update(read_schedule(thread.id) for thread in process.threads())
        except ProcessLookupError, psutil.NoSuchProcess:
            continue
    return schedules


def read_schedule(thread=0):
    return frozenset(os.sched_getaffinity(thread)), os.sched_getscheduler(thread)
