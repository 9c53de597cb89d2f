"""Generate the scalars on which YAML parsers disagree, as the text that a user writes."""

import json

import yaml

KNOWN = [
    "Y", "n", "on", "OFF", "true", "=", "<<", "~", "null", ".inf", "012345678901", "4821e07", "08", "0644", "0o644",
    "0x1f", "0b-1", "1_000", "1e3", "1.0", "1.10", ".5", "._5", "-0", "12:30", "1:30.5", "123456.7", "1e-5",
    "9007199254740993", "9223372036854775808", "123456789012345678901234567890", "1e400", "0x" + "5f" * 20,
    "2026-03-01", "2026-03-01T10:00:00Z", "2026-3-1 10:00:00.50", "2026-13-45",
]  # fmt: skip
UNSENDABLE = ("~", "null", ".inf", "<<", "9223372036854775808")
"""Without quotes, kubectl refuses these as keys or values, or they remove a field."""
TEXTS = ["", "🚀 go", "a\x85b", "a\u2028b", "a\x7fb", "two\nlines\n", " a \n\n b\t", "a\n---\nb", "\\ud83d\\ude80"]
_PIECES = [*"0189_.eExXob+-:", "00", "10", "2026-03-01", "T10:00:00Z"]
_CHARACTERS = [*"ay0 \n\t\r'\"\\#:-{[,&*!|>%@é", "\x85", "\xa0", "\u2028", "\ufeff", "🚀", "word " * 20]


def quote(text):
    """Return a string in double quotes, on one line."""
    return yaml.safe_dump(text, default_style='"', width=1 << 20).strip()


def quote_for_toml(text):
    return json.dumps(text, ensure_ascii=False).replace("\x7f", "\\u007f")


def generate_words(random, count):
    """Return the known scalars, and further ones that look like numbers or dates."""
    words = [random.choice("0019.+") + "".join(random.choices(_PIECES, k=random.randint(1, 4))) for _ in range(count)]
    return list(dict.fromkeys([*KNOWN, *(word.rstrip(":") for word in words)]))


def generate_strings(random, count):
    """Return strings that need quotes or escapes."""
    texts = ["".join(random.choices(_CHARACTERS, k=random.randint(1, 8))) for _ in range(count)]
    return list(dict.fromkeys([*generate_words(random, count), *TEXTS, *texts]))


def generate_plain(random, count):
    """Return scalars that kubectl accepts as values without quotes."""
    return [word for word in generate_words(random, count) if word not in UNSENDABLE]
