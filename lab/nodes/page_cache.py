"""Drop a node's page cache, whose active part the kubelet counts as used memory (kubernetes/kubernetes#43916)."""

from __future__ import annotations

from lab.nodes.host import Command, Host

# The kernel drops only clean pages.
DROP = "sync; echo 1 >/proc/sys/vm/drop_caches"


def drop(host: Host) -> str:
    """Drop the page cache. Return the error if the node does not allow it, as in a container; else an empty string."""
    result = host.run(Command(argv=("sh", "-c", DROP), timeout_s=120, repeatable=True, check=False))
    if result.exit_status == 0:
        return ""
    return result.stderr.strip() or f"exit status {result.exit_status}"
