"""The answer and the table with which `lab run` and `lab summary` end."""

from __future__ import annotations

from collections.abc import Sequence

from lab.core.markdown import strip_markup
from lab.report.analysis import Analysis
from lab.report.article import reproduction
from lab.report.ending.effects import build_effects_tables
from lab.report.ending.news import News
from lab.report.ending.opening import format_opening
from lab.report.ending.tables import TextTable, build_verdicts_table
from lab.report.versions import explain_gates
from lab.terminal import console


def show_answer(analysis: Analysis, news: News, *, with_held: bool, with_values: bool = False) -> None:
    """Print the answer, its table and what did not hold. For the article they fit on one screen."""
    opening = format_opening(analysis)
    console.show(f"\n{opening}\n" if opening else "", "bold")
    show_tables(build_effects_tables(analysis, news))
    if footnotes := news.list_footnotes(analysis):
        console.show("\n".join([*footnotes, ""]))
    show_tables([build_verdicts_table(analysis, with_held=with_held, with_values=with_values)])
    if not with_held:
        for text in filter(None, map(analysis.describe_missed_effect, analysis.claims)):
            console.show(strip_markup(text))
    for text in explain_gates(analysis.group.cells):
        console.show(f"{text}.")
    for text in analysis.list_substituted_keys():
        console.show(f"Not as written: {text}.")
    for text in analysis.list_failed_stages():
        console.show(f"The stage {text}")


def show_kinds(analyses: Sequence[Analysis], *, with_held: bool) -> None:
    """Print the answer of each kind of node, under its name."""
    for position, analysis in enumerate(analyses):
        if position:
            console.show("")
        console.show(f"{analysis.describe_run()}:")
        show_answer(analysis, News(), with_held=with_held)
        console.show(format_totals(analysis))


def select_kinds(analyses: Sequence[Analysis]) -> list[Analysis]:
    """Return the main analysis of each of the user's kinds of node."""
    return [analysis for analysis in analyses if not (analysis.group.is_reference or analysis.group.is_superseded)]


def format_totals(analysis: Analysis) -> str:
    """Return which of the article's findings were reproduced, and the counts of the verdicts."""
    reproduced = strip_markup(" ".join(reproduction.list_sentences(analysis)))
    return f"{reproduced}\n{analysis.count()}.".lstrip()


def show_tables(tables: Sequence[TextTable]) -> None:
    """Print the tables that have rows."""
    for header, rows in tables:
        if rows:
            console.show_table(header, rows)
            console.show("")
