"""Parse YAML as the API server does (``sigs.k8s.io/yaml``), from libyaml events.

A YAML node tree takes about 50 times the memory of its text, so none is built and list items are streamed.
"""

import base64
import math
import re
import struct
from collections.abc import Generator, Iterator, Mapping
from dataclasses import dataclass, field
from decimal import Decimal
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

from lab.manifest.numbers import INT64, NOT_FINITE, Numeral

MAX_DEPTH = 200
"""The nesting limit: several times the depth of the deepest Kubernetes objects."""

_LOADER: Any = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
_LITERALS = {
    **dict.fromkeys(("", "~", "null", "Null", "NULL"), None),
    **dict.fromkeys(("true", "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON", "y", "Y"), True),
    **dict.fromkeys(("false", "False", "FALSE", "no", "No", "NO", "off", "Off", "OFF", "n", "N"), False),
}
_DECIMAL = re.compile(r"[+-]?(?:0|[1-9][0-9]{0,17})", re.ASCII)
_INTEGER = re.compile(r"[+-]?[1-9][0-9]*")
_OTHER_BASE = re.compile(r"([+-]?)0(?:[xX]([0-9a-fA-F]+)|[bB]([01]+)|[oO]?([0-7]+))|0b([+-][01]+)")
_FRACTION = re.compile(r"\.[0-9]+(?:_[0-9]+)*(?:[eE][+-]?[0-9]+(?:_[0-9]+)*)?")
_FLOAT = re.compile(r"[+-]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][+-]?[0-9]+)?", re.ASCII)
_RESOLVED_TAGS = tuple(f"tag:yaml.org,2002:{name}" for name in ("int", "float", "bool", "null"))
_BINARY_TAG = "tag:yaml.org,2002:binary"
_NUMBER_STARTS = "+-.0123456789"
_UINT64 = range(1 << 64)


@dataclass(frozen=True, slots=True)
class Element:
    """A list item with its source text, its zero-based line, and the kind that the list implies."""

    value: dict[str, Any]
    text: str
    line: int
    kind: str | None


def get_item_kind(obj: Mapping[str, Any]) -> str | None:
    """Return ``Pod`` for a PodList, an empty string for a List, and None for any other object."""
    kind = str(obj.get("kind"))
    return kind.removesuffix("List") if kind.endswith("List") else None


def is_object(value: Any, kind: str | None) -> bool:
    """Return whether a value is a Kubernetes object, by its own fields or by the kind of its list."""
    return isinstance(value, dict) and (kind is not None or ("apiVersion" in value and "kind" in value))


@dataclass(frozen=True, slots=True)
class Position:
    """The zero-based lines of a key and its value. ``style`` is the scalar style, such as ``|``."""

    key_line: int
    line: int
    style: str = ""
    children: dict[str | int, Position] = field(default_factory=dict, repr=False)

    def find(self, path: tuple[str | int, ...]) -> Position:
        """Return the position of the value at ``path``, or of its nearest ancestor."""
        node = self
        for step in path:
            if step not in node.children:
                return Position(node.key_line, node.line)
            node = node.children[step]
        return node


def end_last_line(text: str) -> str:
    """Add a missing final line break, as kubectl does to a file. It is part of the value of a last ``|`` block."""
    return text if text.endswith("\n") else f"{text}\n"


def read_values(text: str, *, strict: bool = False) -> Iterator[Element | Any]:
    """Yield each document's list items, then the document with None in their place. Raise YAMLError if invalid.

    If ``strict``, ``0.5`` is a float instead of a Numeral, and what kubectl cannot convert to JSON is an error.
    """
    reader = _Reader(_LOADER(text).get_event, strict=strict)
    while _seek_document(reader.next):
        reader.anchors.clear()
        event = reader.next()
        if type(event) is SequenceStartEvent and not event.anchor:
            rest = yield from reader.stream_objects(text, None)
            yield rest
        elif type(event) is MappingStartEvent and not event.anchor:
            value: dict[str, Any] = {}
            while type(key := reader.next()) is not MappingEndEvent:
                event = reader.next()
                is_list = type(event) is SequenceStartEvent and not event.anchor
                if is_list and getattr(key, "value", None) == "items":
                    value["items"] = yield from reader.stream_objects(text, get_item_kind(value))
                else:
                    reader.add(value, key, event)
            yield value
        else:
            yield reader.read_value(event)


def read_documents(text: str) -> Iterator[Any]:
    """Yield each document whole, with the values that :func:`read_values` gives if it is strict."""
    reader = _Reader(_LOADER(text).get_event, strict=True)
    while _seek_document(reader.next):
        reader.anchors.clear()
        yield reader.read_value(reader.next())


def is_plain_string(text: str) -> bool:
    """Return whether kubectl reads a text without quotes as a string. It does not for ``Y``, ``08`` or ``4821e07``."""
    return type(_parse_plain(text)) is str


