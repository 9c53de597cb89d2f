"""Validates and reserves huge pages. The kubelet reads their number only at startup."""

from collections.abc import Mapping

from lab.core.model import NodeError, UsageError
from lab.nodes.host import Command, Host

SIZES_MIB = {"2Mi": 2, "1Gi": 1024}
"""The page sizes of x86-64."""
UNDO = "/run/lab-hugepages-undo"
"""A script that restores the previous numbers, for hosts that outlive the run."""
RESERVE = 'old=$(cat "$1") && echo "echo $old >$1" >>"$3" && echo "$2" >"$1" && cat "$1"'


def validate(pages: Mapping[str, int], engine: str | None, memory_mib: int | None) -> None:
    """Raise UsageError if a node cannot have these pages. None stands for a value that is unknown before boot."""
    if unknown := sorted(pages.keys() - SIZES_MIB.keys()):
        raise UsageError(f"[node] hugepages: unknown page size {unknown[0]!r}; use {' or '.join(SIZES_MIB)}")
    if engine == "user-mode":
        raise UsageError(
            "[node] hugepages: User-Mode Linux has no huge pages; use a machine with KVM, --host or DigitalOcean"
        )
    total_mib = sum(SIZES_MIB[size] * count for size, count in pages.items())
    if memory_mib is not None and total_mib >= memory_mib:
        raise UsageError(f"[node] hugepages: {total_mib} MiB do not fit in {memory_mib} MiB; increase memory_mib")


def reserve(host: Host, pages: Mapping[str, int]) -> None:
    """Reserve the pages, largest first because they need contiguous memory. Raise NodeError if any are missing."""
    validate(pages, None, None)
    for size in sorted(pages, key=lambda size: SIZES_MIB[size], reverse=True):
        size_kib = SIZES_MIB[size] * 1024
        path = f"/sys/kernel/mm/hugepages/hugepages-{size_kib}kB/nr_hugepages"
        argv = ("sh", "-c", RESERVE, "sh", path, str(pages[size]), UNDO)
        result = host.run(Command(argv=argv, timeout_s=120, check=False))
        if result.exit_status != 0:
            raise NodeError(f"{host.name} does not support huge pages of {size}: {result.stderr.strip()}")
        count = int(result.stdout)
        if count != pages[size]:
            raise NodeError(
                f"{host.name} reserved only {count} of {pages[size]} huge pages of {size}; use a node with more memory"
            )
