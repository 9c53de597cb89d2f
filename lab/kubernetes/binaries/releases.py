"""Resolves versions and obtains their binaries from an artifacts folder, the official release, or a build.

Binaries are cached with their origin and checksums. An entry is always complete: the two programs of `lab check` are
a product of their own, so that no release of the lab takes them for all of Kubernetes.
"""

import hashlib
import json
import lzma
import os
import re
import shutil
import tarfile
import tomllib
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from http import HTTPStatus
from pathlib import Path

from filelock import FileLock

from lab import kubernetes
from lab.core import disks
from lab.core.files import write_atomically
from lab.core.model import VERSION_PATTERN, NodeError, UsageError
from lab.core.version import MINOR, RELEASE, RELEASE_OR_PRERELEASE, Version
from lab.kubernetes.binaries import build
from lab.kubernetes.binaries.download import ChecksumError, Downloader, DownloadError
from lab.nodes import integrity
from lab.nodes.artifacts import verify
from lab.nodes.host import compute_sha256

Progress = Callable[[str], None]

KNOWN = tomllib.loads((Path(__file__).parent / "releases.toml").read_text())
KUBERNETES_COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "kubelet")
ARCH = f"linux-{build.HOST_ARCH}"
HOST_FOLDER = "{version}" if build.HOST_ARCH == "amd64" else f"{{version}}-{ARCH}"

_VENDOR_VERSION = re.compile(
    rf"({RELEASE.pattern}(?:-(?:alpha|beta|rc)\.\d+)?)"
    r"(?:(?:-rc\d+)?\+\w|-(?!alpha|beta|rc)[a-z]{2})[\w.+-]*"
)
"""A release with a suffix such as ``-eks-2d5f260`` or ``+k3s1``. A range or a mistyped pre-release does not match."""


