"""The values of a claim that depend on masked or cut text, or on an incomplete list.

None of them is a string, number or boolean, and Python's operators raise Missing for them. So an operation gives a
result only if it has a rule for hidden text. With ``output`` stored as ``connected to ***[db/name]***``:

* ``'connected' in output`` and ``len(output) > 0`` are true, and ``output == 'refused'`` is false.
* ``'error' in output`` is :class:`Undecided`, and ``'error' in output and False`` is false.
* ``output > 5`` raises Missing.
"""

import math
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NoReturn

from lab.core.blame import Blame
from lab.core.partial_text import Part, PartialList, UnknownPart, UnknownValue, build_text, get_parts

_VALUE_CHARACTERS = re.compile(r"[\d\s.+\-abefgiklmnoprstuwx]*", re.IGNORECASE)
"""The characters of numbers, units, booleans, ``max`` and ``Unknown``."""


class Hidden:
    """A value that is not fully known. ``reason`` says why, and what to do."""

    def __init__(self, reason: str, blame: Blame = Blame.PODS) -> None:
        self.reason = reason
        self.blame = blame

    @property
    def undecided(self) -> Undecided:
        """The result of a comparison that the unknown part of this value decides."""
        return Undecided(self.reason, self.blame)

    def refuse(self, *_: object) -> NoReturn:
        """Make the claim UNKNOWN."""
        raise UnknownValue(self.reason, self.blame)

    __bool__ = __len__ = __iter__ = __getitem__ = __index__ = __hash__ = refuse
    __eq__ = __ne__ = __lt__ = __le__ = __gt__ = __ge__ = refuse


class Undecided(Hidden):
    """The result of a valid comparison that the hidden text decides."""


Truth = bool | Undecided


class Length(Hidden):
    """The length of a hidden text, which is ``minimum`` or more."""

    def __init__(self, whole: Hidden, minimum: int) -> None:
        super().__init__(whole.reason, whole.blame)
        self.minimum = minimum

    def __repr__(self) -> str:
        return f"{self.minimum} or more"

    def decide(self, compare: Callable[[float], bool], number: float) -> Truth:
        """Return the result of a comparison with ``number``, if it is the same for every possible length."""
        lengths: list[float] = [self.minimum]
        if math.isfinite(number) and number >= self.minimum:
            lengths += [math.floor(number), math.floor(number) + 1]
        results = {compare(length) for length in lengths}
        return results.pop() if len(results) == 1 else self.undecided


class HiddenList(Hidden):
    """The list ``name``, which has the ``known`` names, and possibly others."""

    def __init__(self, name: str, known: PartialList) -> None:
        super().__init__(known.unknown.explain(name), known.unknown.blame)
        self.name = name
        self.known = known

    def __repr__(self) -> str:
        return f"at least {list(self.known)!r}"

    def measure(self) -> Length:
        return Length(self, len(self.known))

    def contains(self, item: object) -> Truth:
        """Return whether it has a name. The answer is False only for a name that is not in doubt."""
        if item in self.known:
            return True
        doubts = self.known.doubts
        if doubts is None or not isinstance(item, str):
            return self.undecided
        return item in doubts and Undecided(doubts[item].explain(self.name), doubts[item].blame)

    def equals(self, other: Sequence[object]) -> Truth:
        """Compare it with a complete list. The answer is never True."""
        has_known = all(name in other for name in self.known)
        may_have_others = all(self.contains(name) is not False for name in other)
        return has_known and may_have_others and self.undecided


