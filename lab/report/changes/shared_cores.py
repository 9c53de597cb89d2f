"""Decide whether shared cores can explain a difference in time, and say how to measure it without them.

For example, an eviction took 43 s on one version and 22 s on another. The load samples of the slower attempt show that
other work, such as a second node, cost it up to 27 s in a period of that length. Alone, it may have taken 16 s, so the
difference is no change between the versions. One from 43 s to 5 s is.

Confinement to one core also changes times. It can make a node twice as fast, or as much slower as the node has CPUs.
The effect of timer slack is within these bounds.
"""

import bisect
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from statistics import median

from lab.core.formatting import count, group_pairs
from lab.core.model import ParseError
from lab.parsers.starvation import LOAD_FILE, MOST_CONFINED_CPUS, Waits
from lab.report.changes.quantities import Quantity, classify_change
from lab.report.changes.wording import join_names
from lab.report.reruns import plan_reruns
from lab.results.reading import Reading
from lab.stages.common.values.declarations import Rule

TIMERS = ("shutdown_s",)
"""A grace period runs out at the same time on shared cores. The noise of its rule covers the work that follows, and a
starved node leaves it unknown."""
MAX_NAMES = 3


@dataclass(frozen=True, slots=True)
class Loss:
    """The seconds that a node lost to other work between two load samples."""

    start_s: float
    end_s: float
    lost_s: float


def can_explain(
    times: tuple[Sequence[float], Sequence[float]], attempts: tuple[Sequence[Reading], Sequence[Reading]], rule: Rule
) -> bool:
    """Return whether the slower side, without the time that it lost to other work, may be as fast as the other.

    ``attempts`` has the attempt of each time, and is empty for published values. Each attempt must be explained: if
    one was as slow on cores of its own, the difference is real.
    """
    slower = int(median(times[1]) > median(times[0]))
    if not attempts[slower]:
        return False
    faster = times[1 - slower]
    alone = [_estimate_alone(*pair) for pair in zip(times[slower], attempts[slower], strict=True)]
    states = {state for side in attempts for attempt in side for state in _list_confinement_states(attempt)}
    if len(states) > 1:
        alone = [time_s / MOST_CONFINED_CPUS for time_s in alone]
    if alone == list(times[slower]):
        return False
    by_attempt = group_pairs((attempt.path, time_s) for attempt, time_s in zip(attempts[slower], alone, strict=True))
    return all(
        median(of_attempt) <= median(faster) or classify_change(of_attempt, faster, rule) != "changed"
        for of_attempt in by_attempt.values()
    )


def _estimate_alone(time_s: float, attempt: Reading) -> float:
    """Return the least that a time may have been on cores of its own. Without samples, the schedule decides."""
    if losses := _read_losses(attempt):
        return time_s - _find_largest_loss_s(losses, time_s)
    is_local = attempt.environment.must_agree.get("provider", "local") == "local"
    nodes = attempt.extra.get("side_by_side", 1) if is_local else 1
    return time_s / nodes


def _read_waits(attempt: Reading) -> Waits:
    return _parse_waits(attempt.raw().get(LOAD_FILE, ""))


@lru_cache(maxsize=32)
def _parse_waits(samples: str) -> Waits:
    """A diff asks about the same attempts for each of their times."""
    # The verdicts have reported damaged samples.
    with suppress(ParseError):
        return Waits.from_raw({LOAD_FILE: samples})
    return Waits()


def _list_confinement_states(attempt: Reading) -> set[tuple[bool, bool]]:
    """Return whether the node was confined, and had timer slack. One that left its core has two states."""
    confined = {span.is_confined for span in _read_waits(attempt).machine} or {False}
    has_timer_slack = attempt.extra.get("timer_slack", False)
    return {(is_confined, has_timer_slack) for is_confined in confined}


def _read_losses(attempt: Reading) -> list[Loss]:
    """A node also waits for its own processes, so it has lost no more than other work has used."""
    waits = _read_waits(attempt)
    losses = []
    for span in (*waits.machine, *waits.hypervisor):
        seconds = span.end_s - span.start_s
        if seconds <= 0:
            continue
        taken_s = span.other_s + span.stolen_s if waits.machine else span.waited_s
        # Several processes can wait at once.
        share = span.waited_s / max(span.waited_s + span.ran_s, seconds)
        losses.append(Loss(span.start_s, span.end_s, max(0.0, min(share * seconds, taken_s))))
    return losses


def _find_largest_loss_s(losses: Sequence[Loss], seconds: float) -> float:
    """Return the loss in the worst period of this length, because a value does not say when it began."""
    ordered = sorted(losses, key=lambda loss: loss.start_s)
    starts = [loss.start_s for loss in ordered]
    totals = []
    for first, start_s in enumerate(starts):
        end_s = start_s + seconds
        after_last = bisect.bisect_left(starts, end_s)
        totals.append(_add_up(ordered[first:after_last], start_s, end_s))
    return max(totals)


def _add_up(losses: Sequence[Loss], start_s: float, end_s: float) -> float:
    lost_s = 0.0
    for loss in losses:
        overlap_s = min(loss.end_s, end_s) - max(loss.start_s, start_s)
        if overlap_s > 0:
            lost_s += loss.lost_s * overlap_s / (loss.end_s - loss.start_s)
    return lost_s


def describe(quantities: Sequence[Quantity], *, has_commands: bool) -> str:
    """Return a sentence about these times, and one that introduces the commands if there are any."""
    differences = count(len(quantities), "difference")
    names = join_names([quantity.subject for quantity in quantities], MAX_NAMES)
    text = (
        f"Not counted as a change: {differences} in time ({names}) that shared cores, or a node's confinement to "
        "one core or its timer slack, can explain."
    )
    return f"{text} To measure each version alone, run this on an idle machine:" if has_commands else text


def format_commands(attempts: Iterable[Reading], location: Sequence[str]) -> list[str]:
    """Return the commands that measure attempts again, one node at a time. ``location`` selects the experiment."""
    return [rerun.format_command(location, parallel=1) for rerun in plan_reruns(attempts)]