class LookupFailure(UsageError):
    """The release server could not be asked for the newest release of a minor version."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Product:
    """Software whose releases are published at ``address``.

    ``file`` is the release asset and ``hashes`` its checksum file. If they are empty, each component is downloaded
    separately. ``member`` is the executable in an asset that is an archive. All three may contain ``{version}``, or
    ``{number}`` for the version without its ``v``. ``binary`` names the single executable in artifacts and builds.
    """

    name: str
    address: str
    binary: str
    file: str = ""
    hashes: str = ""
    member: str = ""
    components: tuple[str, ...] = ()
    arch: str = "amd64"
    folder: str = "{version}"
    """The folder in the artifacts that may have its executables."""
    variable: str = ""
    """The variable that overrides ``address``, if it is not named after the product."""
    build_cpu_s: float = 0.0
    """The CPU time of a build from Go modules, if the lab can make one."""

    @property
    def mirror(self) -> str:
        """The download URL, which a variable such as LAB_KUBERNETES_MIRROR overrides."""
        variable = self.variable or f"LAB_{self.name.upper()}_MIRROR"
        return os.environ.get(variable, self.address).rstrip("/")

    def locate(self, pattern: str, version: str) -> str:
        return f"{self.mirror}/{version}/{_fill(pattern, version)}"


def _fill(pattern: str, version: str) -> str:
    return pattern.format(version=version, number=version.removeprefix("v"))


KUBERNETES = Product(
    name="kubernetes",
    address="https://dl.k8s.io/release",
    binary="hyperkube",
    components=KUBERNETES_COMPONENTS,
    arch=build.HOST_ARCH,
    folder=HOST_FOLDER,
    build_cpu_s=build.CPU_S,
)
API_SERVER = replace(
    KUBERNETES,
    name="kube-apiserver",
    variable="LAB_KUBERNETES_MIRROR",
    components=("kube-apiserver", "kubectl"),
    build_cpu_s=build.API_SERVER_CPU_S,
)
ETCD = Product(
    name="etcd",
    address="https://github.com/etcd-io/etcd/releases/download",
    binary="etcd",
    file=f"etcd-{{version}}-{ARCH}.tar.gz",
    hashes="SHA256SUMS",
    member=f"etcd-{{version}}-{ARCH}/etcd",
    arch=build.HOST_ARCH,
    folder=HOST_FOLDER,
)
KUBE_PROXY = Product(
    name="kube-proxy",
    address=KUBERNETES.address,
    variable="LAB_KUBERNETES_MIRROR",
    binary="kube-proxy",
    file="bin/linux/amd64/kube-proxy",
    hashes="bin/linux/amd64/kube-proxy.sha256",
    build_cpu_s=build.ADDON_CPU_S,
)
COREDNS = Product(
    name="coredns",
    address="https://github.com/coredns/coredns/releases/download",
    binary="coredns",
    file="coredns_{number}_linux_amd64.tgz",
    hashes="coredns_{number}_linux_amd64.tgz.sha256",
    member="coredns",
    build_cpu_s=build.ADDON_CPU_S,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Binaries:
    """A folder of binaries. ``origin`` is "artifacts", "download", "build" or "own"."""

    folder: Path
    origin: str
    sha256: Mapping[str, str]

    def __getitem__(self, name: str) -> Path:
        return self.folder / name

    @property
    def version(self) -> str:
        """The actual version. For etcd it can differ from the requested one."""
        return "v" + self.folder.name.partition("-v")[2]


def complete_version(text: str, distro: str) -> str:
    """Add what a user may omit: the ``v``, the pinned patch release and the suffix of the distribution.

    For k3s, ``1.36`` and ``1.36.5`` both become ``v1.36.5+k3s1``. A minor version that is not pinned stays one.
    """
    version = "v" + text.removeprefix("v")
    if MINOR.fullmatch(version):
        pinned = [release for release in KNOWN.get(distro, KNOWN["upstream"]) if release.startswith(f"{version}.")]
        if not pinned:
            return version
        version = pinned[-1]
    return version if "+" in version else version + _get_default_suffix(distro)


def shorten_version(version: str, distro: str) -> str:
    """Remove the suffix that :func:`complete_version` adds."""
    return version.removesuffix(_get_default_suffix(distro))


def _get_default_suffix(distro: str) -> str:
    suffix = kubernetes.distro(distro).version_suffix
    return f"{suffix}1" if suffix else ""


def remove_vendor_suffix(text: str, note: Progress) -> str:
    """Return the upstream release for a version as a vendor's cluster prints it, and any other text unchanged."""
    version = complete_version(text, "upstream")
    is_upstream = VERSION_PATTERN.fullmatch(version) and "+k3s" not in version
    match = _VENDOR_VERSION.fullmatch(version)
    if is_upstream or match is None:
        return text
    note(f"{text}: the upstream release {match[1]} stands for it, without the vendor's patches and settings")
    return match[1]


def find_version(text: str, distro: str = "upstream") -> str:
    """Return the release to install for a version as the user typed it, or raise UsageError."""
    version = complete_version(text, distro)
    if MINOR.fullmatch(version):
        version = complete_version(fetch_newest_patch(version), distro)
    as_k3s = complete_version(version, "k3s")
    is_only_k3s = "+k3s" in version or not VERSION_PATTERN.fullmatch(version)
    if not VERSION_PATTERN.fullmatch(as_k3s):
        raise UsageError(f"version {text!r} is not of the form v1.36.3, v1.38.0-rc.0 or v1.38.0-rc1+k3s1")
    if is_only_k3s and distro != "k3s":
        raise UsageError(
            f"{text} names a release of k3s, but these nodes run upstream Kubernetes: "
            "use a version such as v1.36.3 or v1.38.0-rc.0, or nodes with k3s"
        )
    return version


def identify_build(folder: Path, progress: Progress, product: Product = KUBERNETES) -> tuple[str, dict[str, str]]:
    """Return the version of a custom build, such as ``_output/bin``, and the checksums of its binaries.

    The hash of the binaries replaces the git suffix, so that every build is a separate cell.
    """
    missing = [name for name in product.components if not (folder / name).is_file()]
    if missing:
        targets = " ".join(f"cmd/{name}" for name in missing)
        raise UsageError(f"{folder} lacks {', '.join(missing)}; in the source tree: make WHAT='{targets}'")
    sha256 = {name: compute_sha256(folder / name) for name in product.components}
    program = folder / ("kubelet" if product is KUBERNETES else "kube-apiserver")
    output = _ask_version(program.absolute(), progress)
    checksums = "".join(sha256.values())
    digest = hashlib.sha256(checksums.encode()).hexdigest()[:8]
    release = RELEASE_OR_PRERELEASE.match(output.split()[-1])
    if release is None:
        raise UsageError(f"{program} --version printed {output.strip()!r}, not a Kubernetes version")
    return f"{release[0]}+{digest}", sha256


