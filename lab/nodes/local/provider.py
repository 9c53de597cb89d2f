"""The provider of unprivileged local nodes, which run under QEMU with KVM or under User-Mode Linux."""

from __future__ import annotations

import lzma
import os
import secrets
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from lab.core.formatting import count
from lab.core.model import NodeError, UsageError
from lab.core.signals import uninterrupted
from lab.nodes import artifacts as exported
from lab.nodes import folders, kernel_parameters
from lab.nodes.contract import Node, NodeOptions
from lab.nodes.host import Command, Deadline, compute_sha256, find_free_ports, pack, wait_until
from lab.nodes.local import debian, image, kernel, network, processes, system
from lab.nodes.local.image import Image
from lab.nodes.preflight import Check, check_system, require
from lab.nodes.ssh import KeyPair, SshHost, known_address

KVM, USER_MODE = "kvm", "user-mode"
TOOLS = {
    KVM: {"qemu-system-x86_64": "qemu-system-x86", "qemu-img": "qemu-utils"},
    USER_MODE: network.TOOLS,
}
KERNEL_PARAMETERS = (
    "net.ifnames=0",
    "loglevel=4",
    "systemd.condition_needs_update=0",
    "systemd.show_status=1",
    "TERM=dumb",
)
NO_HOST_FILES = "hostfs=/dev/null"
"""Confines hostfs mounts, if the kernel supports them. Unlike a directory, a device cannot be left with ``..``."""
ADD_SWAP = "fallocate -l {mib}M /swap && chmod 600 /swap && mkswap /swap && swapon /swap"
BOOT_S = 180.0
KVM_PROBE_S = 20.0
_RUN_ID = secrets.token_hex(8)
"""Identifies this process and its forks."""


