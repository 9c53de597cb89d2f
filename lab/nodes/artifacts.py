"""The files of an artifacts folder and their checksums, which are kept in the format of sha256sum(1)."""

import re
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.disks import name_full_disk
from lab.core.files import write_atomically
from lab.core.model import UsageError
from lab.core.presence import exists, is_file
from lab.nodes.host import compute_sha256

CHECKSUMS = "SHA256SUMS"
EXPORT_ADVICE = "copy the folder again, or export it again with `lab fetch VERSIONS --to FOLDER`"


def read_checksums(folder: Path) -> dict[str, str]:
    """Return the SHA-256 of each listed file by relative path."""
    file = folder / CHECKSUMS
    if not exists(file):
        return {}
    entries = re.findall(r"^(\w+) [ *](?:\./)?(.+)$", file.read_text(errors="replace"), re.MULTILINE)
    return {name: sha256 for sha256, name in entries}


def verify(folder: Path, path: Path, *, required: bool = False) -> None:
    """Raise UsageError if a file differs from its checksum. A file added by hand needs none, unless ``required``."""
    expected = read_checksums(folder).get(path.relative_to(folder).as_posix())
    if expected is None:
        if required:
            raise UsageError(f"{path} has no checksum in {folder / CHECKSUMS}; {EXPORT_ADVICE}")
        # The format of xz has a checksum of its own.
        if path.suffix != ".xz" and _has_damaged_list(folder):
            raise UsageError(f"{folder / CHECKSUMS} is damaged, so {path} cannot be verified; {EXPORT_ADVICE}")
    elif compute_sha256(path) != expected.lower():
        raise UsageError(f"{path} does not match its checksum in {CHECKSUMS}; {EXPORT_ADVICE}")


def _has_damaged_list(folder: Path) -> bool:
    """Report whether the list of checksums is empty, is cut within a line, or has a line without a checksum."""
    file = folder / CHECKSUMS
    if not exists(file):
        return False
    text = file.read_text(errors="replace")
    lines = [line for line in text.splitlines() if line.strip() and not line.startswith("#")]
    if not lines or not all(re.search(r"\b[0-9a-fA-F]{64}\b", line) for line in lines):
        return True
    last_name = lines[-1][64:].lstrip(" *")
    return not text.endswith("\n") and not is_file(folder / last_name)


@contextmanager
def add(folder: Path, name: str) -> Iterator[Path]:
    """Yield a temporary path to write to, then move the file into the folder and record its checksum."""
    target = folder / name
    target.parent.mkdir(parents=True, exist_ok=True)
    with name_full_disk(folder), tempfile.TemporaryDirectory(dir=folder) as scratch:
        partial = Path(scratch, target.name)
        yield partial
        checksums = read_checksums(folder) | {name: compute_sha256(partial)}
        partial.replace(target)
    existing = sorted(file for file in checksums if exists(folder / file))
    lines = [f"{checksums[file]}  {file}\n" for file in existing]
    write_atomically(folder / CHECKSUMS, "".join(lines))


def unpack(archive: Path, target: Path) -> None:
    """Verify an exported archive and extract its files. The folder ``target`` appears only when it is complete."""
    verify(archive.parent, archive, required=True)
    with (
        name_full_disk(target.parent),
        tempfile.TemporaryDirectory(dir=target.parent) as scratch,
        tarfile.open(archive) as tar,
    ):
        partial = Path(scratch, target.name)
        for member in tar:
            if not member.isfile() or not re.fullmatch(r"\w[\w.+-]*", member.name):
                raise UsageError(f"{archive} has the unexpected entry {member.name!r}; {EXPORT_ADVICE}")
            tar.extract(member, partial)
        partial.rename(target)