def _ask_version(binary: Path, progress: Progress) -> str:
    return build.run([str(binary), "--version"], binary.parent, progress)


def fetch_newest_patch(minor: str, *, has_other_source: bool = False) -> str:
    """Look up the newest release of a minor version, such as ``v1.38``."""
    url = f"{KUBERNETES.mirror}/stable-{minor.removeprefix('v')}.txt"
    known = f"known releases: {', '.join(KNOWN['upstream'])}"
    try:
        version = Downloader(has_other_source=has_other_source).fetch_text(url).strip()
    except DownloadError as error:
        if error.status == HTTPStatus.NOT_FOUND:
            raise UsageError(f"there is no release of {minor} yet: {error}; {known}") from error
        raise LookupFailure(f"cannot resolve {minor}: {error}; specify a full version; {known}") from error
    if RELEASE.fullmatch(version) and version.startswith(f"{minor}."):
        return version
    raise UsageError(f"there is no release of {minor} yet: {url} returned {version[:40]!r}; {known}")


class Releases:
    """The cache of binaries, filled from ``artifacts``, downloads or builds."""

    def __init__(self, *, cache: Path, artifacts: Path | None, progress: Progress) -> None:
        self._cache = cache.absolute()
        self._artifacts = artifacts
        self._progress = progress
        self._impatient_downloader = Downloader(progress, has_other_source=True)
        self._failures: dict[str, DownloadError | None] = {}

    def version(self, text: str, distro: str = "upstream") -> str:
        """Resolve a version, or register a custom build if ``text`` is a path."""
        if "/" in text:
            return self.register_build(Path(text))
        # The lab can install k3s itself, so nothing stands for it.
        if "+k3s" not in text:
            text = remove_vendor_suffix(text, self._progress)
        return find_version(text, distro)

    def register_build(self, folder: Path, product: Product = KUBERNETES) -> str:
        """Link a custom build into the cache, and return its version."""
        version, sha256 = identify_build(folder, self._progress, product)
        entry = self._locate_entry(product, version)
        if _find_damaged(entry, product.components) or not all((entry / name).exists() for name in sha256):
            shutil.rmtree(entry, ignore_errors=True)
            entry.mkdir(parents=True)
            for name in sha256:
                (entry / name).symlink_to((folder / name).absolute())
            _write_origin(entry, "own", sha256)
        return version

    def get(self, product: Product, version: str) -> Binaries:
        """Return the binaries of a version. If all sources fail, raise NodeError with their errors."""
        if product is ETCD:
            version = self._select_etcd(version)
        entry = self._locate_entry(product, version)
        entry.parent.mkdir(parents=True, exist_ok=True)
        # Cells that run in parallel may request the same version.
        with FileLock(f"{entry}.lock"):
            if damaged := _find_damaged(entry, product.components):
                if (entry / "origin.json").exists():
                    self._progress(f"warning: {damaged} is damaged and will be replaced")
                with disks.name_full_disk(entry.parent):
                    self._populate(entry, product, version)
            record = json.loads((entry / "origin.json").read_text())
            if product is ETCD and record["origin"] == "build":
                entry = self._rename_debian_etcd(entry)
        return Binaries(folder=entry, origin=record["origin"], sha256=record["sha256"])

    def get_api_server(self, version: str) -> Binaries:
        """Return kube-apiserver and kubectl. They come from all of Kubernetes only if that costs nothing more."""
        whole = self._locate_entry(KUBERNETES, version)
        if not _find_damaged(whole, API_SERVER.components):
            record = json.loads((whole / "origin.json").read_text())
            return Binaries(folder=whole, origin=record["origin"], sha256=record["sha256"])
        artifact = self._find_artifact(KUBERNETES, version)
        is_multi_call = artifact is not None and artifact.is_file()
        return self.get(KUBERNETES if is_multi_call else API_SERVER, version)

    def find_local_patch(self, minor: str) -> str | None:
        """Return the newest release of a minor version whose API server is in the cache or in the artifacts."""
        pattern = f"*{minor}.*"
        paths = list((self._cache / "programs").glob(pattern))
        if self._artifacts is not None:
            paths.extend(self._artifacts.glob(pattern))
        versions = {match[0] for path in paths if (match := RELEASE.search(path.name))}
        return max(filter(self._has_api_server, versions), key=Version.parse, default=None)

    def _has_api_server(self, version: str) -> bool:
        return self._is_on_machine(KUBERNETES, version) or self._is_on_machine(API_SERVER, version)

    def _is_on_machine(self, product: Product, version: str) -> bool:
        is_cached = (self._locate_entry(product, version) / "origin.json").exists()
        return is_cached or self._find_artifact(product, version) is not None

    def _select_etcd(self, preferred: str) -> str:
        """Accept another version of etcd from the artifacts, which may have been exported with Debian's."""
        if self._artifacts is None:
            return preferred
        versions = []
        for path in sorted(self._artifacts.glob(f"etcd-v*-{ARCH}*")):
            version, _, _ = path.name.removeprefix("etcd-").partition(f"-{ARCH}")
            versions.append(version)
        if not versions or preferred in versions:
            return preferred
        return versions[-1]

    def _rename_debian_etcd(self, entry: Path) -> Path:
        """Move Debian's etcd to the entry of its real version. A link saves later runs the failing download."""
        if entry.is_symlink():
            return entry.resolve()
        output = _ask_version(entry / ETCD.binary, self._progress)
        version = re.match(r"etcd Version: (\S+)", output)
        if version is None:
            raise NodeError(f"{entry / ETCD.binary} --version printed {output[:80]!r}; delete that folder")
        actual = self._locate_entry(ETCD, f"v{version[1]}")
        if actual != entry:
            self._progress(f"using Debian's {actual.name} instead of {entry.name}")
            shutil.rmtree(actual, ignore_errors=True)
            entry.rename(actual)
            entry.symlink_to(actual.name)
        return actual

    def probe_download(self, product: Product, version: str) -> DownloadError | None:
        """Return why a release cannot be downloaded; None if it can, or if this machine has it."""
        if self._is_on_machine(product, version):
            return None
        url = product.locate(product.hashes or f"bin/linux/{product.arch}/kube-apiserver.sha256", version)
        if url not in self._failures:
            try:
                self._impatient_downloader.fetch_text(url)
                self._failures[url] = None
            except DownloadError as error:
                self._failures[url] = error
        return self._failures[url]

    def plan_build(self, product: Product, version: str) -> tuple[str, float] | None:
        """Return the description and CPU seconds of the build that :meth:`get` would run, if any.

        A run calls this before it starts the processes of its cells. It contacts the server even for etcd, whose other
        source is no build, so that those processes inherit the outcome and do not each wait for an unreachable server.
        """
        if not _has_other_source(product):
            return None
        if product is ETCD:
            version = self._select_etcd(version)
        if self._is_on_machine(product, version):
            return None
        checksums_url = product.locate(product.hashes or "bin/linux/amd64/kubelet.sha256", version)
        with suppress(DownloadError):
            self._impatient_downloader.require_server(checksums_url)
        if not product.build_cpu_s:
            return None
        url = product.locate(product.file or "bin/linux/amd64/kubelet", version)
        with suppress(DownloadError):
            self._impatient_downloader.require_file(url)
            return None
        title = "Kubernetes" if product is KUBERNETES else product.name
        return f"{title} {version} from its Go modules", product.build_cpu_s

    def _find_artifact(self, product: Product, version: str) -> Path | None:
        """Return the compressed binary, the plain binary or the folder that has a product, if any."""
        if self._artifacts is None:
            return None
        archive, single, folder = self._locate_artifacts(product, version)
        # kube-proxy has the version of Kubernetes, but a folder of Kubernetes need not contain it.
        in_folder = folder / product.binary if product.file else folder
        for path in (archive, single, in_folder):
            if path.exists():
                return path
        return None

    def _locate_artifacts(self, product: Product, version: str) -> tuple[Path, Path, Path]:
        """Return the candidate paths: a compressed binary, a plain binary and a folder."""
        assert self._artifacts is not None
        archive = self._artifacts / f"{product.binary}-{version}-linux-{product.arch}.xz"
        return archive, archive.with_suffix(""), self._artifacts / _fill(product.folder, version)

    def _locate_entry(self, product: Product, version: str) -> Path:
        name = product.name if product.arch == "amd64" else f"{product.name}-{product.arch}"
        return self._cache / "programs" / f"{name}-{version}"

    def _locate_downloads(self, entry: Path) -> Path:
        """Return the folder that keeps the downloaded files of an entry until the entry is complete."""
        return entry.with_name(f".{entry.name}.download")

    def _populate(self, entry: Path, product: Product, version: str) -> None:
        if entry.is_symlink():
            entry.unlink()
        reasons = []
        sources = {"artifacts": self._copy, "download": self._fetch}
        if _has_other_source(product):
            sources["build"] = self._compile
        last_origin = list(sources)[-1]
        for origin, source in sources.items():
            shutil.rmtree(entry, ignore_errors=True)
            entry.mkdir()
            try:
                source(entry, product, version)
            except ChecksumError:
                raise
            except (NodeError, OSError, ValueError, EOFError, lzma.LZMAError, tarfile.TarError) as error:
                if disks.is_out_of_space(error):
                    # No other source would fit either.
                    shutil.rmtree(entry, ignore_errors=True)
                    shutil.rmtree(self._locate_downloads(entry), ignore_errors=True)
                    raise
                if product is API_SERVER:
                    _require_release(version, error)
                reasons.append(f"  {origin}: {error}")
                is_expected = origin == "artifacts" and self._artifacts is None
                if origin != last_origin and not is_expected:
                    self._progress(f"warning: {product.name} {version}: {origin}: {error}; trying the next source")
                continue
            _complete_entry(entry, origin)
            shutil.rmtree(self._locate_downloads(entry), ignore_errors=True)
            return
        summary = _explain_unavailable(product, version)
        raise NodeError("\n".join([summary, *reasons]))

    def _copy(self, entry: Path, product: Product, version: str) -> None:
        if self._artifacts is None:
            raise NodeError("no folder given (--artifacts or LAB_ARTIFACTS)")
        archive, single, folder = self._locate_artifacts(product, version)
        if not self._find_artifact(product, version):
            raise NodeError(f"{self._artifacts} has no {archive.name}")
        if archive.exists():
            verify(self._artifacts, archive)
            self._progress(f"unpacking {archive.name}")
            with lzma.open(archive) as source, (entry / product.binary).open("wb") as target:
                shutil.copyfileobj(source, target, 1 << 20)
        elif single.exists():
            verify(self._artifacts, single)
            shutil.copyfile(single, entry / product.binary)
        else:
            names = product.components or (product.binary,)
            for name in names:
                verify(self._artifacts, folder / name)
                shutil.copyfile(folder / name, entry / name)

    def _fetch(self, entry: Path, product: Product, version: str) -> None:
        """Download the official release and verify its published SHA-256."""
        downloader = self._impatient_downloader if _has_other_source(product) else Downloader(self._progress)
        downloads = self._locate_downloads(entry)
        downloads.mkdir(parents=True, exist_ok=True)
        if not product.file:
            for name in product.components:
                # What an earlier check has downloaded only needs to be verified.
                with suppress(OSError):
                    (downloads / name).hardlink_to(self._locate_entry(API_SERVER, version) / name)
                url = product.locate(f"bin/linux/{product.arch}/{name}", version)
                downloader.fetch_verified(url, f"{url}.sha256", downloads / name)
            for name in product.components:
                (downloads / name).rename(entry / name)
            return
        url = product.locate(product.file, version)
        asset = downloads / url.rpartition("/")[2]
        downloader.fetch_verified(url, product.locate(product.hashes, version), asset)
        if not product.member:
            asset.rename(entry / asset.name)
            return
        with tarfile.open(asset) as tar:
            source = tar.extractfile(_fill(product.member, version))
            assert source is not None
            (entry / product.binary).write_bytes(source.read())

    def _compile(self, entry: Path, product: Product, version: str) -> None:
        builder = _list_builders()[product.name]
        with disks.watch(disks.locate_cache(self._cache), disks.locate_temporary()):
            builder(version, entry / product.binary, self._cache, self._progress)


