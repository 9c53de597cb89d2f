"""Replace the values of Secrets in a text, however it spells them."""

import base64
import json
import re
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple
from urllib.parse import quote_plus, unquote, unquote_plus

from lab.core.masks import MASK_PATTERN, format_mask
from lab.core.model import JSON
from lab.core.partial_text import ELLIPSIS, MAX_MESSAGE_CHARS
from lab.preparation.masks.escapes import list_readings, normalize
from lab.preparation.masks.secrets import list_values
from lab.rules.messages import FIXED_WORDS

MIN_LENGTH = 4
"""Shorter values, such as ``1``, occur in almost any text."""
PIECE = 64
"""Long values are matched in pieces, so that they are also found in a text that has only a part of them."""
LOOKAHEAD = 65536
"""How far beyond a limit a text is searched, for a piece that begins before it."""
CUT_REACH = 2 * PIECE
"""How far from a cut the remnant of a piece is searched."""
_BROKEN_ESCAPE = re.compile(r'[\\%" uUxnrtv0-9a-fA-F\ufffd]*.?')
"""What a cut can leave of an escape or of a character of several bytes. Half of an escape can read as another."""
_UNPRINTABLE = re.compile("[\x80-\xa0\xad]")
"""Python escapes these characters as Go escapes invalid bytes."""
_PASSWORDS = (r"(?:://|^)[^\s:/]*:(?!//)(\S+)@", r"(?i)(?:password|pwd)=([^\s;&]+)")
"""In a URL or connection string, which programs take apart before they log it."""


class _Span(NamedTuple):
    start: int
    end: int
    sources: frozenset[str]


def _list_forms(value: bytes) -> set[str]:
    """Return the texts for a value that undoing escapes does not lead back to: its parts, and other alphabets."""
    text = value.decode(errors="replace").strip()
    if len(text) < MIN_LENGTH:
        return set()
    forms = {text, *(line.strip() for line in text.splitlines())}
    # `echo` appends a newline, and `base64` wraps its output.
    for encoded in (value, value + b"\n"):
        forms.add(base64.b64encode(encoded).decode())
        forms.update(base64.encodebytes(encoded).decode().split())
    # A query has a plus sign for a space.
    forms.add(unquote(quote_plus(text)))
    for pattern in _PASSWORDS:
        for password in re.findall(pattern, text, re.MULTILINE):
            forms.update((password, unquote(password), unquote_plus(password)))
    forms |= {_UNPRINTABLE.sub("\ufffd", form) for form in forms}
    return {normalize(form) for form in forms if len(form) >= MIN_LENGTH}


def _cut_into_pieces(text: str) -> Iterator[str]:
    """The last piece overlaps the one before it, so that it is not shorter."""
    for start in range(0, len(text), PIECE):
        end = min(start + PIECE, len(text))
        yield text[max(0, end - PIECE) : end]


def _find_all(text: str, part: str) -> Iterator[int]:
    start = text.find(part)
    while start >= 0:
        yield start
        start = text.find(part, start + 1)


def _merge(spans: Iterable[_Span]) -> list[_Span]:
    merged: list[_Span] = []
    for span in sorted(spans, key=lambda span: span.start):
        if merged and span.start <= merged[-1].end:
            last = merged[-1]
            merged[-1] = _Span(last.start, max(last.end, span.end), last.sources | span.sources)
        else:
            merged.append(span)
    return merged


