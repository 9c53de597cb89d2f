"""Check the free disk space of a node."""

from lab.core.formatting import MIB
from lab.nodes.host import Command, Host

EVICTION_FRACTION = 0.05
"""The free fraction of the file system below which the kubelet of k3s evicts pods."""


def explain_shortage(host: Host, needed_mib: int) -> str:
    """Return why the disk has no room for ``needed_mib`` above the eviction threshold, or an empty string."""
    argv = ("stat", "--file-system", "--format=%S %b %a", "/var/lib")
    output = host.run(Command(argv=argv, repeatable=True)).stdout
    block_size, blocks, available_blocks = map(int, output.split())
    free_mib = available_blocks * block_size // MIB
    threshold_mib = int(blocks * EVICTION_FRACTION) * block_size // MIB
    required_mib = needed_mib + threshold_mib
    if free_mib >= required_mib:
        return ""
    return f"/var/lib has {free_mib} MiB free, but {required_mib} MiB are needed; free space or use a larger disk"
