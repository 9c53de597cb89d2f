"""Local node state: one folder per node, locked by the process that uses it.

The kernel releases the lock when the process dies. `lab gc` deletes unlocked nodes unless they are kept,
unexpired and running.
"""

import json
import os
import re
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict
from pathlib import Path
from typing import ClassVar
lazy import fcntl

from lab.core.files import write_atomically
from lab.core.model import UsageError
from lab.core.presence import exists, is_dir
from lab.nodes.contract import NodeRecord, Provider
from lab.nodes.ssh import Address

KEPT = "kept-until"
ADDRESS = "address.json"
KUBECONFIG = Path("control-plane/admin.kubeconfig")
LEFT_OVER = "left over (lab gc removes it)"

_placeholders: dict[str, str] = {}
"""The names and addresses of the nodes that this process has created, and what :func:`anonymize` writes for them."""


class FolderProvider(Provider):
    """A provider that stores the state of its nodes in ``subfolder`` of the cache."""

    subfolder: ClassVar[str]

    @property
    def _folders(self) -> Path:
        return self._cache / self.subfolder

    def list_nodes(self) -> list[NodeRecord]:
        """List the nodes created from this machine."""
        records = []
        for folder in _list_folders(self._folders):
            # A parallel run may delete its node at any moment.
            with suppress(FileNotFoundError):
                records.append(self._describe(folder))
        return records

    def _describe(self, folder: Path) -> NodeRecord:
        """Raise FileNotFoundError if the node has been deleted."""
        # A run keeps or deletes its node before it releases the lock, so the lock is tested first.
        is_locked = is_in_use(folder)
        folder.stat()
        remaining_s = _read_expiry(folder) - time.time()
        if is_locked:
            state = "in use"
        elif remaining_s <= 0 or self._has_stopped(folder):
            state = LEFT_OVER
        else:
            state = f"kept for {remaining_s / 3600:.1f} h more"
        kubeconfig = folder / KUBECONFIG
        return NodeRecord(
            id=folder.name,
            provider=self.name,
            state=state,
            is_left_over=state == LEFT_OVER,
            kubeconfig=str(kubeconfig) if exists(kubeconfig) else None,
        )

    def _has_stopped(self, folder: Path) -> bool:
        """Report whether a kept node is known to have stopped, as after a reboot of this machine."""
        return False

    def ssh_argv(self, node_id: str) -> list[str]:
        """Return the ssh command line for a node created from this machine."""
        return load_address(find(self._folders, node_id)).argv()


def generate_id(name: str) -> str:
    """Return ``name`` with a random suffix, using only characters valid in host names and tags."""
    slug = re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-")
    prefix = slug[:48].rstrip("-")
    return f"{prefix}-{secrets.token_hex(3)}"


@contextmanager
def create_locked(parent: Path, node_id: str) -> Iterator[Path]:
    """Create a node's folder and lock it until the block exits."""
    _placeholders[node_id] = "NODE"
    folder = parent / node_id
    folder.mkdir(mode=0o700, parents=True)
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield folder
    finally:
        os.close(descriptor)


def keep(folder: Path, until_s: float) -> None:
    """Protect the node from `lab gc` until the given Unix time."""
    write_atomically(folder / KEPT, str(until_s))


def is_in_use(folder: Path) -> bool:
    """Report whether a process holds the folder's lock."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


def save_address(folder: Path, address: Address) -> None:
    write_atomically(folder / ADDRESS, json.dumps(asdict(address), default=str))
    _placeholders[address.host] = "ADDRESS"
    _placeholders[address.known_as] = "ADDRESS"


def anonymize(text: str) -> str:
    """Replace the names and addresses of this process's nodes, so that the errors of two nodes can be compared.

    For example, ``v1-37-1-0a1b2c at 192.0.2.7: timed out`` becomes ``NODE at ADDRESS: timed out``.
    """
    for name in sorted(_placeholders, key=len, reverse=True):
        text = re.sub(rf"(?<!\w){re.escape(name)}(?!\w)", _placeholders[name], text)
    return text


def load_address(folder: Path) -> Address:
    """Load the node's SSH address. Raise UsageError if the node is still being created."""
    if not exists(folder / ADDRESS):
        raise UsageError(f"node {folder.name} is not reachable yet")
    data = json.loads((folder / ADDRESS).read_text())
    for name in ("identity", "known_hosts"):
        if data[name]:
            data[name] = Path(data[name])
    return Address(**data)


def find(parent: Path, node_id: str) -> Path:
    known = {folder.name: folder for folder in _list_folders(parent)}
    if node_id not in known:
        known_ids = ", ".join(known) or "none"
        raise UsageError(f"node {node_id!r} not found; known nodes: {known_ids} (see `lab nodes`)")
    return known[node_id]


def _read_expiry(folder: Path) -> float:
    """Return the Unix time until which a node is kept, or 0 if it is not kept."""
    file = folder / KEPT
    return float(file.read_text()) if exists(file) else 0.0


def _list_folders(parent: Path) -> list[Path]:
    return sorted(filter(is_dir, parent.iterdir())) if is_dir(parent) else []
