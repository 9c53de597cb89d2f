"""The local node image: Debian with containerd, runc and the files in ``rootfs/``, cached by a hash of its inputs."""

import hashlib
import os
import shlex
import tarfile
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from lab.core.disks import Disk
from lab.nodes import artifacts, integrity
from lab.nodes.host import compute_sha256
from lab.nodes.local.debian import APT_TOOLS, SUITE, run_tool, run_with_source

HERE = Path(__file__).parent
PACKAGES = (
    "busybox-static", "ca-certificates", "conntrack", "containerd", "containernetworking-plugins", "curl", "dbus",
    "e2fsprogs", "ethtool", "initramfs-tools", "iproute2", "iptables", "kmod", "linux-image-cloud-amd64", "mount",
    "nftables", "openssh-server", "procps", "python3", "runc", "socat", "systemd-sysv", "util-linux", "zstd",
)  # fmt: skip
IMAGE_ARCHIVE = "image-{}-linux-amd64.tar.gz"
IMAGE_BUILD_CPU_S = 60.0
BUILD_TOOLS = {"mmdebstrap": "mmdebstrap", "mke2fs": "e2fsprogs", **APT_TOOLS}
ROOTLESS_BUILD_TOOLS = {"fakeroot": "fakeroot", "newuidmap": "uidmap"}


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeImage:
    """A folder with the read-only ``disk.raw``, its list of ``packages``, and ``vmlinuz`` and ``initrd`` for QEMU."""

    folder: Path

    @property
    def digest(self) -> str:
        """The hashes of the recipe and of the installed package versions."""
        return f"{self.folder.name}-{compute_sha256(self.packages)[:12]}"

    @property
    def packages(self) -> Path:
        return self.folder / "packages"

    @property
    def disk(self) -> Path:
        """Root file system."""
        return self.folder / "disk.raw"


def build_tools() -> Mapping[str, str]:
    """Return the tools required to build the image, mapped to their packages."""
    return BUILD_TOOLS if os.geteuid() == 0 else BUILD_TOOLS | ROOTLESS_BUILD_TOOLS


def cached(cache: Path) -> NodeImage:
    """Return the image's location in the cache. It may not be built yet."""
    return NodeImage(folder=cache / "images" / _hash_inputs())


def find_archive(folder: Path | None) -> Path | None:
    """Return the exported image of the current recipe in an artifacts folder, if any."""
    if folder is None:
        return None
    name = IMAGE_ARCHIVE.format(_hash_inputs())
    return next(folder.glob(name), None)


def export(image: NodeImage, folder: Path) -> None:
    with artifacts.add(folder, IMAGE_ARCHIVE.format(image.folder.name)) as target:
        argv = ["tar", "--create", "--sparse", "--use-compress-program=gzip -1", f"--file={target.absolute()}"]
        argv += ["disk.raw", "packages", "vmlinuz", "initrd"]
        disk = Disk(folder=folder, remedy="choose a folder on another disk for --to")
        run_tool(argv, target.with_name("log"), cwd=image.folder, disk=disk)


def ensure(cache: Path, progress: Callable[[str], None], folder: Path | None = None) -> NodeImage:
    """Return the image. If it is not cached, unpack it from the artifacts ``folder`` or build it."""
    image = cached(cache)

    def create() -> None:
        if archive := find_archive(folder):
            progress(f"unpacking {archive.name}")
            artifacts.unpack(archive, image.folder)
        else:
            progress(f"building the local node image (Debian {SUITE}, once; about a minute)")
            _build(image.folder.absolute(), progress)

    integrity.ensure(image.folder, create, progress)
    return image


def _build(target: Path, progress: Callable[[str], None]) -> None:
    log = target.with_name(f"{target.name}.log")
    log.unlink(missing_ok=True)
    with tempfile.TemporaryDirectory(dir=target.parent) as name:
        files = Path(name, "files.tar")
        root = Path(name, "root.tar")
        output = Path(name, "image")
        with tarfile.open(files, "w") as tar:
            tar.add(HERE / "rootfs", ".", filter=_set_root_owner)
        run_with_source(_build_mmdebstrap_argv(files, root), Path(name), log, progress)
        output.mkdir()
        # fakeroot preserves file ownership for an unprivileged user.
        fakeroot = [] if os.geteuid() == 0 else ["fakeroot"]
        run_tool([*fakeroot, "sh", str(HERE / "image.sh"), str(root), str(output)], log)
        output.rename(target)


def _build_mmdebstrap_argv(files: Path, root: Path) -> list[str]:
    """Return the command line that writes the archive ``root``, with the contents of the archive ``files``."""
    exclusions = [f"--dpkgopt=path-exclude=/usr/share/{part}/*" for part in ("doc", "man", "locale")]
    return [
        "mmdebstrap",
        "--variant=minbase",
        # The Release file of a snapshot or a lagging mirror has expired.
        '--aptopt=Acquire::Check-Valid-Until "false"',
        *exclusions,
        f"--include={','.join(PACKAGES)}",
        # Unpack before the kernel package is installed, so that its initrd uses this configuration.
        f"--essential-hook=tar-in {shlex.quote(str(files))} /",
        '--customize-hook=chroot "$1" sh /usr/local/sbin/lab-setup',
        SUITE,
        str(root),
    ]


def _set_root_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = "root"
    entry.mode = 0o755 if entry.isdir() else 0o644
    return entry


def _hash_inputs() -> str:
    digest = hashlib.sha256(f"{SUITE} {PACKAGES}".encode())
    rootfs = sorted((HERE / "rootfs").rglob("*"))
    for file in [HERE / "image.sh", *rootfs]:
        if file.is_file():
            digest.update(f"{file.relative_to(HERE)}\n".encode())
            digest.update(file.read_bytes())
    return digest.hexdigest()[:12]
