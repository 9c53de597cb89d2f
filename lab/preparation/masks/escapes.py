"""Read a text through its layers of escaping, and find the way back to the characters that were written."""

import html
import re
from bisect import bisect_right
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import unquote

MAX_DECODINGS = 10
"""Every layer doubles the backslashes, so a quotation mark at this depth has more than a thousand."""
_INVALID = "\N{REPLACEMENT CHARACTER}"
_LETTERS = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
_QUOTING = re.compile(
    r"(?P<utf16>\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2})"
    r"|(?P<code_point>\\u[0-9a-fA-F]{4}|\\U000[0-9a-fA-F]{5}|\\U0010[0-9a-fA-F]{4})"
    r"|(?P<bytes>(?:\\x[0-9a-fA-F]{2}|\\[0-3][0-7]{2})+)"
    r"""|(?P<character>\\[abfnrtv"'/\\])"""
    r"""|(?P<shell>'"'"'|'\\'')"""
)
"""The escapes of JSON, of the string literals of Go, C and Python, and of a shell's single quotes."""
_PERCENT = re.compile(r"(?:%[0-9a-fA-F]{2})+")
_ENTITY = re.compile(r"&(?:#\d{1,7}|#x[0-9a-fA-F]{1,6}|amp|lt|gt|quot|apos);")
_IRREGULAR = re.compile(rf"(?P<space>\s{{2,}}|[^\S ])|[{_INVALID}\ud800-\udfff]+")
"""Programs collapse whitespace, and differ in how many characters they print for invalid UTF-8."""


class _Edit(NamedTuple):
    start: int
    end: int
    source_start: int
    source_end: int


@dataclass(frozen=True, slots=True)
class DecodedText:
    """A text that results from ``edits`` of its ``source``. The text as it was written has no source."""

    text: str
    source: DecodedText | None = None
    edits: list[_Edit] = field(default_factory=list)

    def locate(self, start: int, end: int) -> tuple[int, int]:
        """Return the part of the written text that spells a part of this one."""
        if self.source is None:
            return start, end
        source_start, _ = self._locate_character(start)
        _, source_end = self._locate_character(end - 1)
        return self.source.locate(source_start, source_end)

    def _locate_character(self, position: int) -> tuple[int, int]:
        count = bisect_right(self.edits, position, key=lambda edit: edit.start)
        if count:
            edit = self.edits[count - 1]
            if position < edit.end:
                return edit.source_start, edit.source_end
            position += edit.source_end - edit.end
        return position, position + 1

    def rewrite(self, pattern: re.Pattern[str], convert: Callable[[re.Match[str]], str]) -> DecodedText:
        """Return the reading in which every match is converted; this one if there is no match."""
        edits: list[_Edit] = []

        def replace(match: re.Match[str]) -> str:
            shift = edits[-1].end - edits[-1].source_end if edits else 0
            start = match.start() + shift
            converted = convert(match)
            edits.append(_Edit(start, start + len(converted), *match.span()))
            return converted

        text = pattern.sub(replace, self.text)
        return DecodedText(text, self, edits) if edits else self


def normalize(text: str) -> str:
    """Return a text with its whitespace and its invalid characters as :func:`list_readings` has them."""
    return _IRREGULAR.sub(_regularize, text)


def list_readings(text: str) -> Iterator[DecodedText]:
    """Yield the text as it is and after each layer of quoting is undone, each also as a URL and as HTML."""
    layer = DecodedText(text)
    for _ in range(MAX_DECODINGS + 1):
        yield layer.rewrite(_IRREGULAR, _regularize)
        as_url = layer.rewrite(_PERCENT, lambda match: unquote(match[0]))
        as_html = layer.rewrite(_ENTITY, lambda match: html.unescape(match[0]))
        for reading in (as_url, as_html):
            if reading is not layer:
                yield reading.rewrite(_IRREGULAR, _regularize)
        inner = layer.rewrite(_QUOTING, _unescape)
        if inner is layer:
            return
        layer = inner


def _regularize(match: re.Match[str]) -> str:
    return " " if match["space"] else _INVALID


def _unescape(match: re.Match[str]) -> str:
    escape = match[0]
    match match.lastgroup:
        case "utf16":
            return bytes.fromhex(escape.replace("\\u", "")).decode("utf-16-be")
        case "code_point":
            return chr(int(escape[2:], 16))
        case "bytes":
            data = escape.encode().decode("unicode_escape").encode("latin-1")
            return data.decode(errors="replace")
        case "character":
            return _LETTERS.get(escape[1], escape[1])
        case _:
            return "'"
