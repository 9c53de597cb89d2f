"""Detect damaged entries of the cache, so that they are replaced instead of failing obscurely on a node."""

from __future__ import annotations

import functools
import json
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path

from lab.core.files import write_atomically
from lab.nodes.host import compute_sha256

MAX_HASHED_BYTES = 1 << 30
"""Of a larger file, which is the sparse disk of the node image, only the size is checked."""


def compute_checksum(file: Path) -> str:
    """Return the SHA-256 of a file, or an empty string if it is missing. An unmodified file is read only once."""
    if not file.is_file():
        return ""
    status = file.stat()
    return _compute_checksum(file.resolve(), status.st_size, status.st_mtime_ns)


@functools.cache
def _compute_checksum(file: Path, size: int, _modified_ns: int) -> str:
    return compute_sha256(file) if size <= MAX_HASHED_BYTES else f"{size} bytes"


def find_damaged(folder: Path, checksums: Mapping[str, str]) -> Path | None:
    """Return a file that does not match its checksum, if any."""
    for name, checksum in checksums.items():
        if compute_checksum(folder / name) != checksum:
            return folder / name
    return None


def record_checksums(entry: Path) -> None:
    """Store the checksums of a new entry, which is a file or a folder of files."""
    if entry.is_dir():
        # The result of the KVM probe is stored with the image, and changes.
        files = sorted(file for file in entry.iterdir() if not file.name.startswith(("engine", "kvm-probe")))
    else:
        files = [entry]
    checksums = {str(file.relative_to(entry.parent)): compute_checksum(file) for file in files}
    write_atomically(_locate_checksums(entry), json.dumps(checksums))


def discard_if_damaged(entry: Path, progress: Callable[[str], None]) -> None:
    """Delete an entry that differs from its recorded checksums. The caller must hold the entry's lock."""
    if not entry.exists():
        return
    try:
        checksums = json.loads(_locate_checksums(entry).read_bytes())
        damaged = find_damaged(entry.parent, checksums)
    except (FileNotFoundError, ValueError):
        # An earlier release cached it without checksums.
        record_checksums(entry)
        return
    if damaged:
        progress(f"warning: {damaged} is damaged and will be replaced")
        if entry.is_dir():
            shutil.rmtree(entry)
        else:
            entry.unlink()


def _locate_checksums(entry: Path) -> Path:
    return entry.with_name(f"{entry.name}.checksums")
