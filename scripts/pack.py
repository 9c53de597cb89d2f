"""Pack the attempts of side experiments, or of fixtures in tests/released/, into one archive each.

Usage: .venv/bin/python scripts/pack.py experiments/NAME...

What you have measured in an experiment becomes its reference. It replaces the packed attempts of the same cell and
stage, and its runs are added to lab/results/shipped_runs.txt. A fixture stands for a user's results, so its archive is
in results/ itself, and its runs are not listed.
"""

import json
import os
import sys
from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import Path

from lab.core.files import write_atomically
from lab.core.model import LabError, UsageError
from lab.results import archive, reference
from lab.results.store import GITIGNORE, SUMS, Attempt, Store

SHIPPED_RUNS = Path(__file__).parents[1] / "lab/results/shipped_runs.txt"
RECORDS = "_runs"


def pack_experiment(folder: Path) -> Path:
    """Move the loose attempts of an experiment into its archive, and return that."""
    results = folder / "results"
    is_fixture = folder.resolve().parent.name == "released"
    if not results.is_dir() or not (is_fixture or folder.resolve().parent.name == "experiments"):
        raise UsageError(f"{folder}: name a folder of experiments/ or tests/released/ that has results")
    target = results if is_fixture else results / reference.FOLDER
    # This raises an error for a damaged attempt, before anything is changed.
    loose = [attempt for attempt in Store(results).attempts(on_damaged_reference=_raise) if attempt.packed is None]
    new = [attempt for attempt in loose if not attempt.path.is_relative_to(target)]
    if uncounted := [attempt.place for attempt in new if not attempt.is_counted]:
        raise UsageError(f"{folder}: remove these attempts first, because they do not count: {', '.join(uncounted)}")
    kept = [attempt for attempt in loose if attempt not in new]
    files = {**archive.read_files(target / archive.NAME), **_read_loose(target, kept)}
    if not is_fixture:
        files = _replace_attempts(files, _read_loose(results, new))
        _add_shipped_runs(_list_runs(files))
    write_atomically(target / archive.NAME, archive.pack(files))
    for root in (results, target):
        _remove_packed(root, files)
    return target / archive.NAME


def _raise(error: LabError) -> None:
    raise error


def _read_loose(results: Path, attempts: Sequence[Attempt]) -> dict[str, bytes]:
    """Return the files of these attempts, and the records of their runs."""
    paths = []
    for attempt in attempts:
        paths += [attempt.path / name for name in (SUMS, *attempt.files)]
        paths += (results / RECORDS / attempt.run_id).glob("[!.]*.json")
    return {path.relative_to(results).as_posix(): path.read_bytes() for path in paths}


def _remove_packed(results: Path, files: archive.Files) -> None:
    """Delete the files that the archive has, the .gitignore of their attempts, and the folders left empty."""
    ignore_files = [f"{place}/{GITIGNORE}" for place in archive.group_by_attempt(files)]
    for path in filter(Path.is_file, [results / name for name in (*files, *ignore_files)]):
        path.unlink()
        with suppress(OSError):
            os.removedirs(path.parent)


def _replace_attempts(packed: archive.Files, new: archive.Files) -> dict[str, bytes]:
    """Return the new files, and those of the other cells and stages. The records of replaced runs go too."""
    stages = {folder.rpartition("/")[0] for folder in archive.group_by_attempt(new)}
    files = {path: content for path, content in packed.items() if "/".join(path.split("/")[:2]) not in stages}
    files |= new
    replaced = tuple(f"{RECORDS}/{run}/" for run in _list_runs(packed) - _list_runs(files))
    return {path: content for path, content in files.items() if not path.startswith(replaced)}


def _list_runs(files: archive.Files) -> set[str]:
    return {json.loads(attempt["stamp.json"])["run"] for attempt in archive.group_by_attempt(files).values()}


def _add_shipped_runs(runs: Collection[str]) -> None:
    lines = SHIPPED_RUNS.read_text().splitlines()
    lines += sorted(run for run in runs if run not in lines)
    write_atomically(SHIPPED_RUNS, "".join(f"{line}\n" for line in lines))


def main(folders: Sequence[str]) -> int:
    """Pack each folder, and return the exit code."""
    if not folders or folders[0].startswith("-"):
        print(__doc__, file=sys.stderr)
        return UsageError.exit_code
    try:
        for folder in folders:
            print(pack_experiment(Path(folder)))
    except LabError as error:
        print(f"error: {error}", file=sys.stderr)
        return error.exit_code
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