def _list_builders() -> dict[str, Callable[[str, Path, Path, Progress], None]]:
    """Return the functions that make a product's binary if it cannot be downloaded, by the product's name."""
    return {
        KUBERNETES.name: build.build_kubernetes,
        API_SERVER.name: build.build_api_server,
        ETCD.name: build.extract_etcd,
        KUBE_PROXY.name: build.build_kube_proxy,
        COREDNS.name: build.build_coredns,
    }


def _has_other_source(product: Product) -> bool:
    """Return whether a product can be obtained if its download fails."""
    return product.name in _list_builders()


def _require_release(version: str, error: Exception) -> None:
    """Raise UsageError if the server has said that a release does not exist, unless the lab knows that it does."""
    is_missing = isinstance(error, DownloadError) and error.status == HTTPStatus.NOT_FOUND
    if is_missing and version not in KNOWN["upstream"]:
        raise UsageError(explain_missing_release(version, "upstream", error)) from error


def is_known_release(version: str, distro: str) -> bool:
    """Return whether a release is known to exist. The patch numbers of Kubernetes have no gaps; those of k3s may."""
    parsed = Version.parse(version)
    pinned = complete_version(f"1.{parsed.minor}", distro)
    if RELEASE.fullmatch(version) and RELEASE.fullmatch(pinned):
        return parsed <= Version.parse(pinned)
    return version == pinned


