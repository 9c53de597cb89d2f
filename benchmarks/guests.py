"""Build a disk with the programs in programs/, and run one of them under a memory limit on a guest without Kubernetes.

The guests start as the lab's nodes do: with its User-Mode Linux, or with the Debian kernel of its image under QEMU.
"""

import os
import re
import shutil
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from lab.cli.setup import get_cache_folder
from lab.nodes.contract import NodeOptions
from lab.nodes.host import find_free_ports
from lab.nodes.local import debian, image, kernel, machine, processes

PROGRAMS = Path(__file__).with_name("programs")
PACKAGES = ("default-jre-headless", "mount", "nodejs", "postgresql", "python3", "sqlite3", "stress-ng", "valkey-server")
CREATE_DATABASE = """\
mkdir /data
chown postgres /data
setpriv --reuid=postgres --regid=postgres --clear-groups /usr/lib/postgresql/*/bin/initdb --no-sync --locale=C /data
"""
MEMORY_MIB = 3072
TIMEOUT_S = 900


@dataclass(frozen=True)
class Run:
    """The ``result:`` lines of a guest's console by name. A program that timed out has none."""

    results: dict[str, str]
    console: str


def build_root(folder: Path) -> Path:
    """Return the files of a guest. Debian's packages are installed only once; the programs are copied every time."""
    folder.mkdir(parents=True, exist_ok=True)
    root = folder / "root"
    if not root.exists():
        _install_packages(folder, root)
    _add_programs(root / "programs")
    return root


def build_disk(folder: Path) -> image.NodeImage:
    """Return the disk in a folder."""
    root = build_root(folder)
    disk = image.NodeImage(folder=folder)
    subprocess.run(["mke2fs", "-q", "-F", "-t", "ext4", "-d", root, disk.disk, "4G"], check=True)
    node_image = image.ensure(get_cache_folder(), print)
    for name in ("vmlinuz", "initrd"):
        shutil.copy(node_image.folder / name, folder)
    return disk


def _install_packages(folder: Path, root: Path) -> None:
    unfinished = folder / "unfinished"
    shutil.rmtree(unfinished, ignore_errors=True)
    argv = [
        "mmdebstrap",
        "--variant=minbase",
        '--aptopt=Acquire::Check-Valid-Until "false"',
        f"--include={','.join(PACKAGES)}",
        f"--customize-hook=chroot \"$1\" sh -ec '{CREATE_DATABASE}'",
        '--customize-hook=rm "$1/etc/apt/sources.list"',
        debian.SUITE,
        str(unfinished),
    ]
    debian.run_with_source(argv, folder, folder / "packages.log", print)
    unfinished.rename(root)


def _add_programs(target: Path) -> None:
    shutil.copytree(PROGRAMS, target, dirs_exist_ok=True)
    subprocess.run(["javac", "Cache.java"], cwd=target, check=True)
    subprocess.run(["go", "build", "table.go"], cwd=target, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    subprocess.run(["gcc", "-O1", "-o", "calls", "calls.c"], cwd=target, check=True)


def run_program(disk: image.NodeImage, program: str, limit_mib: int, *, is_stock: bool) -> Run:
    """Boot a new guest, so that no program finds the files of an earlier run."""
    parameters = ("init=/programs/init.sh", f"PROGRAM={program}", f"LIMIT_MIB={limit_mib}")
    options = NodeOptions(memory_mib=MEMORY_MIB, kernel_parameters=parameters)
    (port,) = find_free_ports(1)
    with tempfile.TemporaryDirectory(dir=disk.folder) as name:
        folder = Path(name)
        (folder / "seed.tar").write_bytes(bytes(512))
        try:
            if is_stock:
                # With a thread per emulated CPU, the guest can panic while it patches its own code.
                machine.start_qemu(folder, disk, port, options, accel="tcg,thread=single")
            else:
                machine.start_user_mode(folder, disk, port, options, kernel.ensure(get_cache_folder(), None, print))
            console = _wait_for_end(folder / "console.log")
        finally:
            processes.kill_all(folder)
    return Run(parse_results(console), console)


def parse_results(output: str) -> dict[str, str]:
    """Return the values of the lines ``result: NAME VALUE``."""
    return dict(re.findall(r"result: (\w+) (\S+)", output))


def _wait_for_end(log: Path) -> str:
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        console = log.read_text(errors="replace")
        if "end of the results" in console or "Kernel panic" in console or time.monotonic() > deadline:
            return console
        time.sleep(0.5)
