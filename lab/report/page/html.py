"""Render the results as one script-free HTML file in which every value links to its line of raw output."""

import functools
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import jinja2
from markdown_it import MarkdownIt
from markupsafe import Markup

from lab.claims.language import NOT_MEASURED
from lab.core import markdown
from lab.report.analysis import PLACEHOLDER, Analysis
from lab.report.frames import list_values
from lab.report.opening import format_title
from lab.report.summary import pictures
from lab.report.summary.blocks import Chart
from lab.report.summary.layout import lay_out
from lab.report.versions import name_exactly
from lab.results import recorded
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.results.store import Attempt
from lab.results.tables import StageTable
from lab.stages.common.values.tables import split_measured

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
    template = _load_templates().get_template("page.html.j2")
    body = template.render(
        blocks=lay_out(analyses, result_grid, notes),
        values=build_values_table,
        picture=_render_picture,
        pictures=pictures,
        name_exactly=name_exactly,
        placeholder=PLACEHOLDER,
        raw=RawLines(),
    )
    return _render_document(format_title(analyses[0]) if analyses else "No results yet", body)


def _render_picture(chart: Chart, width: int) -> Markup:
    return Markup(pictures.render_svg(chart.analysis, chart.analysis.group.tables[chart.stage], width))


def render_markdown(title: str, text: str) -> str:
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
    # The page is shared alone.
    templates.filters["notes"] = lambda text: Markup(MARKDOWN.render(_unlink(text)))
    return templates


def _unlink(notes: str) -> str:
    """Replace each link to a file with the path of that file, without a leading ``../``."""
    return re.sub(r"(?<!!)\[([^]]+)\]\((?:\.\./)?(?![\w+.-]+:|#)([^)]+)\)", r"\1 (`\2`)", notes)


def _render_prose(text: str) -> Markup:
    source = markdown.escape(text).translate(PLAIN_SIGNS)
    return Markup(MARKDOWN.renderInline(source))


def build_values_table(
    analysis: Analysis, comparison: StageTable, raw: RawLines
) -> list[tuple[str, str, list[list[LinkedValue]]]]:
    """Return rows of pod, quantity, and the values of all repetitions for each version."""
    attempts = {attempt.cell.name: attempt for attempt in comparison.attempts}
    values = list_values([result.shown for result in comparison.attempts])
    # The answer to a patch can quote its body. The notes of the stage have the rest of the message.
    quoting = values["source"].isin(
        [line for attempt in comparison.attempts for line in _list_patch_answers(attempt.shown)]
    )
    values.loc[quoting, "source"] = ""
    values = values[~(quoting & (values["label"] == "message"))]
    names = ("cell", "value", "unit", "label", "source")
    table = []
    for (pod, quantity), rows in values.groupby(["pod", "quantity"], sort=False):
        columns: dict[str, list[LinkedValue]] = {cell: [] for cell in attempts}
        for cell, value, unit, label, source in zip(*(rows[name] for name in names), strict=True):
            text, shown_unit = (NOT_MEASURED, unit) if value is None else split_measured(value, unit, label)
            anchor = raw.add(attempts[cell].shown, str(source))
            columns[cell].append(LinkedValue(text=text, unit=shown_unit, anchor=anchor))
        table.append((analysis.labels.get(str(pod), str(pod)), str(quantity), list(columns.values())))
    return table


def _list_patch_answers(attempt: Attempt) -> list[str]:
    steps = enumerate(recorded.read_steps(attempt), start=1)
    return [f"{number}-answer.json:1" for number, step in steps if "patch" in step]
