"""The provider for a user's own host. The host should be disposable: cleanup removes only a fixed list of paths."""

import math
import shutil
import socket
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Annotated

from lab.core.formatting import MIB
from lab.core.model import CleanupError, LabError, NodeError, ProviderRefusal, TransportError, UsageError
from lab.core.signals import has_received_signal, uninterrupted
from lab.nodes import disk, folders, ssh_config
from lab.nodes.contract import MachineSize, Node, NodeOptions
from lab.nodes.host import Command
from lab.nodes.preflight import Check
from lab.nodes.remote.host import RemoteHost
from lab.nodes.ssh import UPLOAD_S, Address, SshHost

KUBERNETES_PATHS = (
    "/etc/kubernetes", "/var/lib/kubelet", "/etc/rancher", "/var/lib/rancher", "/var/lib/k0s", "/var/snap/microk8s",
    "/opt/lab",
)  # fmt: skip
"""Paths that indicate an existing Kubernetes installation, including the lab's."""
UNINSTALL_SCRIPT = Path(__file__).with_name("own_host_remove.sh")
UNINSTALL_S = 420.0
MAX_LISTED = 10
K3S_DISK_MIB = 1024
ARCHITECTURES = {"Linux x86_64": "amd64", "Linux aarch64": "arm64"}
TOOLS = ("curl", "python3", "systemd-run", "tar")


@dataclass(frozen=True, slots=True, kw_only=True)
class HostOptions(NodeOptions):
    """SSH options. Without ``identity``, ~/.ssh/config, the SSH agent and the default key files are used."""

    host: Annotated[str | None, "user@addr[:port] or an SSH alias: a machine that can be reinstalled."] = None
    identity: Annotated[Path | None, "Private key for --host."] = None
    allow_node_commands: Annotated[bool | None, "Let the experiment's steps run commands as root on --host."] = None


class OwnHostProvider(folders.FolderProvider):
    """Uses an existing host as root or with sudo. Its host key must be in the user's known_hosts."""

    name = "host"
    title = "Your own machine"
    options = HostOptions
    _options: HostOptions
    needs = "host"
    placeholder = "USER@ADDRESS"
    steal_remedy = "the SSH host shares its CPUs, so measure again when its hypervisor is quieter, or on dedicated CPUs"
    several = False
    subfolder = "hosts"
    _architecture = ""
    _facts: Mapping[str, str] = {}

    @classmethod
    def suggest_memory(cls, memory_gib: int) -> str:
        return f"Stop other programs on the host, or use one with {memory_gib} GiB of memory"

    def checks(self) -> list[Check]:
        """Log in and check the host, without changing it."""
        try:
            return [Check("host", f"{self._options.host} ({self.architecture()})")]
        except (NodeError, UsageError) as error:
            return [Check("host", "not usable", str(error), type(error))]

    def check_commands_allowed(self, commands: Sequence[str]) -> None:
        if commands and not self._options.allow_node_commands:
            listed = "".join(f"\n  {command}" for command in commands)
            raise UsageError(
                f"the steps run these commands as root on {self._options.host}, and the lab cannot undo them. "
                f"Add --allow-node-commands, or use --provider local:{listed}"
            )

    def architecture(self) -> str:
        if not self._architecture:
            with _connect(self._address()) as host:
                self._architecture = _inspect(host)
        return self._architecture

    def describe_node(self) -> dict[str, str | None]:
        if not self._facts:
            with _connect(self._address()) as host:
                self._facts = _read_facts(host)
        size = NodeOptions(vcpus=int(self._facts["vcpus"]), memory_mib=int(self._facts["memory_mib"]))
        return {"provider": self.name, "engine": self._facts["engine"], **size.describe_size()}

    def find_largest_size(self) -> MachineSize:
        with _connect(self._address()) as host:
            return MachineSize(
                vcpus=_count_cpus(host), memory_mib=_read_memory_mib(host), disk_mib=_read_disk_mib(host)
            )

    def _address(self) -> Address:
        return ssh_config.resolve(self._options.host or "", self._options.identity)

    @contextmanager
    def node(
        self, name: str, *, expires_s: float, files: Mapping[str, Path], keep: Callable[[], bool]
    ) -> Iterator[Node]:
        address = self._address()
        self._progress(
            f"{self._options.host} will be modified: Kubernetes is installed, then removed after the run; "
            "use a machine that you can reinstall"
        )
        with _connect(address, RemoteHost) as host:
            _require_unused(host)
            facts = _read_facts(host)
            upload = partial(host.put, files, mode=0o755, timeout_s=UPLOAD_S)
            with folders.create_locked(self._folders, folders.generate_id(name)) as folder:
                folders.save_address(folder, address)
                try:
                    yield Node(id=folder.name, provider=self.name, host=host, folder=folder, facts=facts, set_up=upload)
                finally:
                    with uninterrupted(self._progress):
                        if keep():
                            folders.keep(folder, expires_s)
                        else:
                            # After Ctrl-C, nothing may wait for the run's connection to return.
                            _uninstall(folder, None if has_received_signal() else host)

    def delete_node(self, node_id: str) -> None:
        """Uninstall Kubernetes from the host."""
        _uninstall(folders.find(self._folders, node_id))


