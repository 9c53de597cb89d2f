"""Preflight checks, which `lab doctor` prints and every command that needs a node enforces."""

import platform
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from lab.core.disks import find_existing, read_free_mib
from lab.core.model import LabError, NodeError, UsageError

WITHOUT_NODES = "`lab scan`, `lab why`, `lab cure`, `lab new` and reading results"
BUILD_GIB = 6
RUN_GIB = 1
"""The free disk space required with and without a pending build of the node."""
CONTROL_PLANE_MIB = 1536
"""The memory that a local node needs on this machine in addition to its own."""


@dataclass(frozen=True, slots=True)
class Check:
    """One prerequisite. It failed if ``fix`` is not empty; ``error`` then determines the exit code of a run.

    A warning is printed but does not stop a run.
    """

    name: str
    state: str
    fix: str = ""
    error: type[LabError] = UsageError
    is_warning: bool = False


def check_system(is_local: bool) -> Check:
    """Check that this operating system and architecture can run local nodes, or drive remote ones."""
    system = {"linux": "Linux", "darwin": "macOS", "win32": "Windows"}.get(sys.platform, sys.platform)
    state = f"{system} on {platform.machine()}"
    if system == "Windows":
        return Check("system", state, f"{WITHOUT_NODES} work here, but nodes need Linux (such as WSL 2) or macOS")
    if is_local and state != "Linux on x86_64":
        remote = "`--host USER@ADDRESS`, `--provider digitalocean`"
        return Check("system", state, f"local nodes need Linux on x86-64, but {remote}, {WITHOUT_NODES} work here")
    return Check("system", state)


def check_disk(cache: Path, required_gib: int) -> Check:
    """Check the free space for the cache, which may not exist yet."""
    existing = find_existing(cache)
    free_gib = read_free_mib(existing) >> 10
    fix = "" if free_gib >= required_gib else f"free {required_gib} GiB, or set LAB_CACHE"
    return Check("disk", f"{free_gib} GiB free at {existing}", fix, NodeError)


def require(checks: Iterable[Check]) -> None:
    failed = [check for check in checks if check.fix]
    if failed:
        lines = [f"{check.name}: {check.state}; {check.fix}" for check in failed]
        raise failed[0].error("\n".join(lines))
