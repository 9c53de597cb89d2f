"""Notice that a disk of this machine is full, so that the failures that follow are not blamed on something else.

A program that cannot write cannot log that either, and its cleanup frees the space again. So a disk is watched while
the program runs: looking at it after the failure is too late.
"""

import errno
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from lab.core.formatting import MIB
from lab.core.model import DiskFull, NodeError
from lab.core.signals import repeat_in_thread

FULL_MIB = 64
"""With less free space, etcd cannot allocate the next segment of its write-ahead log, and exits."""
SAMPLE_S = 0.25


@dataclass(frozen=True, slots=True, kw_only=True)
class Disk:
    """The file system of a folder. ``remedy`` is the alternative to freeing space."""

    folder: Path
    remedy: str


def locate_cache(folder: Path) -> Disk:
    return Disk(folder=folder, remedy="set LAB_CACHE to a folder on another disk")


def locate_temporary() -> Disk:
    return Disk(folder=Path(tempfile.gettempdir()), remedy="set TMPDIR to a folder on another disk")


def find_existing(folder: Path) -> Path:
    """Return a folder, or else its nearest ancestor that exists."""
    absolute = folder.absolute()
    return next(path for path in (absolute, *absolute.parents) if path.exists())


def read_free_mib(folder: Path) -> int:
    """Return the free space for a folder, which may not exist yet."""
    return shutil.disk_usage(find_existing(folder)).free // MIB


def _describe_shortage(folder: Path, least_mib: int) -> str:
    free_mib = read_free_mib(folder)
    if free_mib < least_mib:
        return f"{free_mib} MiB free"
    status = os.statvfs(find_existing(folder))
    # A file system without a limit, such as Btrfs, reports no inodes at all.
    if status.f_files and not status.f_favail:
        return "no free inodes"
    return ""


class DiskWatch:
    """Remembers the first time that one of its disks was full."""

    def __init__(self) -> None:
        self._least_mib: dict[Disk, int] = {}
        self._cause = ""

    def add(self, disk: Disk) -> None:
        """Watch a disk. One that is small from the start counts as full only when nothing is left."""
        is_small = read_free_mib(disk.folder) < FULL_MIB
        self._least_mib[disk] = 1 if is_small else FULL_MIB

    def explain(self) -> str:
        """Return which disk is or has been full and what to do, or an empty string."""
        for disk, least_mib in self._least_mib.copy().items():
            shortage = _describe_shortage(disk.folder, least_mib)
            if shortage and not self._cause:
                advice = f"free space or {disk.remedy}, and repeat the command"
                self._cause = f"this machine's disk with {disk.folder} ran full ({shortage}); {advice}"
        return self._cause


@contextmanager
def watch(*disks: Disk) -> Iterator[DiskWatch]:
    """Watch disks during the block. If it fails after one of them was full, raise DiskFull instead."""
    watched = DiskWatch()
    for disk in disks:
        watched.add(disk)

    def sample() -> None:
        # `lab down` can delete a folder at any time.
        with suppress(OSError):
            watched.explain()

    try:
        with repeat_in_thread(sample, SAMPLE_S, "disks"):
            yield watched
    except DiskFull:
        raise
    except (NodeError, OSError) as error:
        if cause := watched.explain():
            raise DiskFull(cause) from error
        raise


def is_out_of_space(error: BaseException) -> bool:
    if isinstance(error, OSError):
        return error.errno in (errno.ENOSPC, errno.EDQUOT)
    return isinstance(error, DiskFull)


@contextmanager
def name_full_disk(folder: Path) -> Iterator[None]:
    """Name the folder to which the block writes if space runs out, because a failed write names no file."""
    try:
        yield
    except OSError as error:
        if is_out_of_space(error):
            error.filename = str(folder)
            error.filename2 = None
        raise
