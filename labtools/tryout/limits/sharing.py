"""Give every container its limit for the next round, although they share a node and may depend on each other."""

import math
from collections.abc import Callable, Mapping, Sequence

from labtools.tryout.limits import choice
from labtools.tryout.limits.bounds import FULL_NODE, Room
from labtools.tryout.limits.choice import NO_LIMIT, Purpose, TrialOutcome
from labtools.tryout.limits.state import LimitSearch, SearchStatus
from labtools.tryout.limits.trials import Target

Searches = Mapping[Target, LimitSearch]


def take_turns(searches: Searches, list_related: Callable[[Target], Sequence[Target]]) -> None:
    """Decide who waits. A control shows something only while all related containers have limits that work."""
    active = {target: item for target, item in searches.items() if not item.is_given_up}
    for item in active.values():
        item.is_waiting = False
    for target, item in active.items():
        if item.wish.purpose is not Purpose.CONTROL or item.is_waiting:
            continue
        related = [active[other] for other in list_related(target) if other in active]
        if any(other.wish.purpose in (Purpose.RAISE, Purpose.PROBE) for other in related):
            item.is_waiting = True
            continue
        for other in related:
            other.is_waiting = other.wish.purpose is not Purpose.CONFIRM


def assign_limits(searches: Searches, room: Room) -> None:
    """Set the limits: first those that may stay, then the lowest wishes. Probes share what is left.

    A container that does not get its wish waits for those that only try a limit. If there are none, it gets the
    highest limit that is allowed, and is given up once it has failed under that.
    """
    limits = {target: item.trials[0].limit_mib for target, item in searches.items()}
    for target, item in searches.items():
        if item.status is SearchStatus.LOWER_BOUND:
            limits[target], _ = room.find_highest(limits, target, item.limit_mib)
    going = [target for target, item in searches.items() if not item.is_given_up and not item.is_waiting]
    going.sort(
        key=lambda target: (searches[target].wish.purpose is not Purpose.CONFIRM, searches[target].wish.limit_mib)
    )
    probes = [target for target in going if searches[target].wish.purpose is Purpose.PROBE]
    trying: list[Target] = []
    for target in going:
        item = searches[target]
        if target not in probes:
            limits[target] = _grant(item, target, item.wish.limit_mib, limits, room, trying)
            is_uncertain = item.trials[-1].outcome in (TrialOutcome.UNDECIDED, TrialOutcome.BLOCKED)
            if item.wish.purpose is not Purpose.CONFIRM and not (item.is_waiting or item.is_given_up or is_uncertain):
                trying.append(target)
    share_mib = room.measure_free(limits) / max(1, len(probes))
    for target in probes:
        wanted_mib = math.floor(room.used_mib[target] + share_mib)
        limits[target] = _grant(searches[target], target, wanted_mib, limits, room, trying)
    for target, item in searches.items():
        if item.is_waiting and not item.is_given_up:
            working_mib = choice.find_lowest_survived(item.trials) or limits[target]
            limits[target], _ = room.find_highest(limits, target, working_mib)
        item.limit_mib = limits[target]


def _grant(
    item: LimitSearch,
    target: Target,
    wanted_mib: float,
    limits: Mapping[Target, float],
    room: Room,
    trying: Sequence[Target],
) -> float:
    """Return the limit of a target. That is the written one if it has to wait, or is given up."""
    written_mib = limits[target]
    limit_mib, item.obstacle = room.find_highest(limits, target, wanted_mib)
    is_probe = item.wish.purpose is Purpose.PROBE
    if is_probe:
        item.obstacle = item.obstacle or FULL_NODE
    if item.obstacle is None:
        return limit_mib
    floor = choice.find_floor(item.trials)
    floor_mib = floor.limit_mib if floor else 0
    is_enough = is_probe and limit_mib >= choice.MUCH_HIGHER * floor_mib
    rivals = [other for other in trying if item.obstacle == FULL_NODE or other.pod == target.pod]
    if rivals and not is_enough:
        item.is_waiting = True
        return written_mib
    if floor_mib < limit_mib < NO_LIMIT:
        return limit_mib
    item.status = SearchStatus.AT_BOUND
    return written_mib
