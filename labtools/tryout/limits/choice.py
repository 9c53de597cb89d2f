"""Choose the next memory limit of one container from its trials so far.

A program that holds 180 MiB is written with a limit of 64Mi. The kernel kills it, so its peak is the guide::

    64Mi killed, 128Mi killed, 256Mi survived with a peak of 180 MiB  ->  180 and 25 %, rounded up: 232Mi

A runtime that sizes its heap from the limit exits by itself, and its peak says little. Only limits are evidence::

    128Mi failed, 3400Mi (the highest allowed) survived  ->  memory may be the cause
    256Mi survived, 181Mi failed                         ->  it is: the failure came back
    215Mi survived                                       ->  215 and 25 %, rounded up: 272Mi

The *floor* is the highest limit that was too low, here 181Mi. The bisection ends when the recommendation, less a
third, is not above the floor. Had the failure not come back, 128Mi would have been tried again, as a *control*.
"""

import enum
import math
from collections.abc import Sequence
from dataclasses import dataclass

MARGIN = 0.25
WASTE = 1.5
"""A recommendation stays below this multiple of a size that is not enough."""
PEAK_NOISE = 0.02
"""A peak may be higher by this share in the next round without costing another one."""
FAR_ABOVE = 2
"""A written limit of this multiple of a recommendation is worth another search."""
LEAST_MIB = 32
"""The container runtime itself needs about a third of this to start a container."""
MUCH_HIGHER = 8
"""A container that also fails under this multiple of its limit has another problem."""
NO_LIMIT = math.inf
_STEPS_MIB = {64: 4, 256: 8, NO_LIMIT: 16}
"""Up to each size, limits are multiples of this step."""


class TrialOutcome(enum.Enum):
    """What became of a container in one round."""

    KILLED = "OOM-killed"
    THRASHED = "thrashed"
    """It kept reading its files from disk, or stalled on memory."""
    OUTGROWING = "outgrowing"
    """It is filling shared memory that will not fit."""
    FAILED = "failed"
    """It exited with an error, restarted, did not start or is not ready. Only other trials can tell why."""
    SURVIVED = "survived"
    UNSETTLED = "not settled"
    """It survived, but may not survive a longer watch."""
    BLOCKED = "blocked"
    """Another container of its pod has failed, or kept it from starting."""
    STARVED = "undecided on a starved node"
    """It failed a probe or is not ready, which says nothing about its limit."""
    UNDECIDED = "undecided"
    """The round ended early, was too short, or another container may have made this one fail."""

    @property
    def is_shortage(self) -> bool:
        """Whether the kernel's counters show that the limit was too low."""
        return self in (TrialOutcome.KILLED, TrialOutcome.THRASHED, TrialOutcome.OUTGROWING)

    @property
    def is_failure(self) -> bool:
        """Whether the container did not work."""
        return self.is_shortage or self is TrialOutcome.FAILED

    @property
    def is_survival(self) -> bool:
        """Whether the container worked until the end of the round."""
        return self in (TrialOutcome.SURVIVED, TrialOutcome.UNSETTLED)


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """One round of one container. ``peak_mib`` is without the page cache; ``detail`` explains a bad outcome."""

    limit_mib: float
    outcome: TrialOutcome
    peak_mib: float | None = None
    cached_peak_mib: float | None = None
    """The peak with the page cache."""
    final_mib: float | None = None
    """The memory that it will use once its shared memory is full, if it is still filling that."""
    run_s: float | None = None
    duration_s: float = 0.0
    detail: str = ""
    has_completed: bool = False
    is_slow: bool = False
    """Whether it is not ready, although nothing in its pod has failed."""
    failed_with: Sequence[str] = ()
    """The containers that failed in the same round, and on which it may depend."""


class Basis(enum.Enum):
    """What the margin is added to."""

    PEAK = enum.auto()
    SHARED_MEMORY = enum.auto()
    CACHED_PEAK = enum.auto()
    LIMIT = enum.auto()


@dataclass(frozen=True, slots=True)
class Need:
    """The memory that is enough."""

    size_mib: float
    basis: Basis


