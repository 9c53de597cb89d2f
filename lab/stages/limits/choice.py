"""Choose the next memory limit of one container from its trials so far."""

from __future__ import annotations

import enum
import math
from collections.abc import Sequence
from dataclasses import dataclass

MARGIN = 0.25
STEP_MIB = 16
LEAST_MIB = 32
"""The container runtime itself needs about a third of this to start a container."""
CLOSE_ENOUGH = 1.15
"""A limit that was just survived is not lowered by less than this factor."""
BRACKET = 1.3
"""The bisection ends when the lowest limit that was survived is within this factor of one that was not."""
NO_LIMIT = math.inf


class Outcome(enum.Enum):
    """What became of a container in one round."""

    KILLED = "OOM-killed"
    OUT_OF_HEAP = "out of heap"
    STARVED = "failed"
    """It failed in another way, under a limit below ``LEAST_MIB`` or below one that it has survived."""
    SURVIVED = "survived"
    UNSETTLED = "not settled"
    """It survived, but may not survive a longer watch."""
    BROKEN = "failed for another reason"
    UNDECIDED = "undecided"
    """Another container ran out of memory, which ended the round or may have made this one fail."""

    @property
    def is_out_of_memory(self) -> bool:
        """Whether the limit was too low."""
        return self in (Outcome.KILLED, Outcome.OUT_OF_HEAP, Outcome.STARVED)


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """One round of one container. ``peak_mib`` is without the page cache; ``detail`` explains a bad outcome."""

    limit_mib: float
    outcome: Outcome
    peak_mib: float | None = None
    run_s: float | None = None
    detail: str = ""
    has_started: bool = True
    has_completed: bool = False
    is_slow: bool = False
    """Whether it is not ready, although nothing in its pod has failed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Need:
    """The memory to which the margin is added, and the trial that showed it: as its peak, or else as its limit."""

    size_mib: float
    trial: Trial
    is_peak: bool


def choose_limit(trials: Sequence[Trial], least_mib: float, most_mib: float) -> float:
    """Return the limit to test next. If it is that of the last trial, the search has ended."""
    last = trials[-1]
    floor_mib = find_floor(trials)
    if not floor_mib and trials[0].limit_mib != NO_LIMIT:
        # A limit that works is the user's decision.
        return last.limit_mib
    need = find_need(trials)
    if need is None:
        wanted_mib = _narrow_down(trials, floor_mib)
    else:
        wanted_mib = need.size_mib * (1 + MARGIN)
    limit_mib = max(_round_up(wanted_mib), math.ceil(least_mib))
    has_survived = last.outcome is Outcome.SURVIVED
    if need and has_survived and limit_mib <= last.limit_mib <= limit_mib * CLOSE_ENOUGH:
        return last.limit_mib
    if limit_mib <= most_mib:
        return limit_mib
    if last.limit_mib != NO_LIMIT and last.limit_mib >= math.floor(most_mib):
        return last.limit_mib
    return max(math.floor(most_mib), LEAST_MIB)


def find_floor(trials: Sequence[Trial]) -> float:
    """Return the highest limit that was too low, or 0."""
    return max((trial.limit_mib for trial in trials if trial.outcome.is_out_of_memory), default=0)


def find_need(trials: Sequence[Trial]) -> Need | None:
    """Return the memory that is enough, or None while the trials do not show it.

    The first peak counts, because a later one may only be higher as the program sizes its heap from the limit.
    For the same reason, such a program can fail under a limit far above its peak, and only limits are evidence.
    """
    floor_mib = find_floor(trials)
    survivors = _list_survivors(trials, floor_mib)
    if not survivors:
        return None
    first = survivors[0]
    has_own_heap = any(trial.outcome is Outcome.OUT_OF_HEAP for trial in trials)
    if first.peak_mib is not None and first.peak_mib >= 0.9 * floor_mib and not has_own_heap:
        return Need(size_mib=max(first.peak_mib, floor_mib), trial=first, is_peak=True)
    tightest = min(survivors, key=lambda trial: trial.limit_mib)
    if tightest.limit_mib > max(floor_mib * BRACKET, floor_mib + 2 * STEP_MIB):
        return None
    return Need(size_mib=tightest.limit_mib, trial=tightest, is_peak=False)


def _narrow_down(trials: Sequence[Trial], floor_mib: float) -> float:
    """Double the limit until it is enough, then bisect."""
    survivors = _list_survivors(trials, floor_mib)
    enough_mib = min((trial.limit_mib for trial in survivors), default=NO_LIMIT)
    if enough_mib == NO_LIMIT:
        return 2 * floor_mib
    return (floor_mib + enough_mib) / 2


def _list_survivors(trials: Sequence[Trial], floor_mib: float) -> list[Trial]:
    return [trial for trial in trials if trial.outcome is Outcome.SURVIVED and trial.limit_mib > floor_mib]


def _round_up(size_mib: float) -> int:
    return max(LEAST_MIB, math.ceil(size_mib / STEP_MIB) * STEP_MIB)
