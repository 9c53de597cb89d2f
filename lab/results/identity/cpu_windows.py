"""What the windows of a stored attempt of the cpu stage say about the revisions that it missed."""

from __future__ import annotations

from lab.claims.judge import MALFORMED
from lab.core.model import LabError
from lab.results.store import Attempt
from lab.stages.cpu import stage as cpu
from lab.stages.cpu.observation import group_steal, is_complete
from lab.stages.cpu.window import compute_steal_difference


def ran_out_of_tries(attempt: Attempt) -> bool:
    """Report whether a pod used its last try, and some pod has no valid window."""
    if not any(name.endswith(f"-{cpu.TRIES}.jsonl") for name in attempt.files):
        return False
    try:
        return not is_complete(cpu.STAGE.parse(attempt.raw()))
    except (LabError, *MALFORMED):
        return True


def had_uneven_steal(attempt: Attempt) -> bool:
    """Report whether all windows are valid, but the steal time differed between the pods."""
    try:
        shares = cpu.STAGE.parse(attempt.raw())
    except (LabError, *MALFORMED):
        return False
    return is_complete(shares) and compute_steal_difference(group_steal(shares)) > cpu.EVEN_STEAL
