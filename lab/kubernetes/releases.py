"""Resolves versions and obtains their binaries from an artifacts folder, the official release, or a build.

Binaries are cached with their origin and checksums.
"""

from __future__ import annotations

import hashlib
import json
import lzma
import os
import shutil
import tarfile
import tomllib
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import requests
from filelock import FileLock

from lab import kubernetes
from lab.core.model import NodeError, UsageError
from lab.core.version import MINOR, RELEASE, RELEASE_OR_PRERELEASE, VERSION_PATTERN
from lab.kubernetes import build
from lab.nodes.host import compute_sha256

Progress = Callable[[str], None]

KNOWN = tomllib.loads((Path(__file__).parent / "releases.toml").read_text())
COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "kubelet")
ARCH = "linux-amd64"
BUSYBOX = Path("/bin/busybox")


@dataclass(frozen=True, slots=True, kw_only=True)
class Product:
    """Software whose releases are published at ``address``.

    ``file`` is the release asset and ``hashes`` its checksum file. If they are empty, each component is downloaded
    separately. ``binary`` names the single executable in artifacts and builds.
    """

    name: str
    address: str
    binary: str
    file: str = ""
    hashes: str = ""

    @property
    def mirror(self) -> str:
        """The download URL, which a variable such as LAB_KUBERNETES_MIRROR overrides."""
        return os.environ.get(f"LAB_{self.name.upper()}_MIRROR", self.address).rstrip("/")


