"""Local nodes, for an ordinary user: machines under QEMU with KVM, or Linux as a program (user mode)."""

from __future__ import annotations

import os
import re
import shutil
import socket
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from lab.core.model import NodeError, UsageError
from lab.core.signals import uninterrupted
from lab.nodes import folders
from lab.nodes.contract import Node, NodeOptions, NodeRecord, Provider
from lab.nodes.host import Command, Deadline, free_ports, pack, wait_until
from lab.nodes.local import debian, image, kernel, processes
from lab.nodes.local.image import Image
from lab.nodes.ssh import KeyPair, SshHost, known_address

KVM, USER_MODE = "kvm", "user-mode"
TOOLS = {
    KVM: {"qemu-system-x86_64": "qemu-system-x86", "qemu-img": "qemu-utils"},
    USER_MODE: {"vde_plug": "vdeplug libvdeplug-slirp"},
}
CONTROLLER_ADDRESS, NODE_ADDRESS = "10.0.2.2", "10.0.2.15"
"""In the network of each node, which both engines make alike; the first is this machine's loopback."""
PARAMETERS = ("net.ifnames=0", "loglevel=4", "systemd.condition_needs_update=0", "systemd.show_status=1", "TERM=dumb")
"""Of the kernel's command line: the same for both engines."""
ADD_SWAP = "fallocate -l {mib}M /swap && chmod 600 /swap && mkswap /swap && swapon /swap"
BOOT_S = 180.0
KVM_PROBE_S = 20.0


class LocalProvider(Provider):
    """Boots nodes from the image in ``cache``."""

    name = "local"
    is_local = True

    @classmethod
    def is_default(cls) -> bool:
        """See :class:`lab.nodes.contract.Provider`."""
        return True

    @property
    def _nodes(self) -> Path:
        return self._cache / "nodes"

    def check(self) -> None:
        """See :class:`lab.nodes.contract.Provider`."""
        missing = missing_packages(self._cache, self._artifacts)
        if missing:
            raise UsageError(f"local nodes need: apt-get install {' '.join(missing)}")

    def builds(self) -> list[tuple[str, float]]:
        """See :class:`lab.nodes.contract.Provider`."""
        found = []
        if not image.cached(self._cache).folder.exists():
            found.append(("the node's image from Debian packages", image.BUILD_CPU_S))
        target, source = kernel.find(self._cache, self._artifacts)
        if choose_engine(self._cache) == USER_MODE and source is None and not target.exists():
            found.append(("Linux from Debian's source package", kernel.BUILD_CPU_S))
        return found

    def prepare(self) -> None:
        """See :class:`lab.nodes.contract.Provider`."""
        image.ensure(self._cache, self._progress)
        if choose_engine(self._cache) == USER_MODE:
            kernel.ensure(self._cache, self._artifacts, self._progress)

    def engine(self) -> str | None:
        """See :class:`lab.nodes.contract.Provider`."""
        return choose_engine(self._cache)

    @contextmanager
    def node(
        self, name: str, *, expires_s: float, files: Mapping[str, Path], keep: Callable[[], bool]
    ) -> Iterator[Node]:
        """See :class:`lab.nodes.contract.Provider`."""
        disk = image.ensure(self._cache, self._progress)
        # Only now is it known whether a guest boots with KVM.
        self.check()
        with folders.claimed(self._nodes, folders.new_id(name)) as folder:
            node = None
            try:
                node = self._boot(folder, disk, files)
                yield node
            finally:
                with uninterrupted(self._progress):
                    if node is not None:
                        node.host.close()
                    if node is not None and keep():
                        folders.keep(folder, expires_s)
                    else:
                        _remove(folder)

    def _boot(self, folder: Path, disk: Image, files: Mapping[str, Path]) -> Node:
        engine, options = choose_engine(self._cache), self._options
        host_key, login = KeyPair.make(), KeyPair.make()
        (port,) = free_ports(1)
        write_seed(folder, host_key, login, files)
        size = f"{options.vcpus} CPU{'s' * (options.vcpus > 1)}, {options.memory_mib} MiB"
        self._progress(f"booting {folder.name} ({size}, {engine})")
        if engine == KVM:
            running = [start_qemu(folder, disk, port, options)]
        else:
            linux = kernel.ensure(self._cache, self._artifacts, self._progress)
            running = start_user_mode(folder, disk, port, options, linux)
        deadline = Deadline.after(BOOT_S)
        address = known_address(folder, "127.0.0.1", port, login, host_key)
        folders.save_address(folder, address)
        host = SshHost(address, folder.name, wait_booted=lambda: wait_booted(folder, running, deadline))
        if options.swap_mib:
            host.run(Command(argv=("sh", "-c", ADD_SWAP.format(mib=options.swap_mib))))
        return Node(
            id=folder.name,
            provider=self.name,
            host=host,
            folder=folder,
            facts={
                "engine": engine,
                "vcpus": str(options.vcpus),
                "memory_mib": str(options.memory_mib),
                "image": disk.digest,
                **({"swap_mib": str(options.swap_mib)} if options.swap_mib else {}),
            },
            controller_address=CONTROLLER_ADDRESS,
            cpu_s=lambda: sum(processes.group_cpu_s(process.pid) for process in running),
        )

    def records(self) -> list[NodeRecord]:
        """See :class:`lab.nodes.contract.Provider`."""
        return folders.records(self._nodes, self.name)

    def ssh_argv(self, node_id: str) -> list[str]:
        """See :class:`lab.nodes.contract.Provider`."""
        return folders.address_of(folders.find(self._nodes, node_id)).argv()

    def down(self, node_id: str) -> None:
        """See :class:`lab.nodes.contract.Provider`."""
        _remove(folders.find(self._nodes, node_id))

    def doctor(self) -> list[tuple[str, str, str]]:
        """See :class:`lab.nodes.contract.Provider`."""
        engine = choose_engine(self._cache)
        packages = " ".join(missing_packages(self._cache, self._artifacts))
        is_built = image.cached(self._cache).folder.exists()
        kvm = "KVM" if is_built else "KVM, if a guest boots with it (tried once there is an image)"
        found = [
            ("engine", kvm if engine == KVM else "user mode (Linux as a program), as there is no KVM to use", ""),
            (
                "programs",
                "some are missing" if packages else "all there",
                f"apt-get install {packages}" if packages else "",
            ),
            ("image", "built" if is_built else "will be built once, in about a minute", ""),
        ]
        if engine == USER_MODE:
            target, source = kernel.find(self._cache, self._artifacts)
            is_there = target.exists() or source is not None
            found.append(("kernel", "there" if is_there else f"will be built {kernel.build_time()}", ""))
        return found