class Purpose(enum.Enum):
    """Why a limit is tested."""

    RAISE = enum.auto()
    PROBE = enum.auto()
    """To see whether a failure goes away under the highest limit that is allowed."""
    CONTROL = enum.auto()
    """To see whether that failure comes back under its old limit."""
    BISECT = enum.auto()
    CONFIRM = enum.auto()
    """It is the answer if the container survives it."""


@dataclass(frozen=True, slots=True)
class Wish:
    """The limit to test next, if the node and the LimitRanges allow it."""

    limit_mib: float
    purpose: Purpose


def choose_limit(trials: Sequence[Trial], least_mib: float = 0, testable_mib: float = 0) -> Wish:
    """Return the limit to test next. ``least_mib`` is the lowest one to recommend, and ``testable_mib`` to test."""
    written_mib = trials[0].limit_mib
    survived = {trial.limit_mib for trial in list_survivors(trials)}
    is_written_enough = written_mib in survived and written_mib != NO_LIMIT
    if not list_failures(trials) and (is_written_enough or not survived):
        # A limit that works is the user's decision.
        return Wish(written_mib, Purpose.CONFIRM)
    floor = find_floor(trials)
    if floor and not list_survivors(trials):
        if floor.outcome is TrialOutcome.FAILED:
            return Wish(NO_LIMIT, Purpose.PROBE)
        return Wish(_recommend(floor.final_mib or 0, 2 * floor.limit_mib), Purpose.RAISE)
    need = find_need(trials)
    if floor:
        between_mib = _bisect(floor.limit_mib, need, least_mib)
        needs_control = not is_proven(trials) and floor.limit_mib >= testable_mib
        if needs_control and (floor.failed_with or not between_mib):
            return Wish(floor.limit_mib, Purpose.CONTROL)
        if between_mib and between_mib >= testable_mib:
            return Wish(between_mib, Purpose.BISECT)
    return Wish(_add_margin(trials[-1].limit_mib, need, least_mib), Purpose.CONFIRM)


def list_failures(trials: Sequence[Trial]) -> list[Trial]:
    """Return the trials that speak against their limit. A failure does not if a control has survived that limit."""
    failures = []
    for index, trial in enumerate(trials):
        later = trials[index + 1 :]
        is_refuted = any(other.outcome.is_survival and other.limit_mib <= trial.limit_mib for other in later)
        if trial.outcome.is_shortage or (trial.outcome is TrialOutcome.FAILED and not is_refuted):
            failures.append(trial)
    return failures


def find_floor(trials: Sequence[Trial]) -> Trial | None:
    """Return the latest failure under the highest limit."""
    return max(reversed(list_failures(trials)), key=lambda trial: trial.limit_mib, default=None)


def list_survivors(trials: Sequence[Trial]) -> list[Trial]:
    floor = find_floor(trials)
    floor_mib = floor.limit_mib if floor else 0
    return [trial for trial in trials if trial.outcome.is_survival and trial.limit_mib > floor_mib]


def find_lowest_survived(trials: Sequence[Trial]) -> float | None:
    return min((trial.limit_mib for trial in list_survivors(trials)), default=None)


def is_proven(trials: Sequence[Trial]) -> bool:
    """Return whether memory caused the floor: the kernel says so, or the failure came back under a lower limit."""
    floor = find_floor(trials)
    if floor is None or floor.outcome.is_shortage:
        return True
    failures = [trial for trial in list_failures(trials) if trial.outcome is TrialOutcome.FAILED]
    survived_mib = 0.0
    for trial in trials:
        if trial.outcome.is_survival:
            survived_mib = max(survived_mib, trial.limit_mib)
        elif trial in failures[1:] and trial.limit_mib < survived_mib and not trial.failed_with:
            return True
    return False


def has_other_problem(trials: Sequence[Trial]) -> bool:
    """Return whether a container has failed, without a sign of a shortage, under a limit and a much higher one."""
    floor = find_floor(trials)
    if floor is None or floor.outcome.is_shortage or list_survivors(trials):
        return False
    failures = [trial for trial in list_failures(trials) if trial.outcome is TrialOutcome.FAILED]
    lowest = min(failures, key=lambda trial: trial.limit_mib)
    # A program that has used the additional memory may want still more.
    has_used_more = (floor.peak_mib or 0) > 2 * max(lowest.peak_mib or 0, LEAST_MIB)
    return floor.limit_mib >= MUCH_HIGHER * lowest.limit_mib and not has_used_more


