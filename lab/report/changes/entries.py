"""Group changes into entries, each of which is true of every pod that it counts.

Two pods whose ``cpu.weight`` goes from 1 to 4 and from 1 to 20 share an entry, which gives the range. One whose weight
falls has another. If a pod also gets another class, its weight is listed under that class.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass
from statistics import median

from lab.core.formatting import group_pairs
from lab.core.model import ParseError
from lab.report.changes.effects import Change, Effect, split_quantity
from lab.report.changes.quantities import Quantity, get_numbers
from lab.report.changes.subjects import Subject
from lab.report.published import Point
from lab.responses.differences import CLASS_SUBJECT, OUTCOME, Direction
from lab.rules.quantities import parse_quantity

Member = tuple[Subject, str]

_OUTCOMES = (Effect.STOPPED, Effect.STARTED)
_RESTATED = {
    "class of the cgroup (pod)": CLASS_SUBJECT,
    "slice (pod)": CLASS_SUBJECT,
    "qos (pod)": CLASS_SUBJECT,
    "oom_score_adj (pod)": "oom_score_adj (container)",
    "pod-level block (pod)": "spec.resources",
    "phase (pod)": OUTCOME,
    "reason (pod)": OUTCOME,
}
"""The declared values that say in other words what a subject which starts like this says about the same pod."""
_BY_TOPIC_ALONE = (Effect.WARNED, Effect.DROPPED, Effect.KEPT)


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangeEntry:
    """Changes with the same effect, topic and direction.

    ``consequences`` are other changes of the same pods. ``restatements`` say the same in other words.
    """

    changes: Sequence[Change]
    consequences: Sequence[ChangeEntry] = ()
    restatements: Sequence[Change] = ()

    @property
    def first(self) -> Change:
        """Any of its changes, for what all have in common."""
        return self.changes[0]

    @property
    def effect(self) -> Effect:
        """Its heading."""
        return self.first.effect

    @property
    def members(self) -> list[Member]:
        """The pods that it counts."""
        return list(dict.fromkeys(change.member for change in self.changes))

    @property
    def is_timed(self) -> bool:
        """Whether timing can be its cause."""
        return all(change.quantity.is_timed for change in self.changes)

    @property
    def is_worse(self) -> bool:
        """Whether its pods are newly rejected, no longer run, or get a lower class."""
        return self.first.quantity.direction is Direction.WORSE

    def list_all(self) -> list[Change]:
        below = [change for entry in self.consequences for change in entry.changes]
        return [*self.changes, *self.restatements, *below]


def list_entries(quantities: Iterable[Quantity], *, has_versions: bool = False) -> list[ChangeEntry]:
    """Return the entries in the order of their headings. ``has_versions`` says that several pairs are compared."""
    changes: list[Change] = []
    for quantity in quantities:
        versions = quantity.versions if has_versions else ("",)
        for version in versions:
            changes += split_quantity(quantity, version)
    return group_changes(changes)


def group_changes(changes: Iterable[Change]) -> list[ChangeEntry]:
    leaders: list[Change] = []
    consequences: dict[Hashable, list[Change]] = {}
    restatements: dict[Hashable, list[Change]] = {}
    by_member = group_pairs(((change.member, change.quantity.reference), change) for change in changes)
    for member_changes in by_member.values():
        distinct = [change for change in member_changes if not _find_counted_class(change, member_changes)]
        for change in member_changes:
            original = _find_counted_class(change, member_changes) or _find_original(change, distinct)
            leader = _find_leader(original or change, distinct)
            if leader is change:
                leaders.append(change)
            else:
                below = restatements if original else consequences
                below.setdefault(_identify(leader), []).append(change)
    entries = []
    for key, group in _group(leaders).items():
        following = [ChangeEntry(changes=same) for same in _group(consequences.get(key, ())).values()]
        entries.append(ChangeEntry(changes=group, consequences=following, restatements=restatements.get(key, ())))
    return sorted(entries, key=_rank)


def _group(changes: Iterable[Change]) -> dict[Hashable, list[Change]]:
    return group_pairs((_identify(change), change) for change in changes)


def _find_counted_class(change: Change, member_changes: Sequence[Change]) -> Change | None:
    """For another class in the answer of one attempt, return the same change as all attempts have measured it."""
    if change.effect is not Effect.CLASS or not change.quantity.answer:
        return None
    counted = [other for other in member_changes if other.effect is Effect.CLASS and other.quantity.has_counts]
    return next((other for other in counted if not _find_original(other, counted)), None)


def _find_original(change: Change, member_changes: Sequence[Change]) -> Change | None:
    """Return the change of the same pod that this one only restates."""
    prefix = _RESTATED.get(change.quantity.subject)
    if prefix is None:
        return None
    for other in member_changes:
        if change.quantity.has_counts and other.quantity.answer:
            # The cluster's answers are those of one attempt.
            continue
        is_same_moment = other.step in ("", change.step) or other.effect is Effect.CLASS
        if other.quantity.subject.startswith(prefix) and is_same_moment and other.effect is not Effect.REPORT:
            return other
    return None


def _find_leader(change: Change, member_changes: Sequence[Change]) -> Change:
    """Return the change of the same pod under which this one is listed, or else this one."""
    leaders = [other for other in member_changes if _is_listed_under(change, other)]
    if not leaders:
        return change
    return _find_leader(min(leaders, key=lambda leader: leader.effect is Effect.CLASS), member_changes)


def _is_listed_under(change: Change, other: Change) -> bool:
    """Limits go under a new class, and the course of a pod under its rejection or its outcome at that step."""
    if other.effect is Effect.CLASS:
        return change.effect is Effect.LIMITS
    if other.step not in ("", change.step):
        return False
    is_usage = change.effect is Effect.LIMITS and not change.quantity.rule.is_setting
    is_course = is_usage or change.effect is Effect.BEHAVIOUR
    if other.effect in _OUTCOMES:
        return is_course
    return other.effect in (Effect.REJECTED, Effect.ACCEPTED) and (is_course or change.effect in _OUTCOMES)


def _identify(change: Change) -> Hashable:
    """Return what the changes of one entry have in common."""
    common = (change.effect, change.owner.noun, change.quantity.reference)
    if change.quantity.has_counts:
        counts = [frozenset(Counter(points).items()) for points in (change.a, change.b)]
        return *common, change.topic, *counts
    is_quoted = change.words and change.name != OUTCOME
    if is_quoted or change.effect in _BY_TOPIC_ALONE:
        return *common, change.topic
    if change.effect is Effect.CLASS:
        return *common, frozenset(change.a), frozenset(change.b)
    old, new = read_numbers(change)
    if change.effect in (Effect.DEFAULT, Effect.SETTING) or (old is None and new is None):
        return *common, change.topic, frozenset(change.a), frozenset(change.b)
    if old is None or new is None:
        return *common, change.topic, old is None, frozenset(change.a if old is None else change.b)
    return *common, change.topic, new > old, new < old


def read_numbers(change: Change) -> tuple[float | None, float | None]:
    """Return the median of each side, or None for one that is no number, such as ``max``."""
    is_answer = change.quantity.answer is not None
    return _read_number(change.a, is_answer), _read_number(change.b, is_answer)


def _read_number(points: Sequence[Point], is_answer: bool) -> float | None:
    try:
        numbers = [float(parse_quantity(point)) for point in points] if is_answer else get_numbers(points)
    except ParseError, OverflowError:
        return None
    return median(numbers) if numbers else None


def _rank(entry: ChangeEntry) -> tuple[object, ...]:
    """Under a heading, what is worse and what is certain come first, and then what most pods have."""
    return entry.effect, not entry.is_worse, entry.is_timed or entry.first.quantity.is_intermittent, -len(entry.members)
