"""Runs skopeo. It reads the user's credentials and registries.conf itself, so the lab never handles them."""

import errno
import gzip
import json
import re
import shutil
import subprocess
import tarfile
import zlib
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import IO

from lab.core.model import UsageError
from lab.core.presence import is_file
from lab.preparation.images.reference import Reference

INSPECT_S = 300
COPY_S = 3600
TAR_ERRORS = (tarfile.TarError, OSError, EOFError, zlib.error)
_OCI_NAME = "org.opencontainers.image.ref.name"
_OCI_FILE = re.compile(r"oci-layout|index\.json|blobs/\w+/\w+")


class SkopeoError(UsageError):
    """skopeo could not read or copy an image."""


def run(scratch: Path, *args: str, timeout_s: float = INSPECT_S) -> bytes:
    """Return the output of skopeo, which keeps its temporary files in ``scratch``."""
    if not shutil.which("skopeo"):
        raise UsageError("skopeo is not installed; install it, for example with `apt-get install skopeo`")
    argv = ["skopeo", "--override-os=linux", "--override-arch=amd64", f"--tmpdir={scratch}", *args]
    try:
        result = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=timeout_s, check=False)
    except subprocess.TimeoutExpired:
        raise SkopeoError(f"skopeo timed out after {timeout_s:g} s") from None
    if result.returncode:
        message = extract_error(result.stderr.decode(errors="replace"))
        raise SkopeoError(message or f"skopeo exited with status {result.returncode}")
    return result.stdout


def extract_error(log: str) -> str:
    """Return the last message of a log, without the parts of URLs that can hold credentials."""
    last_line = log.strip().rpartition("\n")[2]
    message = last_line.rpartition(' msg="')[2].removesuffix('"')
    message = message.replace('\\"', '"').replace("\\n", " ")
    return re.sub(r'(https?://)(?:[^/\s"]*@)?([^?\s"]*)[^\s"]*', r"\1\2", message).strip()


def locate_in_archive(archive: Path, reference: Reference, scratch: Path) -> str:
    """Return skopeo's name for the only image of an archive, or else for the one that has the reference."""
    if not is_file(archive):
        raise UsageError(f"the archive {archive} does not exist; build it or correct the path")
    try:
        staged = _stage(archive, scratch / "archive")
        images = _list_images(staged, scratch / "unpacked")
    except (*TAR_ERRORS, ValueError, LookupError, TypeError, AttributeError) as error:
        if isinstance(error, OSError) and error.errno in (errno.EACCES, errno.ENOSPC):
            fix = "make it readable" if error.errno == errno.EACCES else "free disk space, or set LAB_CACHE"
            raise UsageError(f"cannot unpack {archive}: {error.strerror}; {fix}") from None
        raise UsageError(f"{archive} is not an OCI or Docker image archive; create it with `docker save`") from None
    if len(images) == 1:
        return next(iter(images))
    for source, names in images.items():
        for name in names:
            with suppress(UsageError):
                if name == reference.tag or Reference.parse(name) == reference:
                    return source
    raise UsageError(f"none of the {len(images)} images in {archive} has this name; save the image to its own archive")


def _stage(archive: Path, target: Path) -> Path:
    """Link or decompress an archive: skopeo ends a path at the first colon, and 1.9 fails on some gzip files."""
    with archive.open("rb") as file:
        if file.peek().startswith(b"\x1f\x8b"):
            with gzip.open(file) as content, target.open("wb") as out:
                shutil.copyfileobj(content, out)
        else:
            target.symlink_to(archive.absolute())
    return target


def _list_images(archive: Path, layout: Path) -> dict[str, list[str]]:
    """Return the names of every image in an archive, by skopeo's name for it.

    An OCI archive is unpacked to ``layout``: without root, skopeo fails on one that has no directory entries.
    """
    with tarfile.open(archive) as tar:
        files = {}
        for member in tar:
            if file := tar.extractfile(member):
                files[member.name.removeprefix("./")] = file
        if "manifest.json" in files:
            return _list_docker_images(archive, files["manifest.json"])
        _unpack_layout(files, layout)
    return _list_oci_images(layout)


def _unpack_layout(files: Mapping[str, IO[bytes]], layout: Path) -> None:
    for name, file in files.items():
        if not _OCI_FILE.fullmatch(name):
            continue
        target = layout / name
        target.parent.mkdir(parents=True, exist_ok=True)
        with target.open("wb") as out:
            shutil.copyfileobj(file, out)


def _list_docker_images(archive: Path, manifest: IO[bytes]) -> dict[str, list[str]]:
    images = {}
    for index, entry in enumerate(json.load(manifest)):
        images[f"docker-archive:{archive}:@{index}"] = entry.get("RepoTags") or []
    return images


def _list_oci_images(layout: Path) -> dict[str, list[str]]:
    index = json.loads((layout / "index.json").read_bytes())
    images = {}
    for entry in index["manifests"]:
        name = entry.get("annotations", {}).get(_OCI_NAME, "")
        images[f"oci:{layout}:{name}"] = [name]
    return images
