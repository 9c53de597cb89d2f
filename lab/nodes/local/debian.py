"""Packages of Debian for what is made of them here: from the mirror of this machine's apt, else from the public one.

So Ubuntu will do as well. Nothing of it is installed on this machine.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from lab.core.model import NodeError

SUITE = "forky"
"""The release. The one before it has containerd 1.7, which kubelet 1.36 and later refuse."""
PUBLIC_MIRROR = "http://deb.debian.org/debian"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
APT_TOOLS = {KEYRING: "debian-archive-keyring"}


def mirror(apt: Path = Path("/etc/apt")) -> str:
    """The first mirror of Debian's main part in apt's sources (sources.list(5)), else the public one."""
    lists = apt / "sources.list.d"
    # Others publish under /debian, too; Debian's own mirror stands in the first two files, if in any.
    first = [apt / "sources.list", lists / "debian.sources"]
    more = [file for file in sorted(lists.glob("*")) if file.suffix in (".list", ".sources") and file not in first]
    for file in filter(Path.exists, [*first, *more]):
        for address, parts in _sources(file):
            if "main" in parts and re.fullmatch(r"https?://\S+/debian/?", address):
                return address.rstrip("/")
    return PUBLIC_MIRROR


def _sources(file: Path) -> Iterator[tuple[str, list[str]]]:
    """Address and components of each source in a file of either form."""
    text = re.sub(r"^#.*\n", "", file.read_text(), flags=re.MULTILINE)
    if file.suffix == ".list":
        for line in re.findall(r"^deb\s+(?:\[[^\]]*\]\s*)?(\S.*)$", text, flags=re.MULTILINE):
            address, *parts = line.split()
            yield address, parts
        return
    for entry in re.split(r"\n\s*\n", text):
        fields = {name.lower(): value.split() for name, value in re.findall(r"^([\w-]+):(.*)$", entry, re.MULTILINE)}
        if fields.get("enabled") != ["no"]:
            yield from ((address, fields.get("components", [])) for address in fields.get("uris", ()))


def source() -> str:
    """The release in a line of sources.list. A mirror that is slow to follow may be past its date."""
    return f"deb [signed-by={KEYRING} check-valid-until=no] {mirror()} {SUITE} main"


def fetch_package(name: str, folder: Path, log: Path) -> Path:
    """Download a package of the release into a folder. ``linux-source`` stands for the newest of them."""
    run_tool(["sh", str(Path(__file__).with_name("package.sh")), source(), name], log, cwd=folder)
    return next(folder.glob(f"{name}*.deb"))


def missing_packages(tools: Mapping[str, str]) -> list[str]:
    """Packages that this machine lacks, of programs by their names and of files by their paths."""
    path = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"

    def is_there(tool: str) -> bool:
        return Path(tool).exists() if "/" in tool else shutil.which(tool, path=path) is not None

    return sorted({package for tool, package in tools.items() if not is_there(tool)})


def run_tool(argv: Sequence[str], log: Path, *, cwd: Path | None = None) -> None:
    """Run a program that builds something, with its output at the end of ``log``; NodeError with the last lines."""
    env = {**os.environ, "PATH": os.environ.get("PATH", "") + ":/usr/sbin:/sbin"}
    with (
        log.open("a") as out,
        subprocess.Popen(argv, cwd=cwd, env=env, stdout=out, stderr=out, start_new_session=True) as child,
    ):
        try:
            status = child.wait()
        except BaseException:
            # Told to stop, mmdebstrap removes its half gigabyte and what it mounted.
            os.killpg(child.pid, signal.SIGTERM)
            raise
    if status != 0:
        tail = "\n".join(log.read_text(errors="replace").splitlines()[-15:])
        raise NodeError(f"{argv[0]} failed ({status}); log: {log}\n{tail}")
