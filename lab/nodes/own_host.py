"""A host of one's own, which must be one that can be reinstalled: it is changed, and cleaned by a list."""

from __future__ import annotations

import re
import shutil
import socket
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

from lab.core.model import LeftBehind, NodeError, TransportError, UsageError
from lab.core.signals import uninterrupted
from lab.nodes import folders
from lab.nodes.contract import Node, NodeOptions, NodeRecord, Provider
from lab.nodes.host import Command
from lab.nodes.ssh import UPLOAD_S, Address, SshHost

KUBERNETES = (
    "/etc/kubernetes", "/var/lib/kubelet", "/etc/rancher", "/var/lib/rancher", "/var/lib/k0s", "/var/snap/microk8s",
    "/opt/lab",
)  # fmt: skip
"""What tells of a Kubernetes, the lab's own included."""
REMOVE = Path(__file__).with_name("own_host_remove.sh")
REMOVE_S = 420.0


@dataclass(frozen=True, slots=True, kw_only=True)
class HostOptions(NodeOptions):
    """Without ``identity`` the user's agent and key files are tried."""

    host: Annotated[str | None, "user@addr[:port]: a machine that can be reinstalled afterwards."] = None
    identity: Annotated[Path | None, "Private key for --host."] = None


class OwnHostProvider(Provider):
    """Uses the host that ``options`` name, as root or by sudo; its key must be among the user's known hosts."""

    name = "host"
    options = HostOptions
    _options: HostOptions
    needs = "host"
    several = False

    @property
    def _folders(self) -> Path:
        return self._cache / "hosts"

    def check(self) -> None:
        """See :class:`lab.nodes.contract.Provider`."""
        self._address()

    def _address(self) -> Address:
        match = re.fullmatch(r"(?:([^@]+)@)?([^@:]+)(?::(\d+))?", self._options.host or "")
        if match is None:
            raise UsageError(f"--host {self._options.host or ''}: give [user@]address[:port]")
        identity = self._options.identity
        return Address(host=match[2], port=int(match[3] or 22), user=match[1] or "root", identity=identity)

    @contextmanager
    def node(
        self, name: str, *, expires_s: float, files: Mapping[str, Path], keep: Callable[[], bool]
    ) -> Iterator[Node]:
        """See :class:`lab.nodes.contract.Provider`."""
        address = self._address()
        self._progress(
            f"{address.host} will be changed: Kubernetes is installed there, and removed at the end; "
            "use a machine that you can reinstall"
        )
        host = _connect(address)
        found = _said(host, "ls", "-d", *KUBERNETES).split()
        if found:
            host.close()
            raise NodeError(
                f"{address.host}: there is a Kubernetes already ({', '.join(found)}); nothing was changed. "
                "Take another machine; what an earlier run of the lab left goes with `lab gc`"
            )
        with folders.claimed(self._folders, folders.new_id(name)) as folder:
            folders.save_address(folder, address)
            try:
                host.put(files, mode=0o755, timeout_s=UPLOAD_S)
                yield Node(id=folder.name, provider=self.name, host=host, folder=folder, facts=_facts(host))
            finally:
                with uninterrupted(self._progress):
                    host.close()
                    if keep():
                        folders.keep(folder, expires_s)
                    else:
                        _remove(folder)

    def records(self) -> list[NodeRecord]:
        """See :class:`lab.nodes.contract.Provider`."""
        return folders.records(self._folders, self.name)

    def ssh_argv(self, node_id: str) -> list[str]:
        """See :class:`lab.nodes.contract.Provider`."""
        return folders.address_of(folders.find(self._folders, node_id)).argv()

    def down(self, node_id: str) -> None:
        """See :class:`lab.nodes.contract.Provider`: the host stays, what was installed goes."""
        _remove(folders.find(self._folders, node_id))


def _connect(address: Address) -> SshHost:
    host = SshHost(address, address.host, become=address.user != "root")
    try:
        host.connect()
    except TransportError as error:
        if isinstance(error.__cause__, socket.gaierror):
            raise UsageError(
                f"--host {address.host}: no machine has this name; give its address, "
                "as aliases of ~/.ssh/config are not read"
            ) from error
        raise
    if _said(host, "id", "-u") != "0":
        host.close()
        raise NodeError(
            f"{address.host}: {address.user} may not use sudo without a password; log in as root, or allow it"
        )
    return host


def _said(host: SshHost, *argv: str) -> str:
    return host.run(Command(argv=argv, repeatable=True, check=False)).stdout.strip()


def _facts(host: SshHost) -> dict[str, str]:
    mib = int(_said(host, "sed", "-n", r"s/^MemTotal: *\([0-9]*\) kB/\1/p", "/proc/meminfo")) // 1024
    # As it is sold: the kernel keeps 1-4 % for itself.
    step = 1 << (mib.bit_length() - 4)
    return {
        "engine": _said(host, "systemd-detect-virt", "--vm"),
        "vcpus": _said(host, "getconf", "_NPROCESSORS_ONLN"),
        "memory_mib": str(-(-mib // step) * step),
        "image": _said(host, "sed", "-n", 's/^PRETTY_NAME="*\\([^"]*\\)"*$/\\1/p', "/etc/os-release"),
    }


def _remove(folder: Path) -> None:
    """Take off what was installed, on a connection of its own: the run's may be what failed."""
    address = folders.address_of(folder)
    try:
        host = _connect(address)
        script = Command(argv=("sh", "-s"), stdin=REMOVE.read_text(), timeout_s=REMOVE_S, repeatable=True)
        host.run(script)
        host.close()
    except NodeError as error:
        raise LeftBehind(
            f"{address.host}: not all was removed: {error}; `lab down {folder.name}` tries again. If the machine was "
            f"installed anew meanwhile, delete {folder}"
        ) from error
    shutil.rmtree(folder)


PROVIDER = OwnHostProvider