class LocalProvider(folders.FolderProvider):
    """Boots nodes from the image in ``cache``."""

    name = "local"
    subfolder = "nodes"
    is_local = True
    is_exporting = False
    """Whether to check and prepare for :meth:`export`, which needs User-Mode Linux even with KVM."""
    _warned: frozenset[str] = frozenset()

    @classmethod
    def is_default(cls) -> bool:
        """See :class:`lab.nodes.contract.Provider`."""
        return True

    def _uses_user_mode(self) -> bool:
        return self.is_exporting or self.engine() == USER_MODE

    def _find_problems(self) -> list[Check]:
        engine = USER_MODE if self._uses_user_mode() else KVM
        tools: dict[str, str] = {}
        if engine == KVM or not network.find_archive(self._artifacts):
            tools |= TOOLS[engine]
        if engine == USER_MODE and self._lacks_kernel():
            tools |= kernel.TOOLS
        if self._lacks_image():
            tools |= image.build_tools()
        problems = system.check_tools(tools)
        if (
            problems
            and self._lacks_image()
            and self._artifacts
            and any(self._artifacts.glob(image.ARCHIVE.format("*")))
        ):
            state = f"the image in {self._artifacts} belongs to another version of the lab"
            problems = [Check("artifacts", state, "run `lab fetch VERSIONS --to FOLDER` with this version")]
        if not system.allows_execution(self._cache):
            problems.append(Check("cache", f"{self._cache} is mounted noexec", "set LAB_CACHE to another file system"))
        return problems

    def require_ready(self) -> None:
        """See :class:`lab.nodes.contract.Provider`. Also print the warnings."""
        checks = self.run_preflight()
        require(checks)
        self._warn(checks)

    def list_missing_features(self) -> tuple[str, ...]:
        """See :class:`lab.nodes.contract.Provider`. A kernel that the lab builds itself lacks nothing."""
        if not self._uses_user_mode() or kernel.find(self._cache, self._artifacts)[1] is None:
            return ()
        return kernel.list_missing_features(self._ensure_kernel())

    def _warn(self, checks: Sequence[Check]) -> None:
        for check in checks:
            if check.is_warning and check.name not in self._warned:
                self._warned |= {check.name}
                self._progress(f"warning: {check.name}: {check.state}")

    def _lacks_image(self) -> bool:
        return not image.cached(self._cache).folder.exists() and image.find_archive(self._artifacts) is None

    def _lacks_kernel(self) -> bool:
        target, archive = kernel.find(self._cache, self._artifacts)
        return archive is None and not target.exists()

    def builds(self) -> list[tuple[str, float]]:
        """See :class:`lab.nodes.contract.Provider`."""
        builds = []
        if self._lacks_image():
            builds.append(("the node's image from Debian packages", image.BUILD_CPU_S))
        if self._uses_user_mode() and self._lacks_kernel():
            builds.append(("Linux from Debian's source package", kernel.BUILD_CPU_S))
        return builds

    def prepare(self) -> None:
        """See :class:`lab.nodes.contract.Provider`."""
        image.ensure(self._cache, self._progress, self._artifacts)
        self._warn([self._check_engine()])
        if self._uses_user_mode():
            self._ensure_kernel()
        self._warn([*self._check_versions(), *self._check_kernel(self.list_missing_features())])

    def _check_kernel(self, missing: Sequence[str]) -> list[Check]:
        """Return a warning if a kernel from the artifacts is older than this version's recipe."""
        if not missing:
            return []
        state = (
            f"the kernel in {self._artifacts} is outdated and lacks {', '.join(missing)}; "
            "export the folder again with this version, or remove its uml-* file so that the lab builds a kernel"
        )
        return [Check("kernel", state, is_warning=True)]

    def _ensure_kernel(self) -> Path:
        target, archive = kernel.find(self._cache, self._artifacts)
        if archive and not target.exists():
            exported.verify(archive.parent, archive)
        return kernel.ensure(self._cache, self._artifacts, self._progress)

    def export(self, folder: Path) -> None:
        """Add the components of a node to an artifacts folder, including those for machines without KVM."""
        image.export(image.ensure(self._cache, self._progress, self._artifacts), folder)
        network.export(self._artifacts, folder)
        linux = self._ensure_kernel()
        release = subprocess.run([linux, "--version"], capture_output=True, text=True, check=True).stdout.split()[-1]
        # The name is the cache key on the other machine, so it includes the checksum.
        with exported.add(folder, f"uml-v{release}+lab.{compute_sha256(linux)[:12]}-linux-amd64.xz") as target:
            target.write_bytes(lzma.compress(linux.read_bytes(), preset=1))
            for previous in folder.glob("uml-v*+lab.*-linux-amd64.xz"):
                previous.unlink()

    def engine(self) -> str:
        """See :class:`lab.nodes.contract.Provider`."""
        return choose_engine(self._cache, self._artifacts)

    def describe_node(self) -> dict[str, str | None]:
        """See :class:`lab.nodes.contract.Provider`."""
        return {"provider": self.name, "engine": self.engine(), **self._options.describe_size()}

    @contextmanager
    def node(
        self, name: str, *, expires_s: float, files: Mapping[str, Path], keep: Callable[[], bool]
    ) -> Iterator[Node]:
        """See :class:`lab.nodes.contract.Provider`."""
        disk = image.ensure(self._cache, self._progress, self._artifacts)
        # Check again: KVM can only be probed once the image exists.
        require(self._find_problems())
        self._warn([self._check_engine(), *self._check_versions(), *self._check_kernel(self.list_missing_features())])
        with folders.create_locked(self._folders, folders.generate_id(name)) as folder:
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
        engine, options = self.engine(), self._options
        host_key, login = KeyPair.make(), KeyPair.make()
        (port,) = find_free_ports(1)
        write_seed(folder, host_key, login, files)
        size = f"{count(options.vcpus, 'CPU')}, {options.memory_mib} MiB"
        self._progress(f"booting {folder.name} ({size}, {engine})")
        if engine == KVM:
            running = [start_qemu(folder, disk, port, options)]
        else:
            vde_plug = network.ensure(self._cache, self._artifacts, self._progress)
            running = start_user_mode(folder, disk, port, options, self._ensure_kernel(), vde_plug)
        deadline = Deadline.after(BOOT_S)
        address = known_address(folder, "127.0.0.1", port, login, host_key)
        folders.save_address(folder, address)
        host = SshHost(address, folder.name, wait_booted=lambda: wait_booted(folder, running, deadline))
        if options.kernel_parameters:
            kernel_parameters.check_accepted(host, options.kernel_parameters)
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
            controller_address=network.CONTROLLER_ADDRESS,
            cpu_s=lambda: sum(processes.read_group_cpu_s(process.pid) for process in running),
            set_up=partial(_add_swap, host, options.swap_mib),
            explain_exit=partial(_explain_exit, folder, running),
            kernel_lacks=self.list_missing_features(),
        )

    def _has_stopped(self, folder: Path) -> bool:
        """Report whether the machine has exited. The control plane alone is of no use."""
        return not processes.is_logging_to(folder, folder / "console.log")

    def delete_node(self, node_id: str) -> None:
        """See :class:`lab.nodes.contract.Provider`."""
        _remove(folders.find(self._folders, node_id))

    def checks(self) -> list[Check]:
        """See :class:`lab.nodes.contract.Provider`."""
        checks = [
            self._check_engine(),
            *(self._find_problems() or [Check("programs", "installed")]),
            Check("image", "will be built once, in about a minute" if self._lacks_image() else "built"),
        ]
        if self.engine() == USER_MODE:
            checks += self._describe_kernel()
        return [*checks, *self._check_versions(), system.check_memory(self._options.memory_mib)]

    def _describe_kernel(self) -> list[Check]:
        if self._lacks_kernel():
            return [Check("kernel", f"will be built {kernel.describe_build_time()}")]
        binary = kernel.find(self._cache, self._artifacts)[0]
        # One that is not unpacked yet is checked before the first boot.
        warnings = self._check_kernel(self.list_missing_features()) if binary.exists() else []
        return warnings or [Check("kernel", "available")]

    def _check_engine(self) -> Check:
        disk = image.cached(self._cache)
        if self.engine() == KVM:
            untested = ", if a guest boots with it (tested after the image is built)"
            return Check("engine", "KVM" if disk.folder.exists() else f"KVM{untested}")
        if reason := _explain_skipped_probe():
            return Check("engine", f"User-Mode Linux ({reason})")
        return Check("engine", f"User-Mode Linux (no guest boots with KVM: {_probe_kvm(disk)})", is_warning=True)

    def _check_versions(self) -> list[Check]:
        """Compare the image and the kernel with the tested versions, once they are built."""
        files = [image.cached(self._cache).packages]
        if self._uses_user_mode():
            files.append(kernel.locate_packages(kernel.find(self._cache, self._artifacts)[0]))
        if untested := [line for file in files for line in debian.list_untested(file)]:
            return [Check("versions", f"the node has untested packages: {', '.join(untested)}", is_warning=True)]
        return [Check("versions", "the image has the tested packages")] if files[0].exists() else []


