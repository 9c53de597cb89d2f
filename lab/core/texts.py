"""Read text files and standard input."""

import base64
import json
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
    """A binary or unreadable file. ``cause`` is the message without the file name."""

    def __init__(self, name: str, cause: str) -> None:
        super().__init__(f"{name}: {cause}")
        self.cause = cause


MAX_MIB = 1024
"""The file size limit. All pods of a very large cluster take a few hundred MiB as YAML."""

_COMPRESSED = re.compile(
    rb"(?P<gzip>\x1f\x8b)|(?P<zip>PK\x03\x04)|(?P<bzip2>BZh\d1AY&SY)|(?P<xz>\xfd7zXZ)|(?P<zstd>\x28\xb5\x2f\xfd)"
)
_EMBEDDED_BOM = re.compile("^\ufeff", re.MULTILINE)
_UNPRINTABLE = re.compile("[\0-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff\ufffe\uffff]")


def read_text(path: str | Path) -> str:
    """Read a file, or standard input for ``"-"``. Raise UnreadableText on failure."""
    if path == "-":
        return decode_text(_read_stream(sys.stdin.buffer), "standard input")
    name = format_file_name(path)
    try:
        with open(path, "rb", buffering=0) as file:
            info = os.fstat(file.fileno())
            if stat.S_ISREG(info.st_mode):
                _check_size(info.st_size, name)
                data = file.readall()
            else:
                data = _read_stream(file)
    except FileNotFoundError:
        raise UnreadableText(name, "there is no such file") from None
    except OSError as error:
        raise UnreadableText(name, f"cannot be read: {error.strerror}") from error
    return decode_text(data, name)


def read_if_possible(path: str) -> str:
    """Return the text of a regular file, or nothing if it has none."""
    with suppress(UnreadableText):
        return read_text(path) if os.path.isfile(path) else ""
    return ""


def is_binary(path: str) -> bool:
    """Return whether a regular file starts like something other than text, without reading all of it."""
    with suppress(OSError), open(path, "rb") as file:
        try:
            decode_text(file.read(4096), path)
        except UnreadableText:
            return True
    return False


def decode_text(data: bytes, name: str) -> str:
    """Decode UTF-8, UTF-16 or UTF-32 and normalize line endings. Raise UnreadableText for binary data.

    Bytes in a legacy code page become U+FFFD, because the code page cannot be detected.
    """
    _check_size(len(data), name)
    if compression := _COMPRESSED.match(data):
        raise UnreadableText(name, f"compressed with {compression.lastgroup}; unpack it first")
    encoding = json.detect_encoding(data)
    # A file of git-crypt starts with NUL too. In UTF-16 without a BOM, most characters have one.
    is_binary_data = encoding.endswith(("-be", "-le")) and data.count(0) * 8 <= len(data)
    text = data.decode("utf-8" if is_binary_data else encoding, errors="replace")
    if "\0" in text:
        line = text.count("\n", 0, text.index("\0")) + 1
        raise UnreadableText(name, f"not a text file: line {line} has a NUL character")
    if "\r" in text:
        text = text.replace("\r\n", "\n").replace("\r", "\n")
    # Files concatenated with `cat` can contain more BOMs.
    return _EMBEDDED_BOM.sub("", text) if "\ufeff" in text else text


def find_undecodable_line(data: bytes) -> int | None:
    """Return the number of the first line in which :func:`decode_text` replaces a byte, if there is one."""
    try:
        data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        before = error.object[: error.start].decode(json.detect_encoding(data), errors="replace")
        return len(re.split(r"\r\n?|\n", before))
    return None


def format_file_name(path: str | Path) -> str:
    """Return a file name for display, with invalid UTF-8 replaced by U+FFFD."""
    return os.fsencode(path).decode("utf-8", errors="replace")


def _read_stream(stream: BinaryIO | RawIOBase) -> bytes:
    """Read until the end of the stream, or until the size limit is exceeded."""
    chunks = []
    size = 0
    while size <= MAX_MIB << 20:
        chunk = stream.read(1 << 20)
        if not chunk:
            break
        chunks.append(chunk)
        size += len(chunk)
    return b"".join(chunks)


def _check_size(size: int, name: str) -> None:
    if size > MAX_MIB << 20:
        raise UnreadableText(name, f"larger than {MAX_MIB} MiB; split it")


def printable(text: str) -> str:
    """Escape control characters, line breaks and bidirectional overrides, and replace lone surrogates with U+FFFD."""
    return _UNPRINTABLE.sub(lambda match: _escape(match[0]), text)


def _escape(character: str) -> str:
    is_surrogate = "\ud800" <= character <= "\udfff"
    if is_surrogate:
        return "\ufffd"
    return character.encode("unicode_escape").decode()


def decode_base64(text: str) -> bytes | None:
    """Decode a value of a Secret's ``data``, which may have line breaks. Return None if it is invalid."""
    try:
        return base64.b64decode("".join(text.splitlines()), validate=True)
    except ValueError:
        return None
