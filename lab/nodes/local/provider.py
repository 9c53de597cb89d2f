"""The provider of unprivileged local nodes, which run under QEMU with KVM or under User-Mode Linux."""

import lzma
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from lab.core import disks
from lab.core.children import prepare_beside
from lab.core.formatting import count
from lab.core.model import NodeFault, UsageError
from lab.core.signals import uninterrupted
from lab.nodes import artifacts as exported
from lab.nodes import folders, integrity, kernel_parameters
from lab.nodes.contract import Node, NodeOptions
from lab.nodes.host import Command, Deadline, compute_sha256, find_free_ports
from lab.nodes.local import debian, image, kernel, kvm, mappings, network, processes, system
from lab.nodes.local.image import NodeImage
from lab.nodes.local.machine import (
    MAX_GUEST_CPUS,
    SHARED_MEMORY,
    explain_exit,
    fits_in_shared_memory,
    start_qemu,
    start_user_mode,
    wait_booted,
    write_seed,
)
from lab.nodes.preflight import Check, check_system, require
from lab.nodes.ssh import KeyPair, SshHost, known_address

KVM = "kvm"
USER_MODE = "user-mode"
TOOLS = {
    KVM: {"qemu-system-x86_64": "qemu-system-x86", "qemu-img": "qemu-utils"},
    USER_MODE: network.TOOLS,
}
ADD_SWAP = "fallocate -l {mib}M /swap && chmod 600 /swap && mkswap /swap && swapon /swap"
COUNT_CPUS = Command(argv=("grep", "--count", "^processor", "/proc/cpuinfo"), repeatable=True)
"""Unlike ``nproc``, this also counts the CPUs of the kernel parameter ``isolcpus``."""
BOOT_S = 180.0
REPLACE_KERNEL = "export the folder again, or use one without a uml-* file, so that the lab builds a kernel"


