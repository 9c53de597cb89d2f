"""Tell whether the image in an archive is still the one that an attempt has measured."""

import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from lab.core.model import UsageError
from lab.core.presence import exists
from lab.preparation.images import skopeo
from lab.preparation.images.cache import read_digest, read_size_and_time
from lab.preparation.images.reference import Reference


class ArchiveDigests:
    """Reads the digests of the archives under ``[images]``, each at most once."""

    def __init__(self, archives: Mapping[str, Path], warn: Callable[[str], None]) -> None:
        self._archives = archives
        self._warn = warn
        self._digests: dict[str, str] = {}
        self._unreadable: set[str] = set()

    def list_saved_again(self, recorded: Mapping[str, Sequence[int]]) -> dict[str, str]:
        """Return the digest of each image whose archive lacks the ``recorded`` size and time, by its reference.

        A missing archive is left out, because Git usually ignores archives. An unreadable one also gives a warning.
        """
        digests = {}
        for name, archive in self._archives.items():
            try:
                if name in self._unreadable or not exists(archive):
                    continue
                reference = Reference.parse(name)
                if read_size_and_time(archive) != tuple(recorded.get(str(reference), ())):
                    digests[str(reference)] = self._read(reference, archive)
            except (UsageError, OSError) as error:
                self._unreadable.add(name)
                self._warn(f"cannot tell whether the image {name} has changed since it was measured: {error}")
        return digests

    def _read(self, reference: Reference, archive: Path) -> str:
        if str(reference) not in self._digests:
            with tempfile.TemporaryDirectory(prefix="lab-image-") as scratch:
                source = skopeo.locate_in_archive(archive, reference, Path(scratch))
                self._digests[str(reference)] = read_digest(source, Path(scratch))
        return self._digests[str(reference)]
