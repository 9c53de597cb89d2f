"""The table of effects that opens a summary. Its Markdown, its page and its picture all show these blocks."""

from collections.abc import Sequence

from lab.core.model import Cell
from lab.report.analysis import PLACEHOLDER, Analysis
from lab.report.article.findings import FindingOutcome, list_findings
from lab.report.summary.blocks import Effects
from lab.rules.qos import FIX_GATE

MAX_EFFECT_COLUMNS = 4
ARTICLE_ROW = "↳ *in the article*"


def split_cells(analysis: Analysis) -> tuple[list[Cell], list[Cell]]:
    """Return the cells of the first table, and those with feature gate overrides if it has no room for them."""
    further = []
    if len(analysis.group.cells) > MAX_EFFECT_COLUMNS and analysis.plain_cells:
        # Switching the fix off proves the cause.
        further = [cell for cell in analysis.gated_cells if [gate.name for gate in cell.gates] != [FIX_GATE]]
    return [cell for cell in analysis.ordered_cells if cell not in further] + analysis.reference_cells, further


def build_effects(analysis: Analysis, cells: Sequence[Cell], *, is_linked: bool = False) -> list[Effects]:
    """Return the table for these cells, unless no effect was measured on any of them."""
    findings = list_findings(analysis, cells)
    title = analysis.effects_title
    versions = [analysis.name_column(cell) for cell in cells]
    marks = {row.stage: row.mark for row in analysis.effects(cells)}
    effects = Effects(title=title, versions=versions, findings=findings, marks=marks, is_linked=is_linked)
    return [effects] if findings else []


def list_rows(effects: Effects) -> list[tuple[str, Sequence[FindingOutcome]]]:
    """Return the label and the outcomes of each row. Below a finding of the article is a row with its values."""
    rows: list[tuple[str, Sequence[FindingOutcome]]] = []
    for finding in effects.findings:
        label = finding.label + effects.marks[finding.stage]
        if any(label == name for name, _ in rows):
            label += f" (row {len(rows) + 1})"
        rows.append((label, finding.outcomes))
        if finding.topic:
            rows.append((ARTICLE_ROW, [_quote_article(outcome) for outcome in finding.outcomes]))
    return rows


def _quote_article(outcome: FindingOutcome) -> FindingOutcome:
    text = outcome.published or PLACEHOLDER
    return FindingOutcome(text=f"{text} (differs)" if outcome.agrees is False else text, agrees=outcome.agrees)
