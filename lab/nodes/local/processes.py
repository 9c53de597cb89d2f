"""Processes on this machine that belong to a node's folder, found by a mark in their environment."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from lab.core.model import LeftBehind, WaitTimeout
from lab.nodes.host import Deadline, wait_until

MARK = "LAB_NODE_FOLDER"
KILLED_S = 30.0

_children: dict[Path, list[subprocess.Popen[bytes]]] = {}
"""Those that this process has started, by folder: they stay as zombies until they are waited for."""


def start(
    argv: Sequence[str],
    *,
    folder: Path,
    log: Path,
    env: Mapping[str, str] | None = None,
    pass_fds: Sequence[int] = (),
) -> subprocess.Popen[bytes]:
    """Start a process in a session of its own, which goes with the node at ``folder``; output goes to ``log``."""
    with log.open("ab") as output:
        child = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            cwd=folder,
            pass_fds=pass_fds,
            env={**os.environ, **(env or {}), MARK: str(folder.resolve())},
        )
    _children.setdefault(folder, []).append(child)
    return child


def end(folder: Path) -> None:
    """End all that was started for a node, with SIGKILL: Linux as a program panics at SIGTERM, and then spins."""

    def probe() -> tuple[bool | None, str]:
        living = _marked(folder)
        for pid in living:
            with contextlib.suppress(ProcessLookupError):
                # The group, since helpers of Linux as a program carry no mark.
                os.killpg(os.getpgid(pid), signal.SIGKILL)
        return (None if living else True), f"processes {living}"

    try:
        wait_until("their end", probe, Deadline.after(KILLED_S), interval_s=0.05)
        for child in _children.pop(folder, []):
            child.wait(KILLED_S)
    except (WaitTimeout, subprocess.TimeoutExpired) as error:
        raise LeftBehind(f"node {folder.name}: {error}") from error


def _marked(folder: Path) -> list[int]:
    wanted = os.fsencode(f"{MARK}={folder.resolve()}")
    found = []
    for place in Path("/proc").glob("[0-9]*"):
        # Another user's, or gone; a zombie has no environment.
        with contextlib.suppress(OSError):
            if wanted in (place / "environ").read_bytes().split(b"\0"):
                found.append(int(place.name))
    return found


def group_cpu_s(leader: int) -> float:
    """CPU seconds that a process group has used so far, with those of its members that have ended."""
    ticks = 0
    for place in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            # Fields from the third on (proc_pid_stat(5)): a name may hold anything.
            fields = (place / "stat").read_text(errors="replace").rpartition(")")[2].split()
            if int(fields[2]) == leader:
                ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")
