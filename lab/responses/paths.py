"""Find the paths at which two JSON values differ. What only one of them has is ``absent`` in the other.

>>> old = {"containers": [{"name": "app", "resources": {}}], "priority": 0}
>>> new = {"containers": [{"name": "app", "resources": {"limits": {"cpu": "1"}}}]}
>>> for found in compare_paths(old, new):
...     print(found.path, found.general_path, found.a, found.b, sep=" | ")
containers[app].resources.limits | containers[].resources.limits | absent | {cpu: 1}
priority | priority | 0 | absent
"""

import json
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from lab.core.model import ParseError
from lab.manifest.read import KeyPath
from lab.rules.quantities import parse_quantity

ABSENT = "absent"
MISSING = sentinel("MISSING")
_NAMES = ("name", "mountPath")
"""The fields that name an item of a list. A user chooses their values."""
_KINDS = ("type", "key")
"""The fields that say which kind of item it is, such as the condition Ready."""
_QUANTITY_FIELDS = frozenset(
    {
        "allocatedResources", "capacity", "default", "defaultRequest", "divisor", "evictionHard", "evictionSoft",
        "hard", "kubeReserved", "limits", "max", "min", "overhead", "podFixed", "requests", "sizeLimit",
        "systemReserved", "used",
    }
)  # fmt: skip
"""These hold a quantity or a map of quantities. Anywhere else, as in a variable, ``1`` and ``1000m`` are two texts."""


class Member(NamedTuple):
    """The item of a list whose ``field`` has this name. Without a field, the item is the name itself."""

    field: str
    name: str


Steps = tuple[str | int | Member, ...]


class PathDifference(NamedTuple):
    """Two values as text, and as they were found. ``general_path`` is the same for every container or volume."""

    path: str
    general_path: str
    a: str
    b: str
    steps: Steps = ()
    values: tuple[Any, Any] = (MISSING, MISSING)


def compare_paths(a: Any, b: Any, steps: Steps = ()) -> Iterator[PathDifference]:
    """Yield the differences. An object or a list that only one side has is one difference."""
    if isinstance(a, dict) and isinstance(b, dict):
        for key in a | b:
            yield from compare_paths(a.get(key, MISSING), b.get(key, MISSING), (*steps, key))
    elif isinstance(a, list) and isinstance(b, list):
        yield from _compare_lists(a, b, steps)
    elif (a != b or isinstance(a, bool) != isinstance(b, bool)) and not _are_equal_quantities(a, b, steps):
        yield _build_difference(steps, a, b)


def _compare_lists(a: Sequence[Any], b: Sequence[Any], steps: Steps) -> Iterator[PathDifference]:
    """Match objects by their names and words by themselves, so that a new item shifts no other."""
    if field := _find_identifying_field(a, b):
        old = {item[field]: item for item in a}
        new = {item[field]: item for item in b}
        for name in old | new:
            yield from compare_paths(old.get(name, MISSING), new.get(name, MISSING), (*steps, Member(field, name)))
        if old.keys() == new.keys() and list(old) != list(new) and field in _NAMES:
            yield _build_difference(steps, list(old), list(new))
    elif len(a) == len(b) and all(isinstance(item, dict) for item in (*a, *b)):
        for index, items in enumerate(zip(a, b, strict=True)):
            yield from compare_paths(*items, (*steps, index))
    elif all(isinstance(item, str) for item in (*a, *b)) and set(a) != set(b):
        for word in dict.fromkeys([*a, *b]):
            if (word in a) != (word in b):
                states = ("present" if word in words else MISSING for words in (a, b))
                yield _build_difference((*steps, Member("", word)), *states)
    elif json.dumps(a, sort_keys=True) != json.dumps(b, sort_keys=True):
        yield _build_difference(steps, a, b)


def _build_difference(steps: Steps, a: Any, b: Any) -> PathDifference:
    paths = (format_steps(steps), format_steps(steps, is_general=True))
    return PathDifference(*paths, _format_side(a, b), _format_side(b, a), steps, (a, b))


def _are_equal_quantities(a: Any, b: Any, steps: Steps) -> bool:
    if _QUANTITY_FIELDS.isdisjoint(steps[-2:]) or not (isinstance(a, str) and isinstance(b, str)):
        return False
    try:
        return parse_quantity(a) == parse_quantity(b)
    except ParseError:
        return False


def _find_identifying_field(*lists: Sequence[Any]) -> str:
    """Return a field that has another text in each item of each list, or an empty string."""
    for field in (*_NAMES, *_KINDS):
        if all(_has_distinct_texts(items, field) for items in lists):
            return field
    return ""


def _has_distinct_texts(items: Sequence[Any], field: str) -> bool:
    texts = [item.get(field) if isinstance(item, dict) else None for item in items]
    return all(isinstance(text, str) for text in texts) and len(set(texts)) == len(texts)


def follow(value: Any, steps: Steps) -> tuple[KeyPath, Any]:
    """Return the keys and indexes as far as a value has these steps, and what is at their end, or MISSING.

    >>> follow({"ports": [{"name": "web", "port": 80}]}, ("ports", Member("name", "web"), "port"))
    (('ports', 0, 'port'), 80)
    """
    keys: KeyPath = ()
    for step in steps:
        key = _find_key(value, step)
        if key is None:
            return keys, MISSING
        keys = (*keys, key)
        value = value[key]
    return keys, value


def _find_key(value: Any, step: str | int | Member) -> str | int | None:
    if isinstance(value, dict):
        # The API server writes the key of a map in brackets, as it does an index.
        key = step.name if isinstance(step, Member) else step
        # Some messages have the name of the field in Go, such as LoadBalancerSourceRanges.
        spellings = (key, key[:1].lower() + key[1:]) if isinstance(key, str) else (key,)
        return next((spelling for spelling in spellings if value.get(spelling) is not None), None)
    if not isinstance(value, list) or isinstance(step, str):
        return None
    if isinstance(step, int):
        return step if step < len(value) else None
    for index, item in enumerate(value):
        if step.name == (item.get(step.field) if isinstance(item, dict) else item):
            return index
    return None


def format_steps(steps: Steps, *, is_general: bool = False) -> str:
    """Format a path. A general one has neither indexes nor the names that a user chooses."""
    text = ""
    for step in steps:
        if isinstance(step, str):
            text += f".{step}" if text else step
        elif isinstance(step, int):
            text += "[]" if is_general else f"[{step}]"
        else:
            text += "[]" if is_general and step.field in _NAMES else f"[{step.name}]"
    return text


def _format_side(value: Any, other: Any) -> str:
    """Only JSON tells the text ``"1"`` from the number."""
    text = format_json(value)
    if text == format_json(other) and value is not MISSING:
        return json.dumps(value, sort_keys=True)
    return text


def format_json(value: Any) -> str:
    """Format a value on one line, as in ``{cpu: 500m, memory: 128Mi}``."""
    if value is MISSING:
        return ABSENT
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key}: {format_json(value[key])}" for key in sorted(value, key=str)) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(format_json, value)) + "]"
    return value if isinstance(value, str) and value else json.dumps(value, default=str)
