"""The virtual machine of a local node: its command line on each engine, its boot and its exit."""

import shutil
import signal
import socket
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from lab.core.formatting import MIB
from lab.core.model import NodeError
from lab.nodes.contract import NodeOptions
from lab.nodes.host import Deadline, pack, wait_until
from lab.nodes.local import network, processes, system
from lab.nodes.local.image import NodeImage
from lab.nodes.ssh import KeyPair

KERNEL_PARAMETERS = (
    "net.ifnames=0",
    "loglevel=4",
    "systemd.condition_needs_update=0",
    "systemd.show_status=1",
    "TERM=dumb",
)
QEMU_PARAMETERS = ("root=/dev/vda", "rw", "console=ttyS0", "mitigations=off", "psi=1", "panic=5")
MAX_GUEST_CPUS = 255
"""The most that a guest of QEMU can address without x2APIC."""
SHARED_MEMORY = Path("/dev/shm")
NO_HOST_FILES = "hostfs=/dev/null"
"""Confines hostfs mounts, if the kernel supports them. Unlike a directory, a device cannot be left with ``..``."""
PARTS = (("virtual machine", "console"), ("network process", "network"))
"""The processes of a node, each with the name of its log. QEMU has no separate network process."""


def write_seed(folder: Path, host_key: KeyPair, login: KeyPair, files: Mapping[str, Path]) -> None:
    """Write the archive of SSH keys and binaries that the node extracts at boot."""
    texts = {
        "/etc/ssh/ssh_host_ed25519_key": (host_key.private, 0o600),
        "/root/.ssh/authorized_keys": (login.public, 0o600),
    }
    seed = folder / "seed.tar"
    seed.touch(mode=0o600)
    with seed.open("wb") as out:
        pack(out, texts, files)


def start_qemu(
    folder: Path, disk: NodeImage, port: int, options: NodeOptions, accel: str = "kvm"
) -> subprocess.Popen[bytes]:
    """Boot under QEMU, which forwards ``port`` to the node's SSH."""
    overlay = ["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", str(disk.disk), "disk.qcow2"]
    subprocess.run(overlay, cwd=folder, check=True)
    parameters = (*QEMU_PARAMETERS, *KERNEL_PARAMETERS, *options.kernel_parameters)
    argv = [
        "qemu-system-x86_64",
        "-name", folder.name,
        "-machine", "q35",
        "-accel", accel,
        "-cpu", "max",
        "-smp", str(options.vcpus),
        "-m", str(options.memory_mib),
        "-kernel", str(disk.folder / "vmlinuz"),
        "-initrd", str(disk.folder / "initrd"),
        "-append", " ".join(parameters),
        # Nothing writes to the backing file, but QEMU takes the read lock of a User-Mode Linux node for a conflict.
        "-drive", "file=disk.qcow2,format=qcow2,if=virtio,cache=unsafe,backing.file.locking=off",
        "-drive", "file=seed.tar,format=raw,if=virtio,readonly=on",
        "-netdev", f"user,id=net0,hostfwd=tcp:127.0.0.1:{port}-:22",
        "-device", "virtio-net-pci,netdev=net0",
        "-device", "virtio-rng-pci",
        "-nographic",
        "-nodefaults",
        "-no-reboot",
        "-serial", "stdio",
        "-monitor", "none",
    ]  # fmt: skip
    return processes.start(argv, folder=folder, log=folder / "console.log")


def start_user_mode(
    folder: Path, disk: NodeImage, port: int, options: NodeOptions, linux: Path, vde_plug: Sequence[str] = ("vde_plug",)
) -> list[subprocess.Popen[bytes]]:
    """Boot User-Mode Linux, with ``vde_plug`` providing the same network as QEMU."""
    # The kernel command line is stored with results, so it must not contain local paths.
    (folder / "disk.raw").symlink_to(disk.disk.absolute())
    kernel_end, network_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with kernel_end, network_end:
        socket_fd = network_end.fileno()
        slirp = f"slirp:///v4/tcpfwd=127.0.0.1:{port}:{network.NODE_ADDRESS}:22"
        argv = [*vde_plug, f"seqpacket://{socket_fd}", slirp]
        plug = processes.start(argv, folder=folder, log=folder / "network.log", pass_fds=(socket_fd,))
        kernel = _start_kernel(folder, linux, options, kernel_end.fileno())
    return [kernel, plug]


def _start_kernel(folder: Path, linux: Path, options: NodeOptions, socket_fd: int) -> subprocess.Popen[bytes]:
    argv = [
        str(linux),
        "ubd0=disk.cow,disk.raw",
        "ubd1r=seed.tar",
        "uml_dir=.",
        "root=/dev/ubda",
        "rw",
        f"mem={options.memory_mib}M",
        f"ncpus={options.vcpus}",
        "seccomp=on",
        "con=null",
        "con0=null,fd:1",
        "ssl=null",
        f"vec0:transport=fd,fd={socket_fd},mac=52:54:00:12:34:56",
        *KERNEL_PARAMETERS,
        *options.kernel_parameters,
        NO_HOST_FILES,
    ]
    env = {"TMPDIR": str(_choose_memory_folder(folder, options.memory_mib))}
    return processes.start(argv, folder=folder, log=folder / "console.log", pass_fds=(socket_fd,), env=env)


def _choose_memory_folder(folder: Path, memory_mib: int) -> Path:
    return SHARED_MEMORY if fits_in_shared_memory(memory_mib) else folder


def fits_in_shared_memory(memory_mib: int) -> bool:
    """Report whether /dev/shm can back a node's memory. In a container it may be noexec or have only 64 MiB."""
    has_room = SHARED_MEMORY.is_dir() and shutil.disk_usage(SHARED_MEMORY).free > memory_mib * MIB
    return has_room and system.allows_execution(SHARED_MEMORY)


def wait_booted(folder: Path, running: Sequence[subprocess.Popen[bytes]], deadline: Deadline) -> None:
    """Wait until the console shows that sshd has started.

    Polling the forwarded port does not work: it accepts connections immediately, and each costs the node a process.
    """

    def probe() -> tuple[bool, str]:
        console = (folder / "console.log").read_text(errors="replace")
        for (_, log), process in zip(PARTS, running, strict=False):
            if process.poll() is not None:
                raise NodeError(f"{folder.name} exited during boot; {_quote_log(folder, log)}")
        return "Started ssh.service" in console, _quote_log(folder, "console")

    wait_until(f"{folder.name} to boot", probe, deadline, interval_s=0.05)


def explain_exit(folder: Path, running: Sequence[subprocess.Popen[bytes]]) -> str:
    """Return which of a node's processes has ended, and how; empty if all of them run."""
    for (part, log), process in zip(PARTS, running, strict=False):
        status = process.poll()
        if status is None:
            continue
        if status == -signal.SIGKILL:
            return f"the {part} of {folder.name} was killed by SIGKILL; check the free memory of this machine"
        return f"the {part} of {folder.name} exited with status {status}; {_quote_log(folder, log)}"
    return ""


def _quote_log(folder: Path, name: str) -> str:
    lines = (folder / f"{name}.log").read_text(errors="replace").splitlines()
    end = "\n".join(line for line in lines[-40:] if line.strip())
    return f"{name} output:\n{end}"
