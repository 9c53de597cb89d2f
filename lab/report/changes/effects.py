"""Decide what a changed quantity does to its pod, and what it has in common with the same change in other pods."""

import enum
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from lab.manifest.read import KeyPath
from lab.report.changes.quantities import Quantity
from lab.report.changes.subjects import Subject
from lab.report.published import Point
from lab.responses.differences import OUTCOME, WARNINGS, Difference, Direction, Impact
from lab.responses.documents import Source
from lab.responses.paths import MISSING, Member, PathDifference, Steps, compare_paths, follow, format_steps


class Effect(enum.IntEnum):
    """The headings of the list, in their order."""

    REJECTED = enum.auto()
    STOPPED = enum.auto()
    CLASS = enum.auto()
    LIMITS = enum.auto()
    BEHAVIOUR = enum.auto()
    """A running pod takes another course, and nothing says which is the better one."""
    WARNED = enum.auto()
    DROPPED = enum.auto()
    KEPT = enum.auto()
    STORED = enum.auto()
    """A field that was sent is stored with another value, or the lab does not know what was sent."""
    ACCEPTED = enum.auto()
    STARTED = enum.auto()
    DEFAULT = enum.auto()
    SETTING = enum.auto()
    REPORT = enum.auto()
    """A status, an event or a message."""


_FIELD_ERROR = re.compile(r"(?P<field>[a-z][\w.]*(\[[^]]*\][\w.]*)*): (?P<type>[A-Z][\w ]*(?=:|$))?")
"""How the API server prints a ``field.Error``, and a warning about a field, which has no type."""
_MENTION = re.compile(r'(?<=unknown field ")[^"]+|^spec\.\S+')
"""The field in any other message."""
_STEP = re.compile(r"\[(?P<index>\d+)\]|\[(?P<key>[^]]*)\]|(?P<field>\w+)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """A changed quantity, or one of the reasons or fields in it.

    ``topic`` is the same for every pod, container and step, and ``name`` is not. ``steps`` lead to its field.
    """

    effect: Effect
    topic: str
    name: str
    a: tuple[Point, ...]
    b: tuple[Point, ...]
    quantity: Quantity
    version: str
    """Empty unless several pairs of versions are compared."""
    steps: Steps = ()
    words: str = ""

    @property
    def owner(self) -> Subject:
        """Its pod."""
        return self.quantity.owner

    @property
    def member(self) -> tuple[Subject, str]:
        """What an entry counts: a pod on a pair of versions."""
        return self.owner, self.version

    @property
    def step(self) -> str:
        return self.quantity.description.step

    def find_sent(self) -> tuple[KeyPath, Any]:
        """Return as much of the path to its field as the manifest has, and the value that was sent, or MISSING."""
        return follow(self.owner.manifest, self.steps)


def split_quantity(quantity: Quantity, version: str) -> Iterator[Change]:
    _, _, name = quantity.key
    answer = quantity.answer
    change = Change(
        effect=_classify(quantity),
        topic=answer.found.general_path if answer else quantity.subject,
        name=answer.path if answer else name.removeprefix(f"{quantity.description.step}: "),
        a=quantity.a,
        b=quantity.b,
        quantity=quantity,
        version=version,
        steps=answer.found.steps if answer else (),
    )
    if answer and answer.path == OUTCOME:
        yield replace(change, words=" ".join(quantity.words))
    elif quantity.words:
        yield from (_quote(change, words) for words in quantity.words)
    elif answer and answer.impact is Impact.FIELD:
        yield from _split_field(change, answer)
    else:
        yield change


def _classify(quantity: Quantity) -> Effect:
    answer = quantity.answer
    if quantity.is_class:
        return Effect.CLASS
    if quantity.direction is not Direction.NEITHER:
        is_worse = quantity.direction is Direction.WORSE
        if quantity.impact is Impact.REJECTION:
            return Effect.REJECTED if is_worse else Effect.ACCEPTED
        return Effect.STOPPED if is_worse else Effect.STARTED
    if answer and answer.path == WARNINGS and answer.words:
        return Effect.WARNED
    if answer and answer.request.source is Source.KUBELET:
        return Effect.SETTING
    effects = {Impact.RESOURCES: Effect.LIMITS, Impact.FIELD: Effect.STORED, Impact.REPORT: Effect.REPORT}
    return effects.get(quantity.impact, Effect.BEHAVIOUR)


def _quote(change: Change, words: str) -> Change:
    """Messages about the same field share a topic. Any other message is a topic of its own."""
    match = _FIELD_ERROR.match(words)
    if match is None:
        mention = _MENTION.search(words)
        return replace(change, topic=words, words=words, steps=parse_path(mention[0]) if mention else ())
    steps = parse_path(match["field"])
    topic = f"{format_steps(steps, is_general=True)}: {match['type'] or ''}"
    return replace(change, topic=topic, words=words, steps=steps)


def parse_path(path: str) -> Steps:
    """Return the steps of a field as the API server names it, such as ``spec.ports[0].port``."""
    return tuple(map(_parse_step, _STEP.finditer(path)))


def _parse_step(match: re.Match[str]) -> str | int | Member:
    if match["index"]:
        return int(match["index"])
    return match["field"] or Member("", match["key"])


def _split_field(change: Change, answer: Difference) -> Iterator[Change]:
    """Tell a field that was sent from one that the API server has added."""
    old, new = answer.found.values
    _, sent = change.find_sent()
    if sent is not MISSING and old is MISSING:
        yield _name_sent_field(replace(change, effect=Effect.KEPT), sent)
    elif sent is not MISSING and new is MISSING:
        yield _name_sent_field(replace(change, effect=Effect.DROPPED), sent)
    elif _is_limit(change.steps):
        for found in _list_leaves(answer.found):
            leaf = replace(change, topic=found.general_path, name=found.path, steps=found.steps)
            yield replace(leaf, effect=Effect.LIMITS, a=(found.a,), b=(found.b,))
    elif sent is MISSING and change.owner.manifest is not None:
        yield replace(change, effect=Effect.DEFAULT, topic=_shorten(change.steps))
    else:
        yield change


def _is_limit(steps: Steps) -> bool:
    return "resources" in steps and ("limits" in steps or "requests" in steps)


def _list_leaves(found: PathDifference) -> list[PathDifference]:
    """A map of quantities that only one side has is a change for each resource."""
    values: list[Any] = [{} if value is MISSING else value for value in found.values]
    old, new = values
    is_map = isinstance(old, dict) and isinstance(new, dict)
    return (is_map and list(compare_paths(old, new, found.steps))) or [found]


def _name_sent_field(change: Change, sent: Any) -> Change:
    """A ``lifecycle`` that has only a ``stopSignal`` is gone because that field is dropped, so name the field."""
    steps = change.steps
    if isinstance(sent, list) and len(sent) == 1 and isinstance(sent[0], dict):
        steps = (*steps, 0)
        sent = sent[0]
    if isinstance(sent, dict):
        is_item = not isinstance(steps[-1], str)
        fields = [key for key in sent if not (is_item and key == "name")]
        steps = (*steps, *fields) if len(fields) == 1 else change.steps
    return replace(change, topic=_shorten(steps), steps=steps)


def _shorten(steps: Steps) -> str:
    """Return the last two fields of a path, such as ``httpGet.protocol``, which every kind of probe has."""
    starts = [index for index, step in enumerate(steps) if isinstance(step, str)]
    general = tuple(0 if isinstance(step, Member) and step.field else step for step in steps)
    return format_steps(general[starts[-2:][0] :], is_general=True)