class LocalProvider(folders.FolderProvider):
    name = "local"
    subfolder = "nodes"
    is_local = True
    steal_remedy = "measure again when this machine is quieter, or on dedicated CPUs"
    is_exporting = False
    """Whether to check and prepare for :meth:`export`, which needs User-Mode Linux even with KVM."""
    _warned: frozenset[str] = frozenset()

    @classmethod
    def is_default(cls) -> bool:
        return True

    @classmethod
    def suggest_memory(cls, memory_gib: int) -> str:
        return f"Set `[node] memory_mib = {memory_gib * 1024}` in cases.toml"

    def _uses_user_mode(self) -> bool:
        return self.is_exporting or self.engine() == USER_MODE

    def _find_problems(self) -> list[Check]:
        problems = system.check_tools(self._list_required_tools())
        if problems and self._has_outdated_image_archive():
            state = f"the image in {self._artifacts} belongs to another version of the lab"
            problems = [Check("artifacts", state, "run `lab fetch VERSIONS --to FOLDER` with this version")]
        if not system.allows_execution(self._cache):
            problems.append(Check("cache", f"{self._cache} is mounted noexec", "set LAB_CACHE to another file system"))
        return problems

    def _list_required_tools(self) -> dict[str, str]:
        """Return the tools for booting and for the pending builds, mapped to their packages."""
        tools: dict[str, str] = {}
        if self._uses_user_mode():
            if not network.find_archive(self._artifacts):
                tools |= TOOLS[USER_MODE]
            if self._lacks_kernel():
                tools |= kernel.TOOLS
        else:
            tools |= TOOLS[KVM]
        if self._lacks_image():
            tools |= image.build_tools()
        return tools

    def _has_outdated_image_archive(self) -> bool:
        if not self._lacks_image() or self._artifacts is None:
            return False
        return any(self._artifacts.glob(image.IMAGE_ARCHIVE.format("*")))

    def require_ready(self) -> None:
        """See :class:`lab.nodes.contract.Provider`. Also print the warnings."""
        checks = self.run_preflight()
        # With access to KVM, the packages that a failed check asks for may not be needed.
        self._warn([check for check in checks if check.name == "engine"])
        require(checks)
        self._warn(checks)

    def list_warnings(self) -> list[str]:
        """Name the nodes that `lab gc` would delete."""
        try:
            left_over = [record.id for record in self.list_nodes() if record.is_left_over]
        except (OSError, ValueError) as error:
            # The folder of another user's node, or one that a power cut has damaged, must not prevent a run.
            return [f"cannot tell whether an earlier run left a local node: {error}"]
        return [f"an earlier run left the local node {name}: run `lab gc` to delete it" for name in left_over]

    def find_cpu_limit(self) -> int:
        """Return how many CPUs the engine can give. User-Mode Linux would silently boot with fewer than asked for."""
        if self.engine() == KVM:
            return MAX_GUEST_CPUS
        _, archive = kernel.find(self._cache, self._artifacts)
        return kernel.read_max_cpus(self._ensure_kernel() if archive else None)

    def check_cpus(self, setting: str = "[node] cpus") -> None:
        cpus = self._options.vcpus
        most = self.find_cpu_limit()
        if cpus <= most:
            return
        if self.engine() == KVM:
            raise UsageError(f"{setting}: a local node has {most} CPUs at most, not {cpus}; ask for fewer")
        raise UsageError(
            f"{setting}: without KVM a node has {most} CPUs at most, not {cpus}; "
            "ask for fewer, or use a machine with KVM, --host or DigitalOcean"
        )

    def describe_own_kernel(self) -> str:
        if not self._uses_user_mode():
            return ""
        if self._lacks_kernel():
            return kernel.predict_release()
        return kernel.read_release(self._ensure_kernel())

    def _warn(self, checks: Sequence[Check]) -> None:
        for check in checks:
            if check.is_warning and check.name not in self._warned:
                self._warned |= {check.name}
                self._progress(f"warning: {check.name}: {check.state}")

    def _lacks_image(self) -> bool:
        is_cached = integrity.is_usable(image.cached(self._cache).folder)
        return not is_cached and image.find_archive(self._artifacts) is None

    def _lacks_kernel(self) -> bool:
        target, archive = kernel.find(self._cache, self._artifacts)
        return archive is None and not integrity.is_usable(target)

    def count_memory_on_disk_mib(self) -> int:
        options = self._options
        if self.engine() == USER_MODE and not fits_in_shared_memory(options.memory_mib):
            return options.memory_mib + options.swap_mib
        return options.swap_mib

    def builds(self) -> list[tuple[str, float]]:
        builds = []
        if self._lacks_image():
            builds.append(("the node's image from Debian packages", image.IMAGE_BUILD_CPU_S))
        if self._uses_user_mode() and self._lacks_kernel():
            builds.append(("Linux from Debian's source package", kernel.KERNEL_BUILD_CPU_S))
        return builds

    def prepare(self) -> None:
        """See :class:`lab.nodes.contract.Provider`. If KVM may work, the kernel waits for the test of KVM."""
        ensure_image = partial(image.ensure, self._cache, self._progress, self._artifacts)
        if self._uses_user_mode() and self._lacks_kernel():
            with prepare_beside(ensure_image, fork=True):
                self._ensure_kernel()
        ensure_image()
        self._warn([self._check_engine()])
        if self._uses_user_mode():
            self._ensure_kernel()
        checks = [*self._check_versions(), *self._check_kernel()]
        require(checks)
        self._warn(checks)

    def replace_unpatched_kernel(self) -> None:
        """Build the kernel again if its last build had to leave out the patch."""
        if self._uses_user_mode():
            kernel.replace_unpatched(self._cache, self._progress)

    def _check_kernel(self) -> list[Check]:
        """Return a failure if the kernel is from the artifacts and outdated, and a warning if it is unpatched."""
        if outdated := self._describe_outdated_kernel():
            return [Check("kernel", outdated, fix=REPLACE_KERNEL)]
        if self.describe_own_kernel().endswith(kernel.UNPATCHED_SUFFIX):
            command = "lab fetch VERSIONS"
            if not kernel.is_built_unpatched(self._cache):
                command = f"env -u LAB_ARTIFACTS {command}"
            state = f"it lacks kernel.patch, so {kernel.UNPATCHED_EFFECT}; `{command}` builds it again"
            return [Check("kernel", state, is_warning=True)]
        return []

    def _describe_outdated_kernel(self) -> str:
        _, archive = kernel.find(self._cache, self._artifacts)
        missing = kernel.list_missing_features(self._ensure_kernel()) if archive and self._uses_user_mode() else ()
        return f"{archive} is outdated, and lacks {missing[0]}" if missing else ""

    def _ensure_kernel(self) -> Path:
        target, archive = kernel.find(self._cache, self._artifacts)
        if archive and not integrity.is_usable(target):
            exported.verify(archive.parent, archive)
        return kernel.ensure(self._cache, self._artifacts, self._progress)

    def export(self, folder: Path) -> None:
        """Add the components of a node to an artifacts folder, including those for machines without KVM."""
        disk = image.ensure(self._cache, self._progress, self._artifacts)
        image.export(disk, folder)
        network.export(self._artifacts, folder)
        linux = self._ensure_kernel()
        release = kernel.read_release(linux)
        # The name is the cache key on the other machine, so it includes the checksum.
        name = f"uml-v{release}+lab.{compute_sha256(linux)[:12]}-linux-amd64.xz"
        with exported.add(folder, name) as target:
            target.write_bytes(lzma.compress(linux.read_bytes(), preset=1))
            for previous in folder.glob("uml-v*+lab.*-linux-amd64.xz"):
                previous.unlink()

    def engine(self) -> str:
        return choose_engine(self._cache, self._artifacts)

    def describe_node(self) -> dict[str, str | None]:
        return {"provider": self.name, "engine": self.engine(), **self._options.describe_size()}

    @contextmanager
    def node(
        self, name: str, *, expires_s: float, files: Mapping[str, Path], keep: Callable[[], bool]
    ) -> Iterator[Node]:
        disk = image.ensure(self._cache, self._progress, self._artifacts)
        # Check again: KVM can only be probed once the image exists.
        require(self._find_problems())
        self.check_cpus()
        self._warn([self._check_engine(), *self._check_versions(), *self._check_kernel()])
        with folders.create_locked(self._folders, folders.generate_id(name)) as folder:
            node = None
            try:
                with disks.watch(disks.locate_cache(self._cache)) as watch:
                    node = self._boot(folder, disk, files, watch)
                    yield node
            finally:
                with uninterrupted(self._progress):
                    if node is not None:
                        node.host.close()
                    if node is not None and keep():
                        folders.keep(folder, expires_s)
                    else:
                        _remove(folder)

    def _boot(self, folder: Path, disk: NodeImage, files: Mapping[str, Path], watch: disks.DiskWatch) -> Node:
        engine = self.engine()
        options = self._options
        host_key = KeyPair.make()
        login = KeyPair.make()
        (port,) = find_free_ports(1)
        write_seed(folder, host_key, login, files)
        size = f"{count(options.vcpus, 'CPU')}, {options.memory_mib} MiB"
        self._progress(f"booting {folder.name} ({size}, {engine})")
        if engine == USER_MODE and fits_in_shared_memory(options.memory_mib):
            # The file with the node's memory grows with its use.
            watch.add(disks.Disk(folder=SHARED_MEMORY, remedy="run fewer nodes at a time"))
        running = self._start_machine(engine, folder, disk, port)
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
            facts=self._build_facts(engine, disk),
            local_address=network.LOCAL_ADDRESS,
            machine_pid=running[0].pid,
            cpu_s=lambda: sum(processes.read_group_cpu_s(process.pid) for process in running),
            read_scheduler_times=processes.SchedulerClock(running[0].pid).read,
            set_up=partial(_set_up, host, options),
            explain_exit=partial(explain_exit, folder, running),
            explain_full_disk=watch.explain,
            explain_hang=self._build_hang_check(running[0].pid),
        )

    def _build_hang_check(self, machine_pid: int) -> Callable[[], str] | None:
        release = self.describe_own_kernel()
        if release and mappings.can_hang(release):
            return partial(mappings.explain_hang, machine_pid, self._options.memory_mib)
        return None

    def _start_machine(self, engine: str, folder: Path, disk: NodeImage, port: int) -> list[subprocess.Popen[bytes]]:
        if engine == KVM:
            return [start_qemu(folder, disk, port, self._options)]
        vde_plug = network.ensure(self._cache, self._artifacts, self._progress)
        linux = self._ensure_kernel()
        return start_user_mode(folder, disk, port, self._options, linux, vde_plug)

    def _build_facts(self, engine: str, disk: NodeImage) -> dict[str, str]:
        facts = {
            "engine": engine,
            "vcpus": str(self._options.vcpus),
            "memory_mib": str(self._options.memory_mib),
            "image": disk.digest,
        }
        if self._options.swap_mib:
            facts["swap_mib"] = str(self._options.swap_mib)
        return facts

    def _has_stopped(self, folder: Path) -> bool:
        """Report whether the machine has exited. The control plane alone is of no use."""
        return not processes.is_logging_to(folder, folder / "console.log")

    def delete_node(self, node_id: str) -> None:
        _remove(folders.find(self._folders, node_id))

    def checks(self) -> list[Check]:
        checks = [self._check_engine()]
        checks += self._find_problems() or [Check("programs", "installed")]
        checks.append(self._describe_image())
        if self.engine() == USER_MODE:
            checks += self._describe_kernel()
        checks += self._check_versions()
        checks.append(system.check_memory(self._options.memory_mib))
        return checks

    def _describe_image(self) -> Check:
        if self._lacks_image():
            return Check("image", "will be built once, in about a minute")
        return Check("image", "built")

    def _describe_kernel(self) -> list[Check]:
        memory_mib = self._options.memory_mib
        if self._lacks_kernel():
            pending = Check("kernel", f"will be built {kernel.describe_build_time()}")
            return [pending, mappings.check_limit(kernel.predict_release(), memory_mib)]
        binary, _ = kernel.find(self._cache, self._artifacts)
        # One that is not unpacked yet is checked before the first boot. The name of an export has its release.
        if integrity.is_usable(binary):
            warnings = self._check_kernel()
            release = self.describe_own_kernel()
        else:
            warnings = []
            release, _, _ = binary.name.partition("+")
        checks = warnings or [Check("kernel", "available")]
        return [*checks, mappings.check_limit(release, memory_mib)]

    def _check_engine(self) -> Check:
        disk = image.cached(self._cache)
        if self.engine() == KVM:
            if disk.folder.exists():
                return Check("engine", "KVM")
            return Check("engine", "KVM, if a guest boots with it (tested after the image is built)")
        if reason := _explain_skipped_probe():
            return Check("engine", f"User-Mode Linux ({reason})", is_warning=self._lacks_only_access_to_kvm())
        error = kvm.find_boot_error(disk)
        return Check("engine", f"User-Mode Linux (no guest boots with KVM: {error})", is_warning=True)

    def _lacks_only_access_to_kvm(self) -> bool:
        is_denied = system.has_kvm() and bool(system.explain_missing_kvm())
        return is_denied and not os.environ.get("LAB_ACCEL") and not _avoids_installing_qemu(self._artifacts)

    def _check_versions(self) -> list[Check]:
        """Compare the image and the kernel with the tested versions, once they are built."""
        image_packages = image.cached(self._cache).packages
        untested = debian.list_untested(image_packages)
        if self._uses_user_mode():
            binary, _ = kernel.find(self._cache, self._artifacts)
            untested += debian.list_untested(kernel.locate_packages(binary))
        if untested:
            return [Check("versions", f"the node has untested packages: {', '.join(untested)}", is_warning=True)]
        if image_packages.exists():
            return [Check("versions", "the image has the tested packages")]
        return []