def load_limited(text: str) -> Any:
    """Load one document as ``yaml.safe_load`` does, within the limits on nesting and aliases. Raise YAMLError."""
    # Unlike libyaml, this parser accepts the surrogate pairs of JSON.
    reader = _Reader(yaml.BaseLoader(text).get_event)
    if _seek_document(reader.next):
        reader.read_value(reader.next())
    return yaml.safe_load(text)


def read_positions(text: str) -> Position:
    """Return the positions of a document's values. Raise YAMLError if it is invalid."""
    next_event = _LOADER(text).get_event
    if not _seek_document(next_event):
        return Position(0, 0)
    return _read_position(next_event, next_event(), None, {})


def _seek_document(next_event: Any) -> bool:
    while type(event := next_event()) is not DocumentStartEvent:
        if event is None:
            return False
    return True


def _read_position(next_event: Any, event: Any, key: Any, anchors: dict[Any, Position]) -> Position:
    line = event.start_mark.line
    key_line = line if key is None else key.start_mark.line
    if type(event) is AliasEvent:
        target = anchors.get(event.anchor, Position(line, line))
        return Position(key_line, target.line, target.style, target.children)
    position = Position(key_line, line, getattr(event, "style", None) or "")
    if event.anchor:
        anchors[event.anchor] = position
    if type(event) is SequenceStartEvent:
        while type(event := next_event()) is not SequenceEndEvent:
            index = len(position.children)
            position.children[index] = _read_position(next_event, event, None, anchors)
    elif type(event) is MappingStartEvent:
        while type(key := next_event()) is not MappingEndEvent:
            value = _read_position(next_event, next_event(), key, anchors)
            name = _format_key(_parse_scalar(key)) if type(key) is ScalarEvent else ""
            if name == "<<":
                position.children.update(value.children)
            else:
                position.children[name] = value
    return position


class _Reader:
    def __init__(self, next_event: Any, *, strict: bool = False) -> None:
        self.next = next_event
        self._strict = strict
        self.anchors: dict[str, tuple[Any, int]] = {}
        """The value and node count of each anchor."""
        self._depth = 0
        self._count = 0
        self._repeated = 0

    def read_value(self, event: Any) -> Any:
        kind = type(event)
        if kind is AliasEvent:
            return self._resolve_alias(event)
        before = self._count
        unfinished = (event, 0)
        self._count += 1
        if event.anchor:
            self.anchors[event.anchor] = unfinished
        if kind is ScalarEvent:
            value: Any = self._read_scalar(event)
        else:
            self._depth += 1
            if self._depth > MAX_DEPTH:
                raise _make_error(f"nested deeper than {MAX_DEPTH} levels", event)
            if kind is MappingStartEvent:
                value = {}
                next_event = self.next
                while type(key := next_event()) is not MappingEndEvent:
                    child = next_event()
                    # Most entries are two plain scalars, and parsing takes half of the run time.
                    are_scalars = type(key) is type(child) is ScalarEvent
                    if are_scalars and not (key.anchor or child.anchor or key.value == "<<"):
                        self._count += 1
                        value[self._read_key(key)] = self._read_scalar(child)
                    else:
                        self.add(value, key, child)
            else:
                value = []
                while type(child := self.next()) is not SequenceEndEvent:
                    value.append(self.read_value(child))
            self._depth -= 1
        # A nested value may have redefined the anchor.
        if event.anchor and self.anchors[event.anchor] is unfinished:
            self.anchors[event.anchor] = (value, self._count - before)
        return value

    def add(self, mapping: dict[str, Any], key: Any, event: Any) -> None:
        """Read a value into ``mapping[key]``. A merge key overwrites earlier entries."""
        name = self._read_key(key)
        if name == "<<" and type(key) is ScalarEvent and not key.style:
            merged = self.read_value(event)
            sources = merged if isinstance(merged, list) else [merged]
            # The merged keys come first: rendered manifests keep the order, and stamps cover their bytes.
            earlier = dict(mapping)
            mapping.clear()
            for source in reversed(sources):
                if not isinstance(source, dict):
                    raise _make_error("the merge key << needs a mapping", key)
                mapping.update(source)
            for earlier_key, value in earlier.items():
                mapping.setdefault(earlier_key, value)
        else:
            mapping[name] = self.read_value(event)

    def stream_objects(self, text: str, kind: str | None) -> Generator[Element, None, list[Any]]:
        """Yield the objects of a list and return its other items."""
        rest: list[Any] = []
        while type(event := self.next()) is not SequenceEndEvent:
            if type(event) is not MappingStartEvent or event.anchor:
                rest.append(self.read_value(event))
                continue
            value: dict[str, Any] = {}
            while type(key := self.next()) is not MappingEndEvent:
                self.add(value, key, self.next())
            if is_object(value, kind):
                start: Any = event.start_mark
                stop: Any = key.start_mark
                part = " " * start.column + text[start.index : stop.index]
                yield Element(value, part, start.line, kind or None)
                rest.append(None)
            else:
                rest.append(value)
        return rest

    def _read_key(self, key: Any) -> str:
        if type(key) not in (ScalarEvent, AliasEvent):
            # A template action, {{ … }}, is valid YAML up to this point.
            raise _make_error("a key must be a string", key)
        value = _parse_scalar(key) if type(key) is ScalarEvent and not key.anchor else self.read_value(key)
        if type(value) is str:
            return value
        if self._strict and not isinstance(value, Numeral | int | float):
            raise _make_error("a key must be a string: put it in quotes", key)
        return _format_key(value)

    def _read_scalar(self, event: Any) -> Any:
        value = _parse_scalar(event)
        if not (self._strict and isinstance(value, Numeral)):
            return value
        if NOT_FINITE.fullmatch(value):
            raise _make_error(f"kubectl cannot send the number {value}: put it in quotes if it is a string", event)
        return int(value) if _INTEGER.fullmatch(value) else float(value)

    def _resolve_alias(self, event: Any) -> Any:
        value, size = self.anchors.get(event.anchor, (None, 0))
        if not size:
            # Its name may be a password that starts with an asterisk.
            raise _make_error("unknown alias: its anchor must be complete before it, or else quote the text", event)
        self._count += size
        self._repeated += size
        is_large = self._repeated > 100 and self._count > 1000
        if is_large and self._repeated > self._count * _compute_allowed_ratio(self._count):
            raise _make_error("excessive aliasing: the aliases expand to more than the API server accepts", event)
        return value