def explain_missing_release(version: str, distro: str, error: Exception) -> str:
    """Return the error message for a release that its server does not have."""
    minor = Version.parse(version).minor
    newest = KNOWN[distro][-1]
    alternative = f"1.{minor}" if minor <= Version.parse(newest).minor else f"a known release such as {newest}"
    other_source = f"build it with `lab fetch {version}`" if distro == "upstream" else "use --artifacts"
    return (
        f"there is no release {version}: {error}; correct it, or pass {alternative}. "
        f"If only your mirror lacks it, add it there, or {other_source}"
    )


def _explain_unavailable(product: Product, version: str) -> str:
    summary = f"{product.name} {version} could not be downloaded or built"
    if product in (KUBE_PROXY, COREDNS):
        return f"{summary}:"
    distro = "k3s" if product.name == "k3s" else "upstream"
    return f"{summary} (known releases: {', '.join(KNOWN[distro])}):"


def _complete_entry(entry: Path, origin: str) -> None:
    """Link the components to a multi-call binary, make all files executable and record their checksums."""
    if (entry / KUBERNETES.binary).exists():
        for name in KUBERNETES_COMPONENTS:
            (entry / name).symlink_to(KUBERNETES.binary)
    paths = sorted(entry.iterdir())
    for path in paths:
        path.chmod(0o755)
    sha256 = {path.name: integrity.compute_checksum(path) for path in paths}
    _write_origin(entry, origin, sha256)


def _write_origin(entry: Path, origin: str, sha256: Mapping[str, str]) -> None:
    """Mark a cache entry as complete. Call this last."""
    write_atomically(entry / "origin.json", json.dumps({"origin": origin, "sha256": sha256}))


def _find_damaged(entry: Path, components: Sequence[str]) -> Path | None:
    """Return a file of a cache entry that is missing or differs from its recorded hash, or else its damaged record.

    Of the components of Kubernetes, only ``components`` are read.
    """
    file = entry / "origin.json"
    try:
        record = json.loads(file.read_bytes())
        origin = record["origin"]
        sha256 = record["sha256"]
        if not integrity.is_record(sha256) or not sha256.keys() >= set(components):
            return file
        # A custom build is linked, not copied. If it is rebuilt during a run, the node's readback says so.
        if origin == "own":
            return None if components else file
        unused = set(KUBERNETES_COMPONENTS).difference(components)
        return integrity.find_damaged(entry, {name: sha256[name] for name in sha256 if name not in unused})
    except OSError, ValueError, LookupError, TypeError:
        return file
