"""Distinguish the attempts that ship with the lab (the reference) from the user's own attempts.

An attempt belongs to the reference if ``shipped_runs.txt`` lists its run ID. Its folder does not matter.
"""

import json
from collections.abc import Callable
from functools import cache
from pathlib import Path

from lab.core.model import JSON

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


def is_in_folder(path: Path) -> bool:
    """Return whether an attempt's folder has the form ``_reference/<Kubernetes version>/<stage>/<number>``."""
    return path.parent.parent.parent.name == FOLDER


@cache
def read_shipped_runs() -> frozenset[str]:
    """Return the IDs of all runs whose results have shipped with any release of the lab, from ``shipped_runs.txt``."""
    lines = Path(__file__).with_name("shipped_runs.txt").read_text(encoding="utf-8").splitlines()
    return frozenset(line for line in lines if not line.startswith("#"))
