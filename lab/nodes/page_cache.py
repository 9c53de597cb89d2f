"""Drop a node's page cache, whose active part the kubelet counts as used memory (kubernetes/kubernetes#43916)."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from lab.core.model import NodeError
from lab.nodes.host import Command, Host

# The kernel drops only clean pages.
DROP = "sync; echo 1 >/proc/sys/vm/drop_caches"
UNIT = "lab-page-cache"
GROWTH_MIB = 64
WATCH = """\
import os, sys, time
folder, floor_mib, growth_mib = sys.argv[1:]

def read_free_and_cache_mib():
    with open("/proc/meminfo") as lines:
        mib = {line.split(":")[0]: int(line.split()[1]) / 1024 for line in lines}
    return mib["MemFree"], mib["Active(file)"] + mib["Inactive(file)"] - mib["Dirty"] - mib["Writeback"]

kept_mib = 0
while os.path.isdir(folder):
    free_mib, cache_mib = read_free_and_cache_mib()
    kept_mib = min(kept_mib, cache_mib)
    if free_mib < int(floor_mib) and cache_mib > kept_mib + int(growth_mib):
        with open("/proc/sys/vm/drop_caches", "w") as control:
            control.write("1")
        _, kept_mib = read_free_and_cache_mib()
    time.sleep(0.1)
"""
"""Inactive pages count too: a second read activates them at once. Mapped pages survive a drop, and are ``kept``."""


def drop(host: Host) -> str:
    """Drop the page cache. Return the error if the node does not allow it, as in a container; else an empty string."""
    result = host.run(Command(argv=("sh", "-c", DROP), timeout_s=120, repeatable=True, check=False))
    if result.exit_status == 0:
        return ""
    return result.stderr.strip() or f"exit status {result.exit_status}"


@contextmanager
def keep_dropping(host: Host, floor_mib: int, folder: str) -> Iterator[None]:
    """During the block, drop the cache whenever it grows while less than ``floor_mib`` is free.

    If the lab is killed, this ends when the cleanup of the host removes ``folder``.
    """
    program = ("python3", "-S", "-c", WATCH, folder, str(floor_mib), str(GROWTH_MIB))
    start = ("systemd-run", "--quiet", "--collect", f"--unit={UNIT}", *program)
    host.run(Command(argv=start, repeatable=True, check=False))
    try:
        yield
    finally:
        # A lost connection must not replace the error of the block.
        with suppress(NodeError):
            host.run(Command(argv=("systemctl", "stop", UNIT), repeatable=True, check=False))
