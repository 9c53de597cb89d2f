"""Check whether this release would have repeated measurement periods (windows) of an old cpu attempt."""

from __future__ import annotations

from pathlib import Path

from lab.claims.judge import MALFORMED
from lab.core.model import LabError
from lab.results.store import Attempt
from lab.stages.cpu import stage as cpu
from lab.stages.cpu.observation import group_steal, is_complete
from lab.stages.cpu.window import compute_steal_difference

_UNEVEN: dict[tuple[Path, str], bool] = {}
"""The cached results of :func:`had_uneven_steal`, by the attempt's path and start time.

A command asks several times for each attempt, and a stored attempt never changes.
"""


def ran_out_of_tries(attempt: Attempt) -> bool:
    """Return whether a cpu attempt reached the retry limit, and left a pod without a valid measurement period."""
    if not any(name.endswith(f"-{cpu.TRIES}.jsonl") for name in attempt.files):
        return False
    try:
        return not is_complete(cpu.STAGE.parse(attempt.raw()))
    except (LabError, *MALFORMED):
        return True


def had_uneven_steal(attempt: Attempt) -> bool:
    """Return whether a cpu attempt is complete, but its pods were measured under different CPU steal time."""
    key = attempt.path, attempt.started
    if key not in _UNEVEN:
        _UNEVEN[key] = _find_uneven_steal(attempt)
    return _UNEVEN[key]


def _find_uneven_steal(attempt: Attempt) -> bool:
    try:
        shares = cpu.STAGE.parse(attempt.raw())
    except (LabError, *MALFORMED):
        return False
    return is_complete(shares) and compute_steal_difference(group_steal(shares)) > cpu.EVEN_STEAL
