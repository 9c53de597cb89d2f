"""Tables of several versions, and how they are split to fit a page."""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from lab.core.columns import GAP, fit_columns, measure_column
from lab.report.analysis import PLACEHOLDER
from lab.stages.common.values.tables import Entry

NAME_CHARS = 14
VALUE_CHARS = 10
"""Row names and values of up to these lengths get room for one line. Longer ones may wrap between words."""
EVERY_VERSION = "every version"


@dataclass(frozen=True, slots=True, kw_only=True)
class Medium:
    """Where a table is shown: its width and the gap between columns in characters, and where a line can break."""

    width: int
    gap: int
    breaks: str


PAGE = Medium(width=98, gap=3, breaks=r"\s|(?<=\w-)")
"""A Markdown file on GitHub, which is 830 pixels wide."""
TERMINAL = Medium(width=78, gap=GAP, breaks=r"\s")
"""A terminal of 80 columns, without the margin of a table."""


@dataclass(frozen=True, slots=True)
class Column:
    """The entries of versions that agree, by row. ``versions`` is empty if they are all versions of the grid."""

    title: str
    versions: str
    entries: Mapping[tuple[str, ...], Entry]

    @property
    def header(self) -> str:
        return "\n".join(line for line in (self.title, self.versions) if line)


@dataclass(frozen=True, slots=True, kw_only=True)
class Grid:
    """A table of several versions. ``index`` has the headers of the row names.

    ``default_versions`` names the versions of the columns that name none, if the reader needs to be told.
    """

    index: tuple[str, ...]
    keys: Sequence[tuple[str, ...]]
    columns: Sequence[Column]
    caption: str = ""
    default_versions: str = ""

    @classmethod
    def from_rows(cls, index: str, versions: Sequence[str], rows: Sequence[tuple[str, Sequence[str]]]) -> Grid:
        """Return a grid of named rows. A repeated name gets trailing spaces, which no table shows."""
        names = [name for name, _ in rows]
        keys: list[tuple[str, ...]] = [
            (name + " " * names[:position].count(name),) for position, name in enumerate(names)
        ]
        columns = []
        for position, version in enumerate(versions):
            entries = {key: Entry((), texts[position]) for key, (_, texts) in zip(keys, rows, strict=True)}
            columns.append(Column("", version, entries))
        return cls(index=(index,), keys=keys, columns=columns)

    def iter_rows(self) -> Iterator[tuple[list[str], list[Entry]]]:
        """Yield the names and the entries of every row. Names that repeat those above are blank."""
        above: tuple[str, ...] = ()
        for key in self.keys:
            if not any(key in column.entries for column in self.columns):
                continue
            placeholder = Entry(key, PLACEHOLDER)
            entries = [column.entries.get(key, placeholder) for column in self.columns]
            yield _blank_repeated_names(key, above), entries
            above = key

    def to_text(self, show: Callable[[Entry], str] = lambda entry: entry.text) -> tuple[list[str], list[list[str]]]:
        header = [*self.index, *(column.header for column in self.columns)]
        rows = []
        for names, entries in self.iter_rows():
            rows.append(names + [show(entry) for entry in entries])
        return header, rows

    def list_captions(self) -> list[str]:
        """Return the sentences that introduce the grid: its caption, and the versions that no header names."""
        sentences = [self.caption] if self.caption else []
        if self.default_versions == EVERY_VERSION:
            # A report says that once.
            return sentences
        unnamed = [column for column in self.columns if not column.versions]
        if self.default_versions and len(unnamed) == len(self.columns):
            sentences.append(f"The following values apply to {self.default_versions}")
        elif self.default_versions and unnamed:
            sentences.append(f"A column that names no version applies to {self.default_versions}")
        return sentences


def _blank_repeated_names(key: tuple[str, ...], above: tuple[str, ...]) -> list[str]:
    names = []
    for length, name in enumerate(key, start=1):
        is_repeated = key[:length] == above[:length]
        names.append("" if is_repeated else name)
    return names


def fit_grid(grid: Grid, medium: Medium) -> list[int]:
    """Return the widths of the row names, and of as many columns as fit beside them, but at least of one."""
    header, rows = grid.to_text()
    sizes = []
    for position, texts in enumerate(zip(header, *rows, strict=True)):
        wraps_at = NAME_CHARS if position < len(grid.index) else VALUE_CHARS
        sizes.append(measure_column(texts, wraps_at=wraps_at, breaks=medium.breaks))
    return fit_columns(sizes, medium.width, required=len(grid.index) + 1, gap=medium.gap)


def split(grid: Grid, medium: Medium = PAGE) -> Iterator[Grid]:
    """Distribute the columns over grids that fit. The versions of one title stay together, unless they fill a grid."""
    while grid.columns:
        end = len(fit_grid(grid, medium)) - len(grid.index)
        if end < len(grid.columns):
            # Two grids of similar width read better than a full one and a remainder.
            end = min(end, math.ceil(len(grid.columns) / 2))
            titles = [column.title for column in grid.columns]
            end = titles.index(titles[end]) or end
        yield replace(grid, columns=grid.columns[:end])
        grid = replace(grid, columns=grid.columns[end:], caption="")
