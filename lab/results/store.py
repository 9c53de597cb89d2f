"""Stored results: attempts that are whole or absent, never overwritten, and always checkable.

::

    results/<cell>/<stage>/<NNNN>/   raw/*  stamp.json  SHA256SUMS
    results/<cell>/<stage>/claims.json   for formats 1 and 2, see :mod:`lab.results.migration`
    results/_runs/<run>/*.json       how long a run took with a cell, by phase
    results/_smoke/...               the same for quick runs, which never count

Only raw output is stored; values and verdicts are computed on every read (:mod:`lab.results.reading`). An attempt consists of
the files that ``SHA256SUMS`` lists. Format 1 also has ``observation.json`` and ``verdict.json``; format 3 records the
digests of its claims in ``stamp.json``.
"""

from __future__ import annotations

import hashlib
import json
import re
import secrets
import shutil
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Self

from lab import __version__
from lab.core.model import JSON, Cell, Environment, ResultsError, Stamp, masked

FORMAT = 3
"""Of an attempt; an older one is read as well."""
SUMS = "SHA256SUMS"
RAW_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._,=+@-]*")


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """One sealed attempt, as read and checked. Times are ISO 8601, UTC."""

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
    countable: bool
    uncountable_reasons: tuple[str, ...]
    extra: JSON
    claim_digests: frozenset[str] | None = None
    """The claims that stood when it began; None if the release that measured it did not record them."""
    files: tuple[str, ...] = ()
    """The verified files, relative to ``path``."""
    stray_files: tuple[str, ...] = ()
    """Files that SHA256SUMS does not list. They are never read."""

    @property
    def place(self) -> str:
        """Cell, stage and number, for people."""
        return f"{self.cell.name}/{self.stage}/{self.number:04d}"

    @property
    def started_unix(self) -> float:
        """Seconds since 1970 at which it began."""
        return datetime.fromisoformat(self.started).timestamp()

    def raw(self) -> dict[str, str]:
        """Raw output by file name."""
        return {Path(name).name: read_text(self.path / name) for name in self.files if name.startswith("raw/")}


class Store:
    """A results folder."""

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
        uncountable: Sequence[str] = (),
        extra: Mapping[str, Any],
        started: str = "",
        scratch: Path | None = None,
    ) -> AttemptWriter:
        """Start an attempt. With ``scratch``, its raw output stays below that folder until it is sealed."""
        folder = self._base(quick) / cell.name / stage
        reasons = [*uncountable, *environment.invalid_reasons]
        record: JSON = {
            "format": FORMAT, "lab": __version__, "stage": stage, "run": run_id, "cell": cell.as_json(),
            "inputs": dict(stamp.inputs), "stamp": stamp.digest, "environment": environment.as_json(),
            "started": started or now(), "smoke": quick, "extra": dict(extra),
            "countable": not (quick or reasons), "uncountable_reasons": reasons,
            "claim_digests": None if claim_digests is None else sorted(claim_digests),
        }  # fmt: skip
        return AttemptWriter(folder, record, scratch)

    def attempts(self, *, quick: bool = False, cell: Cell | None = None, stage: str | None = None) -> list[Attempt]:
        """Sealed attempts by cell name, stage and number; ResultsError when one is damaged."""
        return [
            _load(path)
            for path in self._sealed(quick)
            if stage in (None, path.parent.name) and (cell is None or cell.name == path.parent.parent.name)
        ]

    def adopt(self, attempt: Attempt, uncountable: Sequence[str], run_id: str) -> Attempt:
        """Store an attempt of another results folder under the next free number here."""
        writer = self.begin(
            cell=attempt.cell,
            stage=attempt.stage,
            stamp=attempt.stamp,
            environment=attempt.environment,
            run_id=run_id,
            quick=attempt.quick,
            claim_digests=attempt.claim_digests,
            uncountable=uncountable,
            extra=attempt.extra,
            started=attempt.started,
        )
        with writer:
            for name, text in attempt.raw().items():
                writer.save(name, text)
            return writer.seal()

    def write_record(self, run_id: str, name: str, record: JSON) -> None:
        """How a run went with one cell."""
        path = self._base(record["options"]["quick"]) / "_runs" / run_id / f"{name}.json"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json_text(record))

    def records(self, run_id: str = "*") -> list[JSON]:
        """What :meth:`write_record` wrote, of one run or of all, oldest first."""
        paths = [path for quick in (False, True) for path in self._base(quick).glob(f"_runs/{run_id}/[!.]*.json")]
        found = [json.loads(path.read_text()) for path in sorted(paths, key=lambda path: path.parts[-2:])]
        # The first release kept a run.json of another form there.
        return [record for record in found if "seconds" in record]

    def _base(self, quick: bool) -> Path:
        return self.root / "_smoke" if quick else self.root

    def _sealed(self, quick: bool) -> Iterator[Path]:
        yield from sorted(filter(Path.is_dir, self._base(quick).glob("[!_.]*/[!.]*/[0-9][0-9][0-9][0-9]*")))