def _add_swap(host: SshHost, swap_mib: int) -> None:
    if swap_mib:
        host.run(Command(argv=("sh", "-c", ADD_SWAP.format(mib=swap_mib))))


def _explain_exit(folder: Path, running: Sequence[subprocess.Popen[bytes]]) -> str:
    """Return which of a node's processes has ended, and how; empty if all of them run."""
    for part, process in zip(("virtual machine", "network process"), running, strict=False):
        status = process.poll()
        if status is None:
            continue
        if status == -signal.SIGKILL:
            return f"the {part} of {folder.name} was killed by SIGKILL; check the free memory of this machine"
        return f"the {part} of {folder.name} exited with status {status}; console output:\n{_read_console_end(folder)}"
    return ""


def _read_console_end(folder: Path) -> str:
    lines = (folder / "console.log").read_text(errors="replace").splitlines()
    return "\n".join(line for line in lines[-40:] if line.strip())


def _remove(folder: Path) -> None:
    processes.kill_all(folder)
    # `lab down` may have deleted it already.
    with suppress(FileNotFoundError):
        shutil.rmtree(folder)


def choose_engine(cache: Path, artifacts: Path | None = None) -> str:
    """Return ``kvm`` if a guest boots with it, otherwise ``user-mode``. ``LAB_ACCEL`` overrides the choice.

    KVM is probed with the image's kernel. Until the image exists, access to /dev/kvm decides.
    """
    forced = os.environ.get("LAB_ACCEL")
    if forced and forced not in TOOLS:
        raise UsageError(f"LAB_ACCEL={forced}: use {' or '.join(TOOLS)}, or unset it")
    if forced or check_system(is_local=True).fix or system.explain_missing_kvm():
        return forced or USER_MODE
    if debian.find_missing_packages(TOOLS[KVM]):
        # An exported folder needs no installation. Otherwise, installing QEMU is faster than building a kernel.
        return USER_MODE if network.find_archive(artifacts) else KVM
    disk = image.cached(cache)
    return USER_MODE if disk.folder.exists() and _probe_kvm(disk) else KVM


