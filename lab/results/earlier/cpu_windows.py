"""Find old results of the cpu stage that are not good enough by today's rules.

For example, today's lab measures a pod again if there was clearly more CPU steal time than for another pod. Old
releases of the lab accepted the first measurement.
"""

from pathlib import Path

from lab.claims.judge import MALFORMED
from lab.core.model import LabError
from lab.results.store import Attempt
from lab.stages.cpu import stage as cpu
from lab.stages.cpu.observation import group_steal, is_complete
from lab.stages.cpu.window import compute_steal_difference

_UNEVEN: dict[tuple[Path, str], bool] = {}
"""The cached results of :func:`had_uneven_steal`, by the stored measurement's path and start time.

A command asks several times about each measurement, and a stored measurement never changes.
"""


def ran_out_of_tries(attempt: Attempt) -> bool:
    """Return whether a stored run of the cpu stage used up its retries without getting a valid figure for some pod."""
    if not any(name.endswith(f"-{cpu.TRIES}.jsonl") for name in attempt.files):
        return False
    try:
        return not is_complete(cpu.STAGE.parse(attempt.raw()))
    except (LabError, *MALFORMED):
        return True


def had_uneven_steal(attempt: Attempt) -> bool:
    """Return whether CPU steal time differed too much between the pods in a stored run of the cpu stage.

    An example is a median steal time of 2 % for one pod and 10 % for another. The answer is False if some pod lacks a
    valid CPU measurement.
    """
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
