"""This machine's limit on the memory mappings of a process, which User-Mode Linux passes on to a node's programs.

Pages that a program first touches out of order need one mapping each. At the limit, a kernel with ``kernel.patch``
drops them and continues more slowly. Under any other, the program hangs without a sign on the node.

The lab therefore checks such a kernel every second during a stage with real images or ``exec`` steps. After a hang, it
stores no attempt and exits with code 5. A kept cluster is not watched.
"""

import contextlib
import re
from pathlib import Path

from lab.nodes.local import processes
from lab.nodes.preflight import Check

PROC = Path("/proc")
PAGES_PER_MIB = 256


def read_limit() -> int | None:
    """Return ``vm.max_map_count``, or None if this machine hides it."""
    try:
        return int((PROC / "sys/vm/max_map_count").read_text())
    except OSError, ValueError:
        return None


def can_hang(kernel_release: str) -> bool:
    """Report whether a kernel lacks the patch: its release has no digest, or ends with ``-unpatched``."""
    return re.search(r"-node-lab-[0-9a-f]{8}$", kernel_release) is None


def check_limit(kernel_release: str, node_mib: int) -> Check:
    limit = read_limit()
    if limit is None:
        return Check("mappings", "vm.max_map_count cannot be read")
    if limit >= node_mib * PAGES_PER_MIB:
        return Check("mappings", f"vm.max_map_count is {limit}, which is enough for most programs")
    subject = f"with a vm.max_map_count of {limit}, a program that uses over {limit // PAGES_PER_MIB} MiB"
    advice = f"to avoid that, run `{_format_command(node_mib, limit)}`"
    if can_hang(kernel_release):
        return Check("mappings", f"{subject} can hang on this kernel; {advice}", is_warning=True)
    return Check("mappings", f"{subject} can slow down; {advice}")


def explain_hang(kernel_pid: int, node_mib: int) -> str:
    """Return why nothing can be told about a node's programs if one is at the limit, or else an empty string."""
    limit = read_limit()
    if limit is None:
        return ""
    if not any(_is_at_limit(pid, limit) for pid in processes.list_group(kernel_pid)):
        return ""
    return (
        f"cannot tell what the pods do: a program has reached this machine's vm.max_map_count of {limit}, where this "
        f"kernel makes it hang. Run `{_format_command(node_mib, limit)}`, "
        "or use a kernel that this version of the lab builds"
    )


def _format_command(node_mib: int, limit: int) -> str:
    # Pages that are only read need mappings but no memory, so a limit that covers the node can still be reached.
    wanted = max(node_mib * PAGES_PER_MIB, 2 * limit)
    return f"sudo sysctl -w vm.max_map_count={wanted}"


def _is_at_limit(pid: int, limit: int) -> bool:
    # The process may have exited.
    with contextlib.suppress(OSError):
        mapped_pages, *_ = (PROC / f"{pid}/statm").read_text().split()
        # Listing the mappings of every process would take CPU time from the node. Each has at least one page.
        if int(mapped_pages) >= limit - 1:
            return (PROC / f"{pid}/maps").read_bytes().count(b"\n") >= limit
    return False
