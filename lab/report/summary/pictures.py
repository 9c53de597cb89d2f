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

from lab.claims.language import STAND_IN
from lab.core.markdown import strip_markup
from lab.core.texts import printable
from lab.report.analysis import OUTDATED_NOTE, Analysis
from lab.report.summary.blocks import Effects
from lab.report.summary.charted import describe_cpu_caveat, get_title, select_sampled
from lab.report.summary.effects import build_effects, list_rows, split_cells
from lab.report.tables.grids import PAGE, Grid, fit_grid, split
from lab.report.tables.pivot import build_grids, list_claimed
from lab.report.versions import explain_gates, join_names, name_exactly
from lab.results.pool import Pool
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
_TONE_MARKS = {"good": "✓", "bad": "✗"}
"""They stand for ✅ and ❌, which the font of the pictures lacks."""
WIDE = 860
NARROW = 360
"""Chart widths in pixels for desktops and for phones, where a scaled-down chart would be illegible."""
REFERENCE_NOTE = "Reference results that come with the lab"
NOTE_INCHES = 0.25
LINE_INCHES = 0.22
ROW_INCHES = 0.34
TABLE_POINTS = 11
PICTURE = replace(PAGE, width=116)
"""The room for a table in the font size ``TABLE_POINTS``."""
CHARACTER_INCHES = WIDE / 72 / (PICTURE.width + PICTURE.gap)
LEAST_CHARS = 70
"""A picture of a narrow table is as wide as this, for its title."""
PNG_DPI = 133
"""The widest picture then has less than 1,600 pixels."""


def draw(analysis: Analysis, subject: StageTable | Effects, width: int = WIDE, title: str = "") -> Figure:
    """Draw a table of effects, or the chart of a stage. A stage without a chart gets its main tables."""
    figure = Figure(layout="constrained")
    FigureCanvasAgg(figure)
    notes = [REFERENCE_NOTE] if analysis.group.is_reference else []
    is_outdated = isinstance(subject, StageTable) and subject.is_outdated
    if is_outdated:
        notes.insert(0, OUTDATED_NOTE)
    if notes:
        colour = SERIES[1] if is_outdated else "#555555"
        figure.supxlabel("\n".join(notes), fontsize="small", color=colour)
    if title:
        figure.suptitle(title, fontweight="bold")
    gates = explain_gates(analysis.group.cells)
    if isinstance(subject, Effects):
        size = _draw_tables(figure.add_subplot(), [_to_grid(subject)], [*gates, *describe_cpu_caveat(analysis)])
    elif sampled := select_sampled(analysis, subject.stage):
        size = _draw_samples(figure, sampled, analysis, width)
    elif analysis.stages[subject.stage].chart:
        size = _draw_chart(figure.add_subplot(), subject, analysis, width)
    else:
        versions = join_names([name_exactly(attempt.cell) for attempt in subject.attempts])
        grids = build_grids(analysis, subject.stage)["main"]
        size = _draw_tables(figure.add_subplot(), grids, [f"Measured on Kubernetes {versions}", *gates])
    figure.set_size_inches(size[0], size[1] + NOTE_INCHES * len(notes))
    return figure


def _name_shown(result: Pool) -> str:
    """Return the version, and which attempt a chart of steps shows if there are several."""
    version = name_exactly(result.cell)
    is_repeated = result.stage == "steps" and len(result.members) > 1
    return f"{version}, attempt {result.shown.number}" if is_repeated else version


def _draw_samples(figure: Figure, attempts: Sequence[Pool], analysis: Analysis, width: int) -> tuple[float, float]:
    """Draw the values over time of some attempts, and return the size in inches."""
    stage = analysis.stages[attempts[0].stage]
    assert stage.sampling is not None
    columns = [(f"Kubernetes {_name_shown(attempt)}", attempt.shown.observation) for attempt in attempts]
    labels = {name: printable(text) for name, text in analysis.labels.items()}
    for pod in {pod for attempt in attempts for pod in attempt.shown.decided_usage}:
        labels[pod] = labels.get(pod, pod) + STAND_IN
    figure.set_figwidth(width / 72)
    return width / 72, stage.sampling.draw(figure, columns, labels, list_claimed(analysis, stage.name))


