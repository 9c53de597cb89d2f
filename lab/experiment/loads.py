"""What a container of a measured pod does: hold memory, keep CPUs busy, end after a while, or sleep."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from lab.core.model import UsageError

LOAD = ("busy", "memory_mib", "lives_s", "file_mib")
"""``busy``: number of busy processes; ``memory_mib``: what is allocated; ``lives_s``: seconds until the container
ends; ``file_mib``: size of a file that is read twice."""
FOR_EVER = 100000000
SLEEP = ["sleep", str(FOR_EVER)]
SAY_CGROUP = """\
cd /sys/fs/cgroup
for file in cpu.weight cpu.max memory.max memory.min memory.low memory.high memory.swap.max /proc/self/oom_score_adj; do
    read -r value <$file
    echo "${file##*/} $value"
done >/dev/termination-log
"""
"""An init container is gone before its pod runs, so it says itself what the kernel held for it; the status keeps it.

It starts no program: with a limit of 10m CPU each would take seconds."""
READ_TWICE = "dd of=/file bs=1M seek={mib} count=0; dd if=/file of=/dev/null bs=1M; dd if=/file of=/dev/null bs=1M; "
"""The file is one hole: to the page cache it is like any other, and the node's disk has nothing to write."""
SPIN = "while :; do :; done & "


def command(load: Mapping[str, Any]) -> list[str]:
    """Command of a container with this load.

    Memory is one block of the wanted size that ``dd`` reads into its own heap. Then ``dd`` waits for ever, since nobody
    reads the pipe that it writes to. So the memory is anonymous and touched, as a program's own would be, and filled by
    one system call.
    """
    busy, memory_mib, lives_s, file_mib = (int(load.get(key) or 0) for key in LOAD)
    if memory_mib >= 2048:
        raise UsageError(f"memory_mib = {memory_mib}: one read fills less than 2048; take several containers")
    last = f"sleep {lives_s or FOR_EVER}"
    if memory_mib:
        last = f"dd if=/dev/zero bs={memory_mib << 20} count=1 | {last}"
    elif busy and not lives_s:
        last = "wait"
    if busy or memory_mib or file_mib:
        return ["sh", "-c", SPIN * busy + (READ_TWICE.format(mib=file_mib) if file_mib else "") + last]
    return ["sleep", str(lives_s)] if lives_s else SLEEP


def init_command(load: Mapping[str, Any]) -> list[str]:
    """Command of an init container, which says what its cgroup holds before it does anything else."""
    if not any(load.get(key) for key in LOAD):
        return ["sh", "-c", SAY_CGROUP]
    words = command(load)
    return ["sh", "-c", SAY_CGROUP + (words[2] if words[0] == "sh" else " ".join(words))]
