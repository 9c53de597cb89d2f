"""Render the stages' charts inline for the HTML report, and their charts and tables as files."""

import importlib.resources
import io
import re
import textwrap
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import matplotlib as mpl
from cycler import cycler
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.figure import Figure
from matplotlib.patches import Rectangle

from lab.core.markdown import strip_markup
from lab.core.texts import printable
from lab.report.analysis import OUTDATED_NOTE, Analysis
from lab.report.summary.blocks import Effects
from lab.report.summary.effects import build_effects, list_rows, split_cells
from lab.report.tables.grids import Grid
from lab.report.tables.pivot import build_grids
from lab.report.versions import explain_gates, name_exactly
from lab.results.tables import StageTable
from lab.stages.common.values.tables import Entry, Tone

SERIES = ("#0b5fa5", "#a8440a", "#0a6b50", "#7b3b78", "#6d5a00", "#333333", "#666666", "#8a8a8a")
"""The matplotlib colour cycle: readable on white and distinguishable with colour blindness."""
CSS_VARIABLES = {
    "#ffffff": "back",
    "#000000": "text",
    "#1a1a1a": "text",
    "#555555": "soft",
    "#c9c9c9": "rule",
    **{colour: f"s{number}" for number, colour in enumerate(SERIES)},
}
"""The CSS variable of each colour, so that charts follow the light or dark theme."""
SETTINGS: dict[str, Any] = {
    "svg.fonttype": "none",
    "font.family": ["DejaVu Sans"],
    "text.parse_math": False,
    "text.color": "#1a1a1a",
    "axes.edgecolor": "#c9c9c9",
    "axes.labelcolor": "#555555",
    "xtick.color": "#555555",
    "ytick.color": "#1a1a1a",
    "grid.color": "#c9c9c9",
    "grid.linewidth": 0.7,
    "axes.prop_cycle": cycler(color=SERIES),
    "xtick.major.size": 0,
    "ytick.major.size": 0,
    "axes.spines.top": False,
    "axes.spines.right": False,
    "axes.facecolor": "none",
}
_TONE_COLOURS = {"good": "C0", "bad": "C1", "": "C7"}
WIDE = 860
NARROW = 360
"""Chart widths in pixels for desktops and for phones, where a scaled-down chart would be illegible."""
REFERENCE_NOTE = "Reference results that come with the lab"
NOTE_INCHES = 0.25
LINE_INCHES = 0.22
ROW_INCHES = 0.34


def draw(analysis: Analysis, subject: StageTable | Effects, width: int = WIDE, title: str = "") -> Figure:
    """Draw a table of effects, or the chart of a stage. A stage without a chart gets its first table."""
    figure = Figure(layout="constrained")
    FigureCanvasAgg(figure)
    axes = figure.add_subplot()
    notes = [REFERENCE_NOTE] if analysis.group.is_reference else []
    is_outdated = isinstance(subject, StageTable) and subject.is_outdated
    if is_outdated:
        notes.insert(0, OUTDATED_NOTE)
    if notes:
        colour = SERIES[1] if is_outdated else "#555555"
        figure.supxlabel("\n".join(notes), fontsize="small", color=colour)
    if title:
        figure.suptitle(title, fontweight="bold")
    if isinstance(subject, Effects):
        size = _draw_table(axes, _to_grid(subject), analysis)
    elif analysis.stages[subject.stage].chart:
        size = _draw_chart(axes, subject, analysis, width)
    else:
        grids = build_grids(analysis, subject.stage)["main"]
        size = _draw_table(axes, grids[0] if grids else Grid(index=(), keys=[], columns=[]), analysis)
    figure.set_size_inches(size[0], size[1] + NOTE_INCHES * len(notes))
    return figure


