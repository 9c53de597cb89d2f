"""Build the result tables printed at the end of a run, including a quick run."""

from __future__ import annotations

from itertools import product

from rich.cells import cell_len

from lab.core.formatting import align
from lab.core.markdown import strip_markup
from lab.core.model import Outcome
from lab.report.finding import SIGNS, WORST_FIRST, Finding
from lab.report.grids import Grid, split
from lab.report.pivot import build_grids
from lab.report.versions import explain_gates, name_exactly

WIDTH = 78
"""The usable width of a table in an 80-column terminal."""
MIN_COLUMN = 12


def build_effects_table(finding: Finding) -> tuple[list[str], list[list[str]]]:
    """Return header and rows. If the values leave little room for a label, put it on its own line above them."""
    cells = finding.group.cells
    rows = [
        [strip_markup(row.label), *(f"{SIGNS[good]}{text}" for text, good in row.texts)]
        for row in finding.effects(cells)
    ]
    labels = [name_exactly(cell) for cell in cells]
    header, *lines = align([labels, *(row[1:] for row in rows)])
    if rows and WIDTH // 2 < cell_len(header) <= WIDTH:
        stacked = [[f"{row[0]}\n{line}"] for row, line in zip(rows, lines, strict=True)]
        return [f"what happens\n{header}"], stacked + [[text] for text in explain_gates(cells)]
    return ["what happens", *(cell.label for cell in cells)], rows


def build_stage_tables(finding: Finding, stage: str) -> tuple[list[tuple[list[str], list[list[str]]]], list[str]]:
    """Return header and rows of a stage's tables, split so that no word has to be broken, and their footnotes."""

    def fits(grid: Grid) -> bool:
        header, rows = grid.to_text()
        words = [max(map(cell_len, " ".join(column).split())) for column in zip(header, *rows, strict=True)]
        return sum(max(width, MIN_COLUMN) + 2 for width in words) <= WIDTH

    grids = [*build_grids(finding, stage), *build_grids(finding, stage, "details")]
    tables = []
    for grid in grids:
        for part in split(grid, fits):
            header, rows = part.to_text()
            tables.append((list(map(strip_markup, header)), [list(map(strip_markup, row)) for row in rows]))
    captions = dict.fromkeys(text for grid in grids for text in grid.list_captions())
    return tables, [*captions, *explain_gates(finding.group.cells)]


def build_verdicts_table(finding: Finding, *, with_held: bool, with_values: bool) -> tuple[list[str], list[list[str]]]:
    """Return header and rows: a row per claim and verdict, the worst first. Versions with one reason share a line."""
    labels = {cell.name: cell.label for cell in finding.group.cells}
    verdicts = finding.verdicts()
    rows = []
    for outcome, claim in product(WORST_FIRST, finding.claims):
        is_held = outcome is Outcome.HELD
        versions: dict[str, list[str]] = {}
        for cell, verdict in verdicts.get(claim.id, {}).items():
            is_notable = not is_held or verdict.warning
            if verdict.outcome is outcome and (with_held or is_notable):
                reason = f": {verdict.reason}" if with_values or is_notable else ""
                versions.setdefault(reason, []).append(labels[cell])
        if lines := [", ".join(names) + reason for reason, names in versions.items()]:
            rows.append([outcome.value, "\n  ".join([claim.title, *lines])])
    return ["verdict", "claim"], rows
