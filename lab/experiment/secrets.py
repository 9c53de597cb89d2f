"""Keep the values of Secrets out of results."""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterable, Iterator
from urllib.parse import quote, unquote

from lab.core.model import JSON, UsageError
from lab.manifest.workloads import drop_nulls, get_mapping

MASK = "***"
MIN_LENGTH = 4
"""Shorter values, such as ``1``, occur in almost any text."""
PIECE = 64
"""Long values are matched in pieces, so that they are also found in truncated text."""
_PASSWORDS = (r"(?:://|^)[^\s:/]*:(?!//)(\S+)@", r"(?i)(?:password|pwd)=([^\s;&]+)")
"""In a URL or connection string, which programs take apart before they log it."""


def strip_values(obj: JSON) -> JSON:
    """Reduce a Secret to its name and keys: a weak password could be guessed from a hash in the stamp."""
    if obj.get("kind") != "Secret":
        return obj
    keys = {*get_mapping(obj, "data"), *get_mapping(obj, "stringData")}
    names = sorted(str(key) for key in keys)
    return {"kind": "Secret", "metadata": {"name": obj["metadata"]["name"]}, "keys": names}


def _decode_values(secret: JSON) -> Iterator[bytes]:
    for field in ("data", "stringData"):
        for key, value in get_mapping(drop_nulls(secret), field).items():
            subject = f"Secret {secret['metadata']['name']}: {field}.{key}"
            if not isinstance(value, str):
                raise UsageError(f"{subject} is not a string: put it in quotes")
            try:
                if field == "data":
                    yield base64.b64decode("".join(value.splitlines()), validate=True)
                else:
                    yield value.encode()
            except ValueError:
                raise UsageError(f"{subject} is not base64: encode it, or use stringData") from None


def _list_forms(value: bytes) -> set[str]:
    """Return the texts in which a value, or a password in it, can appear in output."""
    text = value.decode(errors="replace").strip()
    if len(text) < MIN_LENGTH:
        return set()
    forms = {line.strip() for line in text.splitlines()}
    forms.add(base64.b64encode(value).decode())
    forms.add(json.dumps(text)[1:-1])
    forms.add(quote(text, safe=""))
    for pattern in _PASSWORDS:
        for password in re.findall(pattern, text, re.MULTILINE):
            forms.add(password)
            forms.add(unquote(password))
    return {form for form in forms if len(form) >= MIN_LENGTH}


def _cut_into_pieces(text: str) -> Iterator[str]:
    """The last piece overlaps the one before it, so that it is not shorter."""
    for start in range(0, len(text), PIECE):
        prefix = text[: start + PIECE]
        yield prefix[-PIECE:]


class Masker:
    """Masks the lines and embedded passwords of Secrets, also in base64, JSON and URL encoding."""

    def __init__(self, objects: Iterable[JSON]) -> None:
        self._pieces: set[str] = set()
        secrets = [obj for obj in objects if obj.get("kind") == "Secret"]
        for secret in secrets:
            for value in _decode_values(secret):
                for form in _list_forms(value):
                    self._pieces.update(_cut_into_pieces(form))

    def mask(self, text: str, limit: int = 1000) -> str:
        """Mask a text and truncate it. A value that crosses the limit is masked too."""
        hidden = self._find_hidden_positions(text, limit)
        parts = []
        for position, character in enumerate(text[:limit]):
            if position not in hidden:
                parts.append(character)
            elif position - 1 not in hidden:
                parts.append(MASK)
        if len(text) > limit:
            parts.append("…")
        return "".join(parts)

    def _find_hidden_positions(self, text: str, limit: int) -> set[int]:
        hidden: set[int] = set()
        for piece in self._pieces:
            start = text.find(piece)
            while 0 <= start < limit:
                hidden.update(range(start, start + len(piece)))
                start = text.find(piece, start + 1)
        return hidden

    def mask_json(self, text: str, key: str, indent: int | None = None) -> str:
        """Mask the strings under one key. Masking all of a document would corrupt names and numbers."""

        def mask_field(obj: JSON) -> JSON:
            if isinstance(obj.get(key), str):
                return obj | {key: self.mask(obj[key])}
            return obj

        document = json.loads(text, object_hook=mask_field)
        return json.dumps(document, indent=indent) + "\n"
