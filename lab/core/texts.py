"""Texts that people save: how every file and standard input is read, whatever program wrote it."""

from __future__ import annotations

import os
import re
import stat
import sys
from contextlib import suppress
from io import RawIOBase
from pathlib import Path
from typing import BinaryIO

from lab.core.model import UsageError


class UnreadableText(UsageError):
    """A file that is no text, or cannot be read; ``cause`` says why, without the name of the file."""

    def __init__(self, name: str, cause: str) -> None:
        super().__init__(f"{name}: {cause}")
        self.cause = cause


MAX_MIB = 1024
"""Largest file that is read, in MiB: the YAML of all pods of the largest clusters takes some hundred."""

# The marks of UTF-32 begin with those of UTF-16.
_MARKS = (
    (b"\xef\xbb\xbf", "utf-8"),
    (b"\xff\xfe\0\0", "utf-32-le"),
    (b"\0\0\xfe\xff", "utf-32-be"),
    (b"\xff\xfe", "utf-16-le"),
    (b"\xfe\xff", "utf-16-be"),
)
_COMPRESSED = re.compile(
    rb"(?P<gzip>\x1f\x8b)|(?P<zip>PK\x03\x04)|(?P<bzip2>BZh\d1AY&SY)|(?P<xz>\xfd7zXZ)|(?P<zstd>\x28\xb5\x2f\xfd)"
)
_MARK_IN_TEXT = re.compile("^\ufeff", re.MULTILINE)
_UNPRINTABLE = re.compile("[\0-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]")


def read_text(path: str | Path) -> str:
    """Text of a file, or of standard input for ``"-"``; UsageError says why it cannot be read."""
    if path == "-":
        return decoded(_read_stream(sys.stdin.buffer), "standard input")
    name = shown_name(path)
    try:
        with open(path, "rb", buffering=0) as file:
            state = os.fstat(file.fileno())
            if stat.S_ISREG(state.st_mode):
                _refuse_large(state.st_size, name)
                data = file.readall()
            else:
                data = _read_stream(file)
    except FileNotFoundError:
        raise UnreadableText(name, "there is no such file") from None
    except OSError as error:
        raise UnreadableText(name, f"cannot be read: {error.strerror}") from error
    return decoded(data, name)


def decoded(data: bytes, name: str) -> str:
    r"""Text of the bytes of a file: UTF-8, UTF-16 or UTF-32, with or without a byte-order mark; lines end with ``\n``.

    Bytes of an older code page come as U+FFFD: nothing tells which one it was. UsageError, which begins with ``name``,
    for what is no text.
    """
    _refuse_large(len(data), name)
    if packed := _COMPRESSED.match(data):
        raise UnreadableText(name, f"compressed with {packed.lastgroup}; unpack it first")
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            text = data[len(mark) :].decode(encoding, errors="replace")
            break
    else:
        text = _without_mark(data)
    if "\0" in text:
        line = text.count("\n", 0, text.index("\0")) + 1
        raise UnreadableText(name, f"not a text file: line {line} has a NUL character")
    if "\r" in text:
        text = text.replace("\r\n", "\n").replace("\r", "\n")
    # Files with marks, joined by `cat`, have some inside.
    return _MARK_IN_TEXT.sub("", text) if "\ufeff" in text else text


def shown_name(path: str | Path) -> str:
    """The name of a file as text that can be written anywhere: bytes that are no UTF-8 come as U+FFFD."""
    return os.fsencode(path).decode("utf-8", errors="replace")


def _read_stream(stream: BinaryIO | RawIOBase) -> bytes:
    """All that comes from a pipe, or as much of it as shows that it is too large."""
    parts, size = [], 0
    while size <= MAX_MIB << 20 and (part := stream.read(1 << 20)):
        parts.append(part)
        size += len(part)
    return b"".join(parts)


def _refuse_large(size: int, name: str) -> None:
    if size > MAX_MIB << 20:
        raise UnreadableText(name, f"larger than {MAX_MIB} MiB; split it")


def _without_mark(data: bytes) -> str:
    """Text of bytes without a mark. UTF-16 and UTF-32 have NUL bytes in every Latin letter and line break."""
    if data.count(0) * 8 > len(data):
        is_big = data[::2].count(0) > data[1::2].count(0)
        for encoding in ("utf-32-be", "utf-16-be") if is_big else ("utf-32-le", "utf-16-le"):
            with suppress(UnicodeDecodeError):
                return data.decode(encoding)
    return data.decode("utf-8", errors="replace")


def printable(text: str) -> str:
    r"""Text from a file or cluster that stays one line of text in a terminal, in a table and in JSON.

    Control characters, line breaks and marks that turn the writing direction come as escapes such as ``\x1b``, half an
    emoji as U+FFFD.
    """
    return _UNPRINTABLE.sub(lambda match: _escaped(match[0]), text)


def _escaped(character: str) -> str:
    return "\ufffd" if "\ud800" <= character <= "\udfff" else character.encode("unicode_escape").decode()
