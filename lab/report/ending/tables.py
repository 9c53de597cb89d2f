"""Build the result tables that `lab summary` and every run print, including a quick run."""

from __future__ import annotations

import math
from itertools import product

from rich.cells import cell_len

from lab.claims.language import NOT_MEASURED
from lab.core.formatting import align
from lab.core.markdown import strip_markup
from lab.core.model import Verdict
from lab.report.analysis import SIGNS, WORST_FIRST, Analysis
from lab.report.ending.news import News
from lab.report.tables.grids import Grid, split
from lab.report.tables.pivot import build_grids
from lab.report.versions import explain_gates, join_names, name_exactly

WIDTH = 78
"""The usable width of a table in an 80-column terminal."""
MIN_COLUMN = 12
MIN_VERSIONS = 3
"""So many stay side by side, even if their values must be wrapped."""
EFFECTS_TITLE = "What happens"
SAME_CAUSE = "the same cause as above"

TextTable = tuple[list[str], list[list[str]]]
"""The header and the rows."""


def build_effects_tables(analysis: Analysis, news: News) -> list[TextTable]:
    """Return the effects in one table, or in as few as fit the terminal."""
    cells = analysis.group.cells
    labels = []
    values = []
    for effect in analysis.effects(cells):
        if all(text == NOT_MEASURED for text, _ in effect.texts):
            continue
        label = strip_markup(effect.label)
        is_outdated = analysis.group.tables[effect.stage].changes
        labels.append(f"{label} (outdated)" if is_outdated else label)
        attempts = analysis.index_attempts(effect.stage)
        texts = []
        for cell, (text, good) in zip(cells, effect.texts, strict=True):
            annotation = news.annotate(analysis, effect.claim, attempts.get(cell.name))
            texts.append(f"{SIGNS[good]}{text}{annotation}")
        values.append(texts)
    versions = [name_exactly(cell) for cell in cells]
    for number in range(1, len(cells) + 1):
        step = math.ceil(len(cells) / number)
        parts = [[row[start : start + step] for row in (versions, *values)] for start in range(0, len(cells), step)]
        if step <= MIN_VERSIONS or all(cell_len(align(part)[0]) <= WIDTH for part in parts):
            break
    return [_lay_out_effects(labels, part[0], part[1:]) for part in parts]


def _lay_out_effects(labels: list[str], versions: list[str], values: list[list[str]]) -> TextTable:
    """If the values leave little room for a label, put it on its own line above them."""
    header, *lines = align([versions, *values])
    if labels and WIDTH // 2 < cell_len(header) <= WIDTH:
        stacked = [[f"{label}\n{line}"] for label, line in zip(labels, lines, strict=True)]
        return [f"{EFFECTS_TITLE}\n{header}"], stacked
    rows = [[label, *texts] for label, texts in zip(labels, values, strict=True)]
    return [EFFECTS_TITLE, *versions], rows


def build_stage_tables(analysis: Analysis, stage: str) -> tuple[list[TextTable], list[str]]:
    """Return header and rows of a stage's tables, split so that no word has to be broken, and their footnotes."""
    sections = build_grids(analysis, stage)
    grids = sections["main"] + sections["details"]
    tables = []
    captions = []
    for grid in grids:
        captions.extend(grid.list_captions())
        for part in split(grid, _fits_terminal):
            tables.append(_to_plain_text(part))
    distinct_captions = list(dict.fromkeys(captions))
    return tables, distinct_captions + explain_gates(analysis.group.cells)


def _fits_terminal(grid: Grid) -> bool:
    header, rows = grid.to_text()
    width = 0
    for column in zip(header, *rows, strict=True):
        words = " ".join(column).split()
        longest_word = max(cell_len(word) for word in words)
        width += max(longest_word, MIN_COLUMN) + 2
    return width <= WIDTH


def _to_plain_text(grid: Grid) -> TextTable:
    header, rows = grid.to_text()
    plain_rows = []
    for row in rows:
        plain_rows.append([strip_markup(text) for text in row])
    return [strip_markup(title) for title in header], plain_rows


def build_verdicts_table(analysis: Analysis, *, with_held: bool, with_values: bool) -> TextTable:
    """Return header and rows: a row per claim and verdict, the worst first. Versions with one reason share a line.

    The cause of a failed stage is given for its first claim only.
    """
    labels = {cell.name: name_exactly(cell) for cell in analysis.group.cells}
    judgements = analysis.judgements()
    causes = {(attempt.cell.name, attempt.stage): attempt.cause for attempt in analysis.group.attempts}
    shown: set[tuple[str, str]] = set()
    rows = []
    for verdict, claim in product(WORST_FIRST, analysis.claims):
        versions_by_reason: dict[str, list[str]] = {}
        for cell, judgement in judgements.get(claim.id, {}).items():
            is_notable = verdict is not Verdict.HELD or judgement.warning
            if judgement.verdict is verdict and (with_held or is_notable):
                reason = f": {judgement.reason}" if with_values or is_notable else ""
                cause = causes.get((cell, claim.stage))
                if cause and cause in reason:
                    if (cell, claim.stage) in shown:
                        reason = reason.replace(cause, SAME_CAUSE)
                    shown.add((cell, claim.stage))
                versions_by_reason.setdefault(reason, []).append(labels[cell])
        lines = [join_names(versions) + reason for reason, versions in versions_by_reason.items()]
        if lines:
            title = claim.title
            if verdict is Verdict.MISSED and (effect := analysis.describe_missed_effect(claim)):
                title += f"\n{strip_markup(effect)}"
            text = "\n  ".join([title, *lines])
            rows.append([verdict.value, text])
    return ["Verdict", "Claim"], rows
