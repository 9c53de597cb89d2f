"""Downloads Debian packages without installing them, from a dated snapshot or a mirror. Also works on Ubuntu."""

import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from lab.core import disks
from lab.core.model import DiskFull, NodeError, UsageError

SUITE = "forky"
"""The previous Debian release has containerd 1.7, which recent kubelets deprecate."""
TESTED = {
    "containerd": "2.1.9+ds1-5",
    "runc": "1.3.6+ds1-1",
    "systemd": "262-1",
    "linux-image-cloud-amd64": "7.2.12-1",
    "linux-source": "7.2.12-1",
}
"""The tested package versions. Update them together with SNAPSHOT and its date in docs/reference/nodes.md."""
SNAPSHOT = "http://snapshot.debian.org/archive/debian/20261030T120000Z"
"""The archive that has the tested versions. The server resolves a time to the last snapshot before it."""
PROBE = ("/usr/lib/apt/apt-helper", "-o", "Acquire::Retries=2", "-o", "Acquire::http::Timeout=15", "download-file")
"""Downloads one file with APT's proxy settings and credentials. APT retries a timeout, 429 and 5xx, but not 404."""
SNAPSHOT_RETRY_S = 20.0
"""The pause before the second download from a snapshot that has answered the probe."""
PUBLIC_MIRROR = "http://deb.debian.org/debian"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
APT_TOOLS = {KEYRING: "debian-archive-keyring"}
OLDEST_SIGNER = 12
"""The oldest Debian release whose key signs the snapshot. The current archive may need a newer key."""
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
    if address := _read_url("LAB_DEBIAN_MIRROR", PUBLIC_MIRROR):
        return address
    standard = [apt / "sources.list", apt / "sources.list.d/debian.sources"]
    others = [file for file in sorted(apt.glob("sources.list.d/*")) if file.suffix in (".list", ".sources")]
    for file in [*standard, *others]:
        if not os.access(file, os.R_OK):
            continue
        for index, (address, components) in enumerate(_parse_sources(file)):
            match = re.fullmatch(r"https?://(?:\S*@)?(\S+/debian)/?", address)
            if not match or "main" not in components:
                continue
            prefix = match[1].replace("/", "_")
            release = next(lists.glob(f"{prefix}_dists_*Release"), None)
            if release is None:
                is_debian = file in standard and index == 0
            else:
                is_debian = b"Origin: Debian" in release.read_bytes()
            if is_debian:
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
        pairs = re.findall(r"^([\w-]+):(.*)$", entry, re.MULTILINE)
        fields = {name.lower(): value.split() for name, value in pairs}
        if fields.get("enabled") == ["no"]:
            continue
        for address in fields.get("uris", ()):
            yield address, fields.get("components", [])


def find_snapshot() -> str:
    """Return the URL of the snapshot, or an empty string if it is off. LAB_DEBIAN_MIRROR replaces the default one."""
    if os.environ.get("LAB_DEBIAN_SNAPSHOT") == "off":
        return ""
    default = "" if os.environ.get("LAB_DEBIAN_MIRROR") else SNAPSHOT
    return _read_url("LAB_DEBIAN_SNAPSHOT", f"{SNAPSHOT}, or `off`") or default


def _read_url(variable: str, example: str) -> str:
    address = os.environ.get(variable, "")
    if address and not re.fullmatch(r"[a-z+]+:/\S+", address):
        raise UsageError(f"{variable}={address}: expected a URL such as {example}")
    return address.rstrip("/")


def format_source(address: str) -> str:
    """Return a sources.list entry. It accepts an expired Release file, as snapshots and lagging mirrors have."""
    return f"deb [signed-by={KEYRING} check-valid-until=no] {address} {SUITE} main"


def run_with_source(argv: Sequence[str], folder: Path, log: Path, progress: Callable[[str], None]) -> None:
    """Run a tool in ``folder`` whose last argument is a sources.list entry: the snapshot, or else the mirror."""
    current = mirror()
    if snapshot := find_snapshot():
        try:
            _run_with_snapshot(argv, snapshot, folder, log, progress)
            return
        except DiskFull:
            raise
        except NodeError:
            progress(f"the Debian snapshot with the tested packages failed; using the current archive (log: {log})")
    run_tool([*argv, format_source(current)], log, cwd=folder)


def _run_with_snapshot(
    argv: Sequence[str], snapshot: str, folder: Path, log: Path, progress: Callable[[str], None]
) -> None:
    """The snapshot server limits request rates, so it can also fail after it has answered the probe."""
    release = folder.absolute() / "Release"
    run_tool([*PROBE, f"{snapshot}/dists/{SUITE}/Release", str(release)], log)
    command = [*argv, format_source(snapshot)]
    try:
        run_tool(command, log, cwd=folder)
    except DiskFull:
        raise
    except NodeError:
        progress(f"the download from the Debian snapshot failed; retrying in {SNAPSHOT_RETRY_S:g} s")
        time.sleep(SNAPSHOT_RETRY_S)
        run_tool(command, log, cwd=folder)


def fetch_package(name: str, folder: Path, log: Path, progress: Callable[[str], None] = lambda _: None) -> Path:
    """Download a package into a folder. ``linux-source`` resolves to the newest kernel source package."""
    script = Path(__file__).with_name("package.sh")
    run_with_source(["sh", str(script), name], folder, log, progress)
    return next(folder.glob(f"{name}*.deb"))


def list_untested(packages: Path) -> list[str]:
    """Describe the differences from the tested versions in a file with the output of ``dpkg-query --show``."""
    if not packages.exists():
        return []
    untested = []
    for name, version in re.findall(r"^(\S+)\t(\S+)$", packages.read_text(), re.MULTILINE):
        if name in TESTED and version != TESTED[name]:
            untested.append(f"{name} {version} (tested: {TESTED[name]})")
    return untested


def find_missing_packages(tools: Mapping[str, str]) -> list[str]:
    """Return the packages to install. ``tools`` maps a command name or file path to its package."""
    path = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"

    def is_installed(tool: str) -> bool:
        return Path(tool).exists() if "/" in tool else shutil.which(tool, path=path) is not None

    return sorted({package for tool, package in tools.items() if not is_installed(tool)})


def run_tool(argv: Sequence[str], log: Path, *, cwd: Path | None = None, disk: disks.Disk | None = None) -> None:
    """Run a build tool and append its output to ``log``. On failure, raise NodeError with the log tail.

    ``disk`` is where it writes, if that is not the cache.
    """
    with disks.watch(disk or disks.locate_cache(log.parent), disks.locate_temporary()):
        _run_and_log(argv, log, cwd)


def _run_and_log(argv: Sequence[str], log: Path, cwd: Path | None) -> None:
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
        lines = log.read_text(errors="replace").splitlines()
        tail = "\n".join(lines[-15:])
        if "NO_PUBKEY" in tail or "Missing key" in tail:
            tail += f"\n{OLD_KEYRING}: {UPDATE_KEYRING}"
        raise NodeError(f"{argv[0]} failed ({status}); log: {log}\n{tail}")
