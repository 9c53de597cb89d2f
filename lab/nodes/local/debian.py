"""Downloads Debian packages without installing them, from apt's mirror or the public one. Also works on Ubuntu."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from lab.core.model import NodeError, UsageError

SUITE = "forky"
"""The previous Debian release has containerd 1.7, which recent kubelets deprecate."""
PUBLIC_MIRROR = "http://deb.debian.org/debian"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
APT_TOOLS = {KEYRING: "debian-archive-keyring"}
OLDEST_SIGNER = 12
"""The oldest Debian release whose key signs the suite."""
OLD_KEYRING = f"{KEYRING} lacks the keys that sign Debian {SUITE}"
UPDATE_KEYRING = "install a newer package from https://packages.debian.org/stable/debian-archive-keyring"


def is_keyring_outdated() -> bool:
    """Check the names of the keys, such as "Debian Archive Automatic Signing Key (12/bookworm)"."""
    releases = re.findall(rb"Signing Key \((\d+)/", Path(KEYRING).read_bytes())
    return max(map(int, releases), default=OLDEST_SIGNER) < OLDEST_SIGNER


def mirror(apt: Path = Path("/etc/apt"), lists: Path = Path("/var/lib/apt/lists")) -> str:
    """Return LAB_DEBIAN_MIRROR, the first mirror of Debian main in apt's sources, or the public mirror.

    Third-party repositories also use /debian and main, so the Origin of the Release file decides. Before the first
    `apt-get update` there is none, and only the first entry of the standard files is accepted.
    """
    if address := os.environ.get("LAB_DEBIAN_MIRROR"):
        if not re.fullmatch(r"[a-z+]+:/\S+", address):
            raise UsageError(f"LAB_DEBIAN_MIRROR={address}: expected a URL such as {PUBLIC_MIRROR}")
        return address.rstrip("/")
    standard = [apt / "sources.list", apt / "sources.list.d/debian.sources"]
    others = [file for file in sorted(apt.glob("sources.list.d/*")) if file.suffix in (".list", ".sources")]
    for file in filter(lambda file: os.access(file, os.R_OK), [*standard, *others]):
        for index, (address, components) in enumerate(_parse_sources(file)):
            match = re.fullmatch(r"https?://(?:\S*@)?(\S+/debian)/?", address)
            if not match or "main" not in components:
                continue
            release = next(lists.glob(f"{match[1].replace('/', '_')}_dists_*Release"), None)
            if b"Origin: Debian" in release.read_bytes() if release else file in standard and index == 0:
                return address.rstrip("/")
    return PUBLIC_MIRROR


def _parse_sources(file: Path) -> Iterator[tuple[str, list[str]]]:
    """Yield the URI and components of each source, in one-line or deb822 format."""
    text = re.sub(r"^#.*\n", "", file.read_text(), flags=re.MULTILINE)
    if file.suffix == ".list":
        for line in re.findall(r"^deb\s+(?:\[[^\]]*\]\s*)?(\S.*)$", text, flags=re.MULTILINE):
            address, *components = line.split()
            yield address, components
        return
    for entry in re.split(r"\n\s*\n", text):
        fields = {name.lower(): value.split() for name, value in re.findall(r"^([\w-]+):(.*)$", entry, re.MULTILINE)}
        if fields.get("enabled") != ["no"]:
            yield from ((address, fields.get("components", [])) for address in fields.get("uris", ()))


def source() -> str:
    """Return the sources.list entry. It accepts an expired Release file, because mirrors can lag."""
    return f"deb [signed-by={KEYRING} check-valid-until=no] {mirror()} {SUITE} main"


def fetch_package(name: str, folder: Path, log: Path) -> Path:
    """Download a package into a folder. ``linux-source`` resolves to the newest kernel source package."""
    run_tool(["sh", str(Path(__file__).with_name("package.sh")), source(), name], log, cwd=folder)
    return next(folder.glob(f"{name}*.deb"))


def find_missing_packages(tools: Mapping[str, str]) -> list[str]:
    """Return the packages to install. ``tools`` maps a command name or file path to its package."""
    path = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"

    def is_installed(tool: str) -> bool:
        return Path(tool).exists() if "/" in tool else shutil.which(tool, path=path) is not None

    return sorted({package for tool, package in tools.items() if not is_installed(tool)})


def run_tool(argv: Sequence[str], log: Path, *, cwd: Path | None = None) -> None:
    """Run a build tool and append its output to ``log``. On failure, raise NodeError with the log tail."""
    env = {**os.environ, "PATH": os.environ.get("PATH", "") + ":/usr/sbin:/sbin"}
    with (
        log.open("a") as out,
        subprocess.Popen(argv, cwd=cwd, env=env, stdout=out, stderr=out, start_new_session=True) as child,
    ):
        try:
            status = child.wait()
        except BaseException:
            # SIGTERM lets mmdebstrap remove its temporary files and mounts.
            os.killpg(child.pid, signal.SIGTERM)
            raise
    if status != 0:
        tail = "\n".join(log.read_text(errors="replace").splitlines()[-15:])
        if "NO_PUBKEY" in tail or "Missing key" in tail:
            tail += f"\n{OLD_KEYRING}: {UPDATE_KEYRING}"
        raise NodeError(f"{argv[0]} failed ({status}); log: {log}\n{tail}")