class AttemptWriter:
    """An attempt in progress. Leaving the ``with`` block without :meth:`seal` leaves no file among the results.

    Raw output below ``scratch`` is kept in that case, so a lost node or SIGKILL needs no cleanup and loses nothing.
    """

    def __init__(self, folder: Path, record: JSON, scratch: Path | None) -> None:
        token = secrets.token_hex(4)
        self._folder, self._record = folder, record
        self._files = ["stamp.json"]
        self._partial = folder / f".{token}.partial"
        self.path = scratch / f"{record['run']}.{folder.name}.{token}" if scratch else self._partial
        # An unwritable results folder must fail before the measurement.
        folder.mkdir(parents=True, exist_ok=True)
        (self.path / "raw").mkdir(parents=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        shutil.rmtree(self._partial, ignore_errors=True)

    def save(self, name: str, text: str) -> None:
        """Store a text as ``raw/<name>`` before anything reads it."""
        if RAW_NAME.fullmatch(name) is None:
            raise ValueError(f"{name!r} cannot name a raw text")
        with (self.path / "raw" / name).open("xb") as file:
            # Bytes that were not UTF-8 came as lone surrogates, and are stored as those bytes.
            file.write(masked(text).encode("utf-8", errors="surrogateescape"))
        self._files.append(f"raw/{name}")

    def seal(self) -> Attempt:
        """Complete the attempt and store it under the next free number."""
        if self.path != self._partial:
            # The scratch folder can be on another file system, and only a rename is atomic.
            shutil.copytree(self.path, self._partial)
        while (sealed := self._take_next_number()) is None:
            pass
        shutil.rmtree(self.path, ignore_errors=True)
        return _load(sealed)

    def _take_next_number(self) -> Path | None:
        """Move the attempt to its final folder; None if a concurrent run took that number first."""
        number = max((int(path.name) for path in self._folder.iterdir() if path.name.isdecimal()), default=0) + 1
        record = {**self._record, "attempt": number, "finished": now()}
        (self._partial / "stamp.json").write_text(json_text(record), encoding="utf-8")
        sums = "".join(f"{hash_file(self._partial / name)}  {name}\n" for name in sorted(self._files))
        (self._partial / SUMS).write_text(sums)
        target = self._folder / f"{number:04d}"
        try:
            return self._partial.rename(target)
        except OSError:
            if target.exists():
                return None
            raise


def now() -> str:
    """The time in the form in which it is stored."""
    return datetime.now(UTC).isoformat(timespec="milliseconds")


def json_text(value: Any) -> str:
    """The form of all JSON that is stored: sorted keys, UTF-8, no NaN, one newline at the end."""
    return json.dumps(value, indent=2, sort_keys=True, ensure_ascii=False, allow_nan=False) + "\n"


def read_text(file: Path) -> str:
    """Text of a stored file; bytes that are no UTF-8 come as lone surrogates."""
    return file.read_bytes().decode("utf-8", errors="surrogateescape")


def hash_file(file: Path) -> str:
    """The SHA-256 of a file, in hexadecimal."""
    return hashlib.sha256(file.read_bytes()).hexdigest()


def _verify(folder: Path) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """The listed and the unlisted files of an attempt; ResultsError if a listed one is missing or was changed."""
    lines = (line.split("  ", 1) for line in (folder / SUMS).read_text().splitlines())
    listed = {"stamp.json": ""} | {name: digest for digest, name in lines}
    present = {path.relative_to(folder).as_posix() for path in folder.rglob("*") if not path.is_dir()} - {SUMS}
    if changed := sorted(name for name in listed if name not in present or hash_file(folder / name) != listed[name]):
        raise ResultsError(f"{folder}: changed since it was stored: {', '.join(changed)}; restore it from git")
    return tuple(sorted(listed)), tuple(sorted(present - listed.keys()))


def _load(path: Path) -> Attempt:
    try:
        files, stray_files = _verify(path)
        record = json.loads((path / "stamp.json").read_text(encoding="utf-8"))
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
            uncountable_reasons=tuple(record["uncountable_reasons"]),
            **{key: record[key] for key in ("stage", "started", "finished", "countable", "extra")},
            quick=record["smoke"],
            claim_digests=None if digests is None else frozenset(digests),
            files=files,
            stray_files=stray_files,
        )
    except (OSError, KeyError, ValueError) as error:
        raise ResultsError(f"{path} cannot be read as an attempt ({error!r}); restore it from git") from error