def _draw_chart(axes: Axes, table: StageTable, analysis: Analysis, width: int) -> tuple[float, float]:
    """Draw the chart of a stage, and return its size in inches."""
    chart = analysis.stages[table.stage].chart
    assert chart is not None
    observed = [attempt for attempt in table.attempts if attempt.shown.observation is not None]
    observed.sort(key=lambda attempt: attempt.cell.changes)
    characters = 24 if width == WIDE else 12
    columns = [(textwrap.fill(_name_shown(attempt), characters), attempt.shown.observation) for attempt in observed]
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
        entries = {key: _mark(Entry(key, outcome.text, tone=tones[outcome.good])) for key, outcome in outcomes}
        columns.append(replace(column, entries=entries))
    return replace(grid, columns=columns)


def _mark(entry: Entry) -> Entry:
    """Colour alone does not say which value is good."""
    return replace(entry, text=f"{_TONE_MARKS[entry.tone]}\u00a0{entry.text}") if entry.tone else entry


def _draw_tables(axes: Axes, grids: Sequence[Grid], sentences: Sequence[str]) -> tuple[float, float]:
    """Draw tables one below the other, split to fit, and then the sentences. Return the size in inches.

    The unit of the axes is one character across, and one line down.
    """
    parts = [part for grid in grids for part in split(grid, PICTURE) if any(part.iter_rows())]
    layouts = [(part, _fit_picture(part)) for part in parts]
    width = max([LEAST_CHARS, *(sum(widths) + PICTURE.gap * len(widths) for _, widths in layouts)])
    top = 0.0
    for part, widths in layouts:
        top += _draw_sentences(axes, part.list_captions(), top, width)
        header, _ = part.to_text()
        top += _draw_row(axes, header, [], widths, top, weight="bold")
        for names, entries in part.iter_rows():
            top += _draw_row(axes, names, entries, widths, top)
        top += 1
    top += _draw_sentences(axes, sentences, top, width)
    axes.set(xlim=(0, width), ylim=(top or 1, 0))
    axes.set_axis_off()
    return CHARACTER_INCHES * width, LINE_INCHES * (top + 3)


def _fit_picture(grid: Grid) -> list[int]:
    """Return the widths of the columns. A picture cannot scroll, so it breaks words that are too long for it."""
    widths = fit_grid(grid, PICTURE)
    room = PICTURE.width - PICTURE.gap * (len(widths) - 1)
    return [max(1, min(width, width * room // sum(widths))) for width in widths]


def _draw_sentences(axes: Axes, sentences: Sequence[str], top: float, width: int) -> float:
    """Draw a paragraph, if there are sentences, and return its height in lines."""
    if not sentences:
        return 0
    text = _wrap_text(f"{'. '.join(sentences)}.", width)
    axes.text(0, top, text, va="top", size=TABLE_POINTS, color="#555555")
    return _count_lines([text]) + 0.3


def _draw_row(
    axes: Axes,
    names: Sequence[str],
    entries: Sequence[Entry],
    widths: Sequence[int],
    top: float,
    weight: str = "normal",
) -> float:
    """Draw the names and the coloured entries of a row, and return its height in lines."""
    texts = list(map(_wrap_text, [*names, *(entry.text for entry in entries)], widths, strict=True))
    colours = ["none"] * len(names) + [_TONE_COLOURS[entry.tone] for entry in entries]
    height = _count_lines(texts) + 0.6
    left = 0
    for text, colour, width in zip(texts, colours, widths, strict=True):
        box = Rectangle((left + 0.2, top + 0.1), width + PICTURE.gap - 0.4, height - 0.2, fc=colour, alpha=0.25, lw=0)
        axes.add_patch(box)
        axes.text(left + 1, top + height / 2, text, va="center", size=TABLE_POINTS, weight=weight)
        left += width + PICTURE.gap
    return height


def _wrap_text(text: str, width: int) -> str:
    return "\n".join(textwrap.fill(printable(strip_markup(line)), width) for line in text.split("\n"))


def _count_lines(texts: Sequence[str]) -> int:
    return max((text.count("\n") + 1 for text in texts), default=1)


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
        name, title = subject.stage, get_title(analysis, subject.stage)
    overrides = {"font.size": 13, "svg.hashsalt": name, "svg.fonttype": "path"}
    metadata = {"Date": None} if extension == "svg" else {"Software": None}
    buffer = io.BytesIO()
    with mpl.rc_context(SETTINGS | overrides):  # type: ignore[arg-type]
        figure = draw(analysis, subject, title=title)
        figure.savefig(buffer, format=extension, dpi=PNG_DPI, facecolor="white", metadata=metadata)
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
