"""Distinguish the attempts that ship with the lab (the reference) from the user's own attempts.

An attempt belongs to the reference if ``shipped_runs.txt`` lists its run ID. Its folder does not matter.
"""

import json
from collections.abc import Callable
from functools import cache
from pathlib import Path

from lab.core.model import JSON, UsageError, sha256_text

FOLDER = "_reference"
"""The subfolder of ``results/`` with the results that ship with the lab. No command writes there."""
IMPORTED = "copy_of_shipped"
"""The key in ``stamp.json`` that marks a copy of a shipped attempt, so that it does not count as the user's own.

The lab normally recognises a shipped attempt by finding its run ID in ``shipped_runs.txt``. That fails for a copy
that got a new run ID when it was imported from another results folder.
"""


def is_reference(record: JSON) -> bool:
    """Return whether an attempt ships with the lab or is a copy of one. ``record`` is its parsed ``stamp.json``."""
    return record["run"] in read_shipped_runs() or bool(record.get(IMPORTED))


def is_damaged_reference(path: Path, read_stamp: Callable[[], bytes]) -> bool:
    """For an attempt that is known to be damaged, return whether it ships with the lab.

    Its ``stamp.json`` decides. If that file is unreadable, a folder below ``_reference/`` counts as shipped.
    """
    try:
        return is_reference(json.loads(read_stamp()))
    except OSError, KeyError, TypeError, ValueError:
        return is_in_folder(path)


def is_folder(results: Path) -> bool:
    """Return whether a results folder, such as that of ``--results``, is itself the ``_reference`` of an experiment."""
    return results.resolve().name == FOLDER


def refuse_folder(results: Path) -> None:
    """Raise UsageError if a command that stores or checks files has got the reference as its results folder."""
    if is_folder(results):
        raise UsageError(f"--results {results}: the lab writes nothing to its reference; name another folder")


def is_in_folder(path: Path) -> bool:
    """Return whether an attempt's folder has the form ``_reference/<Kubernetes version>/<stage>/<number>``."""
    return path.parent.parent.parent.name == FOLDER


@cache
def read_shipped_runs() -> frozenset[str]:
    """Return the IDs of all runs whose results have shipped with any release of the lab, from ``shipped_runs.txt``."""
    return _read_list("shipped_runs.txt")


def is_shipped_notes(text: str) -> bool:
    """Return whether this is the ``notes.md`` of any release, which describes the reference."""
    return hash_notes(text) in _read_list("shipped_notes.txt")


def hash_notes(text: str) -> str:
    """Hash the words of a ``notes.md``. Other line ends are no edit."""
    return sha256_text(" ".join(text.split()))[:16]


def _read_list(name: str) -> frozenset[str]:
    lines = Path(__file__).with_name(name).read_text(encoding="utf-8").splitlines()
    return frozenset(line for line in lines if not line.startswith("#"))