def _remove(folder: Path) -> None:
    processes.end(folder)
    # `lab down` may have been quicker.
    with suppress(FileNotFoundError):
        shutil.rmtree(folder)


def missing_packages(cache: Path, artifacts: Path | None) -> list[str]:
    """Debian packages that this machine lacks for booting a node, and for building what is not in the cache yet."""
    engine = choose_engine(cache)
    tools = dict(TOOLS[engine])
    if not image.cached(cache).folder.exists():
        tools |= image.build_tools()
    missing = debian.missing_packages(tools)
    target, source = kernel.find(cache, artifacts)
    if engine == USER_MODE and source is None and not target.exists():
        missing += kernel.missing_tools()
    return missing


def choose_engine(cache: Path) -> str:
    """``kvm`` when a guest really boots with it here, else ``user-mode``. ``LAB_ACCEL`` forces one.

    Tried once per boot of this machine, with the kernel of the image; before there is one, /dev/kvm is believed.
    """
    forced = os.environ.get("LAB_ACCEL")
    if forced and forced not in TOOLS:
        raise UsageError(f"LAB_ACCEL={forced}: use {' or '.join(TOOLS)}, or unset it")
    # Some virtual machines have the device without a CPU that can run guests.
    has_cpu = re.search(r"^flags.* (vmx|svm)\b", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    if forced or not has_cpu or not os.access("/dev/kvm", os.R_OK | os.W_OK):
        return forced or USER_MODE
    disk = image.cached(cache)
    if debian.missing_packages(TOOLS[KVM]) or not disk.folder.exists():
        return KVM
    boot_id = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    known = disk.folder / f"engine-{boot_id}"
    if not known.exists():
        known.write_text(KVM if _boots_with_kvm(disk) else USER_MODE)
    return known.read_text()


def _boots_with_kvm(disk: Image) -> bool:
    """Boot the kernel alone and look for its first line: /dev/kvm is also there where no guest ever runs."""
    argv = [
        "qemu-system-x86_64", "-machine", "q35", "-accel", "kvm", "-cpu", "host", "-m", "512", "-nographic",
        "-kernel", str(disk.folder / "vmlinuz"), "-append", "console=ttyS0 panic=-1", "-no-reboot",
        "-serial", "stdio", "-monitor", "none", "-nodefaults",
    ]  # fmt: skip
    try:
        done = subprocess.run(
            argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=KVM_PROBE_S, check=False
        ).stdout
    except subprocess.TimeoutExpired as error:
        done = error.stdout or b""
    return b"Linux version" in done


def write_seed(folder: Path, host_key: KeyPair, login: KeyPair, files: Mapping[str, Path]) -> None:
    """A tar that the node unpacks over its root at boot: its keys, and programs."""
    texts = {
        "/etc/ssh/ssh_host_ed25519_key": (host_key.private, 0o600),
        "/root/.ssh/authorized_keys": (login.public, 0o600),
    }
    seed = folder / "seed.tar"
    seed.touch(mode=0o600)
    with seed.open("wb") as out:
        pack(out, texts, files)


def start_qemu(folder: Path, disk: Image, port: int, options: NodeOptions, accel: str = KVM) -> subprocess.Popen[bytes]:
    """Boot under QEMU, which forwards ``port`` to the node's SSH."""
    overlay = ["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", str(disk.disk), "disk.qcow2"]
    subprocess.run(overlay, cwd=folder, check=True)
    argv = [
        "qemu-system-x86_64", "-name", folder.name, "-machine", "q35", "-accel", accel, "-cpu", "max",
        "-smp", str(options.vcpus), "-m", str(options.memory_mib),
        "-kernel", str(disk.folder / "vmlinuz"), "-initrd", str(disk.folder / "initrd"), "-append",
        " ".join(["root=/dev/vda", "rw", "console=ttyS0", "mitigations=off", "psi=1", "panic=5", *PARAMETERS]),
        "-drive", "file=disk.qcow2,format=qcow2,if=virtio,cache=unsafe",
        "-drive", "file=seed.tar,format=raw,if=virtio,readonly=on",
        "-netdev", f"user,id=net0,hostfwd=tcp:127.0.0.1:{port}-:22", "-device", "virtio-net-pci,netdev=net0",
        "-device", "virtio-rng-pci", "-nographic", "-nodefaults", "-no-reboot", "-serial", "stdio", "-monitor", "none",
    ]  # fmt: skip
    return processes.start(argv, folder=folder, log=folder / "console.log")


def start_user_mode(
    folder: Path, disk: Image, port: int, options: NodeOptions, linux: Path
) -> list[subprocess.Popen[bytes]]:
    """Boot ``linux``, which is a program, next to ``vde_plug``, which gives it the same network as QEMU's."""
    # The node's command line is stored with results: it holds no path of this machine.
    (folder / "disk.raw").symlink_to(disk.disk.absolute())
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with ours, theirs:
        network = processes.start(
            [
                "vde_plug", f"seqpacket://{theirs.fileno()}",
                f"slirp:///v4/tcpfwd=127.0.0.1:{port}:{NODE_ADDRESS}:22",
            ],
            folder=folder, log=folder / "network.log", pass_fds=(theirs.fileno(),),
        )  # fmt: skip
        argv = [
            str(linux), "ubd0=disk.cow,disk.raw", "ubd1r=seed.tar", "uml_dir=.", "root=/dev/ubda", "rw",
            f"mem={options.memory_mib}M", f"ncpus={options.vcpus}", "seccomp=on", "con=null", "con0=null,fd:1",
            "ssl=null", f"vec0:transport=fd,fd={ours.fileno()},mac=52:54:00:12:34:56", *PARAMETERS,
        ]  # fmt: skip
        memory = {"TMPDIR": str(_memory_folder(folder, options.memory_mib))}
        log = folder / "console.log"
        return [processes.start(argv, folder=folder, log=log, pass_fds=(ours.fileno(),), env=memory), network]


def _memory_folder(folder: Path, memory_mib: int) -> Path:
    """Where the file is that is the node's memory: /dev/shm, which a container may have with 64 MiB only."""
    shared = Path("/dev/shm")
    has_room = shared.is_dir() and shutil.disk_usage(shared).free > memory_mib << 20
    return shared if has_room else folder


def wait_booted(folder: Path, running: Sequence[subprocess.Popen[bytes]], deadline: Deadline) -> None:
    """Until the console says that sshd listens.

    The forwarded port tells nothing: it takes connections from the start, and each try would cost the node a process.
    """

    def probe() -> tuple[bool | None, str]:
        console = (folder / "console.log").read_text(errors="replace")
        tail = "\n".join(line for line in console.splitlines()[-40:] if line.strip())
        if any(process.poll() is not None for process in running):
            raise NodeError(f"{folder.name} ended while it booted; its console:\n{tail}")
        return (True if "Started ssh.service" in console else None), f"its console:\n{tail}"

    wait_until(f"{folder.name} to boot", probe, deadline, interval_s=0.05)


PROVIDER = LocalProvider