KUBERNETES = Product(name="kubernetes", address="https://dl.k8s.io/release", binary="hyperkube")
ETCD = Product(
    name="etcd",
    address="https://github.com/etcd-io/etcd/releases/download",
    binary="etcd",
    file="etcd-{version}-linux-amd64.tar.gz",
    hashes="SHA256SUMS",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Binaries:
    """A folder of binaries. ``origin`` is "artifacts", "download", "build" or "own"."""

    folder: Path
    origin: str
    sha256: Mapping[str, str]

    def __getitem__(self, name: str) -> Path:
        return self.folder / name


def find_version(text: str, distro: str = "upstream") -> str:
    """Resolve ``1.36`` to its newest release and ``1.36.5`` to ``v1.36.5`` or ``v1.36.5+k3s1``, or raise UsageError."""
    version = text if text.startswith("v") else f"v{text}"
    if MINOR.fullmatch(version):
        known = [release for release in KNOWN["upstream"] if release.startswith(f"{version}.")]
        version = known[-1] if known else fetch_newest_patch(version)
    if not VERSION_PATTERN.fullmatch(version):
        raise UsageError(f"version {version!r} is not of the form v1.36.3")
    suffix = kubernetes.distro(distro).version_suffix
    return f"{version}{suffix}1" if suffix and "+" not in version else version


def fetch_newest_patch(minor: str) -> str:
    """Look up the newest release of a minor version, such as ``v1.38``."""
    url = f"{KUBERNETES.mirror}/stable-{minor.removeprefix('v')}.txt"
    known = f"known releases: {', '.join(KNOWN['upstream'])}"
    try:
        response = requests.get(url, timeout=(10, 60))
    except requests.RequestException as error:
        reason = f"{url} cannot be reached ({type(error).__name__})"
        raise UsageError(f"cannot resolve {minor}: {reason}; specify a full version; {known}") from error
    version = response.text.strip()
    if response.ok and RELEASE.fullmatch(version) and version.startswith(f"{minor}."):
        return version
    result = repr(version[:40]) if response.ok else response.status_code
    raise UsageError(f"there is no release of {minor} yet: {url} returned {result}; {known}")


class Releases:
    """The cache of binaries, filled from ``artifacts``, downloads or builds."""

    def __init__(self, *, cache: Path, artifacts: Path | None, progress: Progress) -> None:
        self._cache = cache.absolute()
        self._artifacts = artifacts
        self._progress = progress

    def version(self, text: str, distro: str = "upstream") -> str:
        """Resolve a version, or register a custom build if ``text`` is a path."""
        return self.register_build(Path(text)) if "/" in text else find_version(text, distro)

    def register_build(self, folder: Path) -> str:
        """Register a custom build, such as ``_output/bin``, and return its version.

        The hash of the binaries replaces the git suffix, so that every build is a separate cell.
        """
        missing = [name for name in COMPONENTS if not (folder / name).is_file()]
        if missing:
            targets = " ".join(f"cmd/{name}" for name in missing)
            raise UsageError(f"{folder} lacks {', '.join(missing)}; in the source tree: make WHAT='{targets}'")
        sha256 = {name: compute_sha256(folder / name) for name in COMPONENTS}
        output = build.run([str(folder.absolute() / "kubelet"), "--version"], folder, self._progress)
        digest = hashlib.sha256("".join(sha256.values()).encode()).hexdigest()[:8]
        release = RELEASE_OR_PRERELEASE.match(output.split()[-1])
        if release is None:
            raise UsageError(f"{folder}/kubelet --version printed {output.strip()!r}, not a Kubernetes version")
        version = f"{release[0]}+{digest}"
        entry = self._locate_entry(KUBERNETES, version)
        if not (entry / "origin.json").exists():
            entry.mkdir(parents=True, exist_ok=True)
            for name in COMPONENTS:
                (entry / name).symlink_to((folder / name).absolute())
            _write_origin(entry, "own", sha256)
        return version

    def get(self, product: Product, version: str) -> Binaries:
        """Return the binaries of a version. If all sources fail, raise NodeError with their errors."""
        entry = self._locate_entry(product, version)
        entry.parent.mkdir(parents=True, exist_ok=True)
        # Cells that run in parallel may request the same version.
        with FileLock(f"{entry}.lock"):
            if not (entry / "origin.json").exists():
                self._populate(entry, product, version)
        return Binaries(folder=entry, **json.loads((entry / "origin.json").read_text()))

    def plan_build(self, product: Product, version: str) -> tuple[str, float] | None:
        """Return the description and CPU seconds of the build that :meth:`get` would run, if any."""
        if product is not KUBERNETES or (self._locate_entry(product, version) / "origin.json").exists():
            return None
        if self._artifacts and any(path.exists() for path in self._locate_artifacts(product, version)):
            return None
        with suppress(requests.RequestException):
            if requests.head(f"{product.mirror}/{version}/bin/linux/amd64/kubelet", timeout=5, allow_redirects=True).ok:
                return None
        return f"Kubernetes {version} from its Go modules", build.CPU_S

    def _locate_artifacts(self, product: Product, version: str) -> tuple[Path, Path, Path]:
        """Return the candidate paths: a compressed binary, a plain binary and a folder."""
        assert self._artifacts is not None
        archive = self._artifacts / f"{product.binary}-{version}-{ARCH}.xz"
        return archive, archive.with_suffix(""), self._artifacts / version

    def busybox(self) -> Path:
        """Find a static busybox for the workload image, in the artifacts or on this machine."""
        candidates = sorted(self._artifacts.glob("busybox*")) if self._artifacts else []
        for path in (*candidates, BUSYBOX):
            # A dynamically linked executable needs libraries that the image lacks.
            if path.is_file() and b"/ld-linux" not in path.read_bytes()[:4096]:
                return path
        raise UsageError("the workload image requires a static busybox: apt-get install busybox-static")

    def _locate_entry(self, product: Product, version: str) -> Path:
        return self._cache / "programs" / f"{product.name}-{version}"

    def _populate(self, entry: Path, product: Product, version: str) -> None:
        reasons = []
        for origin, source in (("artifacts", self._copy), ("download", self._fetch), ("build", self._compile)):
            shutil.rmtree(entry, ignore_errors=True)
            entry.mkdir()
            try:
                source(entry, product, version)
            except (NodeError, OSError, ValueError) as error:
                reasons.append(f"  {origin}: {error}")
                continue
            if (entry / KUBERNETES.binary).exists():
                for name in COMPONENTS:
                    (entry / name).symlink_to(KUBERNETES.binary)
            for path in entry.iterdir():
                path.chmod(0o755)
            _write_origin(entry, origin, {path.name: compute_sha256(path) for path in sorted(entry.iterdir())})
            return
        known = ", ".join(KNOWN["upstream"])
        summary = f"{product.name} {version} could not be downloaded or built (known releases: {known}):"
        raise NodeError("\n".join([summary, *reasons]))

    def _copy(self, entry: Path, product: Product, version: str) -> None:
        if self._artifacts is None:
            raise NodeError("no folder given (--artifacts or LAB_ARTIFACTS)")
        archive, single, folder = self._locate_artifacts(product, version)
        if archive.exists():
            self._progress(f"unpacking {archive.name}")
            with lzma.open(archive) as source, (entry / product.binary).open("wb") as target:
                shutil.copyfileobj(source, target, 1 << 20)
        elif single.exists():
            shutil.copyfile(single, entry / product.binary)
        elif folder.is_dir():
            for name in (product.binary,) if product.file else COMPONENTS:
                shutil.copyfile(folder / name, entry / name)
        else:
            raise NodeError(f"{self._artifacts} has no {archive.name}")

    def _fetch(self, entry: Path, product: Product, version: str) -> None:
        """Download the official release and verify its published SHA-256."""
        release = f"{product.mirror}/{version}"
        if not product.file:
            for name in COMPONENTS:
                url = f"{release}/bin/linux/amd64/{name}"
                self._retrieve(url, _download_text(f"{url}.sha256").split()[0], entry, name)
            return
        file = product.file.format(version=version)
        self._retrieve(f"{release}/{file}", _find_checksum(f"{release}/{product.hashes}", file), entry, file)
        if file.endswith(".tar.gz"):
            with tarfile.open(entry / file) as tar:
                source = tar.extractfile(f"{file.removesuffix('.tar.gz')}/{product.binary}")
                assert source is not None
                (entry / product.binary).write_bytes(source.read())
            (entry / file).unlink()

    def _retrieve(self, url: str, sha256: str, entry: Path, name: str) -> None:
        # Imported lazily: pooch imports paramiko, which would delay the node's boot.
        import pooch

        self._progress(f"downloading {url}")
        downloader = pooch.HTTPDownloader(timeout=(10, 60))
        pooch.retrieve(url, known_hash=f"sha256:{sha256}", fname=name, path=entry, downloader=downloader)

    def _compile(self, entry: Path, product: Product, version: str) -> None:
        builders = {KUBERNETES.name: build.build_kubernetes, ETCD.name: build.extract_etcd}
        if product.name not in builders:
            raise NodeError(f"{product.name} cannot be built from source")
        builders[product.name](version, entry / product.binary, self._cache, self._progress)


def _write_origin(entry: Path, origin: str, sha256: Mapping[str, str]) -> None:
    """Mark a cache entry as complete. Call this last."""
    (entry / "origin.json").write_text(json.dumps({"origin": origin, "sha256": sha256}))


def _download_text(url: str) -> str:
    response = requests.get(url, timeout=(10, 60))
    response.raise_for_status()
    return response.text


def _find_checksum(url: str, name: str) -> str:
    for line in _download_text(url).splitlines():
        digest, _, listed = line.partition(" ")
        if listed.strip(" *") == name:
            return digest
    raise NodeError(f"{url} does not list {name}")