class HiddenText(Hidden):
    """A text with unknown parts."""

    def __init__(self, reason: str, stored: str, parts: Sequence[Part]) -> None:
        super().__init__(reason, next(part.blame for part in parts if isinstance(part, UnknownPart)))
        self.stored = stored
        self.parts = parts
        self._visible = [part for part in parts if isinstance(part, str)]
        self._start = parts[0] if isinstance(parts[0], str) else ""
        self._end = parts[-1] if isinstance(parts[-1], str) else ""

    @classmethod
    def from_text(cls, name: str, text: str) -> HiddenText:
        """Return the value of a text that has unknown parts. The reason names all their causes."""
        parts = get_parts(text)
        unknowns = [part for part in parts if isinstance(part, UnknownPart)]
        causes = dict.fromkeys(unknown.cause for unknown in unknowns)
        combined = UnknownPart(" and ".join(causes), unknowns[0].remedy)
        return cls(combined.explain(name), str(text), parts)

    def __repr__(self) -> str:
        return repr(self.stored)

    def __getitem__(self, key: Any) -> str:  # type: ignore[override]
        """Return characters that lie before the first unknown part or after the last."""
        if isinstance(key, slice) and key.step is None:
            start = key.start or 0
            if start >= 0 and key.stop is not None and 0 <= key.stop <= len(self._start):
                return self._start[key]
            if -len(self._end) <= start < 0 and (key.stop is None or key.stop < 0):
                return self._end[key]
        if isinstance(key, int) and -len(self._end) <= key < len(self._start):
            return self._end[key] if key < 0 else self._start[key]
        return self.refuse()

    @property
    def may_be_value(self) -> bool:
        """Whether the whole text could be empty, a number or a boolean. These do not compare as text."""
        return all(map(_VALUE_CHARACTERS.fullmatch, self._visible))

    def measure(self) -> Length:
        lengths = [len(part) if isinstance(part, str) else part.min_length for part in self.parts]
        return Length(self, sum(lengths))

    def contains(self, item: str | HiddenText) -> Truth:
        """Return whether it has a substring. An unknown part can hold anything, so the answer is never False."""
        if isinstance(item, str) and any(item in part for part in ("", *self._visible)):
            return True
        return self.undecided

    def occurs_in(self, text: str) -> Truth:
        anything = UnknownPart("")
        return _may_match([anything, *self.parts, anything], text) and self.undecided

    def equals(self, other: str | HiddenText) -> Truth:
        """Compare character by character. Two masks of the same key can hide different texts."""
        if isinstance(other, str):
            return _may_match(self.parts, other) and self.undecided
        starts_agree = self._start.startswith(other._start) or other._start.startswith(self._start)
        ends_agree = self._end.endswith(other._end) or other._end.endswith(self._end)
        return starts_agree and ends_agree and self.undecided


def _may_match(parts: Sequence[Part], text: str) -> bool:
    """Return whether the unknown parts can be filled so that the parts make up the text."""
    position = 0
    for index, part in enumerate(parts):
        if isinstance(part, UnknownPart):
            position += part.min_length
            continue
        is_last = index == len(parts) - 1
        found = text.rfind(part, position) if is_last else text.find(part, position)
        if found < 0 or (index == 0 and found > 0):
            return False
        position = found + len(part)
    return position <= len(text) if isinstance(parts[-1], UnknownPart) else position == len(text)


def join(left: str | HiddenText, right: str | HiddenText) -> HiddenText:
    """Concatenate two texts, of which at least one is hidden."""
    reasons = []
    stored = ""
    parts: list[Part] = []
    for side in (left, right):
        if isinstance(side, str):
            stored += side
            parts.append(side)
        else:
            reasons.append(side.reason)
            stored += side.stored
            parts += side.parts
    return HiddenText(reasons[0], stored, get_parts(build_text(stored, parts)))


def require_known(value: Any) -> None:
    """Raise Missing if a value, or an item of it, is hidden."""
    if isinstance(value, Hidden):
        value.refuse()
    if isinstance(value, list | tuple):
        for item in value:
            require_known(item)


def negate(truth: Truth) -> Truth:
    return truth if isinstance(truth, Undecided) else not truth


def is_any_true(truths: Iterable[Truth]) -> Truth:
    """Return True if one is true, whatever the undecided ones are."""
    items = list(truths)
    if any(item is True for item in items):
        return True
    return next((item for item in items if isinstance(item, Undecided)), False)


def are_all_true(truths: Iterable[Truth]) -> Truth:
    """Return False if one is false, whatever the undecided ones are."""
    return negate(is_any_true(map(negate, truths)))
