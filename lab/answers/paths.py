"""Find the paths at which two JSON values differ. What only one of them has is ``absent`` in the other.

>>> old = {"containers": [{"name": "app", "resources": {}}], "priority": 0}
>>> new = {"containers": [{"name": "app", "resources": {"limits": {"cpu": "1"}}}]}
>>> for found in compare_paths(old, new):
...     print(found.path, found.general_path, found.a, found.b, sep=" | ")
containers[app].resources.limits | containers[].resources.limits | absent | {cpu: 1}
priority | priority | 0 | absent
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

ABSENT = "absent"
_MISSING = object()
_NAMES = ("name", "mountPath")
"""The fields that name an item of a list. A user chooses their values."""
_KINDS = ("type", "key")
"""The fields that say which kind of item it is, such as the condition Ready."""


class PathDifference(NamedTuple):
    """Two values as text. ``general_path`` is the same for every container or volume."""

    path: str
    general_path: str
    a: str
    b: str


def compare_paths(a: Any, b: Any, path: str = "", general_path: str = "") -> Iterator[PathDifference]:
    """Yield the differences. An object or a list that only one side has is one difference."""
    if isinstance(a, dict) and isinstance(b, dict):
        for key in a | b:
            paths = (f"{parent}.{key}" if parent else key for parent in (path, general_path))
            yield from compare_paths(a.get(key, _MISSING), b.get(key, _MISSING), *paths)
    elif isinstance(a, list) and isinstance(b, list):
        yield from _compare_lists(a, b, path, general_path)
    elif a != b or isinstance(a, bool) != isinstance(b, bool):
        yield PathDifference(path, general_path, _format_side(a, b), _format_side(b, a))


def _compare_lists(a: Sequence[Any], b: Sequence[Any], path: str, general_path: str) -> Iterator[PathDifference]:
    """Match objects by their names and words by themselves, so that a new item shifts no other."""
    if field := _find_identifying_field(a, b):
        old = {item[field]: item for item in a}
        new = {item[field]: item for item in b}
        for name in old | new:
            general = f"{general_path}[{name if field in _KINDS else ''}]"
            yield from compare_paths(old.get(name, _MISSING), new.get(name, _MISSING), f"{path}[{name}]", general)
        if old.keys() == new.keys() and list(old) != list(new) and field in _NAMES:
            yield PathDifference(path, general_path, format_json(list(old)), format_json(list(new)))
    elif len(a) == len(b) and all(isinstance(item, dict) for item in (*a, *b)):
        for index, items in enumerate(zip(a, b, strict=True)):
            yield from compare_paths(*items, f"{path}[{index}]", f"{general_path}[]")
    elif all(isinstance(item, str) for item in (*a, *b)) and set(a) != set(b):
        for word in dict.fromkeys([*a, *b]):
            if (word in a) != (word in b):
                states = ("present" if word in words else ABSENT for words in (a, b))
                yield PathDifference(f"{path}[{word}]", f"{general_path}[{word}]", *states)
    elif json.dumps(a, sort_keys=True) != json.dumps(b, sort_keys=True):
        yield PathDifference(path, general_path, _format_side(a, b), _format_side(b, a))


def _find_identifying_field(*lists: Sequence[Any]) -> str:
    """Return a field that has another text in each item of each list, or an empty string."""
    for field in (*_NAMES, *_KINDS):
        if all(_has_distinct_texts(items, field) for items in lists):
            return field
    return ""


def _has_distinct_texts(items: Sequence[Any], field: str) -> bool:
    texts = [item.get(field) if isinstance(item, dict) else None for item in items]
    return all(isinstance(text, str) for text in texts) and len(set(texts)) == len(texts)


def _format_side(value: Any, other: Any) -> str:
    """Only JSON tells the text ``"1"`` from the number."""
    text = format_json(value)
    if text == format_json(other) and value is not _MISSING:
        return json.dumps(value, sort_keys=True)
    return text


def format_json(value: Any) -> str:
    """Format a value on one line, as in ``{cpu: 500m, memory: 128Mi}``."""
    if value is _MISSING:
        return ABSENT
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key}: {format_json(value[key])}" for key in sorted(value)) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(format_json, value)) + "]"
    return value if isinstance(value, str) and value else json.dumps(value)