def find_need(trials: Sequence[Trial]) -> Need:
    """Return the lowest size that the survivors show to be enough. There must be one.

    What counts depends on how the container failed under lower limits:

    * It was OOM-killed, or never failed: its peak without the page cache.
    * It kept reading its files from disk: its peak with the page cache.
    * It is filling shared memory of a fixed size, as PostgreSQL does: what it will use when that is full.
    * It failed in another way, as a runtime does when its heap is full: the lowest limit that it survived.
    """
    survivors = list_survivors(trials)
    floor = find_floor(trials)
    floor_mib = floor.limit_mib if floor else 0
    need = Need(min(trial.limit_mib for trial in survivors), Basis.LIMIT)
    peak_mib = max(trial.peak_mib or 0 for trial in survivors)
    final_mib = max(trial.final_mib or 0 for trial in survivors)
    outcomes = {trial.outcome for trial in list_failures(trials)}
    if TrialOutcome.FAILED in outcomes:
        return need
    if TrialOutcome.THRASHED in outcomes:
        cached_mib = max(final_mib, *(trial.cached_peak_mib or NO_LIMIT for trial in survivors))
        return Need(cached_mib, Basis.CACHED_PEAK) if floor_mib < cached_mib < need.size_mib else need
    if final_mib > peak_mib:
        return Need(max(final_mib, floor_mib), Basis.SHARED_MEMORY)
    # A lower peak has missed what the kernel saw.
    if peak_mib and 0.9 * floor_mib <= peak_mib < need.size_mib:
        return Need(max(peak_mib, floor_mib), Basis.PEAK)
    return need


def _bisect(floor_mib: float, need: Need, least_mib: float) -> int | None:
    """Return a limit between the floor and the need, or None if a further trial would save too little."""
    if need.basis in (Basis.PEAK, Basis.SHARED_MEMORY):
        return None
    if need.size_mib == NO_LIMIT:
        return math.ceil(2 * floor_mib)
    limit_mib = _add_margin(0, need, least_mib)
    if limit_mib <= WASTE * floor_mib or limit_mib == _recommend(floor_mib, least_mib):
        return None
    if need.basis is Basis.CACHED_PEAK:
        # It probably needs all of its files, and then a failure under this limit ends the search.
        between_mib = math.ceil(limit_mib / WASTE)
    else:
        # Most needs are close to the floor, and the lowest survivor may have had the whole node.
        between_mib = round(min(math.sqrt(floor_mib * need.size_mib), 2 * floor_mib))
    return between_mib if floor_mib < between_mib < need.size_mib else None


def _add_margin(last_mib: float, need: Need, least_mib: float) -> float:
    """Return the limit to recommend. To save a round, that is the last one if it has the margin and wastes little."""
    if need.basis is Basis.LIMIT:
        return _recommend(need.size_mib, least_mib)
    limit_mib = _recommend(need.size_mib * (1 + PEAK_NOISE), least_mib)
    has_margin = last_mib >= max(need.size_mib * (1 + MARGIN), least_mib, LEAST_MIB)
    is_modest = last_mib <= limit_mib or (need.basis is not Basis.CACHED_PEAK and last_mib < WASTE * need.size_mib)
    return last_mib if has_margin and is_modest else limit_mib


def suggest_lower(limit_mib: float, need: Need) -> float | None:
    """Return a limit to test instead of one that is far above the need."""
    lower_mib = _recommend(need.size_mib, 0)
    return lower_mib if limit_mib >= FAR_ABOVE * lower_mib else None


def _recommend(need_mib: float, least_mib: float) -> float:
    return round_up(max(need_mib * (1 + MARGIN), least_mib, LEAST_MIB))


def round_up(size_mib: float) -> float:
    """Round up to a size that a person would write."""
    if size_mib == NO_LIMIT:
        return NO_LIMIT
    step_mib = next(step for most_mib, step in _STEPS_MIB.items() if size_mib <= most_mib)
    return math.ceil(size_mib / step_mib) * step_mib
