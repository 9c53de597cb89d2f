"""Store attempts atomically, immutably and with checksums.

::

    results/<cell>/<stage>/<NNNN>-<token>/   raw/*  stamp.json  SHA256SUMS  .gitignore
    results/<cell>/<stage>/claims.json   only for old results, see :mod:`lab.results.earlier.migration`
    results/_runs/<run>/*.json       the duration of each phase, per cell
    results/_smoke/...               the same layout for quick runs, which no summary includes
    results/_reference/...           the same layout for shipped results, see :mod:`lab.results.reference`
    results/_reference/attempts.tar.xz   the same paths in one file, see :mod:`lab.results.archive`

A cell is a Kubernetes version with its feature gates, such as ``upstream-v1.37.1``. The token is random, so no two
people write the same path. Attempt folders from lab 0.8.0 or earlier have no token.

An attempt consists of the files listed in ``SHA256SUMS``. Values and verdicts are computed from the raw output on every
read.
"""

import hashlib
import json
import os
import posixpath
import re
import secrets
import shutil
import tempfile
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, Self

from lab import __version__
from lab.core.files import name_failure, write_atomically
from lab.core.model import JSON, Cell, Environment, Raw, ResultsError, Stamp, mask_secrets
from lab.core.presence import exists, is_dir
from lab.nodes.host import compute_sha256
from lab.results import archive, reference

