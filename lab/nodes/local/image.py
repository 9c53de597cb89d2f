"""The image of local nodes: a Debian root file system with containerd and runc, built once into the user's cache.

``rootfs/`` holds the files that it adds to Debian's packages. The image is known by the sha256 of all that goes in.
"""

from __future__ import annotations

import hashlib
import os
import tarfile
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from lab.nodes.local.debian import APT_TOOLS, SUITE, run_tool, source

HERE = Path(__file__).parent
PACKAGES = (
    "busybox-static", "ca-certificates", "conntrack", "containerd", "curl", "dbus", "e2fsprogs", "ethtool",
    "initramfs-tools", "iproute2", "iptables", "kmod", "linux-image-cloud-amd64", "mount", "nftables",
    "openssh-server", "procps", "python3", "runc", "socat", "systemd-sysv", "util-linux", "zstd",
)  # fmt: skip
BUILD_CPU_S = 60.0
BUILD_TOOLS = {"mmdebstrap": "mmdebstrap", "mke2fs": "e2fsprogs", **APT_TOOLS}
USERS_BUILD_TOOLS = {"fakeroot": "fakeroot", "newuidmap": "uidmap"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Image:
    """``disk.raw``, which is only ever read, and what QEMU boots it with: ``vmlinuz`` and ``initrd``."""

    folder: Path

    @property
    def digest(self) -> str:
        """Identity of what went into it."""
        return self.folder.name

    @property
    def disk(self) -> Path:
        """Root file system."""
        return self.folder / "disk.raw"


def build_tools() -> Mapping[str, str]:
    """Programs that building an image takes, with their packages."""
    return BUILD_TOOLS if os.geteuid() == 0 else BUILD_TOOLS | USERS_BUILD_TOOLS


def cached(cache: Path) -> Image:
    """Where today's image is, once it is built."""
    return Image(folder=cache / "images" / _digest())


def ensure(cache: Path, progress: Callable[[str], None]) -> Image:
    """The image, built first when it is not in the cache yet."""
    import filelock

    image = cached(cache)
    image.folder.parent.mkdir(parents=True, exist_ok=True)
    with filelock.FileLock(f"{image.folder}.lock"):
        if not image.folder.exists():
            progress(f"building the image of local nodes (Debian {SUITE}, once; about a minute)")
            _build(image.folder.absolute())
    return image


def _build(target: Path) -> None:
    log = target.with_name(f"{target.name}.log")
    log.unlink(missing_ok=True)
    with tempfile.TemporaryDirectory(dir=target.parent) as name:
        files, root, made = Path(name, "files.tar"), Path(name, "root.tar"), Path(name, "image")
        with tarfile.open(files, "w") as tar:
            tar.add(HERE / "rootfs", ".", filter=_owned_by_root)
        run_tool(
            [
                "mmdebstrap",
                "--variant=minbase",
                # A testing suite's Release file may be past its date on a mirror that is slow to follow.
                '--aptopt=Acquire::Check-Valid-Until "false"',
                *(f"--dpkgopt=path-exclude=/usr/share/{part}/*" for part in ("doc", "man", "locale")),
                f"--include={','.join(PACKAGES)}",
                # Before the other packages, so that the kernel's makes its initrd as we want it.
                f"--essential-hook=tar-in {files} /",
                '--customize-hook=chroot "$1" sh /usr/local/sbin/lab-setup',
                SUITE,
                str(root),
                source(),
            ],
            log,
        )
        made.mkdir()
        # fakeroot keeps the owners of the files for an ordinary user.
        fakeroot = [] if os.geteuid() == 0 else ["fakeroot"]
        run_tool([*fakeroot, "sh", str(HERE / "image.sh"), str(root), str(made)], log)
        made.rename(target)


def _owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = "root"
    entry.mode = 0o755 if entry.isdir() else 0o644
    return entry


def _digest() -> str:
    found = hashlib.sha256(f"{SUITE} {PACKAGES}".encode())
    for file in [HERE / "image.sh", *sorted((HERE / "rootfs").rglob("*"))]:
        if file.is_file():
            found.update(f"{file.relative_to(HERE)}\n".encode() + file.read_bytes())
    return found.hexdigest()[:12]