def _set_up(host: SshHost, options: NodeOptions) -> None:
    """Verify the number of CPUs, and add swap. Memory is not compared, because the kernel keeps a part of it."""
    cpus = int(host.run(COUNT_CPUS).stdout)
    if cpus != options.vcpus:
        raise NodeFault(
            f"the node booted with {count(cpus, 'CPU')} instead of {options.vcpus}; "
            "ask for that many, or use --host or DigitalOcean"
        )
    if options.swap_mib:
        host.run(Command(argv=("sh", "-c", ADD_SWAP.format(mib=options.swap_mib))))


def _remove(folder: Path) -> None:
    processes.kill_all(folder)
    # `lab down` may have deleted it already.
    with suppress(FileNotFoundError):
        shutil.rmtree(folder)


def choose_engine(cache: Path, artifacts: Path | None = None) -> str:
    """Return ``kvm`` if a guest boots with it, otherwise ``user-mode``. ``LAB_ACCEL`` overrides the choice.

    KVM is probed with the image's kernel. Until the image exists, access to /dev/kvm decides.
    """
    if forced := os.environ.get("LAB_ACCEL"):
        if forced not in TOOLS:
            raise UsageError(f"LAB_ACCEL={forced}: use {' or '.join(TOOLS)}, or unset it")
        return forced
    if check_system(is_local=True).fix or system.explain_missing_kvm():
        return USER_MODE
    if debian.find_missing_packages(TOOLS[KVM]):
        return USER_MODE if _avoids_installing_qemu(artifacts) else KVM
    disk = image.cached(cache)
    if disk.folder.exists() and kvm.find_boot_error(disk):
        return USER_MODE
    return KVM


def _avoids_installing_qemu(artifacts: Path | None) -> bool:
    """An exported folder needs no installation. Otherwise, installing QEMU is faster than building a kernel."""
    return bool(debian.find_missing_packages(TOOLS[KVM]) and network.find_archive(artifacts))


def _explain_skipped_probe() -> str:
    """Return why :func:`choose_engine` selected User-Mode Linux without trying KVM, or an empty string."""
    if os.environ.get("LAB_ACCEL"):
        return "selected by LAB_ACCEL"
    if reason := system.explain_missing_kvm():
        return reason
    if debian.find_missing_packages(TOOLS[KVM]):
        return "KVM needs QEMU"
    return ""


PROVIDER = LocalProvider
