"""Local processes that belong to a node, identified by an environment variable."""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import signal
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from lab.core.model import CleanupError, WaitTimeout
from lab.nodes.contract import SchedulerTimes
from lab.nodes.host import Deadline, wait_until

MARK = "LAB_NODE_FOLDER"
KILLED_S = 30.0
HIDDEN_PREFIXES = ("KUBE", "ETCD_")
"""Variables meant for the user's own clusters. etcd, for example, exits if one of them repeats a flag."""
_PR_SET_PDEATHSIG = 1
STAT_STATE = 0
STAT_CPU_TICKS = slice(11, 15)
"""Positions in the result of :func:`_read_stat`."""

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
        for child in _children.pop(folder, []):
            child.wait(KILLED_S)
    except (WaitTimeout, subprocess.TimeoutExpired) as error:
        raise CleanupError(f"node {folder.name}: {error}") from error


def is_logging_to(folder: Path, log: Path) -> bool:
    """Report whether the process of a node that writes to ``log`` still runs."""
    for pid in _find_pids(folder):
        with contextlib.suppress(OSError):
            if log.samefile(f"/proc/{pid}/fd/1"):
                return True
    return False


def is_any_stopped(folder: Path) -> bool:
    """Report whether a signal has stopped a process that this one started for a node."""
    for child in tuple(_children.get(folder, ())):
        # The PID of a process that was reaped may belong to another one.
        if child.returncode is not None:
            continue
        with contextlib.suppress(OSError):
            if _read_stat(Path(f"/proc/{child.pid}"))[STAT_STATE] == "T":
                return True
    return False


def _find_pids(folder: Path) -> list[int]:
    marker = os.fsencode(f"{MARK}={folder.resolve()}")
    pids = []
    for proc in Path("/proc").glob("[0-9]*"):
        # The process may have exited or belong to another user. A zombie has no environment.
        with contextlib.suppress(OSError):
            variables = (proc / "environ").read_bytes().split(b"\0")
            if marker in variables:
                pids.append(int(proc.name))
    return pids


def read_group_cpu_s(leader: int) -> float:
    """Return the CPU seconds used by a process group, including reaped children."""
    ticks = 0
    for pid in list_group(leader):
        with contextlib.suppress(OSError):
            fields = _read_stat(Path(f"/proc/{pid}"))
            ticks += sum(map(int, fields[STAT_CPU_TICKS]))
    return ticks / os.sysconf("SC_CLK_TCK")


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
    """Return how long each thread of a process group has run, and waited on a run queue."""
    threads_ns = {}
    for pid in list_group(leader):
        # The process may have exited.
        with contextlib.suppress(OSError):
            for task in Path(f"/proc/{pid}/task").iterdir():
                ran_ns, waited_ns, _ = (task / "schedstat").read_bytes().split()
                threads_ns[task.name] = int(ran_ns), int(waited_ns)
    return threads_ns


def list_group(leader: int) -> list[int]:
    """Return the PIDs in a process group."""
    pids = []
    for proc in Path("/proc").iterdir():
        with contextlib.suppress(OSError):
            if proc.name.isdigit() and os.getpgid(int(proc.name)) == leader:
                pids.append(int(proc.name))
    return pids


def _read_stat(proc: Path) -> list[str]:
    """Return the fields after the PID and the command name, which may contain any character (proc_pid_stat(5))."""
    stat = (proc / "stat").read_text(errors="replace")
    _, _, fields = stat.rpartition(")")
    return fields.split()
