"""Find and copy the stored files of the repository."""

import shutil
import tarfile
from pathlib import Path

from lab.results import archive
from lab.results.store import Store


def find_files(folder, pattern):
    """Return the files over which a test iterates. Without any, such a test could not fail."""
    paths = sorted(folder.glob(pattern))
    assert paths, f"{folder} has no {pattern}"
    return paths


def copy_unpacked(source, target):
    """Copy an experiment, with a folder for each attempt, as a user has it."""
    shutil.copytree(source, target, dirs_exist_ok=True)
    for path in find_files(Path(target), f"results/**/{archive.NAME}"):
        with tarfile.open(path) as tar:
            tar.extraction_filter = getattr(tarfile, "data_filter", None)
            tar.extractall(path.parent)
        path.unlink()
    return Path(target)


def read_stored_raw(experiment, version, stage):
    """Return the raw output of the newest attempt that an experiment has for a stage and version."""
    attempts = Store(experiment / "results").attempts(stage=stage)
    *_, newest = (attempt for attempt in attempts if attempt.cell.name == f"upstream-{version}")
    return dict(newest.raw())
