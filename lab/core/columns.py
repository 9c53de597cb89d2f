"""Fit the columns of a table to a width in characters, for a terminal, a page or a picture."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from rich.cells import cell_len

GAP = 2


@dataclass(frozen=True, slots=True)
class ColumnSize:
    """The width that a column needs, and the width at which none of its texts wraps."""

    least: int
    most: int


def measure_column(texts: Sequence[str], *, wraps_at: int | None = None, breaks: str = r"\s") -> ColumnSize:
    """Measure a column. A text that is longer than ``wraps_at`` may wrap wherever the pattern ``breaks`` matches."""
    joined = "\n".join(texts)
    most = max(map(cell_len, joined.split("\n")))
    if wraps_at is None:
        return ColumnSize(most, most)
    longest_word = max(map(cell_len, re.split(breaks, joined)))
    return ColumnSize(max(longest_word, min(most, wraps_at)), most)


def fit_columns(sizes: Sequence[ColumnSize], width: int, *, required: int = 0, gap: int = GAP) -> list[int]:
    """Return the widths of as many leading columns as fit into ``width``, but at least of the ``required`` ones.

    The room that remains goes to the narrowest columns that would wrap.

    >>> fit_columns([ColumnSize(8, 30), ColumnSize(5, 5), ColumnSize(12, 12)], 20)
    [13, 5]
    """
    widths: list[int] = []
    room = width + gap
    for size in sizes:
        if len(widths) >= required and size.least + gap > room:
            break
        widths.append(size.least)
        room -= size.least + gap
    for _ in range(room):
        wrapping = [index for index, given in enumerate(widths) if given < sizes[index].most]
        if not wrapping:
            break
        widths[min(wrapping, key=lambda index: widths[index])] += 1
    return widths
