"""Read and write ``attempts.tar.xz``, which holds the files of many attempts.

The experiments in ``experiments/`` ship their results in this form, and `tar -xf` restores the folders. The lab reads
an archive in memory, so it needs no cache and writes nothing. Only ``scripts/pack.py`` writes archives.
"""

import io
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path
lazy import lzma
lazy import tarfile

from lab.core.model import ResultsError

NAME = "attempts.tar.xz"
Files = Mapping[str, bytes]
"""The contents of files by their relative paths, such as ``raw/pods.json``."""


def read_files(archive: Path) -> Files:
    """Return the contents of an archive's files by path, or an empty dict if the archive does not exist.

    Raise ResultsError if the archive is damaged.
    """
    try:
        return _unpack(archive.read_bytes())
    except FileNotFoundError, NotADirectoryError:
        return {}
    except (OSError, ValueError) as error:
        raise ResultsError(f"{archive} cannot be read ({error}). Restore it from Git") from error


@lru_cache(maxsize=2)
def _unpack(compressed: bytes) -> Files:
    """Return the contents of the files in a tar.xz archive, by path. Raise ValueError if the data is damaged.

    The result is cached, because a command lists its results several times.
    """
    files = {}
    try:
        # tarfile would stop at the last file, before the checksum at the end of the stream.
        with tarfile.open(fileobj=io.BytesIO(lzma.decompress(compressed)), mode="r:") as tar:
            for member in tar:
                if member.isfile() and (content := tar.extractfile(member)):
                    files[member.name.removeprefix("./")] = content.read()
    except (lzma.LZMAError, tarfile.TarError) as error:
        raise ValueError(str(error)) from error
    return files


def group_by_attempt(files: Files) -> dict[str, Files]:
    """Group an archive's files by the folder of their attempt.

    A key is a folder such as ``upstream-v1.37.1/steps/0001-7c1e09ab``. Its value maps paths within that folder, such as
    ``raw/pods.json``, to their contents.
    """
    attempts: dict[str, dict[str, bytes]] = {}
    for path, content in files.items():
        parts = path.split("/")
        # The run records in _runs/ are one level higher.
        if len(parts) > 3:
            attempts.setdefault("/".join(parts[:3]), {})["/".join(parts[3:])] = content
    return dict(attempts)


def pack(files: Files) -> bytes:
    """Return ``files`` as a tar.xz archive without times or owners, so the same files always give the same bytes."""
    uncompressed = io.BytesIO()
    with tarfile.open(fileobj=uncompressed, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for path in sorted(files):
            member = tarfile.TarInfo(path)
            member.size = len(files[path])
            tar.addfile(member, io.BytesIO(files[path]))
    return lzma.compress(uncompressed.getvalue())
