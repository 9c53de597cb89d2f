"""Render the results as one script-free HTML file in which every value links to its line of raw output."""

from __future__ import annotations

import functools
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import jinja2
from markdown_it import MarkdownIt
from markupsafe import Markup

from lab.core import markdown
from lab.report import versions
from lab.report.analysis import Analysis, format_value
from lab.report.article import claims as article
from lab.report.article import findings, reproduction
from lab.report.article import remarks as article_remarks
from lab.report.frames import list_values
from lab.report.page import pictures
from lab.report.summary import markdown as summary
from lab.report.summary import runs
from lab.report.tables import grids, pivot
from lab.report.tables.evidence import quote_rankings
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.results.store import Attempt
from lab.results.tables import StageTable

MAX_LINE_CHARS = 1500
PLAIN_SIGNS = str.maketrans({"✅": "✓", "❌": "✗", "⚠": "~", "\ufe0f": "", "❓": "?"})
"""Replacements for emoji, which not every system can display."""
MARKDOWN = MarkdownIt("commonmark", {"html": False}).enable("table")


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkedValue:
    """A value in a table, with the anchor of its line of raw output (empty if there is none)."""

    text: str
    unit: str
    anchor: str


@dataclass(slots=True)
class RawLines:
    """The linked lines of raw output: location and text by anchor."""

    lines: dict[str, tuple[str, str]] = field(default_factory=dict)
    _files: dict[Path, dict[str, list[str]]] = field(default_factory=dict)

    def add(self, attempt: Attempt, source: str) -> str:
        """Register a line such as ``cgroups.jsonl:12`` and return its anchor, which is empty if there is no such line.

        All links are made here, so none can point to output that the attempt does not have.
        """
        name, _, number = source.rpartition(":")
        if not name:
            return ""
        if attempt.path not in self._files:
            raw = attempt.raw()
            self._files[attempt.path] = {file: text.splitlines() for file, text in raw.items()}
        lines = self._files[attempt.path].get(name, [])
        if not 1 <= int(number) <= len(lines):
            return ""
        location = f"{attempt.location}/raw/{name}, line {number}"
        anchor = re.sub(r"[^A-Za-z0-9.-]+", "-", location)
        line = lines[int(number) - 1].strip()
        if len(line) > MAX_LINE_CHARS:
            line = line[:MAX_LINE_CHARS] + " …"
        self.lines[anchor] = (location, line)
        return anchor


def render(analyses: Sequence[Analysis], result_grid: ResultGrid[Reading], notes: str = "") -> str:
    """Render the HTML report. ``notes`` is the content of ``notes.md``."""
    raw = RawLines()
    template = _load_templates().get_template("page.html.j2")
    body = template.render(
        analyses=analyses,
        left_out=summary.list_excluded(result_grid),
        prominent={title: _render_notes(text) for title, text in summary.extract_prominent(notes).items()},
        notes=_render_notes(summary.remove_prominent(notes)),
        article=article,
        article_remarks=article_remarks,
        findings=findings,
        summary=summary,
        values=lambda analysis, comparison: build_values_table(analysis, comparison, raw),
        picture=_render_picture,
        pictures=pictures,
        grids=grids,
        pivot=pivot,
        quote_rankings=quote_rankings,
        reproduction=reproduction,
        runs=runs,
        versions=versions,
        result_grid=result_grid,
        raw=raw,
    )
    if not analyses:
        return _render_document("No results yet", body)
    return _render_document(analyses[0].heading or analyses[0].title(), body)


def _render_notes(text: str) -> Markup:
    """The page is shared alone, so a link that leaves the results folder becomes its path."""
    return Markup(MARKDOWN.render(re.sub(r"(?<!!)\[([^]]+)\]\(\.\./([^)]+)\)", r"\1 (`\2`)", text)))


def _render_picture(analysis: Analysis, comparison: StageTable, width: int) -> Markup:
    return Markup(pictures.render_svg(analysis, comparison, width))


def render_markdown(title: str, text: str) -> str:
    """Render Markdown as an HTML page in the style of the report."""
    return _render_document(title, MARKDOWN.render(text.translate(PLAIN_SIGNS)))


def _render_document(title: str, body: str) -> str:
    template = _load_templates().get_template("document.html.j2")
    document = template.render(title=title.replace("`", ""), body=Markup(body))
    return markdown.escape_controls(document)


@functools.cache
def _load_templates() -> jinja2.Environment:
    templates = jinja2.Environment(
        loader=jinja2.PackageLoader("lab.report.page", "."),
        autoescape=True,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    templates.filters["prose"] = _render_prose
    return templates


def _render_prose(text: str) -> Markup:
    source = markdown.escape(text).translate(PLAIN_SIGNS)
    return Markup(MARKDOWN.renderInline(source))


def build_values_table(
    analysis: Analysis, comparison: StageTable, raw: RawLines
) -> list[tuple[str, str, list[list[LinkedValue]]]]:
    """Return rows of pod, quantity, and the values of all repetitions for each version."""
    attempts = {attempt.cell.name: attempt for attempt in comparison.attempts}
    rows: dict[tuple[str, str], dict[str, list[LinkedValue]]] = {}
    for row in list_values(comparison.attempts, analysis.stages).to_dict("records"):
        columns = rows.setdefault((row["pod"], row["quantity"]), {cell: [] for cell in attempts})
        anchor = raw.add(attempts[row["cell"]], str(row["source"]))
        value = LinkedValue(text=format_value(row["value"]), unit=row["unit"], anchor=anchor)
        columns[row["cell"]].append(value)
    table = []
    for (pod, quantity), columns in rows.items():
        label = analysis.labels.get(pod, pod)
        table.append((label, quantity, list(columns.values())))
    return table
