"""YAML to plain data as the API server reads it (``sigs.k8s.io/yaml``), from the events of libyaml.

A tree of YAML nodes takes some fifty times the memory of its text, so none is built, and the objects of a list are
given one by one.
"""

from __future__ import annotations

import re
from collections.abc import Generator, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml
from yaml.events import (
    AliasEvent,
    DocumentStartEvent,
    MappingEndEvent,
    MappingStartEvent,
    ScalarEvent,
    SequenceEndEvent,
    SequenceStartEvent,
)

MAX_DEPTH = 200
"""Mappings and lists inside one another: several times what the deepest objects of Kubernetes have."""

_LOADER: Any = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
_NAMES = ((None, ("", "~", "null")), (True, ("true", "yes", "on", "y")), (False, ("false", "no", "off", "n")))
_WORDS = {word: value for value, names in _NAMES for name in names for word in (name, name.capitalize(), name.upper())}
_DECIMAL = re.compile(r"[+-]?(?:0|[1-9][0-9]{0,17})", re.ASCII)
_OTHER_BASE = re.compile(r"([+-]?)0(?:[xX]([0-9a-fA-F]+)|[bB]([01]+)|[oO]?([0-7]+))", re.ASCII)
_FLOAT = re.compile(r"[+-]?[0-9]*\.?[0-9]+(?:[eE][+-]?[0-9]+)?", re.ASCII)


@dataclass(frozen=True, slots=True)
class Element:
    """An object of a list: its value, and its text, which begins in ``line`` (the first is 0).

    ``kind`` is what the list implies, ``Pod`` in a PodList.
    """

    value: dict[str, Any]
    text: str
    line: int
    kind: str | None


def kind_in(holder: Mapping[str, Any]) -> str | None:
    """``Pod`` for a PodList, and an empty text for a List; None for what is no list of objects."""
    kind = str(holder.get("kind"))
    return kind.removesuffix("List") if kind.endswith("List") else None


def is_object(value: Any, kind: str | None) -> bool:
    """Whether a value is an object by itself, or by the kind of its list."""
    return isinstance(value, dict) and (kind is not None or ("apiVersion" in value and "kind" in value))


@dataclass(frozen=True, slots=True)
class Place:
    """Lines of a value's key and of the value itself, from 0; ``style`` is that of a text, such as ``|``."""

    key_line: int
    line: int
    style: str = ""
    inside: dict[str | int, Place] = field(default_factory=dict, repr=False)

    def find(self, path: tuple[str | int, ...]) -> Place:
        """Place of the value at ``path``, or of the nearest thing around it."""
        found = self
        for step in path:
            if step not in found.inside:
                return Place(found.key_line, found.line)
            found = found.inside[step]
        return found


def read_values(text: str) -> Iterator[Element | Any]:
    """The value of each document; before it, one by one, the objects of its list, which has None for them.

    ``yaml.YAMLError`` for what the API server does not take.
    """
    reader = _Reader(_LOADER(text).get_event)
    while _next_document(reader.next):
        reader.anchors.clear()
        event = reader.next()
        if type(event) is SequenceStartEvent and not event.anchor:
            yield (yield from reader.objects(text, None))
        elif type(event) is MappingStartEvent and not event.anchor:
            value: dict[str, Any] = {}
            while type(key := reader.next()) is not MappingEndEvent:
                event = reader.next()
                if type(event) is SequenceStartEvent and not event.anchor and getattr(key, "value", None) == "items":
                    value["items"] = yield from reader.objects(text, kind_in(value))
                else:
                    reader.add(value, key, event)
            yield value
        else:
            yield reader.value(event)


def read_places(text: str) -> Place:
    """Where the values of a document stand; ``yaml.YAMLError`` if it is no YAML."""
    next_event = _LOADER(text).get_event
    return _place(next_event, next_event(), None, {}) if _next_document(next_event) else Place(0, 0)


def _next_document(next_event: Any) -> bool:
    while type(event := next_event()) is not DocumentStartEvent:
        if event is None:
            return False
    return True


def _place(next_event: Any, event: Any, key: Any, anchors: dict[Any, Place]) -> Place:
    line = event.start_mark.line
    key_line = line if key is None else key.start_mark.line
    if type(event) is AliasEvent:
        target = anchors.get(event.anchor, Place(line, line))
        return Place(key_line, target.line, target.style, target.inside)
    place = Place(key_line, line, getattr(event, "style", None) or "")
    if event.anchor:
        anchors[event.anchor] = place
    if type(event) is SequenceStartEvent:
        while type(event := next_event()) is not SequenceEndEvent:
            place.inside[len(place.inside)] = _place(next_event, event, None, anchors)
    elif type(event) is MappingStartEvent:
        while type(key := next_event()) is not MappingEndEvent:
            value = _place(next_event, next_event(), key, anchors)
            name = getattr(key, "value", "")
            place.inside.update(value.inside if name == "<<" else {name: value})
    return place


