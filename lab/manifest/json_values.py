"""JSON to plain data, the objects of a list one by one, as ``kubectl get -o json`` writes them."""

from __future__ import annotations

import json
import re
from collections.abc import Generator, Iterator
from typing import Any

from lab.manifest.yaml_values import Element, is_object, kind_in

_SPACE = re.compile(r"[ \t\n\r]*")
_DECODE = json.JSONDecoder().raw_decode
_SURROGATE = re.compile(r"(\\[^u]|\\u[dD][89abAB]..\\u[dD][c-fC-F]..)|\\u[dD][89a-fA-F]..")


def without_half_characters(text: str) -> str:
    r"""JSON in which U+FFFD stands for half an emoji, such as ``\ud83d`` alone, as the API server reads it."""
    return _SURROGATE.sub(lambda match: match[1] or "\\ufffd", text) if "\\ud" in text or "\\uD" in text else text


def read_json(text: str, start: int) -> Iterator[Element | tuple[Any, int]]:
    """The value at ``start`` and where it ends; before it, one by one, the objects of its list.

    The list has None for them. ValueError if it is no JSON. Lines of the objects count from ``start``.
    """
    if text[start] == "[":
        found, at = yield from _objects(text, start, start, None)
        yield found, at
        return
    if text[start] != "{":
        raise ValueError("neither an object nor a list")
    value: dict[str, Any] = {}
    at = _skip(text, start + 1)
    while text[at : at + 1] != "}":
        if value:
            at = _skip(text, _expect(text, at, ","))
        _expect(text, at, '"')
        key, at = _decode(text, at)
        at = _skip(text, _expect(text, _skip(text, at), ":"))
        if key == "items" and text[at : at + 1] == "[":
            value[key], at = yield from _objects(text, at, start, kind_in(value))
        else:
            value[key], at = _decode(text, at)
        at = _skip(text, at)
    yield value, at + 1


def _objects(text: str, at: int, start: int, kind: str | None) -> Generator[Element, None, tuple[list[Any], int]]:
    """Give the objects of the list at ``at`` one by one; the rest is returned with the end of the list."""
    rest: list[Any] = []
    line, counted = 0, start
    at = _skip(text, at + 1)
    while text[at : at + 1] != "]":
        if rest:
            at = _skip(text, _expect(text, at, ","))
        value, stop = _decode(text, at)
        if is_object(value, kind):
            line, counted = line + text.count("\n", counted, at), at
            yield Element(value, text[at:stop], line, kind or None)
        rest.append(None if is_object(value, kind) else value)
        at = _skip(text, stop)
    return rest, at + 1


def _decode(text: str, at: int) -> tuple[Any, int]:
    try:
        return _DECODE(text, at)
    except RecursionError:
        raise ValueError("nested too deeply") from None


def _skip(text: str, at: int) -> int:
    return _SPACE.match(text, at).end()  # type: ignore[union-attr]


def _expect(text: str, at: int, sign: str) -> int:
    if text[at : at + 1] != sign:
        raise ValueError(f"no {sign}")
    return at + 1
