"""The closing table: a line for each effect, and a column for each version or for versions that agree."""

from collections.abc import Sequence
from typing import NamedTuple

from rich.cells import cell_len

from lab.claims.headlines import is_percentage, join_values
from lab.claims.language import NOT_MEASURED
from lab.core.formatting import group_pairs, wrap
from lab.core.markdown import strip_markup
from lab.core.model import Cell
from lab.report.analysis import SIGNS, Analysis
from lab.report.ending.news import News
from lab.report.ending.tables import TextTable
from lab.report.versions import name_cells, name_exactly

WIDTH = 80
MIN_VERSIONS = 2
"""So many always stay side by side, each in its own column."""
MIN_LABEL = 20
"""Labels are wrapped down to this width, before versions move to another table."""

Column = list[str]
"""A header and its values."""


class _Value(NamedTuple):
    text: str
    good: bool | None
    mark: str

    def generalize(self) -> _Value:
        """Percentages are sampled, so they agree if both are good, or both are bad. Their run does not matter."""
        general = self._replace(text="") if is_percentage(self.text) and self.good is not None else self
        return general._replace(mark="")


def build_effects_tables(analysis: Analysis, news: News) -> list[TextTable]:
    """Return the effects in one table, or in as few as fit the terminal."""
    cells = analysis.group.cells
    stages = ["Stage"]
    labels = [strip_markup(analysis.effects_title)]
    values: dict[Cell, list[_Value]] = {cell: [] for cell in cells}
    for effect in analysis.effects(cells):
        if all(text == NOT_MEASURED for text, _ in effect.texts):
            continue
        stages.append(effect.stage)
        labels.append(strip_markup(effect.label) + effect.mark)
        attempts = analysis.index_attempts(effect.stage)
        for cell, (text, good) in zip(cells, effect.texts, strict=True):
            mark = news.mark(analysis, attempts.get(cell.name))
            values[cell].append(_Value(analysis.word_effect(text, cell, effect.stage), good, mark))
    columns = [_build_column([cell], values) for cell in cells]
    if len(cells) > MIN_VERSIONS and _measure([stages, labels, *columns]) > WIDTH:
        agreeing = group_pairs((tuple(value.generalize() for value in values[cell]), cell) for cell in cells)
        columns = [_build_column(members, values) for members in agreeing.values()]
    room = WIDTH - _measure([stages]) - MIN_LABEL
    tables = []
    for part in _split(columns, room):
        header, *rows = map(list, zip(stages, labels, *part, strict=True))
        tables.append((header, rows))
    return tables


def _build_column(cells: Sequence[Cell], values: dict[Cell, list[_Value]]) -> Column:
    name = name_exactly(cells[0]) if len(cells) == 1 else name_cells(cells, list(values), ";\n")
    header = []
    for line in name.splitlines():
        header += wrap(line, MIN_LABEL)
    column = ["\n".join(header)]
    for row in zip(*(values[cell] for cell in cells), strict=True):
        text = join_values(value.text for value in row).replace("% to ", " to ")
        column.append(f"{SIGNS[row[0].good]}{text}{max(value.mark for value in row)}")
    return column


def _measure(columns: Sequence[Column]) -> int:
    widths = [max(map(cell_len, "\n".join(column).splitlines())) for column in columns]
    return sum(widths) + 2 * (len(columns) - 1)


def _split(columns: Sequence[Column], width: int) -> list[list[Column]]:
    parts: list[list[Column]] = [[]]
    for column in columns:
        if len(parts[-1]) >= MIN_VERSIONS and _measure([*parts[-1], column]) > width:
            parts.append([])
        parts[-1].append(column)
    return parts
