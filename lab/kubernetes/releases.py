"""Versions, and the programs of a version: from a folder that the user has, the official release, or a build.

What was had once stays in the user's cache, with where it came from and what it hashes to.
"""

from __future__ import annotations

import hashlib
import json
import lzma
import os
import re
import shutil
import tarfile
import tomllib
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

import requests
from filelock import FileLock

from lab import kubernetes
from lab.core.model import NodeError, UsageError, minor_of
from lab.kubernetes import build
from lab.nodes.host import hash_of

Progress = Callable[[str], None]

KNOWN = tomllib.loads((Path(__file__).parent / "releases.toml").read_text())
COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "kubelet")
ARCH = "linux-amd64"
BUSYBOX = Path("/bin/busybox")


@dataclass(frozen=True, slots=True, kw_only=True)
class Product:
    """What is published under one version number.

    Of a release at ``address`` the lab takes ``file``, whose sha256 stands in the file ``hashes`` next to it; without
    them it takes the components, each with a hash of its own. Artifacts and builds are one ``program``.
    """

    name: str
    address: str
    program: str
    file: str = ""
    hashes: str = ""

    @property
    def mirror(self) -> str:
        """The server that is asked: another one with the same layout is named by LAB_KUBERNETES_MIRROR and the like."""
        return os.environ.get(f"LAB_{self.name.upper()}_MIRROR", self.address).rstrip("/")


