"""Local processes that belong to a node, identified by an environment variable."""

import contextlib
import ctypes
import functools
import os
import signal
import subprocess
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from pathlib import Path
from typing import Any

lazy import psutil

from lab.core.model import CleanupError, WaitTimeout
from lab.nodes.contract import SchedulerTimes
from lab.nodes.host import Deadline, wait_until

MARK = "LAB_NODE_FOLDER"
KILLED_S = 30.0
HIDDEN_PREFIXES = ("KUBE", "ETCD_")
"""Variables meant for the user's own clusters. etcd, for example, exits if one of them repeats a flag."""
_PR_SET_PDEATHSIG = 1

_children: dict[Path, list[subprocess.Popen[bytes]]] = {}
"""Child processes by node folder, kept so that they can be reaped."""


def start(
    argv: Sequence[str],
    *,
    folder: Path,
    log: Path,
    env: Mapping[str, str] | None = None,
    pass_fds: Sequence[int] = (),
    outlives: bool = True,
) -> subprocess.Popen[bytes]:
    """Start a process of the node at ``folder`` in a new session, and append its output to ``log``.

    Unless it ``outlives`` this thread, the kernel kills it when the thread ends, even by SIGKILL.
    """
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(HIDDEN_PREFIXES)}
    with log.open("ab") as output:
        child = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            cwd=folder,
            pass_fds=pass_fds,
            preexec_fn=None if outlives else _bind_to_parent(),
            env={**inherited, **(env or {}), MARK: str(folder.resolve())},
        )
    _children.setdefault(folder, []).append(child)
    return child


def _bind_to_parent() -> Callable[[], object]:
    """Return the call that gives a child its parent-death signal. The setpriv of Alpine cannot do that."""
    return functools.partial(ctypes.CDLL(None).prctl, _PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))


def kill_all(folder: Path) -> None:
    """Kill all processes of a node. Uses SIGKILL, because User-Mode Linux panics and spins on SIGTERM."""

    def probe() -> tuple[bool, str]:
        pids = _find_pids(folder)
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                # Kill the group: User-Mode Linux's helper processes lack the environment variable.
                os.killpg(os.getpgid(pid), signal.SIGKILL)
        return not pids, f"processes {', '.join(map(str, pids))}"

    try:
        wait_until("its processes to exit", probe, Deadline.after(KILLED_S), interval_s=0.05)
    except WaitTimeout as error:
        raise CleanupError(f"node {folder.name}: {error}") from error
    kill_children(folder)


def kill_children(folder: Path) -> None:
    """Kill and reap the processes that this one has started for a node."""
    try:
        for child in _children.pop(folder, []):
            with contextlib.suppress(ProcessLookupError):
                if child.poll() is None:
                    os.killpg(child.pid, signal.SIGKILL)
            child.wait(KILLED_S)
    except subprocess.TimeoutExpired as error:
        raise CleanupError(f"node {folder.name}: {error}") from error


def is_logging_to(folder: Path, log: Path) -> bool:
    """Report whether the process of a node that writes to ``log`` still runs."""
    files = _read_all(_find_pids(folder), "open_files")
    return any(
        file.fd == 1 and Path(file.path) == log.resolve() for open_files in files.values() for file in open_files
    )


def is_any_stopped(folder: Path) -> bool:
    """Report whether a signal has stopped a process that this one started for a node."""
    # The PID of a process that was reaped may belong to another one.
    pids = [child.pid for child in tuple(_children.get(folder, ())) if child.returncode is None]
    return "stopped" in _read_all(pids, "status").values()


def _find_pids(folder: Path) -> list[int]:
    mark = str(folder.resolve())
    return [pid for pid, variables in _read_all(psutil.pids(), "environ").items() if variables.get(MARK) == mark]


def _read_all(pids: Iterable[int], attribute: str) -> dict[int, Any]:
    """Return an attribute of each process, unless that has exited or belongs to another user."""
    values = {}
    for pid in pids:
        with contextlib.suppress(psutil.Error, OSError):
            values[pid] = getattr(psutil.Process(pid), attribute)()
    return values


def read_group_cpu_s(leader: int) -> float:
    """Return the CPU seconds used by a process group, including reaped children."""
    times = _read_all(list_group(leader), "cpu_times").values()
    return float(sum(spent.user + spent.system + spent.children_user + spent.children_system for spent in times))


class SchedulerClock:
    """Adds up the scheduler's statistics of a process group. A thread that exits keeps what was last read of it."""

    def __init__(self, leader: int) -> None:
        self._leader = leader
        self._threads_ns: dict[str, tuple[int, int]] = {}
        self._ran_ns = 0
        self._waited_ns = 0

    def read(self) -> SchedulerTimes | None:
        """Return the times so far, or None if the group has exited or this machine's kernel does not count them."""
        threads_ns = _read_threads_ns(self._leader)
        for thread, (ran_ns, waited_ns) in threads_ns.items():
            ran_before_ns, waited_before_ns = self._threads_ns.get(thread, (0, 0))
            self._ran_ns += max(0, ran_ns - ran_before_ns)
            self._waited_ns += max(0, waited_ns - waited_before_ns)
        self._threads_ns = threads_ns
        return SchedulerTimes(self._ran_ns / 1e9, self._waited_ns / 1e9) if threads_ns else None


def _read_threads_ns(leader: int) -> dict[str, tuple[int, int]]:
    """Return how long each thread of a process group has run, and waited on a run queue, which psutil lacks."""
    threads_ns = {}
    for thread in _list_threads(leader):
        # The thread may have exited.
        with contextlib.suppress(OSError):
            ran_ns, waited_ns, _ = (thread / "schedstat").read_bytes().split()
            threads_ns[thread.name] = int(ran_ns), int(waited_ns)
    return threads_ns


def schedule_group(leader: int, cpus: Set[int], policy: int) -> None:
    """Set the CPUs and the scheduling policy of every thread in a process group. Raise OSError if that is refused."""
    changed: set[int] = set()
    while True:
        count = len(changed)
        for thread in _list_threads(leader):
            thread_id = int(thread.name)
            with contextlib.suppress(ProcessLookupError):
                if os.sched_getaffinity(thread_id) != cpus:
                    os.sched_setaffinity(thread_id, cpus)
                    changed.add(thread_id)
                if os.sched_getscheduler(thread_id) != policy:
                    os.sched_setscheduler(thread_id, policy, os.sched_param(0))
                    changed.add(thread_id)
        # A thread may have started another one before it was changed.
        if len(changed) == count:
            return


def _list_threads(leader: int) -> list[Path]:
    """Return the folder in /proc of each thread in a process group."""
    threads: list[Path] = []
    for pid in list_group(leader):
        # The process may have exited.
        with contextlib.suppress(OSError):
            threads += Path(f"/proc/{pid}/task").iterdir()
    return threads


def list_group(leader: int) -> list[int]:
    pids = []
    for pid in psutil.pids():
        with contextlib.suppress(OSError):
            if os.getpgid(pid) == leader:
                pids.append(pid)
    return pids
