"""Formatting that all output shares: numbers, counts, sizes, wrapped text, aligned columns and JSON."""

import json
import math
import textwrap
from collections.abc import Collection, Iterable, Sequence
from decimal import Decimal

from rich.cells import cell_len, set_cell_size

MIB = 1 << 20
_GROUPED_FROM = 10_000

encode_json = json.JSONEncoder(ensure_ascii=False, check_circular=False).encode


def format_number(
    number: float, *, digits: int = 3, decimals: int | None = None, thresholds: Collection[float] = ()
) -> str:
    """Format a number for people: without an exponent, with its whole part in full, and about ``digits`` digits.

    ``decimals`` fixes the decimals instead. Either way, the figure gets more of them until it lies on the same side
    of each threshold as the number does.

    >>> [format_number(number) for number in (18_940_000, 1432, 206.133, 6.13281, 0.5, 0.00001234)]
    ['18,940,000', '1432', '206', '6.13', '0.5', '0.0000123']
    >>> format_number(0.5, decimals=2), format_number(127.96, thresholds=[128])
    ('0.50', '127.96')
    """
    if isinstance(number, float) and not math.isfinite(number):
        return str(number)
    exact = Decimal(str(number))
    places = max(0, digits - 1 - exact.adjusted()) if decimals is None else decimals
    while any(_compare(round(number, places), limit) != _compare(number, limit) for limit in thresholds):
        places += 1
    rounded = Decimal(str(round(number, places)))
    grouping = "," if abs(rounded) >= _GROUPED_FROM else ""
    text = f"{rounded:z{grouping}.{max(places, 0)}f}"
    return text.rstrip("0").removesuffix(".") if decimals is None and places else text


def _compare(number: float, limit: float) -> int:
    return (number > limit) - (number < limit)


def format_percent(fraction: float, decimals: int = 1, thresholds: Collection[float] = ()) -> str:
    """Format a fraction, such as 0.126, as ``12.6%``. The thresholds are fractions too."""
    # In binary arithmetic, 0.07 * 100 is not 7.
    percentage, *limits = (round(number * 100, 9) for number in (fraction, *thresholds))
    return f"{format_number(percentage, decimals=decimals, thresholds=limits)}%"


def format_amount(number: float, unit: str) -> str:
    return f"{format_number(number, digits=choose_digits(unit))} {unit}"


def choose_digits(unit: str) -> int:
    """Return the significant digits for a unit. A limit such as 1.125 CPUs keeps every millicore."""
    return 6 if unit in ("CPU", "CPUs") else 3


def count(number: float, noun: str) -> str:
    """Format a count, as in ``1 pod`` or ``0.5 CPUs``."""
    return format_amount(number, noun if number == 1 else f"{noun}s")


def format_mib(size_bytes: float) -> str:
    """Format a number of bytes, as in ``206 MiB`` or ``6.13 MiB``."""
    return f"{format_number(size_bytes / MIB)} MiB"


def format_gib(size_bytes: float) -> str:
    return f"{format_number(size_bytes / (1 << 30), decimals=1)} GiB"


def group_pairs[K, V](pairs: Iterable[tuple[K, V]]) -> dict[K, list[V]]:
    """Group values by key, both in their order, so that a text which several versions share is shown once."""
    groups: dict[K, list[V]] = {}
    for key, value in pairs:
        groups.setdefault(key, []).append(value)
    return groups


def join_with_and(texts: Sequence[str]) -> str:
    """Join texts as ``a, b and c``."""
    *others, last = texts
    return f"{', '.join(others)} and {last}" if others else last


def format_size(size_mib: float, unit: str = " MiB") -> str:
    """Return a measured size, such as ``183 MiB`` or ``2.8 MiB``."""
    return format_number(size_mib, decimals=0 if round(size_mib, 1) >= 10 else 1) + unit


def wrap(text: str, width: int, indent: str = "", hang: int = 0) -> list[str]:
    """Wrap a text between words, so that paths and flags stay whole. Later lines are indented by ``hang`` more."""
    later = indent + " " * hang
    return textwrap.wrap(
        text,
        width,
        initial_indent=indent,
        subsequent_indent=later,
        break_long_words=False,
        break_on_hyphens=False,
    )


def align(rows: Sequence[Sequence[str]]) -> list[str]:
    """Pad every column to its widest cell on a terminal, with two spaces before it."""
    widths = [max(map(cell_len, column)) for column in zip(*rows, strict=True)]
    return ["  " + "  ".join(map(set_cell_size, row, widths, strict=True)) for row in rows]


def merge_encoded(first: str, second: str) -> str:
    """Merge two encoded, non-empty JSON objects, so that a part that repeats is encoded only once."""
    return f"{first[:-1]}, {second[1:]}"


def keep_end(text: str, length: int) -> str:
    """Return the end of a text. The cut is marked, so that what it leaves of a Secret's value can be masked."""
    return text if len(text) <= length else f"…{text[-length:]}"
