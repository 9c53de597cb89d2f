"""Tables of several versions, and how they are split to fit a page."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain

from lab.core.formatting import group_pairs
from lab.report.analysis import PLACEHOLDER
from lab.stages.common.values.tables import Entry

PAGE_PX = 830
"""The width of a Markdown file on GitHub."""
CHARACTER_PX = 8
PADDING_PX = 27
NAME_CHARS = 14
VALUE_CHARS = 10
"""Row names and values of up to these lengths get room for one line. Longer ones may wrap between words."""
EVERY_VERSION = "every version"


@dataclass(frozen=True, slots=True)
class Column:
    """The entries of versions that agree, by row. ``versions`` is empty if they are all versions of the grid."""

    title: str
    versions: str
    entries: Mapping[tuple[str, ...], Entry]

    @property
    def header(self) -> str:
        """The title and the versions, on separate lines."""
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
        """Return the header and the rows."""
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


def fits_page(grid: Grid) -> bool:
    """Estimate whether a browser shows the grid without a scroll bar, and without wrapping short texts."""
    header, rows = grid.to_text()
    width = 0
    for position, title in enumerate(header):
        texts = [row[position] for row in rows]
        words = re.split(r"\s|(?<=\w-)", " ".join([title, *texts]))
        unwrapped = NAME_CHARS if position < len(grid.index) else VALUE_CHARS
        longest_word = max(len(word) for word in words)
        longest_text = max((len(text) for text in texts), default=0)
        characters = max(longest_word, min(longest_text, unwrapped))
        width += characters * CHARACTER_PX + PADDING_PX
    return width <= PAGE_PX


def split(grid: Grid, fits: Callable[[Grid], bool] = fits_page) -> list[Grid]:
    """Distribute the columns over grids that fit. What differs between versions then comes first.

    A pod and its control get a grid of their own, which leaves room for their headers.
    """
    if not grid.columns:
        return []
    if fits(grid):
        return [grid]
    with_controls = []
    differing = []
    common = []
    for bundle in _bundle_columns(grid):
        has_control = bundle[0].title != bundle[-1].title
        if has_control:
            with_controls += _fill(grid, [bundle], fits)
        elif bundle[0].versions:
            differing.append(bundle)
        else:
            common.append(bundle)
    first, *others = with_controls + _fill(grid, differing, fits) + _fill(grid, common, fits)
    return [first, *(replace(part, caption="") for part in others)]


def _bundle_columns(grid: Grid) -> list[list[Column]]:
    """Return the columns that belong side by side: those of one title, after those of their control.

    The title of a pod extends that of its control, as "Burstable, with resources: {}" extends "Burstable".
    """
    bundles: list[list[Column]] = []
    by_title = group_pairs((column.title, column) for column in grid.columns)
    for title, columns in by_title.items():
        if bundles and title.startswith(f"{bundles[-1][-1].title}, with "):
            bundles[-1] = _name_versions(bundles[-1] + columns, grid.default_versions)
        else:
            bundles.append(columns)
    return bundles


def _name_versions(columns: list[Column], default_versions: str) -> list[Column]:
    """Name the versions of all columns, if any of them names its own."""
    if not any(column.versions for column in columns):
        return columns
    return [replace(column, versions=column.versions or default_versions) for column in columns]


def _fill(grid: Grid, wanted: Sequence[list[Column]], fits: Callable[[Grid], bool]) -> list[Grid]:
    """Fill one grid after the other. The columns of one bundle stay together if they fit."""
    bundles: list[list[Column]] = []
    for bundle in wanted:
        if fits(replace(grid, columns=bundle)):
            bundles.append(bundle)
        else:
            bundles.extend([column] for column in bundle)

    def join(chosen: Sequence[Sequence[Column]]) -> Grid:
        return replace(grid, columns=list(chain.from_iterable(chosen)))

    parts: list[list[list[Column]]] = []
    for bundle in bundles:
        if parts and fits(join([*parts[-1], bundle])):
            parts[-1].append(bundle)
        else:
            parts.append([bundle])
    # Two grids of similar width read better than a full one and a remainder.
    if len(parts) > 1:
        previous, last = parts[-2:]
        while len(previous) > len(last) + 1 and fits(join([previous[-1], *last])):
            last.insert(0, previous.pop())
    return [join(part) for part in parts]
