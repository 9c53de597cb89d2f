"""``vde_plug``, the network of User-Mode Linux. Few distributions package it, so it is exported with its libraries."""

import re
import shutil
import subprocess
import tarfile
from collections.abc import Callable
from pathlib import Path

from lab.nodes import artifacts, integrity
from lab.nodes.host import compute_sha256

LOCAL_ADDRESS = "10.0.2.2"
NODE_ADDRESS = "10.0.2.15"
"""Addresses in a node's private network, on both engines. The first maps to this machine's loopback."""
PLUGINS = [f"/usr/lib/x86_64-linux-gnu/vdeplug/libvdeplug_{name}.so" for name in ("seqpacket", "slirp")]
TOOLS = dict.fromkeys(["vde_plug", *PLUGINS], "vdeplug libvdeplug-slirp")
VDEPLUG_ARCHIVE = "vdeplug-linux-amd64.tar.gz"
LOADER = "ld-linux-x86-64.so.2"


def find_archive(folder: Path | None) -> Path | None:
    if folder is None:
        return None
    archive = folder / VDEPLUG_ARCHIVE
    return archive if archive.exists() else None


def ensure(cache: Path, folder: Path | None, progress: Callable[[str], None] = print) -> list[str]:
    """Return the command that starts the exported ``vde_plug`` if there is one, otherwise the installed one."""
    archive = find_archive(folder)
    if archive is None:
        return ["vde_plug"]
    target = cache / "programs" / f"vdeplug-{compute_sha256(archive)[:12]}"
    integrity.ensure(target, lambda: artifacts.unpack(archive, target), progress)
    return [str(target / LOADER), "--library-path", str(target), str(target / "vde_plug")]


def export(source: Path | None, folder: Path) -> None:
    """Add ``vde_plug`` to an artifacts folder, from the artifacts folder ``source`` or from this machine."""
    with artifacts.add(folder, VDEPLUG_ARCHIVE) as target:
        if archive := find_archive(source):
            artifacts.verify(archive.parent, archive, required=True)
            shutil.copyfile(archive, target)
            return
        files = [shutil.which("vde_plug") or "vde_plug", *PLUGINS]
        output = subprocess.run(["ldd", *files], capture_output=True, text=True, check=True).stdout
        libraries = re.findall(r"(/\S+) \(0x", output)
        with tarfile.open(target, "w:gz", dereference=True) as tar:
            for file in sorted({*files, *libraries}):
                tar.add(file, Path(file).name)
