"""Copies images from registries and archives to a cache of OCI layouts, one per digest."""

from __future__ import annotations

import hashlib
import json
import tarfile
import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from filelock import FileLock

from lab.core.model import JSON, UsageError
from lab.images import skopeo
from lab.images.reference import Reference

PLATFORM = "linux/amd64"
MAX_BYTES = 5 << 30
"""Keeps a local node's disk below the kubelet's thresholds for image garbage collection and eviction."""
BLOCK_BYTES = 4096
USE_ARCHIVE = "name an archive with --image-archive REFERENCE=ARCHIVE (`lab try`) or in [images] (cases.toml)"


@dataclass(frozen=True, slots=True, kw_only=True)
class Image:
    """A cached image. ``digest`` is that of the manifest or index at its source."""

    reference: Reference
    digest: str
    layout: Path

    def read_descriptor(self) -> JSON:
        """Return the OCI descriptor of the cached manifest."""
        return dict(json.loads((self.layout / "index.json").read_bytes())["manifests"][0])

    def read_layer_sizes(self) -> dict[str, int]:
        """Return the bytes that each layer takes on a node. A key identifies the layer and those below it."""
        return dict(json.loads((self.layout / "sizes.json").read_bytes()))


class ImageCache:
    """Resolves each reference once, so that all cells of a run get the same image even if its tag moves."""

    def __init__(self, cache: Path, progress: Callable[[str], None]) -> None:
        self._folder, self._progress = cache / "container-images", progress
        self._resolved: dict[tuple[Reference, Path | None], Image] = {}

    def fetch(self, sources: Mapping[Reference, Path | None]) -> list[Image]:
        """Return the images, each from its archive or else its registry. Raise UsageError if they cannot run."""
        images = [self._resolve(reference, archive) for reference, archive in sources.items()]
        layers = {layer: size for image in images for layer, size in image.read_layer_sizes().items()}
        _check_size(sum(layers.values()), f"the images {', '.join(map(str, sources))} together are")
        return images

    def _resolve(self, reference: Reference, archive: Path | None) -> Image:
        if (reference, archive) not in self._resolved:
            # Images can be private.
            self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            try:
                with tempfile.TemporaryDirectory(dir=self._folder) as scratch:
                    self._resolved[reference, archive] = self._ensure(reference, archive, Path(scratch))
            except skopeo.SkopeoError as error:
                fix = f"Create {archive} again" if archive else f"Check the name, run `skopeo login`, or {USE_ARCHIVE}"
                raise UsageError(f"image {reference}: {error}. {fix}") from None
            except UsageError as error:
                raise UsageError(f"image {reference}: {error}") from None
        return self._resolved[reference, archive]

    def _ensure(self, reference: Reference, archive: Path | None, scratch: Path) -> Image:
        if archive:
            source = skopeo.locate_in_archive(archive, reference, scratch)
            digest = _read_digest(source, scratch)
        elif reference.repository.startswith("lab.local/"):
            raise UsageError(f"lab.local is not a registry; {USE_ARCHIVE}")
        else:
            digest = reference.digest or _read_digest(f"docker://{reference}", scratch)
            source = f"docker://{reference.repository}@{digest}"
        layout = self._folder / digest.replace(":", "-")
        with FileLock(f"{layout}.lock"):
            if not layout.exists():
                _check_source(source, scratch)
                self._progress(f"copying image {reference} ({digest[:19]})")
                _copy(source, scratch).rename(layout)
        return Image(reference=reference, digest=digest, layout=layout)


def _read_digest(source: str, scratch: Path) -> str:
    return f"sha256:{hashlib.sha256(skopeo.run(scratch, 'inspect', '--raw', source)).hexdigest()}"


def _inspect(source: str, scratch: Path, flag: str) -> JSON:
    try:
        return dict(json.loads(skopeo.run(scratch, "inspect", flag, source)))
    except (ValueError, TypeError):
        raise skopeo.SkopeoError("the manifest is not a JSON object") from None


def _check_source(source: str, scratch: Path) -> None:
    """Check what is known before any layer is downloaded."""
    manifest = _inspect(source, scratch, "--raw")
    if platforms := [entry["platform"] for entry in manifest.get("manifests", ()) if "platform" in entry]:
        _check_platform(platforms)
    _check_platform([_inspect(source, scratch, "--config")])
    _check_size(sum(layer.get("size", 0) for layer in manifest.get("layers") or ()))


def _check_platform(platforms: Sequence[JSON]) -> None:
    names = {f"{platform.get('os')}/{platform.get('architecture')}" for platform in platforms}
    if PLATFORM not in names:
        available = ", ".join(sorted(names - {"unknown/unknown"}))
        raise UsageError(f"it is built for {available}, but nodes need {PLATFORM}; build it with --platform {PLATFORM}")


def _check_size(size_bytes: int, subject: str = "it is") -> None:
    if size_bytes > MAX_BYTES:
        raise UsageError(
            f"{subject} too large: at least {size_bytes >> 20} MiB, compressed plus unpacked, "
            f"and a node has room for {MAX_BYTES >> 20} MiB; use smaller or fewer images"
        )


def _copy(source: str, scratch: Path) -> Path:
    """Copy an image to a new layout and record the sizes of its layers."""
    layout = scratch / "layout"
    # Python cannot read zstd, and an OCI layout cannot store signatures. The user's trust policy still applies.
    flags = ("--quiet", "--retry-times=2", "--dest-compress-format=gzip", "--remove-signatures")
    skopeo.run(scratch, "copy", *flags, source, f"oci:{layout}", timeout_s=skopeo.COPY_S)

    def locate(descriptor: JSON) -> Path:
        return layout.joinpath("blobs", *descriptor["digest"].split(":"))

    (descriptor,) = json.loads((layout / "index.json").read_bytes())["manifests"]
    sizes: dict[str, int] = {}
    chain = hashlib.sha256()
    for layer in json.loads(locate(descriptor).read_bytes())["layers"] or ():
        chain.update(layer["digest"].encode())
        sizes[chain.hexdigest()] = _measure_layer(locate(layer), sum(sizes.values()))
    (layout / "sizes.json").write_text(json.dumps(sizes))
    return layout


def _measure_layer(blob: Path, used_bytes: int) -> int:
    """Return the size of a layer plus that of its files: containerd keeps both."""
    try:
        size = blob.stat().st_size
        with tarfile.open(blob) as tar:
            for member in tar:
                size += BLOCK_BYTES if member.isdir() else member.size + -member.size % BLOCK_BYTES
                _check_size(used_bytes + size)
    except skopeo.TAR_ERRORS:
        raise UsageError(f"layer {blob.name[:12]} is not a readable tar archive; build the image again") from None
    return size