@contextmanager
def _connect(address: Address, kind: type[SshHost] = SshHost) -> Iterator[SshHost]:
    """Log in, check that commands run as root, and close the connection when the block ends."""
    with closing(kind(address, address.host, become=address.user != "root")) as host:
        try:
            host.connect()
        except TransportError as error:
            if isinstance(error.__cause__, socket.gaierror):
                raise UsageError(f"cannot resolve {address.host}: check --host and ~/.ssh/config") from error
            raise
        if _read_output(host, "id", "-u") != "0":
            raise NodeError(f"{address.host}: {address.user} needs passwordless sudo; enable it, or log in as root")
        yield host


def _inspect(host: SshHost) -> str:
    """Return the host's architecture. Raise NodeError if k3s cannot be installed on it."""
    system = _read_output(host, "uname", "-sm")
    if system not in ARCHITECTURES:
        raise NodeError(f"{host.name} runs {system}: use Linux on x86-64 or arm64")
    script = 'for tool; do command -v "$tool" >/dev/null || echo "$tool"; done'
    if missing := _read_output(host, "sh", "-c", script, "sh", *TOOLS).split():
        raise NodeError(f"install {', '.join(missing)} on {host.name}")
    _require_unused(host)
    if reason := disk.explain_shortage(host, K3S_DISK_MIB):
        raise NodeError(f"{host.name}: {reason}")
    return ARCHITECTURES[system]


def _require_unused(host: SshHost) -> None:
    """Raise ProviderRefusal if the host has Kubernetes, or anything else that the cleanup would delete."""
    if existing := _read_output(host, "ls", "-d", *KUBERNETES_PATHS).split():
        raise ProviderRefusal(
            f"{host.name}: Kubernetes is already installed ({', '.join(existing)}); nothing was changed. "
            "Use another machine, or run `lab gc` if a previous run left it behind"
        )
    dry_run = Command(argv=("sh", "-s", "--", "--dry-run"), stdin=UNINSTALL_SCRIPT.read_text(), repeatable=True)
    if endangered := host.run(dry_run).stdout.splitlines():
        if len(endangered) > MAX_LISTED:
            endangered[MAX_LISTED:] = [f"and {len(endangered) - MAX_LISTED} more"]
        listed = "".join(f"\n  {line}" for line in endangered)
        raise ProviderRefusal(
            f"{host.name}: the cleanup after a run would delete what the host already has; nothing was changed. "
            f"Use another machine, or move or remove these first:{listed}"
        )


def _read_output(host: SshHost, *argv: str) -> str:
    return host.run(Command(argv=argv, repeatable=True, check=False)).stdout.strip()


def _count_cpus(host: SshHost) -> int:
    return int(_read_output(host, "getconf", "_NPROCESSORS_ONLN"))


def _read_memory_mib(host: SshHost) -> int:
    total_kib = int(_read_output(host, "sed", "-n", r"s/^MemTotal: *\([0-9]*\) kB/\1/p", "/proc/meminfo"))
    return total_kib // 1024


def _read_disk_mib(host: SshHost) -> int:
    """Return the size of the file system that will hold the kubelet's directory."""
    blocks, block_bytes = _read_output(host, "stat", "-f", "-c", "%b %S", "/var/lib").split()
    return int(blocks) * int(block_bytes) // MIB


def _read_facts(host: SshHost) -> dict[str, str]:
    memory_mib = _round_to_nominal_size(_read_memory_mib(host))
    return {
        "engine": _read_output(host, "systemd-detect-virt", "--vm"),
        "vcpus": str(_count_cpus(host)),
        "memory_mib": str(memory_mib),
        "image": _read_output(host, "sed", "-n", 's/^PRETTY_NAME="*\\([^"]*\\)"*$/\\1/p', "/etc/os-release"),
    }


def _round_to_nominal_size(usable_mib: int) -> int:
    """Round up to four significant bits, because the kernel reserves 1-4 % of the memory."""
    step = 1 << (usable_mib.bit_length() - 4)
    return math.ceil(usable_mib / step) * step


def _uninstall(folder: Path, host: SshHost | None = None) -> None:
    """Uninstall over the connection of a run, or else over a new one. A failure does not hide the run's own error."""
    cause = sys.exception()
    address = folders.load_address(folder)
    command = Command(argv=("sh", "-s"), stdin=UNINSTALL_SCRIPT.read_text(), timeout_s=UNINSTALL_S, repeatable=True)
    try:
        with nullcontext(host) if host else _connect(address) as connected:
            connected.run(command)
    except (NodeError, UsageError) as error:
        prefix = f"{cause}\n" if isinstance(cause, LabError) else ""
        raise CleanupError(
            f"{prefix}{address.host}: cleanup failed: {error}; retry with `lab down {folder.name}`. If the machine was "
            f"reinstalled, delete {folder}"
        ) from error
    shutil.rmtree(folder)


PROVIDER = OwnHostProvider
