"""The answer and the table with which `lab run` and `lab summary` end."""

from collections.abc import Sequence
from pathlib import Path

from lab.core.markdown import strip_markup
from lab.report.analysis import Analysis
from lab.report.article import reproduction
from lab.report.article_claims import describe_other_pods
from lab.report.attempts import advise_on_attempts, describe_folders, describe_left_out
from lab.report.counterexamples import MOVE_THEM_OUT, describe_counterexamples
from lab.report.ending.effects import build_effects_tables
from lab.report.ending.news import News
from lab.report.ending.tables import build_verdicts_table
from lab.report.kinds import describe_further_kinds
from lab.report.opening import format_opening
from lab.report.versions import explain_gates
from lab.results.grid import ResultGrid
from lab.results.pool import Pool
from lab.results.reading import Reading
from lab.terminal import console


def show_answer(analysis: Analysis, news: News, *, with_held: bool, with_values: bool = False) -> None:
    """Print the answer, its table and what did not hold. For the article they fit on one screen."""
    opening = format_opening(analysis)
    console.show(f"\n{opening}\n" if opening else "", "bold")
    if text := describe_other_pods(analysis.stages_with_other_pods):
        console.show(f"{strip_markup(text)}\n")
    footnotes = news.list_footnotes(analysis)
    for header, rows in build_effects_tables(analysis, news):
        if rows:
            console.show_table(header, rows, has_margin=False)
            console.show("")
    if footnotes:
        console.show("\n".join(footnotes))
    header, rows = build_verdicts_table(analysis, with_held=with_held, with_values=with_values)
    if rows:
        if footnotes:
            console.show("")
        console.show_table(header, rows)
        console.show("")
    if not with_held:
        for text in filter(None, map(analysis.describe_missed_effect, analysis.claims)):
            console.show(strip_markup(text))
    for text in explain_gates(analysis.group.cells):
        console.show(f"{text}.")
    for text in analysis.list_substituted_keys():
        console.show(f"Not as written: {text}.")
    for text in analysis.list_failed_stages():
        console.show(f"The stage {text}")
    for text in describe_attempts(analysis.group.current_attempts):
        console.show(text)


def describe_attempts(results: Sequence[Pool]) -> list[str]:
    """Return the lines about the attempts that are left out, and about those that keep a claim from passing."""
    lines = [*describe_left_out(results), *describe_folders(results, locate), *advise_on_attempts(results)]
    return list(map(strip_markup, lines))


def describe_uncounted(grid: ResultGrid[Reading]) -> list[str]:
    """Return the lines about the falsifications that do not count."""
    lines = list(map(strip_markup, describe_counterexamples(grid, locate)))
    return [*lines, MOVE_THEM_OUT] if lines else []


def locate(attempt: Reading) -> str:
    """Return an attempt's folder as the user can type it."""
    here = Path.cwd()
    return str(attempt.path.relative_to(here) if attempt.path.is_relative_to(here) else attempt.path)


def show_stored(analyses: Sequence[Analysis], *, with_held: bool) -> None:
    """Print the answer of the first kind of node, and what the others add."""
    for analysis in analyses[:1]:
        _show_kind(analysis, with_held=with_held)
    show_further_kinds(analyses[:1], analyses)


def show_further_kinds(shown: Sequence[Analysis], analyses: Sequence[Analysis]) -> None:
    """Print a line for each of the user's other kinds of node. ``--verbose`` adds their tables."""
    for line in describe_further_kinds(shown, analyses):
        console.show(strip_markup(line))
    if not console.is_verbose():
        return
    kinds = [analysis.group.facts for analysis in shown]
    for other in analyses:
        if not (other.group.is_reference or other.group.is_superseded or other.group.facts in kinds):
            console.show("")
            _show_kind(other, with_held=False)


def _show_kind(analysis: Analysis, *, with_held: bool) -> None:
    console.show(f"{analysis.describe_run()}:")
    show_answer(analysis, News(), with_held=with_held)
    console.show(format_totals(analysis))


def format_totals(analysis: Analysis) -> str:
    """Return which of the article's findings were reproduced, and the counts of the verdicts."""
    reproduced = strip_markup(" ".join(reproduction.list_sentences(analysis)))
    return f"{reproduced}\n{analysis.count()}.".lstrip()
