"""Sample the memory of every pod and container until SIGTERM. The argument is the interval in seconds.

``used`` is what the kernel cannot reclaim without swap, so it decides an OOM kill. ``cache`` is the rest.
"""

from __future__ import annotations

import os
import signal
import socket
import sys
from typing import Any

from labnode import CGROUPS, emit, keyed, read
from pod_watch import identify

USED = ("anon", "shmem", "sock", "kernel")


def read_usage(folder: str) -> dict[str, int] | None:
    """Return the bytes of a cgroup, or None if it is gone."""
    text = read(f"{folder}/memory.stat")
    if not text:
        return None
    reclaimable_kernel = keyed(text, "slab_reclaimable") or 0
    page_cache = (keyed(text, "file") or 0) - (keyed(text, "shmem") or 0)
    used = sum(keyed(text, key) or 0 for key in USED)
    return {"used": max(0, used - reclaimable_kernel), "cache": page_cache + reclaimable_kernel}


def main() -> None:
    """Run as a systemd service of type notify."""
    interval_s = float(sys.argv[1])
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    emit("start", program="pod-memory", version=1)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
    identities: dict[str, dict[str, Any] | None] = {}
    while signal.sigtimedwait([signal.SIGTERM], interval_s) is None:
        for folder, _, _ in os.walk(f"{CGROUPS}/kubepods.slice"):
            if folder not in identities:
                identities[folder] = identify(folder)
            identity = identities[folder]
            usage = read_usage(folder) if identity else None
            if identity and usage:
                emit("sample", **identity, **usage)
    emit("end", own_s=round(sum(os.times()[:2]), 2))


if __name__ == "__main__":
    main()
