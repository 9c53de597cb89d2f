"""Check that the local nodes of a run fit on the disk that holds the lab's cache folder."""

from dataclasses import replace
from pathlib import Path

from lab.core.disks import find_existing, read_free_mib
from lab.core.formatting import MIB, count
from lab.core.model import NodeError
from lab.runner.lab import Lab
from lab.runner.plan import Plan

NODE_MIB = 600
"""The disk space that one local node needs: its copy of the binaries, the writes to its disk, and etcd's data."""
SPARE_MIB = 300
"""The disk space that a run needs besides its nodes: for logs, raw output and binaries not yet unpacked."""


def fit(plan: Plan, lab: Lab) -> Plan:
    """Fit a plan to the free disk space: return it with fewer local nodes running at a time, if necessary.

    Raise NodeError if there is no space for one node. With ``--keep always``, no node is deleted, so the error is
    raised unless there is space for all nodes.
    """
    if not lab.provider.is_local:
        return plan
    # The logs are in the cache, like the folders of the nodes.
    cache = find_existing(lab.logs.parent)
    free_mib = read_free_mib(cache)
    node_mib = NODE_MIB + lab.fetch_images(plan).measure_bytes() // MIB
    least = len(plan.cells) if plan.keep == "always" else 1
    if free_mib < SPARE_MIB + least * node_mib:
        need = _describe_need(cache, free_mib, least, node_mib)
        raise NodeError(f"disk: {need}; free space, or set LAB_CACHE")
    # Most runs use little of this memory, so it refuses none.
    memory_mib = lab.provider.count_memory_on_disk_mib()
    fitting = (free_mib - SPARE_MIB) // (node_mib + memory_mib)
    wanted = min(plan.parallel, len(plan.cells))
    if fitting >= wanted:
        return plan
    need = _describe_need(cache, free_mib, wanted, node_mib + memory_mib)
    if memory_mib:
        need += f", each with up to {memory_mib} MiB of memory and swap on disk"
    parallel = max(1, fitting)
    lab.log(f"warning: disk: {need}; running {count(parallel, 'node')} at a time")
    return replace(plan, parallel=parallel)


def _describe_need(cache: Path, free_mib: int, nodes: int, node_mib: int) -> str:
    needed_mib = SPARE_MIB + nodes * node_mib
    return f"{free_mib} MiB free at {cache}, but {needed_mib} MiB are needed for {count(nodes, 'node')}"