def _explain_skipped_probe() -> str:
    """Return why :func:`choose_engine` selected User-Mode Linux without trying KVM, or an empty string."""
    if os.environ.get("LAB_ACCEL"):
        return "selected by LAB_ACCEL"
    return system.explain_missing_kvm() or ("KVM needs QEMU" if debian.find_missing_packages(TOOLS[KVM]) else "")


def _probe_kvm(disk: Image) -> str:
    """Return why no guest boots with KVM, or an empty string.

    Success is remembered until the host reboots. A failure is remembered only by the processes of this run, because
    its cause may be temporary, such as a running VirtualBox machine.
    """
    boot_id = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    file = disk.folder / "kvm-probe"
    scope, _, error = (file.read_text() if file.exists() else "").partition(" ")
    if scope not in (boot_id, _RUN_ID):
        error = _boot_kernel(disk)
        file.write_text(f"{_RUN_ID if error else boot_id} {error}")
    return error


def _boot_kernel(disk: Image) -> str:
    """Boot only the kernel, and return QEMU's error if no banner appears: /dev/kvm can exist if guests cannot run."""
    argv = [
        "qemu-system-x86_64", "-machine", "q35", "-accel", "kvm", "-cpu", "host", "-m", "512", "-nographic",
        "-kernel", str(disk.folder / "vmlinuz"), "-append", "console=ttyS0 panic=-1", "-no-reboot",
        "-serial", "stdio", "-monitor", "none", "-nodefaults",
    ]  # fmt: skip
    try:
        result = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=KVM_PROBE_S)
        out, err, ending = result.stdout, result.stderr, f"QEMU exited with status {result.returncode}"
    except subprocess.TimeoutExpired as error:
        out, err, ending = error.stdout or b"", error.stderr or b"", f"no kernel output in {KVM_PROBE_S:g} s"
    if b"Linux version" in out:
        return ""
    # After an internal error of KVM, QEMU dumps all registers.
    return "; ".join(err.decode(errors="replace").strip().splitlines()[:3]) or ending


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