KUBERNETES = Product(name="kubernetes", address="https://dl.k8s.io/release", program="hyperkube")
ETCD = Product(
    name="etcd",
    address="https://github.com/etcd-io/etcd/releases/download",
    program="etcd",
    file="etcd-{version}-linux-amd64.tar.gz",
    hashes="SHA256SUMS",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Programs:
    """Programs, each in ``folder`` under its own name. ``origin``: artifacts, download, build or own."""

    folder: Path
    origin: str
    sha256: Mapping[str, str]

    def __getitem__(self, name: str) -> Path:
        return self.folder / name


def find_version(text: str, distro: str = "upstream") -> str:
    """``1.36`` is the newest release of that minor, ``1.36.5`` is ``v1.36.5`` (of k3s ``v1.36.5+k3s1``).

    UsageError for what is no version, or a minor of which no release can be found.
    """
    wanted = text if text.startswith("v") else f"v{text}"
    if re.fullmatch(r"v1\.\d+", wanted):
        known = [version for version in KNOWN["upstream"] if version.startswith(f"{wanted}.")]
        wanted = known[-1] if known else newest_patch(wanted)
    minor_of(wanted)
    suffix = kubernetes.distro(distro).version_suffix
    return f"{wanted}{suffix}1" if suffix and "+" not in wanted else wanted


def newest_patch(minor: str) -> str:
    """The newest release of a minor that the table does not know, such as ``v1.38``: Kubernetes publishes it."""
    url = f"{KUBERNETES.mirror}/stable-{minor.removeprefix('v')}.txt"
    known = f"known are {', '.join(KNOWN['upstream'])}"
    try:
        answer = requests.get(url, timeout=(10, 60))
    except requests.RequestException as error:
        reason = f"{url} cannot be reached ({type(error).__name__})"
        raise UsageError(
            f"which release of {minor} is the newest? {reason}; name a release in full; {known}"
        ) from error
    version = answer.text.strip()
    if answer.ok and re.fullmatch(rf"{re.escape(minor)}\.\d+", version):
        return version
    said = f"answered {answer.status_code}" if not answer.ok else f"holds {version[:40]!r}"
    raise UsageError(f"there is no release of {minor} yet: {url} {said}; {known}")


class Releases:
    """Where programs come from: ``cache``, the folder ``artifacts``, downloads, builds."""

    def __init__(self, *, cache: Path, artifacts: Path | None, progress: Progress) -> None:
        self._cache = cache.absolute()
        self._artifacts = artifacts
        self._progress = progress

    def version(self, text: str, distro: str = "upstream") -> str:
        """See :func:`find_version`; a path leads to programs that somebody built."""
        return self.own(Path(text)) if "/" in text else find_version(text, distro)

    def own(self, folder: Path) -> str:
        """The version of programs that somebody built, such as ``_output/bin``; :meth:`get` then knows it.

        They say it themselves. What git adds to it is replaced by their hash, so that each build is a cell of its own.
        """
        missing = [name for name in COMPONENTS if not (folder / name).is_file()]
        if missing:
            wanted = " ".join(f"cmd/{name}" for name in missing)
            raise UsageError(f"{folder} lacks {', '.join(missing)}; in the source tree: make WHAT='{wanted}'")
        sha256 = {name: hash_of(folder / name) for name in COMPONENTS}
        said = build.run([str(folder.absolute() / "kubelet"), "--version"], folder, self._progress)
        digest = hashlib.sha256("".join(sha256.values()).encode()).hexdigest()[:8]
        release = re.match(r"v1\.\d+\.\d+(-(alpha|beta|rc)\.[0-9.]+)?", said.split()[-1])
        if release is None:
            raise UsageError(f"{folder}/kubelet --version says {said.strip()!r}, which is no version of Kubernetes")
        version = f"{release[0]}+{digest}"
        place = self._place(KUBERNETES, version)
        if not (place / "origin.json").exists():
            place.mkdir(parents=True, exist_ok=True)
            for name in COMPONENTS:
                (place / name).symlink_to((folder / name).absolute())
            _note(place, "own", sha256)
        return version

    def get(self, product: Product, version: str) -> Programs:
        """The programs of one version; NodeError with what each source said."""
        place = self._place(product, version)
        place.parent.mkdir(parents=True, exist_ok=True)
        # Cells side by side want the same version at the same time.
        with FileLock(f"{place}.lock"):
            if not (place / "origin.json").exists():
                self._fill(place, product, version)
        return Programs(folder=place, **json.loads((place / "origin.json").read_text()))

    def build_of(self, product: Product, version: str) -> tuple[str, float] | None:
        """What :meth:`get` would build, with its CPU seconds; None for what is there, or can be downloaded."""
        if product is not KUBERNETES or (self._place(product, version) / "origin.json").exists():
            return None
        if self._artifacts and any(path.exists() for path in self._given(product, version)):
            return None
        try:
            if requests.head(f"{product.mirror}/{version}/bin/linux/amd64/kubelet", timeout=5, allow_redirects=True).ok:
                return None
        except requests.RequestException:
            pass
        return f"Kubernetes {version} from its Go modules", build.CPU_S

    def _given(self, product: Product, version: str) -> tuple[Path, Path, Path]:
        """Where the artifacts may have them: packed, as one program, as a folder."""
        assert self._artifacts is not None
        packed = self._artifacts / f"{product.program}-{version}-{ARCH}.xz"
        return packed, packed.with_suffix(""), self._artifacts / version

    def busybox(self) -> Path:
        """What the pods' image is made of on nodes that have none: the artifacts' own, or this machine's."""
        found = sorted(self._artifacts.glob("busybox*")) if self._artifacts else []
        for path in (*found, BUSYBOX):
            # An executable that names an interpreter needs libraries, which the image has not.
            if path.is_file() and b"/ld-linux" not in path.read_bytes()[:4096]:
                return path
        raise UsageError("the pods' image is made of a static busybox: apt-get install busybox-static")

    def _place(self, product: Product, version: str) -> Path:
        return self._cache / "programs" / f"{product.name}-{version}"

    def _fill(self, place: Path, product: Product, version: str) -> None:
        reasons = []
        for origin, source in (("artifacts", self._copy), ("download", self._fetch), ("build", self._compile)):
            shutil.rmtree(place, ignore_errors=True)
            place.mkdir()
            try:
                source(place, product, version)
            except (NodeError, OSError, ValueError) as error:
                reasons.append(f"  {origin}: {error}")
                continue
            if (place / KUBERNETES.program).exists():
                for name in COMPONENTS:
                    (place / name).symlink_to(KUBERNETES.program)
            for path in place.iterdir():
                path.chmod(0o755)
            _note(place, origin, {path.name: hash_of(path) for path in sorted(place.iterdir())})
            return
        known = ", ".join(KNOWN["upstream"])
        raise NodeError("\n".join([f"{product.name} {version} could not be had (known are {known}):", *reasons]))

    def _copy(self, place: Path, product: Product, version: str) -> None:
        """From the artifacts: one program, packed or not, or a folder of them named after the version."""
        if self._artifacts is None:
            raise NodeError("no folder given (--artifacts or LAB_ARTIFACTS)")
        packed, single, folder = self._given(product, version)
        if packed.exists():
            self._progress(f"unpacking {packed.name}")
            with lzma.open(packed) as source, (place / product.program).open("wb") as target:
                shutil.copyfileobj(source, target, 1 << 20)
        elif single.exists():
            shutil.copyfile(single, place / product.program)
        elif folder.is_dir():
            for name in (product.program,) if product.file else COMPONENTS:
                shutil.copyfile(folder / name, place / name)
        else:
            raise NodeError(f"{self._artifacts} has no {packed.name}")

    def _fetch(self, place: Path, product: Product, version: str) -> None:
        """From the official release, checked by the sha256 that it publishes."""
        release = f"{product.mirror}/{version}"
        if not product.file:
            for name in COMPONENTS:
                url = f"{release}/bin/linux/amd64/{name}"
                self._retrieve(url, _text(f"{url}.sha256").split()[0], place, name)
            return
        file = product.file.format(version=version)
        self._retrieve(f"{release}/{file}", _listed(f"{release}/{product.hashes}", file), place, file)
        if file.endswith(".tar.gz"):
            with tarfile.open(place / file) as tar:
                source = tar.extractfile(f"{file.removesuffix('.tar.gz')}/{product.program}")
                assert source is not None
                (place / product.program).write_bytes(source.read())
            (place / file).unlink()

    def _retrieve(self, url: str, sha256: str, place: Path, name: str) -> None:
        # It loads paramiko, for which a node that could boot meanwhile would wait.
        import pooch

        self._progress(f"downloading {url}")
        downloader = pooch.HTTPDownloader(timeout=(10, 60))
        pooch.retrieve(url, known_hash=f"sha256:{sha256}", fname=name, path=place, downloader=downloader)

    def _compile(self, place: Path, product: Product, version: str) -> None:
        makers = {KUBERNETES.name: build.kubernetes, ETCD.name: build.etcd}
        if product.name not in makers:
            raise NodeError(f"{product.name} is only published as a release")
        makers[product.name](version, place / product.program, self._cache, self._progress)


def _note(place: Path, origin: str, sha256: Mapping[str, str]) -> None:
    """Written last: a folder without it is not whole."""
    (place / "origin.json").write_text(json.dumps({"origin": origin, "sha256": sha256}))


def _text(url: str) -> str:
    answer = requests.get(url, timeout=(10, 60))
    answer.raise_for_status()
    return answer.text


def _listed(url: str, name: str) -> str:
    """The hash of a file in a release's list."""
    for line in _text(url).splitlines():
        digest, _, listed = line.partition(" ")
        if listed.strip(" *") == name:
            return digest
    raise NodeError(f"{url} does not list {name}")
