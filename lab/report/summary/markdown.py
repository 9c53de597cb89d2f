"""Render the blocks of the summary as ``results/summary.md``."""

import html
from collections.abc import Iterable, Sequence

from lab.core.markdown import bullets, escape, escape_controls, paragraph, protect, table
from lab.report.analysis import SIGNS, Analysis
from lab.report.article.findings import FindingOutcome
from lab.report.summary import blocks
from lab.report.summary.charted import get_title
from lab.report.summary.effects import ARTICLE_ROW, list_rows
from lab.report.summary.layout import lay_out
from lab.report.tables.grids import Grid, split
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.stages.common.values.tables import Entry


def render(analyses: Sequence[Analysis], result_grid: ResultGrid[Reading], notes: str = "") -> str:
    """Render the summary. ``notes`` is the content of ``notes.md``."""
    return escape_controls(_render_all(lay_out(analyses, result_grid, notes))) + "\n"


def _render_all(content: Iterable[blocks.Block]) -> str:
    return "\n\n".join(filter(None, map(_render_block, content)))


def _render_block(block: blocks.Block) -> str:
    match block:
        case blocks.Heading(level, text):
            return f"{'#' * level} {escape(text)}"
        case blocks.Paragraph(text):
            return paragraph(text)
        case blocks.Bullets(items):
            return bullets(items)
        case blocks.Code(language, text):
            return f"```{language}\n{text}\n```"
        case blocks.Notes(text):
            return text
        case blocks.TextTable(header, rows):
            return table(header, rows)
        case Grid():
            return table(*block.to_text(_highlight))
        case blocks.Effects():
            return _render_effects(block)
        case blocks.Chart(analysis, stage, is_stored):
            return f"![{get_title(analysis, stage)}]({stage}.svg)" if is_stored else ""
        case blocks.LinkedValues():
            return ""
        case blocks.Collapsed(title, content):
            # GitHub requires the blank lines.
            summary = html.escape(title, quote=False)
            return f"<details><summary>{summary}</summary>\n\n{_render_all(content)}\n\n</details>"


def _highlight(entry: Entry) -> str:
    text = protect(entry.text)
    if entry.tone == "bad":
        text = f"**{text}**"
    if published := entry.format_difference():
        text += f" (article: {protect(published)})"
    return text


def _render_effects(effects: blocks.Effects) -> str:
    rows = []
    for label, outcomes in list_rows(effects):
        rows.append((label, [_format_outcome(outcome, is_quoted=label == ARTICLE_ROW) for outcome in outcomes]))
    parts = split(Grid.from_rows(effects.title, effects.versions, rows))
    return "\n\n".join(table(*part.to_text()) for part in parts)


def _format_outcome(outcome: FindingOutcome, *, is_quoted: bool) -> str:
    text = protect(SIGNS[outcome.good] + outcome.text)
    return f"**{text}**" if is_quoted and outcome.agrees is False else text