def _compute_allowed_ratio(count: int) -> float:
    """Return the fraction of nodes that may come from aliases (``allowedAliasRatio`` in go-yaml)."""
    return 0.99 - 0.89 * min(max(count - 400_000, 0) / 3_600_000, 1)


def _parse_scalar(event: Any) -> Any:
    """Return a string, integer, boolean or None. A float is a Numeral, to preserve quantities and versions."""
    text = event.value
    if event.tag == _BINARY_TAG:
        return _decode_binary(event)
    if (event.style or event.tag) and event.tag not in _RESOLVED_TAGS:
        return text
    return _parse_plain(text)


def _decode_binary(event: Any) -> str:
    try:
        return base64.b64decode(event.value).decode(errors="replace")
    except ValueError:
        raise _make_error("a !!binary value must be base64", event) from None


def _parse_plain(text: str) -> Any:
    """Return the value of a scalar without quotes, as ``resolve`` in go-yaml does."""
    if text in _LITERALS:
        return _LITERALS[text]
    if text[0] not in _NUMBER_STARTS:
        return text
    if NOT_FINITE.fullmatch(text):
        return Numeral(text)
    if text[0] == "." and not _FRACTION.fullmatch(text):
        return text
    plain = text.replace("_", "")
    if _DECIMAL.fullmatch(plain):
        return int(plain)
    if (number := _parse_other_base(plain)) is not None:
        return number
    is_float = _FLOAT.fullmatch(plain) and math.isfinite(float(plain))
    return Numeral(plain) if is_float else text


def _parse_other_base(text: str) -> int | None:
    """Return a hexadecimal, binary or octal integer, or None if the text is none or needs more than 64 bits."""
    match = _OTHER_BASE.fullmatch(text)
    if not match:
        return None
    sign, hexadecimal, binary, octal, signed_binary = match.groups(default="")
    if hexadecimal:
        number = int(sign + hexadecimal, 16)
    elif octal:
        number = int(sign + octal, 8)
    else:
        number = int(signed_binary or sign + binary, 2)
    is_signed = sign or signed_binary
    return number if number in (INT64 if is_signed else _UINT64) else None


def _format_key(value: Any) -> str:
    """Return the JSON key that kubectl makes of a YAML key: ``on`` is ``true``, and ``0x1f`` is ``31``."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, Numeral):
        is_integer = _INTEGER.fullmatch(value) and int(value) in INT64
        return str(int(value)) if is_integer else _format_float32(float(value.to_number()))
    return _format_float32(value) if isinstance(value, float) else str(value)


def _format_float32(number: float) -> str:
    """Format a number as Go's ``strconv.FormatFloat(number, 'g', -1, 32)`` does, but with YAML's infinity and NaN."""
    single = _round_to_float32(number)
    if not math.isfinite(single):
        return str(single).replace("inf", ".inf").replace("nan", ".nan")
    candidates = (f"{single:.{digits}e}" for digits in range(9))
    shortest = next(text for text in candidates if _round_to_float32(float(text)) == single)
    exponent = int(shortest.partition("e")[2])
    return f"{Decimal(shortest):f}" if -4 <= exponent < 6 else shortest


def _round_to_float32(number: float) -> float:
    try:
        return float(struct.unpack("f", struct.pack("f", number))[0])
    except OverflowError:
        return math.copysign(math.inf, number)


def _make_error(problem: str, event: Any) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=event.start_mark)
