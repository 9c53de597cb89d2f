"""The closing table: a line for each effect, and a column for each version or for versions that agree."""

from collections.abc import Sequence
from typing import NamedTuple

from lab.claims.effects import EffectValue, join_values
from lab.core.columns import fit_columns, measure_column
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
    percentages: tuple[EffectValue, ...] = ()
    """The value in each attempt that counts, if all of them are percentages."""

    def generalize(self) -> _Value:
        """Percentages are sampled, so they agree if both are good, or both are bad. Their run does not matter."""
        general = self._replace(text="") if self.percentages and self.good is not None else self
        return general._replace(mark="", percentages=())


def build_effects_tables(analysis: Analysis, news: News) -> list[TextTable]:
    cells = analysis.group.cells
    stages = ["Stage"]
    labels = [strip_markup(analysis.effects_title)]
    values: dict[Cell, list[_Value]] = {cell: [] for cell in cells}
    for row in analysis.effects(cells):
        if not any(effect.is_measured for effect in row.effects):
            continue
        stages.append(row.stage)
        labels.append(strip_markup(row.label) + row.mark)
        attempts = analysis.index_attempts(row.stage)
        for cell, effect in zip(cells, row.effects, strict=True):
            percentages = tuple(effect.values) if effect.is_percentage else ()
            wording = analysis.word_effect(effect, cell, row.stage)
            mark = news.mark(analysis, attempts.get(cell.name))
            values[cell].append(_Value(wording, effect.is_good, mark, percentages))
    columns = [_build_column([cell], values) for cell in cells]
    unwrapped = [measure_column(column) for column in (stages, labels, *columns)]
    if len(cells) > MIN_VERSIONS and len(fit_columns(unwrapped, WIDTH)) < len(unwrapped):
        agreeing = group_pairs((tuple(value.generalize() for value in values[cell]), cell) for cell in cells)
        columns = [_build_column(members, values) for members in agreeing.values()]
    names = [measure_column(stages), measure_column(labels, wraps_at=MIN_LABEL)]
    tables = []
    while columns:
        widths = fit_columns([*names, *map(measure_column, columns)], WIDTH, required=len(names) + MIN_VERSIONS)
        end = len(widths) - len(names)
        header, *rows = map(list, zip(stages, labels, *columns[:end], strict=True))
        tables.append((header, rows))
        columns = columns[end:]
    return tables


def _build_column(cells: Sequence[Cell], values: dict[Cell, list[_Value]]) -> Column:
    name = name_exactly(cells[0]) if len(cells) == 1 else name_cells(cells, list(values), ";\n")
    header = []
    for line in name.splitlines():
        header += wrap(line, MIN_LABEL)
    column = ["\n".join(header)]
    for row in zip(*(values[cell] for cell in cells), strict=True):
        # The versions of a column have the same text, unless their values are percentages.
        percentages = [percentage for value in row for percentage in value.percentages]
        text = join_values(percentages, is_brief=True) if percentages else row[0].text
        column.append(f"{SIGNS[row[0].good]}{text}{max(value.mark for value in row)}")
    return column