FORMAT = 3
"""The version of the format in which new attempts are stored. Older formats remain readable."""
SOURCES = "sources"
"""The key in ``Attempt.extra`` for the hash of the experiment's ``manifests/``."""
ARCHIVES = "archives"
"""The key in ``Attempt.extra`` for the size and modification time of each image archive; absent before lab 0.22."""
FALSIFY_DIGESTS = "falsify_digests"
"""The key in ``Attempt.extra`` for the ``falsify_digest`` of each claim about its stage; absent before lab 0.23."""
REVISION = "revision"
"""The key in ``Attempt.extra`` for a counter of the lab's changes, which the ``version`` of each stage has replaced."""
FROZEN_REVISION = 16
SUMS = "SHA256SUMS"
GITIGNORE = ".gitignore"
"""The file in each attempt's folder that makes Git commit the whole attempt.

It is optional, and SHA256SUMS does not list it, because old attempts, archives and some uploads lack it.
"""
QUICK_RUN = "a quick run"
"""The reason that reports give for not counting an attempt that was made with ``--quick``."""
PROBE_BYTES = 1 << 16
_OUTPUT_SUFFIXES = (".json", ".jsonl", ".log", ".txt")
RAW_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._,=+@-]*")
_GITIGNORE_RULES = """\
# An attempt is unreadable without all of its files, so these lines override rules such as *.log.
!/.gitignore
!/stamp.json
!/SHA256SUMS
!/raw/
!/raw/[A-Za-z0-9]*
"""
_RESTORE_OR_MOVE = "Restore it from Git, or else move the attempt out of the results folder"
_RESTORE_ADD_OR_MOVE = (
    "Restore it from Git. If Git never had a missing file, run `git add -f` on the results where they were measured, "
    "or else move the attempt out of the results folder"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """The stored output of one stage, measured once on one Kubernetes version, with verified checksums.

    It corresponds to a folder such as ``upstream-v1.36.5/kernel/0001-7c1e09ab``. Times are ISO 8601, UTC.
    """

    path: Path
    cell: Cell
    stage: str
    number: int
    stamp: Stamp
    environment: Environment
    run_id: str
    started: str
    finished: str
    quick: bool
    is_counted: bool
    exclusion_reasons: tuple[str, ...]
    extra: JSON
    release: str = ""
    """The version of the lab that made the attempt, such as ``0.9.0``."""
    is_reference: bool = False
    """Whether the attempt ships with the lab, as opposed to having been made by the user."""
    claim_digests: frozenset[str] | None = None
    """The digests of the claims that CLAIM.md had when the attempt started; None in storage formats 1 and 2."""
    files: tuple[str, ...] = ()
    """The files that SHA256SUMS lists, such as ``raw/pods.json``, relative to ``path``. All have been verified."""
    stray_files: tuple[str, ...] = ()
    """Files that SHA256SUMS does not list, other than ``.gitignore``. They are never read."""
    packed: archive.Files | None = field(default=None, compare=False, repr=False)
    """The contents of the attempt's files if it was read from ``attempts.tar.xz``, or else None.

    For such an attempt, ``path`` is the folder that `tar -xf` would create.
    """

    @property
    def place(self) -> str:
        """The display name of the attempt, such as ``upstream-v1.36.5/kernel/0001-7c1e09ab``."""
        return f"{self.cell.name}/{self.stage}/{self.path.name}"

    @property
    def location(self) -> str:
        """The path within the results folder, such as ``upstream-v1.36.5/kernel/0001-7c1e09ab``.

        The path starts with ``_reference/`` if the attempt is stored in that subfolder.
        """
        return f"{reference.FOLDER}/{self.place}" if reference.is_in_folder(self.path) else self.place

    @property
    def measurement(self) -> tuple[Cell, str, str]:
        """The Kubernetes configuration, stage and start time, which identify an attempt and all copies of it."""
        return self.cell, self.stage, self.started

    @property
    def started_unix(self) -> float:
        return datetime.fromisoformat(self.started).timestamp()

    def raw(self) -> Raw:
        names = [name for name in self.files if name.startswith("raw/")]
        return _RawFiles(self, names)

    def read_bytes(self, name: str) -> bytes:
        """Return the content of one of the attempt's files, such as ``raw/pods.json``, from disk or an archive."""
        return _read_file(self.path, self.packed, name)


class _RawFiles(Mapping[str, str]):
    """The text of an attempt's raw output files, by name. Each is read on first access; reports need only a few."""

    def __init__(self, attempt: Attempt, paths: Sequence[str]) -> None:
        self._attempt = attempt
        self._paths = {posixpath.basename(path): path for path in paths}
        self._texts: dict[str, str] = {}

    def __getitem__(self, name: str) -> str:
        if name not in self._texts:
            self._texts[name] = _decode(self._attempt.read_bytes(self._paths[name]))
        return self._texts[name]

    def __contains__(self, name: object) -> bool:
        return name in self._paths

    def __iter__(self) -> Iterator[str]:
        return iter(self._paths)

    def __len__(self) -> int:
        return len(self._paths)


class Store:
    """Reads and writes the attempts in a results folder, such as ``results/``."""

    def __init__(self, root: Path) -> None:
        self.root = root

    def begin(
        self,
        *,
        cell: Cell,
        stage: str,
        stamp: Stamp,
        environment: Environment,
        run_id: str,
        quick: bool,
        claim_digests: Collection[str] | None = (),
        exclusions: Sequence[str] = (),
        extra: Mapping[str, Any],
        started: str = "",
        scratch: Path | None = None,
        release: str = __version__,
        is_reference: bool = False,
    ) -> AttemptWriter:
        """Start storing a new attempt of a stage, and return the writer that takes its raw output.

        With ``scratch``, the output is collected below that folder, and reaches the results only when
        :meth:`AttemptWriter.seal` is called.
        """
        folder = self._get_folder(quick) / cell.name / stage
        reasons = list(dict.fromkeys([*exclusions, *environment.invalid_reasons]))
        record: JSON = {
            "format": FORMAT,
            "lab": release,
            "stage": stage,
            "run": run_id,
            "cell": cell.as_json(),
            "inputs": dict(stamp.inputs),
            "stamp": stamp.digest,
            "environment": environment.as_json(),
            "started": started or now(),
            "smoke": quick,
            "extra": dict(extra),
            "countable": not (quick or reasons),
            "uncountable_reasons": reasons,
            "claim_digests": None if claim_digests is None else sorted(claim_digests),
        }
        if is_reference and not reference.is_reference(record):
            record[reference.IMPORTED] = True
        return AttemptWriter(folder, record, scratch)

    def attempts(
        self,
        *,
        quick: bool = False,
        stage: str | None = None,
        on_damaged_reference: Callable[[ResultsError], None] = lambda error: None,
    ) -> list[Attempt]:
        """Load all attempts, sorted by folder name. Those in ``_reference/``, which ship with the lab, come last.

        Raise ResultsError if one of the user's attempts is corrupt. A corrupt attempt that ships with the lab
        is skipped instead, and its error is passed to ``on_damaged_reference``.
        """
        attempts = []
        for results in self._list_result_folders(quick):
            packed = _read_packed_attempts(results, on_damaged_reference)
            loose = [folder for folder in _list_numbered(results) if not _is_remnant(folder)]
            for folder in sorted({*loose, *packed}):
                if stage not in (None, folder.parent.name):
                    continue
                try:
                    attempts.append(self.load(folder, packed.get(folder)))
                except ResultsError as error:
                    read_stamp = partial(_read_file, folder, packed.get(folder), "stamp.json")
                    if not reference.is_damaged_reference(folder, read_stamp):
                        raise
                    on_damaged_reference(error)
        return attempts

    def load(self, folder: Path, packed: archive.Files | None = None) -> Attempt:
        """Return the attempt in ``folder``. Raise ResultsError if it is damaged.

        If the attempt is inside an archive, ``packed`` has the contents of its files.
        """
        return _load(folder, packed)

    def list_remnants(self) -> list[Path]:
        """Return the remnants of deleted attempts: folders such as ``0001-7c1e09ab`` that contain no results.

        A folder is not listed if its attempt is in ``attempts.tar.xz``.
        """
        remnants = []
        for results in self._list_result_folders(quick=False):
            packed = _read_packed_attempts(results, on_damaged_reference=lambda error: None)
            remnants += [folder for folder in _list_numbered(results) if folder not in packed and _is_remnant(folder)]
        return remnants

    def _list_result_folders(self, quick: bool) -> tuple[Path, Path]:
        root = self._get_folder(quick)
        return root, root / reference.FOLDER

    def adopt(self, attempt: Attempt, run_id: str) -> Attempt:
        """Copy an attempt from another results folder into this one, and return the copy.

        The copy belongs to the run ``run_id``.
        """
        writer = self.begin(
            cell=attempt.cell,
            stage=attempt.stage,
            stamp=attempt.stamp,
            environment=attempt.environment,
            run_id=run_id,
            quick=attempt.quick,
            claim_digests=attempt.claim_digests,
            exclusions=attempt.exclusion_reasons,
            extra=attempt.extra,
            started=attempt.started,
            release=attempt.release,
            is_reference=attempt.is_reference,
        )
        with writer:
            for name, text in attempt.raw().items():
                writer.save(name, text)
            return writer.seal()

    def write_record(self, run_id: str, name: str, record: JSON) -> None:
        """Write ``record``, the duration of each phase of a run on one node, to ``_runs/<run_id>/<name>.json``."""
        folder = self._get_folder(record["options"]["quick"])
        write_atomically(folder / "_runs" / run_id / f"{name}.json", format_json(record))

    def records(self) -> list[JSON]:
        """Load the phase durations that earlier runs have written to ``_runs/``, oldest first.

        They serve only for time estimates, so damaged files are skipped.
        """
        paths: list[Path] = []
        for quick in (False, True):
            paths += self._get_folder(quick).glob("_runs/*/[!.]*.json")
        paths.sort(key=lambda path: (path.parent.name, path.name))
        records = []
        for path in paths:
            with suppress(OSError, ValueError):
                record = json.loads(path.read_bytes())
                # The legacy run.json has a different schema.
                if isinstance(record, dict) and record.keys() >= {"cell", "options", "seconds"}:
                    records.append(record)
        return records

    def require_writable(self, cells: Sequence[Cell], stages: Sequence[str], *, quick: bool) -> None:
        """Raise OSError unless a run could write its attempts, timings and summary. The check leaves no file."""
        root = self._get_folder(quick)
        folders = [root, root / "_runs"]
        for cell in cells:
            folders += [root / cell.name / stage for stage in stages]
        for folder in folders:
            ancestors = folder.absolute().parents
            existing = next(path for path in (folder, *ancestors) if exists(path))
            with name_failure(existing), tempfile.TemporaryFile(dir=existing, buffering=0) as probe:
                probe.write(bytes(PROBE_BYTES))
                # A short write succeeds, so only the next one shows that the disk is full.
                probe.write(b"0")

    def _get_folder(self, quick: bool) -> Path:
        return self.root / "_smoke" if quick else self.root


class AttemptWriter:
    """Collects the raw output of a running stage, which :meth:`seal` then stores as an attempt.

    If the stage is interrupted before :meth:`seal`, no file remains in the results folder. To keep the partial output
    for diagnosis, even after SIGKILL, pass a ``scratch`` folder in which to collect it.
    """

    def __init__(self, folder: Path, record: JSON, scratch: Path | None) -> None:
        token = secrets.token_hex(4)
        self._folder = folder
        self._record = record
        self._raw_files: list[str] = []
        self._token = token
        self._partial = folder / f".{token}.partial"
        if scratch:
            self.path = scratch / f"{record['run']}.{folder.name}.{token}"
        else:
            self.path = self._partial
        (self.path / "raw").mkdir(parents=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        shutil.rmtree(self._partial, ignore_errors=True)

    def save(self, name: str, text: str) -> None:
        """Store output as ``raw/<name>`` before it is parsed."""
        if RAW_NAME.fullmatch(name) is None:
            raise ValueError(f"invalid file name for raw output: {name!r}")
        path = self.path / "raw" / name
        with name_failure(path), path.open("xb") as file:
            # Lone surrogates represent invalid UTF-8; restore the original bytes.
            file.write(mask_secrets(text).encode("utf-8", errors="surrogateescape"))
        self._raw_files.append(f"raw/{name}")

    def has(self, name: str) -> bool:
        """Return whether the stage has already saved an output file with this name, such as ``pods.json``."""
        return f"raw/{name}" in self._raw_files

    def seal(self) -> Attempt:
        """Write ``stamp.json`` and SHA256SUMS, move the attempt into the results atomically, and return it.

        The new folder is named after the next free number and a random token, as in ``0002-7c1e09ab``.
        """
        with name_failure(self._folder):
            if self.path != self._partial:
                # The scratch folder can be on another file system, and only a rename is atomic.
                (self._partial / "raw").mkdir(parents=True)
                for name in self._raw_files:
                    shutil.copyfile(self.path / name, self._partial / name)
            sealed = self._move_into_place()
        shutil.rmtree(self.path, ignore_errors=True)
        return _load(sealed)

    def _move_into_place(self) -> Path:
        starts = [path.name.partition("-")[0] for path in self._folder.iterdir()]
        taken = [int(start) for start in starts if start.isdecimal()]
        number = max(taken, default=0) + 1
        record = {**self._record, "attempt": number, "finished": now()}
        (self._partial / "stamp.json").write_text(format_json(record), encoding="utf-8")
        names = sorted(["stamp.json", *self._raw_files])
        sums = [f"{compute_sha256(self._partial / name)}  {name}\n" for name in names]
        (self._partial / SUMS).write_text("".join(sums))
        (self._partial / GITIGNORE).write_text(_GITIGNORE_RULES)
        # Otherwise the rename can reach the disk first, and a power cut leaves an attempt with empty files.
        for name in (*names, SUMS, GITIGNORE, "raw"):
            _flush(self._partial / name)
        _flush(self._partial)
        sealed = self._partial.rename(self._folder / f"{number:04d}-{self._token}")
        _flush(self._folder)
        return sealed


def now() -> str:
    """Return the current UTC time in ISO 8601, with milliseconds."""
    return datetime.now(UTC).isoformat(timespec="milliseconds")


def format_json(value: Any) -> str:
    """Serialise a value deterministically for storage."""
    return json.dumps(value, indent=2, sort_keys=True, ensure_ascii=False, allow_nan=False) + "\n"


def read_text(file: Path) -> str:
    """Return the text of a stored file. Bytes that are not valid UTF-8 are kept, by means of ``surrogateescape``."""
    return _decode(file.read_bytes())


def _decode(content: bytes) -> str:
    return content.decode("utf-8", errors="surrogateescape")


def _read_file(folder: Path, packed: archive.Files | None, name: str) -> bytes:
    return (folder / name).read_bytes() if packed is None else packed[name]


def _list_numbered(results: Path) -> list[Path]:
    """Return the folders below ``results`` that are named like an attempt, such as ``0001-7c1e09ab``."""
    return sorted(path for path in results.glob("[!_.]*/[!.]*/[0-9][0-9][0-9][0-9]*") if is_dir(path))


def _read_packed_attempts(
    results: Path, on_damaged_reference: Callable[[ResultsError], None]
) -> dict[Path, archive.Files]:
    """Return the files of each attempt in the ``attempts.tar.xz`` of the folder ``results``.

    Each key is the folder that `tar -xf` would create for an attempt.
    """
    try:
        files = archive.read_files(results / archive.NAME)
    except ResultsError as error:
        if results.resolve().name != reference.FOLDER:
            raise
        on_damaged_reference(error)
        return {}
    return {results / place: content for place, content in archive.group_by_attempt(files).items()}


def _flush(path: Path) -> None:
    """Flush a file or a folder to the disk with fsync. Errors are ignored, because some file systems refuse fsync."""
    with suppress(OSError):
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def _is_remnant(folder: Path) -> bool:
    """Return whether a folder is a remnant of a deleted attempt: no SHA256SUMS, ``stamp.json`` or raw output.

    When Git deletes an attempt, the folder remains if it contains an untracked file, such as ``.DS_Store``.
    """
    if exists(folder / SUMS) or exists(folder / "stamp.json"):
        return False
    return not any(path.suffix in _OUTPUT_SUFFIXES for path in folder.glob("raw/[!.]*"))


def _verify(folder: Path, packed: archive.Files | None) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Check the files of an attempt against its SHA256SUMS.

    Return two tuples of file names: the files that SHA256SUMS lists, and the files that are present but not listed.
    Raise ResultsError if a listed file is missing or modified.
    """
    present = _list_files(folder) if packed is None else set(packed)
    if SUMS not in present:
        raise ResultsError(_describe_damage(folder, missing=[SUMS]))
    listed = _read_checksums(folder, packed)
    missing = listed.keys() - present
    changed = []
    for name in listed.keys() & present:
        if hashlib.sha256(_read_file(folder, packed, name)).hexdigest() != listed[name]:
            changed.append(name)
    if missing or changed:
        raise ResultsError(_describe_damage(folder, missing=missing, changed=changed))
    unlisted = present - {SUMS, GITIGNORE, *listed}
    return tuple(sorted(listed)), tuple(sorted(unlisted))


def _list_files(folder: Path) -> set[str]:
    names: set[str] = set()
    for parent, _, files in os.walk(folder):
        parts = Path(parent).relative_to(folder).parts
        names.update("/".join([*parts, name]) for name in files)
    return names


def _read_checksums(folder: Path, packed: archive.Files | None) -> dict[str, str]:
    """Return the checksums in an attempt's SHA256SUMS by file name. Raise ResultsError if SHA256SUMS is damaged."""
    lines = _decode(_read_file(folder, packed, SUMS)).splitlines()
    checksums = {}
    for line in lines:
        digest, _, name = line.partition("  ")
        checksums[name] = digest
    has_invalid_line = "" in checksums
    if has_invalid_line or "stamp.json" not in checksums:
        raise ResultsError(_describe_damage(folder, changed=[SUMS]))
    return checksums


def _describe_damage(folder: Path, *, missing: Collection[str] = (), changed: Collection[str] = ()) -> str:
    """Return the error message for a damaged attempt: which files are missing or changed, and what to do.

    For missing files it also suggests `git add -f`, because a .gitignore rule may have left them out.
    """
    findings = []
    if missing:
        findings.append(f"missing: {', '.join(sorted(missing))}")
    if changed:
        findings.append(f"changed since it was stored: {', '.join(sorted(changed))}")
    advice = _RESTORE_ADD_OR_MOVE if missing else _RESTORE_OR_MOVE
    return f"{folder}: {'; '.join(findings)}. {advice}"


def _load(path: Path, packed: archive.Files | None = None) -> Attempt:
    try:
        files, stray_files = _verify(path, packed)
        record = json.loads(_read_file(path, packed, "stamp.json"))
        if record["format"] > FORMAT:
            raise ResultsError(f"{path} was stored by a newer lab ({record.get('lab')}): update this one")
        digests = record.get("claim_digests")
        return Attempt(
            path=path,
            cell=Cell.from_json(record["cell"]),
            number=record["attempt"],
            run_id=record["run"],
            stamp=Stamp(inputs=record["inputs"]),
            environment=Environment.from_json(record["environment"]),
            exclusion_reasons=tuple(record["uncountable_reasons"]),
            stage=record["stage"],
            started=record["started"],
            finished=record["finished"],
            is_counted=record["countable"],
            extra=record["extra"],
            quick=record["smoke"],
            release=record.get("lab", ""),
            is_reference=reference.is_reference(record),
            claim_digests=None if digests is None else frozenset(digests),
            files=files,
            stray_files=stray_files,
            packed=packed,
        )
    except (OSError, KeyError, ValueError) as error:
        raise ResultsError(f"{path} cannot be read as an attempt ({error!r}). {_RESTORE_OR_MOVE}") from error
