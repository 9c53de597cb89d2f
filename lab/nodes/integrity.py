"""Detect damaged entries of the cache, so that they are replaced instead of failing obscurely on a node."""

from __future__ import annotations

import functools
import hashlib
import json
import shutil
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import TypeGuard

from lab.core.files import write_atomically
from lab.nodes.host import compute_sha256

MAX_HASHED_BYTES = 1 << 30
"""Of a larger file, which is the sparse disk of the node image, only the size is checked."""
UNCHECKED_PREFIXES = ("engine", "kvm-probe", ".")
"""The result of the KVM probe is stored with the image, and changes. File managers add hidden files."""
EMPTY_SHA256 = hashlib.sha256().hexdigest()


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
    """Return a file that is missing or does not match its checksum, if any."""
    for name, checksum in checksums.items():
        if not checksum or compute_checksum(folder / name) != checksum:
            return folder / name
    return None


def is_complete(checksums: object, names: Collection[str]) -> TypeGuard[dict[str, str]]:
    """Report whether a decoded record has checksums, including one for each of these files."""
    if not isinstance(checksums, dict) or not checksums:
        return False
    return all(isinstance(checksums.get(name), str) for name in {*names, *checksums})


def record_checksums(entry: Path) -> None:
    """Store the checksums of a new entry, which is a file or a folder of files."""
    checksums = {name: compute_checksum(entry.parent / name) for name in _list_files(entry)}
    write_atomically(_locate_checksums(entry), json.dumps(checksums))


def is_usable(entry: Path) -> bool:
    """Report whether an entry exists and :func:`discard_if_damaged` would keep it. Changes nothing."""
    return entry.exists() and _find_damage(entry) is None


def discard_if_damaged(entry: Path, progress: Callable[[str], None]) -> None:
    """Delete an entry if it or the record of its checksums is damaged. The caller must hold the entry's lock."""
    if not entry.exists():
        return
    record = _locate_checksums(entry)
    damaged = _find_damage(entry)
    if damaged is None:
        if not record.exists():
            # An earlier release cached it without checksums.
            record_checksums(entry)
        return
    if damaged == record:
        progress(f"warning: {record} is damaged, so {entry.name} cannot be verified and will be replaced")
    else:
        progress(f"warning: {damaged} is damaged and will be replaced")
    if entry.is_dir():
        shutil.rmtree(entry)
    else:
        entry.unlink()
    # The record goes last: without it, the remains of the entry would pass for those of an earlier release.
    record.unlink(missing_ok=True)


def _find_damage(entry: Path) -> Path | None:
    """Return a damaged file of an entry, or its record if that is damaged."""
    names = _list_files(entry)
    for name in names:
        # A power cut leaves empty files, and the record may be missing or may have been written afterwards.
        if compute_checksum(entry.parent / name) == EMPTY_SHA256:
            return entry.parent / name
    record = _locate_checksums(entry)
    try:
        checksums = json.loads(record.read_bytes())
    except FileNotFoundError:
        return None
    except ValueError:
        return record
    if not is_complete(checksums, names):
        return record
    return find_damaged(entry.parent, checksums)


def _list_files(entry: Path) -> list[str]:
    """List the files of an entry, relative to the folder that contains it."""
    if not entry.is_dir():
        return [entry.name]
    files = [file for file in entry.iterdir() if file.is_file() and not file.name.startswith(UNCHECKED_PREFIXES)]
    return sorted(f"{entry.name}/{file.name}" for file in files)


def _locate_checksums(entry: Path) -> Path:
    return entry.with_name(f"{entry.name}.checksums")