class _Reader:
    """Values of the events that ``next_event`` gives."""

    def __init__(self, next_event: Any) -> None:
        self.next = next_event
        self.anchors: dict[str, tuple[Any, int]] = {}
        """Values by their anchors, each with the number of values in it."""
        self._depth = self._count = self._repeated = 0

    def value(self, event: Any) -> Any:
        """The value that begins with ``event``."""
        kind = type(event)
        if kind is AliasEvent:
            return self._repeat(event)
        before, unfinished = self._count, (event, 0)
        self._count += 1
        if event.anchor:
            self.anchors[event.anchor] = unfinished
        if kind is ScalarEvent:
            value: Any = _scalar(event)
        else:
            self._depth += 1
            if self._depth > MAX_DEPTH:
                raise _error(f"nested deeper than {MAX_DEPTH} levels", event)
            if kind is MappingStartEvent:
                value = {}
                while type(key := self.next()) is not MappingEndEvent:
                    self.add(value, key, self.next())
            else:
                value = []
                while type(each := self.next()) is not SequenceEndEvent:
                    value.append(self.value(each))
            self._depth -= 1
        # A value inside may have taken the name.
        if event.anchor and self.anchors[event.anchor] is unfinished:
            self.anchors[event.anchor] = (value, self._count - before)
        return value

    def add(self, mapping: dict[str, Any], key: Any, event: Any) -> None:
        """Add what begins with ``event`` under ``key``; a merge writes over what stands before it."""
        name = self._name(key) if type(key) is not ScalarEvent or key.anchor else key.value
        if name == "<<" and type(key) is ScalarEvent and not key.style:
            merged = self.value(event)
            for each in reversed(merged) if isinstance(merged, list) else [merged]:
                if not isinstance(each, dict):
                    raise _error("<< merges no mapping", key)
                mapping.update(each)
        elif type(event) is ScalarEvent and not event.anchor:
            self._count += 1
            mapping[name] = _scalar(event)
        else:
            mapping[name] = self.value(event)

    def objects(self, text: str, kind: str | None) -> Generator[Element, None, list[Any]]:
        """Give the objects of a list one by one; the rest is returned."""
        rest: list[Any] = []
        while type(event := self.next()) is not SequenceEndEvent:
            if type(event) is not MappingStartEvent or event.anchor:
                rest.append(self.value(event))
                continue
            value: dict[str, Any] = {}
            while type(key := self.next()) is not MappingEndEvent:
                self.add(value, key, self.next())
            if is_object(value, kind):
                start: Any = event.start_mark
                stop: Any = key.start_mark
                part = " " * start.column + text[start.index : stop.index]
                yield Element(value, part, start.line, kind or None)
            rest.append(None if is_object(value, kind) else value)
        return rest

    def _name(self, key: Any) -> str:
        if type(key) not in (ScalarEvent, AliasEvent):
            # An action of a template, {{ … }}, is YAML so far.
            raise _error("a key that is no text", key)
        return str(self.value(key))

    def _repeat(self, event: Any) -> Any:
        value, size = self.anchors.get(event.anchor, (None, 0))
        if not size:
            raise _error(f"*{event.anchor} repeats nothing: no &{event.anchor} ends before it", event)
        self._count += size
        self._repeated += size
        if self._repeated > 100 and self._count > 1000 and self._repeated > self._count * _allowed_share(self._count):
            raise _error("excessive aliasing: * repeats more than the API server takes", event)
        return value


def _allowed_share(count: int) -> float:
    """The share of repeated values that the API server's reader takes (``allowedAliasRatio`` of go-yaml)."""
    return 0.99 - 0.89 * min(max(count - 400_000, 0) / 3_600_000, 1)


def _scalar(event: Any) -> Any:
    """Text, integer, boolean or None. Other numbers stay text, as quantities and versions are written."""
    text = event.value
    if event.style or event.tag:
        return text
    if text in _WORDS:
        return _WORDS[text]
    if text[0] not in "+-.0123456789":
        return text
    if _DECIMAL.fullmatch(text):
        return int(text)
    plain = text.replace("_", "")
    if match := _OTHER_BASE.fullmatch(plain):
        sign, *digits = match.groups()
        return next(int(sign + each, base) for each, base in zip(digits, (16, 2, 8), strict=True) if each)
    if _DECIMAL.fullmatch(plain):
        return int(plain)
    return plain if _FLOAT.fullmatch(plain) else text


def _error(problem: str, event: Any) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=event.start_mark)
