"""A mirror on 127.0.0.1 with the layout of the official release servers."""

import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from http.server import SimpleHTTPRequestHandler
from pathlib import Path
from typing import BinaryIO

from lab.kubernetes.binaries.releases import KNOWN, KUBERNETES_COMPONENTS
from lab.nodes.host import compute_sha256
from tests.helpers.servers import serve


@dataclass(frozen=True)
class Mirror:
    """``sent`` has the files that were downloaded, and ``env`` the variables that select the mirror."""

    folder: Path
    sent: list[Path] = field(default_factory=list)
    env: dict[str, str] = field(default_factory=dict)

    def add_kubernetes(self, version: str, programs: Path, arch: str = "amd64") -> None:
        release = self.folder / version / "bin/linux" / arch
        release.mkdir(parents=True)
        for name in KUBERNETES_COMPONENTS:
            (release / name).symlink_to(programs / name)
            (release / f"{name}.sha256").write_text(compute_sha256(programs / name))
        minor, _, _ = version.removeprefix("v").rpartition(".")
        (self.folder / f"stable-{minor}.txt").write_text(version)

    def add_etcd(self, program: Path, arch: str = "amd64") -> None:
        name = f"etcd-{KNOWN['etcd']}-linux-{arch}"
        archive = self.folder / KNOWN["etcd"] / f"{name}.tar.gz"
        archive.parent.mkdir(parents=True, exist_ok=True)
        with tarfile.open(archive, "w:gz", compresslevel=6) as tar:
            tar.add(program.resolve(), f"{name}/etcd")
        with (archive.parent / "SHA256SUMS").open("a") as file:
            file.write(f"{compute_sha256(archive)}  {archive.name}\n")

    def add_real_programs(self) -> None:
        """Publish conda-forge's builds of etcd, and of Kubernetes 1.31 and 1.32."""
        for number in ("1.31.4", "1.32.3"):
            packages = (f"kubernetes-server={number}", f"kubernetes-client={number}")
            self.add_kubernetes(f"v{number}", install_packages(self.folder / number, *packages))
        self.add_etcd(install_packages(self.folder / "etcd", "etcd") / "etcd")

    def list_sent_components(self) -> list[str]:
        return sorted(path.name for path in self.sent if path.name in KUBERNETES_COMPONENTS)


def install_packages(prefix: Path, *packages: str) -> Path:
    """Install packages of conda-forge, and return the folder with their programs."""
    options = ["--quiet", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix", str(prefix)]
    subprocess.run(["micromamba", "create", *options, *packages], check=True, timeout=600)
    return prefix / "bin"


@contextmanager
def serve_mirror(folder: Path) -> Iterator[Mirror]:
    mirror = Mirror(folder)

    class Handler(SimpleHTTPRequestHandler):
        def copyfile(self, source: BinaryIO, target: BinaryIO) -> None:
            mirror.sent.append(Path(source.name))
            super().copyfile(source, target)

        def log_message(self, *_: object) -> None:
            pass

    with serve(partial(Handler, directory=folder), is_tls=False) as server:
        mirror.env.update(LAB_KUBERNETES_MIRROR=server.url, LAB_ETCD_MIRROR=server.url)
        yield mirror