class Masker:
    """Masks the values of Secrets, their lines, the passwords in them, and what a cut leaves of any of these."""

    def __init__(self, objects: Iterable[JSON]) -> None:
        self._sources_by_piece: dict[str, set[str]] = {}
        self._names: set[str] = set()
        for source, value in list_values(objects):
            self._names.add(format_mask([source]))
            for form in _list_forms(value):
                for piece in _cut_into_pieces(form):
                    self._sources_by_piece.setdefault(piece, set()).add(source)

    @property
    def is_empty(self) -> bool:
        return not self._sources_by_piece

    def mask(self, text: str, limit: int | None = None, *, may_be_cut: bool = False, is_message: bool = False) -> str:
        """Mask a text, and then cut it after ``limit`` of its own characters. A mask in it stays as it is.

        ``may_be_cut`` says that the text may begin or end within a value, without the mark of a cut. In a
        message of Kubernetes, a value such as ``error`` stays where it is a part of the kubelet's own words.
        """
        end = len(text) if limit is None else min(limit, len(text))
        parts = []
        position = 0
        for span in self._find_spans(text[: end + LOOKAHEAD], may_be_cut, is_message):
            if span.start < end:
                parts += [text[position : span.start], format_mask(span.sources)]
                position = span.end
        parts.append(text[position:end])
        if end < len(text):
            parts.append(ELLIPSIS)
        return "".join(parts)

    def mask_json(self, text: str, key: str, limit: int | None = None) -> str:
        """Mask and cut the strings under one key. Masking all of a document would corrupt names and states."""

        def mask_value(value: Any) -> Any:
            if isinstance(value, list):
                return [mask_value(item) for item in value]
            if isinstance(value, str):
                # The kubelet keeps only the start of a probe's output, and the end of a termination message.
                return self.mask(value, limit, may_be_cut=len(value) > MAX_MESSAGE_CHARS, is_message=key == "message")
            return value

        def mask_field(obj: JSON) -> JSON:
            return obj | {key: mask_value(obj[key])} if key in obj else obj

        document = json.loads(text, object_hook=mask_field)
        if document == json.loads(text):
            return text
        indent = 1 if "\n" in text.strip() else None
        return json.dumps(document, indent=indent) + "\n"

    def _find_spans(self, text: str, may_be_cut: bool, is_message: bool) -> list[_Span]:
        """Return the parts of a text to replace, in order."""
        if self.is_empty:
            return []
        masks = list(self._find_masks(text))
        # The name in a mask can be a value too, as for a Secret and a user that are both called postgres.
        kept = {position for mask in masks for position in range(mask.start, mask.end)}
        if is_message:
            for match in FIXED_WORDS.finditer(text):
                kept.update(range(*match.span()))
        spans = list(masks)
        for reading in list_readings(text):
            for span in (*self._find_pieces(reading.text), *self._find_remnants(reading.text, may_be_cut)):
                start, end = reading.locate(span.start, span.end)
                if not kept.issuperset(range(start, end)):
                    spans.append(_Span(start, end, span.sources))
        return _merge(spans)

    def _find_masks(self, text: str) -> Iterator[_Span]:
        for match in MASK_PATTERN.finditer(text):
            sources = frozenset(match[1].split(","))
            if all(format_mask([source]) in self._names for source in sources):
                yield _Span(*match.span(), sources)

    def _find_pieces(self, text: str) -> Iterator[_Span]:
        for piece, sources in self._sources_by_piece.items():
            for start in _find_all(text, piece):
                yield _Span(start, start + len(piece), frozenset(sources))

    def _find_remnants(self, text: str, may_be_cut: bool) -> Iterator[_Span]:
        """Yield the starts of values before a cut, and the ends of values after one."""
        cuts = list(_find_all(text, ELLIPSIS))
        if may_be_cut:
            cuts += [-1, len(text)]
        for cut in cuts:
            before = text[max(0, cut - CUT_REACH) : max(0, cut)]
            after = text[cut + 1 : cut + 1 + CUT_REACH]
            for piece, sources in self._sources_by_piece.items():
                if length := _measure_remnant(before, piece):
                    yield _Span(cut - length, cut, frozenset(sources))
                if length := _measure_remnant(after[::-1], piece[::-1]):
                    yield _Span(cut + 1, cut + 1 + length, frozenset(sources))


def _measure_remnant(text: str, piece: str) -> int:
    """Return the length of the end of a text that is the start of a piece and perhaps a broken escape; else 0."""
    for start in _find_all(text, piece[:MIN_LENGTH]):
        remnant = text[start:]
        intact = MIN_LENGTH
        while intact < len(remnant) and piece.startswith(remnant[: intact + 1]):
            intact += 1
        if _BROKEN_ESCAPE.fullmatch(remnant, intact):
            return len(remnant)
    return 0
