"""Keep the charts next to the summary current. Drawing one takes longer than all the rest of a summary."""

from collections.abc import Callable
from pathlib import Path

from lab import __version__
from lab.core.files import write_atomically
from lab.core.model import sha256_json
from lab.core.sampled_quantities import RATE_LISTS
from lab.core.texts import read_if_possible
from lab.report.analysis import OUTDATED_NOTE, Analysis
from lab.report.summary.charted import has_chart_file, select_sampled
from lab.report.summary.foreign_files import move_aside
from lab.report.tables.pivot import list_claimed
lazy from lab.report.summary.pictures import render_file

_DARK_STYLE = "</metadata><style>@media (prefers-color-scheme: dark)"
"""What the lab adds to each of its SVG files. Those of ``--plots`` have no other mark."""


def list_charted_stages(analysis: Analysis) -> list[str]:
    observed = {attempt.stage for attempt in analysis.group.attempts if attempt.shown.observation is not None}
    return [name for name in analysis.measured_stages if analysis.stages[name].chart and name in observed]


def update_charts(folder: Path, analysis: Analysis, warn: Callable[[str], None]) -> None:
    """Draw the charts that the summary shows, unless their files were drawn from the same attempts and texts."""
    for stage in list_charted_stages(analysis):
        if not has_chart_file(analysis, stage):
            continue
        file = folder / f"{stage}.svg"
        comparison = analysis.group.tables[stage]
        attempts = [[attempt.shown.place, attempt.shown.started] for attempt in comparison.attempts]
        marks = [OUTDATED_NOTE] if comparison.is_outdated else []
        if sampled := select_sampled(analysis, stage):
            # The claims choose among many pods, and can ask for the CPU panels.
            marks += sorted(list_claimed(analysis, stage).intersection([*analysis.labels, *RATE_LISTS]))
            marks += [f"repeated {attempt.cell.name}" for attempt in sampled if len(attempt.members) > 1]
            marks += [f"stand-in {pod}" for attempt in sampled for pod in sorted(attempt.shown.decided_usage)]
        digest = sha256_json([attempts, list(analysis.labels.items()), *marks])
        # As for summary.md, a new release alone must not change a file that users have committed.
        results = f"results {digest[:16]} -->"
        if read_if_possible(str(file)).rstrip().endswith(results):
            continue
        move_aside(file, lambda text: _DARK_STYLE in text, warn)
        marker = f"<!-- node lab {__version__}, {results}\n".encode()
        write_atomically(file, render_file(analysis, comparison, "svg") + marker)
