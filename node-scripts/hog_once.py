"""Take memory from outside all pods until the kubelet reports a target as available, and then keep that amount.

Arguments: url=… folder=… output=FILE target_mib=… floor_mib=… hold_s=… The program exits when it has allocated, and
leaves a child that keeps the memory for hold_s. It never takes MemAvailable below the floor.
"""

from __future__ import annotations

import os
import sys
import time
from contextlib import redirect_stdout

from labnode import CGROUPS, Summary, emit, meminfo_kib, pairs, read

BLOCK_MIB = 8
TOLERANCE_MIB = 8
POLL_S = 0.5


def list_containers() -> set[str]:
    """Return the cgroups of the running containers."""
    folders = [folder for folder, _, _ in os.walk(f"{CGROUPS}/kubepods.slice")]
    return {folder for folder in folders if read(f"{folder}/cgroup.procs")}


def read_mem_available_mib() -> int:
    """Return the kernel's estimate."""
    available_kib = meminfo_kib("MemAvailable")
    if available_kib is None:
        raise OSError("/proc/meminfo has no MemAvailable")
    return available_kib // 1024


def wait_for_sample(summary: Summary, containers: set[str]) -> int | None:
    """Return the available MiB in the kubelet's next sample, or None as soon as one of these containers has ended."""
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    while True:
        sample = summary.read()
        if not containers <= list_containers():
            return None
        if sample.get("available") is not None and sample["time"] > now:
            return int(sample["available"]) >> 20
        time.sleep(POLL_S)


def allocate(file: int, amount_mib: int, floor_mib: int) -> int:
    """Add as much of an amount to the file as the floor allows. Return the MiB that were added."""
    added_mib = 0
    while added_mib < amount_mib and read_mem_available_mib() - BLOCK_MIB >= floor_mib:
        block_mib = min(BLOCK_MIB, amount_mib - added_mib)
        os.posix_fallocate(file, os.fstat(file).st_size, block_mib << 20)
        added_mib += block_mib
    return added_mib


def press(file: int, summary: Summary, target_mib: int, floor_mib: int) -> bool:
    """Allocate until the target is reached. Return False if the floor comes first.

    One round is too little if the kernel reclaims active page cache, which the kubelet had counted as used. No round
    follows the end of a container, because it would take back what an eviction has freed.
    """
    containers: set[str] = set()
    while (kubelet_mib := wait_for_sample(summary, containers)) is not None:
        emit("sample", kubelet_mib=kubelet_mib, kernel_mib=read_mem_available_mib())
        surplus_mib = kubelet_mib - target_mib
        if surplus_mib <= TOLERANCE_MIB:
            break
        containers = list_containers()
        added_mib = allocate(file, surplus_mib, floor_mib)
        if surplus_mib - added_mib > TOLERANCE_MIB:
            emit("floor", kubelet_mib=kubelet_mib - added_mib, kernel_mib=read_mem_available_mib())
            return False
    return True


def main() -> None:
    """Allocate, and keep the memory if the target was reached."""
    options = pairs(sys.argv[1:])
    file = os.memfd_create("hog")
    summary = Summary(options["url"], options["folder"])
    with open(options["output"], "w") as output, redirect_stdout(output):
        emit("start", program="hog-once", version=1, options=options)
        is_reached = press(file, summary, int(options["target_mib"]), int(options["floor_mib"]))
        emit("end", ok=is_reached, held_mib=os.fstat(file).st_size >> 20)
    if is_reached and os.fork() == 0:
        time.sleep(float(options["hold_s"]))


if __name__ == "__main__":
    main()
