"""What this machine keeps about a node: a folder that is locked by the process that uses the node.

The kernel frees the lock with the process, however that ends; so a folder whose lock is free is nobody's, and goes
with `lab gc` unless it was kept and its time is not over.
"""

from __future__ import annotations

import fcntl
import json
import os
import re
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path

from lab.core.model import UsageError
from lab.nodes.contract import NodeRecord
from lab.nodes.ssh import Address

KEPT, ADDRESS = "kept-until", "address.json"
LEFT_OVER = "left over (lab gc removes it)"


def new_id(name: str) -> str:
    """``name`` in the letters that host names and tags allow, with an ending that nobody else has."""
    slug = re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-")[:48].rstrip("-")
    return f"{slug}-{secrets.token_hex(3)}"


@contextmanager
def claimed(parent: Path, node_id: str) -> Iterator[Path]:
    """A new folder for a node, locked until the block ends."""
    folder = parent / node_id
    folder.mkdir(mode=0o700, parents=True)
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield folder
    finally:
        os.close(descriptor)


def keep(folder: Path, until_s: float) -> None:
    """Let `lab gc` leave the node alone until then (Unix time)."""
    (folder / KEPT).write_text(str(until_s))


def is_in_use(folder: Path) -> bool:
    """Whether a living process holds the folder."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


def kept_until(folder: Path) -> float:
    """Unix time; 0 for a node that was not kept."""
    file = folder / KEPT
    return float(file.read_text()) if file.exists() else 0.0


def save_address(folder: Path, address: Address) -> None:
    """Write down how to reach the node, for `lab ssh`."""
    (folder / ADDRESS).write_text(json.dumps(asdict(address), default=str))


def address_of(folder: Path) -> Address:
    """How to reach the node; UsageError while it is still being made."""
    if not (folder / ADDRESS).exists():
        raise UsageError(f"node {folder.name} does not answer yet")
    data = json.loads((folder / ADDRESS).read_text())
    paths = {name: data[name] and Path(data[name]) for name in ("identity", "known_hosts")}
    return Address(**{**data, **paths})


def find(parent: Path, node_id: str) -> Path:
    """One folder; UsageError names those that there are."""
    known = {folder.name: folder for folder in _all(parent)}
    if node_id not in known:
        raise UsageError(f"no node {node_id!r}; there are: {', '.join(known) or 'none'} (see `lab nodes`)")
    return known[node_id]


def records(parent: Path, provider: str) -> list[NodeRecord]:
    """The folders as entries of a list."""
    return [_record(folder, provider) for folder in _all(parent)]


def _record(folder: Path, provider: str) -> NodeRecord:
    left_s = kept_until(folder) - time.time()
    is_left_over = left_s <= 0 and not is_in_use(folder)
    state = LEFT_OVER if is_left_over else f"kept for {left_s / 3600:.1f} h more" if left_s > 0 else "in use"
    return NodeRecord(id=folder.name, provider=provider, state=state, is_left_over=is_left_over)


def _all(parent: Path) -> list[Path]:
    return sorted(parent.iterdir()) if parent.is_dir() else []
