"""One page for a browser: the finding at a glance, everything else a click away, and below each number its raw line.

One file without scripts. It opens like ``summary.md`` and takes its tables from there.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import jinja2
from markdown_it import MarkdownIt
from markupsafe import Markup

from lab.core import markdown
from lab.report import notes as notes_md
from lab.report import pictures, summary
from lab.report.finding import Finding, value_text
from lab.report.frames import list_values
from lab.report.selection import Comparison, Selection
from lab.results.store import Attempt

LONGEST_LINE = 1500
SIGNS = str.maketrans({"✅": "✓", "❌": "✗", "⚠": "~", "\ufe0f": "", "❓": "?"})
"""The page has colours of its own, and not every machine has emoji."""
MARKDOWN = MarkdownIt("commonmark", {"html": False}).enable("table")


@dataclass(frozen=True, slots=True, kw_only=True)
class Cell:
    """A value in a table: its text, and the anchor of the raw line that it was read from ("" for none)."""

    text: str
    unit: str
    anchor: str


@dataclass(slots=True)
class RawLines:
    """The raw lines that numbers on the page link to, each once: anchor to place and text."""

    lines: dict[str, tuple[str, str]] = field(default_factory=dict)
    _texts: dict[Path, dict[str, str]] = field(default_factory=dict)

    def anchor(self, attempt: Attempt, source: str) -> str:
        """The id of a line such as ``cgroups.jsonl:12``, which is kept from now on; "" for a value without a source."""
        name, _, number = source.rpartition(":")
        if not name:
            return ""
        place = f"{attempt.cell.name}/{attempt.stage}/{attempt.number:04d}/raw/{name}, line {number}"
        anchor = re.sub(r"[^A-Za-z0-9.-]+", "-", place)
        if anchor not in self.lines:
            if attempt.path not in self._texts:
                self._texts[attempt.path] = attempt.raw()
            line = self._texts[attempt.path][name].splitlines()[int(number) - 1].strip()
            self.lines[anchor] = (place, line if len(line) <= LONGEST_LINE else line[:LONGEST_LINE] + " …")
        return anchor


def render(findings: Sequence[Finding], selection: Selection, notes: str = "") -> str:
    """The whole page. ``notes`` is Markdown that a person wrote about these results."""
    raw = RawLines()
    body = (
        _templates()
        .get_template("page.html.j2")
        .render(
            findings=findings,
            left_out=summary.left_out(selection),
            advice=Markup(MARKDOWN.render(notes_md.advice(notes))),
            notes=Markup(MARKDOWN.render(notes_md.other(notes))),
            summary=summary,
            values=lambda finding, comparison: values_table(finding, comparison, raw),
            picture=lambda finding, comparison, width: Markup(pictures.svg(finding, comparison, width)),
            pictures=pictures,
            raw=raw,
        )
    )
    return _document(findings[0].title() if findings else "No results yet", body)


def of_markdown(title: str, text: str) -> str:
    """A Markdown text as a page of its own, in the style of the results."""
    return _document(title, MARKDOWN.render(text.translate(SIGNS)))


def _document(title: str, body: str) -> str:
    template = _templates().get_template("document.html.j2")
    return markdown.escape_controls(template.render(title=title.replace("`", ""), body=Markup(body)))


def _templates() -> jinja2.Environment:
    templates = jinja2.Environment(
        loader=jinja2.PackageLoader("lab.report", "."), autoescape=True, trim_blocks=True, lstrip_blocks=True
    )
    templates.filters["prose"] = lambda text: Markup(MARKDOWN.renderInline(text.translate(SIGNS)))
    templates.filters["literal"] = markdown.escape
    return templates


def values_table(finding: Finding, comparison: Comparison, raw: RawLines) -> list[tuple[str, str, list[list[Cell]]]]:
    """Pod, quantity, and for each version the values of all repetitions."""
    attempts = {attempt.cell.name: attempt for attempt in comparison.attempts}
    values = list_values(comparison.attempts, finding.stages)
    entries = [
        Cell(text=value_text(row["value"]), unit=row["unit"], anchor=raw.anchor(attempts[row["cell"]], row["source"]))
        for row in values.to_dict("records")
    ]
    table = []
    for key, rows in values.groupby(["pod", "quantity"], sort=False):
        pod, quantity = map(str, key)
        columns = [[entries[index] for index in rows.index[rows.cell == cell]] for cell in attempts]
        table.append((finding.labels.get(pod, pod), quantity, columns))
    return table
