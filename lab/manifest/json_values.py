"""Parse JSON, streaming the items of lists such as the output of ``kubectl get -o json``."""

import json
import math
import re
from collections.abc import Generator, Iterator
from typing import Any

from lab.manifest.numbers import parse_float
from lab.manifest.yaml_values import MAX_DEPTH, Element, get_item_kind, is_object


def _parse_finite(text: str) -> float:
    number = float(text)
    if not math.isfinite(number):
        raise ValueError(f"kubectl cannot send the number {text}: put it in quotes if it is a string")
    return number


_STRICT = json.JSONDecoder(parse_float=_parse_finite, parse_constant=_parse_finite)
_SPACE = re.compile(r"[ \t\n\r]*")
_AS_KUBECTL = json.JSONDecoder(parse_float=parse_float)
_TOO_DEEP = f"nested deeper than {MAX_DEPTH} levels"
_SURROGATE = re.compile(r"(\\[^u]|\\u[dD][89abAB]..\\u[dD][c-fC-F]..)|\\u[dD][89a-fA-F]..")


def replace_lone_surrogates(text: str) -> str:
    """Replace escaped unpaired surrogates with U+FFFD, as the API server does."""
    if "\\ud" not in text and "\\uD" not in text:
        return text
    return _SURROGATE.sub(lambda match: match[1] or "\\ufffd", text)


def load_json(text: str) -> Any:
    """Return the only value of a text, in which ``1.0`` stays a float. Raise ValueError if it is invalid."""
    text = replace_lone_surrogates(text)
    value, stop = _decode(_STRICT, text, _skip(text, 0))
    if _skip(text, stop) < len(text):
        raise ValueError(f"expected the end at character {stop}")
    return value


def read_json(text: str, start: int, *, strict: bool = False) -> Iterator[Element | tuple[Any, int]]:
    """Yield the list items of the value at ``start``, then the value and its end offset. Raise ValueError if invalid.

    In the value, None replaces the items already yielded. Their line numbers are relative to ``start``.
    Unless ``strict``, a whole number such as ``1.0`` is an integer.
    """
    decoder = _STRICT if strict else _AS_KUBECTL
    if text[start] == "[":
        rest, stop = yield from _stream(decoder, text, start, start, None)
        yield rest, stop
        return
    value: dict[str, Any] = {}
    pos = _skip(text, _expect(text, start, "{"))
    while text[pos : pos + 1] != "}":
        if value:
            pos = _skip(text, _expect(text, pos, ","))
        _expect(text, pos, '"')
        key, pos = _decode(decoder, text, pos)
        pos = _skip(text, _expect(text, _skip(text, pos), ":"))
        if key == "items" and text[pos : pos + 1] == "[":
            value[key], pos = yield from _stream(decoder, text, pos, start, get_item_kind(value))
        else:
            value[key], pos = _decode(decoder, text, pos)
        pos = _skip(text, pos)
    yield value, pos + 1


def _stream(
    decoder: json.JSONDecoder, text: str, pos: int, start: int, kind: str | None
) -> Generator[Element, None, tuple[list[Any], int]]:
    """Yield the objects of a list; return its other items and its end offset."""
    rest: list[Any] = []
    line = 0
    counted = start
    pos = _skip(text, pos + 1)
    while text[pos : pos + 1] != "]":
        if rest:
            pos = _skip(text, _expect(text, pos, ","))
        value, stop = _decode(decoder, text, pos)
        if is_object(value, kind):
            line += text.count("\n", counted, pos)
            counted = pos
            yield Element(value, text[pos:stop], line, kind or None)
            rest.append(None)
        else:
            rest.append(value)
        pos = _skip(text, stop)
    return rest, pos + 1


def _decode(decoder: json.JSONDecoder, text: str, pos: int) -> tuple[Any, int]:
    try:
        value, stop = decoder.raw_decode(text, pos)
    except RecursionError:
        raise ValueError(_TOO_DEEP) from None
    has_many_brackets = text.count("{", pos, stop) + text.count("[", pos, stop) > MAX_DEPTH
    if has_many_brackets and _is_too_deep(value):
        raise ValueError(_TOO_DEEP)
    return value, stop


def _is_too_deep(value: Any) -> bool:
    level: list[Any] = [[value]]
    for _ in range(MAX_DEPTH + 1):
        children = [node.values() if isinstance(node, dict) else node for node in level]
        level = [child for nodes in children for child in nodes if isinstance(child, dict | list)]
        if not level:
            return False
    return True


def _skip(text: str, pos: int) -> int:
    return _SPACE.match(text, pos).end()  # type: ignore[union-attr]


def _expect(text: str, pos: int, token: str) -> int:
    if text[pos : pos + 1] != token:
        raise ValueError(f"expected {token} at character {pos}")
    return pos + 1
