"""Generated passwords, and the spellings that programs on a node give them."""

import html
import json
import random
import re
import shlex
from urllib.parse import quote

WORD = re.compile(r"[G-TV-Z]{5}")
"""A password alternates between such words, which no encoding changes, and characters that some do change."""
SPECIAL = [
    *(character.encode() for character in "&<>\"\\'%+/ \t\n\x01\x7fé\xa0\u2028😀\U000e0001"),
    *(b"\\n", b"\\u0026", b"%41", b"  ", b"\r\n", b"\xff", b"\xe2\x82", b"\xc3\xc3"),
]
GO_ESCAPES = {"\a": r"\a", "\t": r"\t", "\n": r"\n", "\r": r"\r", '"': r"\"", "\\": r"\\"}


def generate_password(rng: random.Random) -> bytes:
    parts = []
    for _ in range(rng.choice([2, 3, 4, 20])):
        parts += rng.choices(SPECIAL, k=rng.randint(1, 3))
        parts.append("".join(rng.choices("GHJKLMNPQRSTVWXYZ", k=5)).encode())
    return b"".join(parts[1:])


def find_leaks(password: bytes, text: str) -> list[str]:
    return [word for word in WORD.findall(password.decode("latin-1")) if word in text]


def marshal_as_go(data: bytes) -> bytes:
    """encoding/json: HTML's characters are escaped, and every invalid byte becomes one replacement character."""
    text = json.dumps(data.decode(errors="surrogateescape"), ensure_ascii=False)
    text = re.sub("[\udc80-\udcff]", lambda _: r"\ufffd", text)
    return re.sub("[&<>\u2028\u2029]", lambda match: rf"\u{ord(match[0]):04x}", text).encode()


def quote_as_go(data: bytes) -> bytes:
    """strconv.Quote, which %q and klog use."""
    characters = map(_escape_as_go, data.decode(errors="surrogateescape"))
    return f'"{"".join(characters)}"'.encode()


def _escape_as_go(character: str) -> str:
    code = ord(character)
    if character in GO_ESCAPES or character.isprintable():
        return GO_ESCAPES.get(character, character)
    if code < 0x80 or 0xDC80 <= code <= 0xDCFF:
        return rf"\x{code & 0xFF:02x}"
    return rf"\u{code:04x}" if code < 0x10000 else rf"\U{code:08x}"


QUOTINGS = [marshal_as_go, quote_as_go, lambda data: json.dumps(data.decode(errors="replace")).encode()]
INNERMOST = [
    lambda data: data,
    lambda data: data,
    lambda data: quote(data, safe="").encode(),
    lambda data: html.escape(data.decode(errors="replace")).encode(),
    lambda data: repr(data).encode(),
]
OUTERMOST = [str, str, lambda text: " ".join(text.split())]


def spell(rng: random.Random, password: bytes) -> str:
    """Return a line with a password, as the lab reads it after it has passed through several programs."""
    data = rng.choice(INNERMOST)(password)
    for _ in range(rng.randint(0, 4)):
        data = rng.choice(QUOTINGS)(b"login " + data + b" failed")
    return rng.choice(OUTERMOST)(data.decode(errors="replace"))


def quote_for_shell(password: bytes) -> str:
    return shlex.quote(json.dumps(password.decode(errors="replace")))
