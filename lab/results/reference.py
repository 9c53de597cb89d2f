"""Decide whose an attempt is. Its run decides, wherever it lies: ``shipped_runs.txt`` lists those of the reference."""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path

from lab.core.model import JSON

FOLDER = "_reference"
"""The folder in ``results/`` in which the reference ships. No command writes there."""
IMPORTED = "copy_of_shipped"
"""The key with which 0.9.0 marked what ``--add`` took from that folder. Copies keep it if their run is not listed."""


def is_reference(record: JSON) -> bool:
    """Return whether the attempt with this ``stamp.json`` came with the lab or is a copy of one."""
    return record["run"] in read_shipped_runs() or bool(record.get(IMPORTED))


def is_damaged_reference(path: Path) -> bool:
    """Return whether a damaged attempt is of the reference. Without a readable stamp, only its place can tell."""
    try:
        return is_reference(json.loads((path / "stamp.json").read_bytes()))
    except (OSError, KeyError, TypeError, ValueError):
        return is_in_folder(path)


def is_in_folder(path: Path) -> bool:
    """Return whether the folder of an attempt, ``<cell>/<stage>/<attempt>``, lies in the reference's folder."""
    return path.parent.parent.parent.name == FOLDER


@cache
def read_shipped_runs() -> frozenset[str]:
    """Return the IDs of the runs that any release has shipped."""
    lines = Path(__file__).with_name("shipped_runs.txt").read_text(encoding="utf-8").splitlines()
    return frozenset(line for line in lines if not line.startswith("#"))
