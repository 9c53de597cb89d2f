"""Write the reports that are kept next to the results: ``summary.md``, its charts and ``upgrade.md``."""

import re
from collections.abc import Callable, Sequence

from lab.core.files import write_atomically
from lab.core.presence import is_file
from lab.core.texts import read_if_possible, read_text
from lab.experiment.model import Experiment
from lab.report.analysis import Analysis
from lab.report.summary import check as summary_check
from lab.report.summary.chart_files import update_charts
from lab.report.summary.foreign_files import move_aside
from lab.report.versions import REFERENCE
from lab.results import reference
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.results.store import Store
from lab.stages import by_name

_END_OF_UPGRADES = re.compile(r"^From .+, run \S+, inputs \w+\.\n\Z", re.MULTILINE)


def write_reports(
    experiment: Experiment,
    store: Store,
    analyses: Sequence[Analysis],
    grid: ResultGrid[Reading],
    warn: Callable[[str], None],
) -> None:
    """Write all reports to the results folder. A user's file of the same name is renamed, with a warning."""
    if reference.is_folder(store.root):
        return
    if analyses:
        update_charts(store.root, analyses[0], warn)
    if upgrades := format_upgrades([result.shown for result in grid.attempts], experiment):
        move_aside(store.root / "upgrade.md", _is_generated_upgrade_report, warn)
        write_atomically(store.root / "upgrade.md", upgrades)
    summary = summary_check.render_marked(analyses, grid, read_notes(store))
    path = store.root / "summary.md"
    # A report that changes in every release would conflict with every clone that has committed its own.
    if summary_check.omit_release(read_if_possible(str(path))) != summary_check.omit_release(summary):
        move_aside(path, summary_check.is_generated, warn)
        write_atomically(path, summary)


def _is_generated_upgrade_report(text: str) -> bool:
    return bool(_END_OF_UPGRADES.search(text))


def format_upgrades(attempts: Sequence[Reading], experiment: Experiment) -> str:
    """Format upgrade results as Markdown tables with their provenance, for use in a KEP."""
    text = ""
    for attempt in attempts:
        if attempt.observation is None:
            continue
        if table := by_name[attempt.stage].format_upgrades(attempt.observation, experiment.labels):
            label = f"{attempt.cell.label} {REFERENCE}" if attempt.is_reference else attempt.cell.label
            text += f"{table}From {label}, run {attempt.run_id}, inputs {attempt.stamp.digest[:12]}.\n"
    return text


def read_notes(store: Store) -> str:
    notes = store.root / "notes.md"
    return read_text(notes) if is_file(notes) else ""