def _draw_chart(axes: Axes, table: StageTable, analysis: Analysis, width: int) -> tuple[float, float]:
    """Draw the chart of a stage, and return its size in inches."""
    chart = analysis.stages[table.stage].chart
    assert chart is not None
    observed = [attempt for attempt in table.attempts if attempt.observation is not None]
    observed.sort(key=lambda attempt: attempt.cell.changes)
    characters = 24 if width == WIDE else 12
    columns = [(textwrap.fill(name_exactly(attempt.cell), characters), attempt.observation) for attempt in observed]
    chart(axes, columns, {name: printable(text) for name, text in analysis.labels.items()})
    names = [textwrap.fill(label.get_text(), characters) for label in axes.get_yticklabels()]
    axes.set_yticklabels(names)
    axes.set_xlabel(textwrap.fill(axes.get_xlabel(), width // 9))
    legend = axes.get_legend()
    lines_around = _count_lines([axes.get_xlabel()]) + (len(legend.get_texts()) / 2 if legend else 0)
    row_inches = max(ROW_INCHES, LINE_INCHES * _count_lines(names))
    return width / 72, 0.6 + LINE_INCHES * lines_around + row_inches * len(names)


def _to_grid(effects: Effects) -> Grid:
    tones: dict[bool | None, Tone] = {True: "good", False: "bad", None: ""}
    rows = list_rows(effects)
    grid = Grid.from_rows(effects.title, effects.versions, [(label, [""] * len(row)) for label, row in rows])
    columns = []
    for position, column in enumerate(grid.columns):
        outcomes = zip(grid.keys, (row[position] for _, row in rows), strict=True)
        entries = {key: Entry(key, outcome.text, tone=tones[outcome.good]) for key, outcome in outcomes}
        columns.append(replace(column, entries=entries))
    return replace(grid, columns=columns)


def _draw_table(axes: Axes, grid: Grid, analysis: Analysis) -> tuple[float, float]:
    """Draw a table with the captions that it has in the summary, and return its size in inches."""
    width, height = _draw_grid(axes, grid)
    captions = [strip_markup(caption) for caption in (*grid.list_captions(), *explain_gates(analysis.group.cells))]
    text = "\n".join(textwrap.fill(printable(caption), int(width * 6)) for caption in captions)
    axes.set_xlabel(text)
    return width, height + (LINE_INCHES * _count_lines([text]) if text else 0)


def _draw_grid(axes: Axes, grid: Grid) -> tuple[float, float]:
    """Draw a coloured table, and return the size in inches at which its texts fit."""
    headers = [_wrap_text(column.header) for column in grid.columns]
    texts = list(headers)
    names = []
    middles = []
    top = 0.0
    for _, entries in grid.iter_rows():
        name = _wrap_text(": ".join(entries[0].row), 40)
        row = [_wrap_text(entry.text) for entry in entries]
        height = _count_lines([name, *row]) + 0.8
        middle = top + height / 2
        for x, entry in enumerate(entries):
            colour = _TONE_COLOURS[entry.tone]
            corner = (x + 0.02, top + 0.1)
            axes.add_patch(Rectangle(corner, 0.96, height - 0.2, facecolor=colour, alpha=0.25, lw=0))
            axes.text(x + 0.5, middle, row[x], ha="center", va="center")
        names.append(name)
        middles.append(middle)
        texts.extend(row)
        top += height
    axes.set(xlim=(0, len(headers) or 1), ylim=(top or 1, 0))
    axes.set_xticks([x + 0.5 for x in range(len(headers))], headers)
    axes.set_yticks(middles, names)
    axes.tick_params(length=0, labeltop=True, labelbottom=False)
    axes.spines[:].set_visible(False)
    column_chars = _measure_longest_line(texts) + 2
    total_chars = _measure_longest_line(names) + column_chars * len(headers)
    total_lines = top + _count_lines(headers) + 4
    return max(8.0, 0.12 * total_chars), 0.25 * total_lines


def _wrap_text(text: str, width: int = 16) -> str:
    lines = [printable(strip_markup(line)) for line in text.split("\n")]
    return "\n".join(textwrap.fill(line, width, break_long_words=False) for line in lines)


def _count_lines(texts: Sequence[str]) -> int:
    """Count the lines of the tallest text."""
    return max((text.count("\n") + 1 for text in texts), default=1)


def _measure_longest_line(texts: Sequence[str]) -> int:
    lines = "\n".join(texts).split("\n")
    return max(len(line) for line in lines)


def render_svg(analysis: Analysis, comparison: StageTable, width: int) -> str:
    """Render a scalable inline SVG that takes its colours from the style sheet."""
    overrides = {
        "font.size": 13 if width == WIDE else 11,
        "svg.hashsalt": f"{comparison.stage}{width}",
    }
    buffer = io.StringIO()
    with mpl.rc_context(SETTINGS | overrides):  # type: ignore[arg-type]
        figure = draw(analysis, comparison, width)
        figure.savefig(buffer, format="svg", transparent=True, metadata={"Date": None})
    return _make_inline(buffer.getvalue())


def _make_inline(document: str) -> str:
    """Drop the prologue, fixed size and group ids of an SVG file, and use the page's fonts and colours."""
    text = document[document.index("<svg") :]
    text = re.sub(r"<metadata>.*?</metadata>", "", text, flags=re.DOTALL)
    text = re.sub(r'^<svg[^>]*?viewBox="([^"]*)"[^>]*>', r'<svg viewBox="\1" role="img">', text)
    text = re.sub(r'<g id="[^"]*"', "<g", text)
    text = text.replace("'DejaVu Sans'", "system-ui, 'DejaVu Sans', sans-serif")
    colours = "|".join(CSS_VARIABLES)
    return re.sub(rf"(?:{colours})\b", lambda match: f"var(--{CSS_VARIABLES[match[0]]})", text)


def render_files(analysis: Analysis) -> dict[str, bytes]:
    """Render each table of effects and each stage as PNG and SVG, by file name."""
    subjects: dict[str, StageTable | Effects] = {}
    for name, cells in zip(("effects", "effects-of-gates"), split_cells(analysis), strict=True):
        for effects in build_effects(analysis, cells):
            subjects[name] = effects
    subjects |= analysis.group.tables
    return {
        f"{name}.{extension}": render_file(analysis, subject, extension)
        for name, subject in subjects.items()
        for extension in ("png", "svg")
    }


def render_file(analysis: Analysis, subject: StageTable | Effects, extension: str) -> bytes:
    """Render the picture of a stage, or that of a table of effects."""
    if isinstance(subject, Effects):
        name, title = "effects", f"{strip_markup(subject.title)} on each version"
    else:
        name, title = subject.stage, analysis.stages[subject.stage].title
    overrides = {"font.size": 13, "svg.hashsalt": name, "svg.fonttype": "path"}
    metadata = {"Date": None} if extension == "svg" else {"Software": None}
    buffer = io.BytesIO()
    with mpl.rc_context(SETTINGS | overrides):  # type: ignore[arg-type]
        figure = draw(analysis, subject, title=title)
        figure.savefig(buffer, format=extension, dpi=150, facecolor="white", metadata=metadata)
    style = _build_dark_style().encode()
    return buffer.getvalue().replace(b"</metadata>", b"</metadata>" + style, 1)


def _build_dark_style() -> str:
    """Return the dark theme of an SVG file. Viewers without media queries show the light colours."""
    css = importlib.resources.files("lab.report.page").joinpath("style.css").read_text(encoding="utf-8")
    start = css.index("prefers-color-scheme: dark")
    end = css.index("* {")
    dark = dict(re.findall(r"--(\w+): (#[0-9a-f]+)", css[start:end]))
    rules = []
    for colour, name in CSS_VARIABLES.items():
        for kind in ("fill", "stroke"):
            rules.append(f'[style*="{kind}: {colour}"] {{ {kind}: {dark[name]} !important }}')
    return f"<style>@media (prefers-color-scheme: dark) {{ {' '.join(rules)} }}</style>"
