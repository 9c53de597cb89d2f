"""Decide whose an attempt is: the user's, or part of the reference that comes with the lab."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from lab.core.model import JSON

FOLDER = "_reference"
"""The folder in ``results/`` that holds the reference. No command writes there."""
IMPORTED = "copy_of_shipped"
"""The key in the ``stamp.json`` of an attempt that ``--add`` took from another installation's reference."""


def is_reference(path: Path, record: JSON) -> bool:
    """Return whether the attempt in this folder, with this ``stamp.json``, came with the lab or is a copy of one."""
    if is_in_folder(path):
        return True
    return bool(record.get(IMPORTED)) or record["run"] in _read_shipped_runs()


def is_in_folder(path: Path) -> bool:
    """Return whether the folder of an attempt, ``<cell>/<stage>/<attempt>``, lies in the reference's folder."""
    return path.parent.parent.parent.name == FOLDER


@cache
def _read_shipped_runs() -> frozenset[str]:
    lines = Path(__file__).with_name("shipped_runs.txt").read_text(encoding="utf-8").splitlines()
    return frozenset(line for line in lines if not line.startswith("#"))