def start_qemu(folder: Path, disk: Image, port: int, options: NodeOptions, accel: str = KVM) -> subprocess.Popen[bytes]:
    """Boot under QEMU, which forwards ``port`` to the node's SSH."""
    overlay = ["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", str(disk.disk), "disk.qcow2"]
    subprocess.run(overlay, cwd=folder, check=True)
    parameters = (*KERNEL_PARAMETERS, *options.kernel_parameters)
    argv = [
        "qemu-system-x86_64", "-name", folder.name, "-machine", "q35", "-accel", accel, "-cpu", "max",
        "-smp", str(options.vcpus), "-m", str(options.memory_mib),
        "-kernel", str(disk.folder / "vmlinuz"), "-initrd", str(disk.folder / "initrd"), "-append",
        " ".join(["root=/dev/vda", "rw", "console=ttyS0", "mitigations=off", "psi=1", "panic=5", *parameters]),
        # Nothing writes to the backing file, but QEMU takes the read lock of a User-Mode Linux node for a conflict.
        "-drive", "file=disk.qcow2,format=qcow2,if=virtio,cache=unsafe,backing.file.locking=off",
        "-drive", "file=seed.tar,format=raw,if=virtio,readonly=on",
        "-netdev", f"user,id=net0,hostfwd=tcp:127.0.0.1:{port}-:22", "-device", "virtio-net-pci,netdev=net0",
        "-device", "virtio-rng-pci", "-nographic", "-nodefaults", "-no-reboot", "-serial", "stdio", "-monitor", "none",
    ]  # fmt: skip
    return processes.start(argv, folder=folder, log=folder / "console.log")


def start_user_mode(
    folder: Path, disk: Image, port: int, options: NodeOptions, linux: Path, vde_plug: Sequence[str] = ("vde_plug",)
) -> list[subprocess.Popen[bytes]]:
    """Boot User-Mode Linux, with ``vde_plug`` providing the same network as QEMU."""
    # The kernel command line is stored with results, so it must not contain local paths.
    (folder / "disk.raw").symlink_to(disk.disk.absolute())
    kernel_end, network_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with kernel_end, network_end:
        slirp = f"slirp:///v4/tcpfwd=127.0.0.1:{port}:{network.NODE_ADDRESS}:22"
        argv = [*vde_plug, f"seqpacket://{network_end.fileno()}", slirp]
        plug = processes.start(argv, folder=folder, log=folder / "network.log", pass_fds=(network_end.fileno(),))
        argv = [
            str(linux), "ubd0=disk.cow,disk.raw", "ubd1r=seed.tar", "uml_dir=.", "root=/dev/ubda", "rw",
            f"mem={options.memory_mib}M", f"ncpus={options.vcpus}", "seccomp=on", "con=null", "con0=null,fd:1",
            "ssl=null", f"vec0:transport=fd,fd={kernel_end.fileno()},mac=52:54:00:12:34:56", *KERNEL_PARAMETERS,
            *options.kernel_parameters,
            NO_HOST_FILES,
        ]  # fmt: skip
        memory = {"TMPDIR": str(_choose_memory_folder(folder, options.memory_mib))}
        log = folder / "console.log"
        return [processes.start(argv, folder=folder, log=log, pass_fds=(kernel_end.fileno(),), env=memory), plug]


def _choose_memory_folder(folder: Path, memory_mib: int) -> Path:
    """Back the node's memory with /dev/shm if possible. In a container it may be noexec or have only 64 MiB."""
    shared = Path("/dev/shm")
    has_room = shared.is_dir() and shutil.disk_usage(shared).free > memory_mib << 20
    return shared if has_room and system.allows_execution(shared) else folder


def wait_booted(folder: Path, running: Sequence[subprocess.Popen[bytes]], deadline: Deadline) -> None:
    """Wait until the console shows that sshd has started.

    Polling the forwarded port does not work: it accepts connections immediately, and each costs the node a process.
    """

    def probe() -> tuple[bool, str]:
        console = (folder / "console.log").read_text(errors="replace")
        tail = _read_console_end(folder)
        if any(process.poll() is not None for process in running):
            raise NodeError(f"{folder.name} exited during boot; console output:\n{tail}")
        return "Started ssh.service" in console, f"console output:\n{tail}"

    wait_until(f"{folder.name} to boot", probe, deadline, interval_s=0.05)


PROVIDER = LocalProvider
