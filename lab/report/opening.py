"""The sentence that opens the end of a run, the summary and the page."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from lab.core.formatting import group_pairs
from lab.core.model import Cell, Verdict
from lab.report import article_claims as article
from lab.report.analysis import Analysis, format_first_sentence, select_first_sentence
from lab.report.article import reproduction
from lab.report.versions import describe_gates_in_sentence, format_versions, join_with_and


def format_opening(analysis: Analysis) -> str:
    """Return the first line of the terminal as plain text, or an empty string if there is only a count of verdicts."""
    sentence = _choose_for_article(analysis) if article.is_article(analysis.claims) else _choose_headline(analysis)
    return format_first_sentence(sentence) if sentence else ""


def format_title(analysis: Analysis) -> str:
    """Return the title of the summary and the page in Markdown. For the article, it is the terminal's sentence."""
    if not article.is_article(analysis.claims):
        return analysis.title()
    return select_first_sentence(_choose_for_article(analysis)) or analysis.count()


def _choose_for_article(analysis: Analysis) -> str:
    """Return the worst news from any kind of node: a falsified finding, else the bug, else the first headline."""
    kinds = _list_current_kinds(analysis)
    for describe in (_describe_falsified, _find_bad_news):
        for kind in kinds:
            if sentence := describe(kind):
                return select_first_sentence(sentence) + _name_source(kind, analysis)
    return _choose_headline(analysis)


def _list_current_kinds(analysis: Analysis) -> list[Analysis]:
    """Return the user's results for today's files, or else the reference's, by kind of node. The table's come first."""
    groups = []
    for group in (analysis.group, *analysis.others):
        tables = {stage: table for stage, table in group.tables.items() if not table.changes}
        if tables:
            groups.append(replace(group, tables=tables))
    own = [group for group in groups if not group.is_reference]
    return [replace(analysis, group=group, others=()) for group in own or groups]


def _name_source(kind: Analysis, shown: Analysis) -> str:
    """Return the end of a sentence about other results than those in the table, such as ``, on local nodes``."""
    if kind.group.is_reference and not shown.group.is_reference:
        return ", in the reference"
    if kind.group.facts == shown.group.facts:
        return ""
    return f", on {replace(kind, others=[shown.group, *shown.others]).kind}"


def _describe_falsified(analysis: Analysis) -> str:
    """Return, for example, ``On Kubernetes 1.34 the article's finding about the QoS class was not reproduced``."""
    results = reproduction.list_results(analysis, analysis.group.attempts)
    falsified = [result for result in results if result.verdict is Verdict.FALSIFIED]
    if not falsified:
        return ""
    cells = [cell for cell in analysis.ordered_cells if any(result.cell == cell for result in falsified)]
    by_gates = group_pairs((cell.changes, cell) for cell in cells)
    versions = join_with_and([_name_versions(members, analysis) for members in by_gates.values()])
    stages = {result.stage for result in falsified}
    topics = [finding.topic for finding in article.FINDINGS if finding.stage in stages]
    if len(topics) == 1:
        return f"On Kubernetes {versions} the article's finding about {topics[0]} was not reproduced"
    return f"On Kubernetes {versions}, {len(topics)} findings of the article were not reproduced"


def _name_versions(cells: Sequence[Cell], analysis: Analysis) -> str:
    """Name cells with the same feature gates: ``1.34 to 1.36``, or ``1.37 with the fix off``."""
    first = cells[0]
    others = [cell for cell in analysis.group.cells if cell.changes == first.changes and cell not in cells]
    versions = format_versions(cells, others)
    return f"{versions} with {describe_gates_in_sentence(first)}" if first.gates else versions


def _choose_headline(analysis: Analysis) -> str:
    """Return the headline of a bad effect, or else the first headline.

    That one may be good news about another value, so there is none if an effect is bad and a claim did not hold.
    """
    if headline := _find_bad_news(analysis):
        return headline
    has_bad_effect = any(row.has_bad_value for row in analysis.effects(analysis.group.cells))
    if has_bad_effect and not analysis.has_only_held_claims:
        return ""
    return "" if analysis.title() == analysis.count() else analysis.title()


def _find_bad_news(analysis: Analysis) -> str:
    """Return the first headline whose own effect is bad, even if only changed feature gates produce it."""
    by_gates = group_pairs((cell.changes, cell) for cell in analysis.gated_cells)
    gated = [replace(analysis, focus=cells) for cells in by_gates.values()]
    for view in (analysis, *gated):
        for claim in view.claims:
            headline = view.write_headline(claim)
            effect = view.evaluate_effect(claim, view.list_supporting_cells(claim))
            if headline and effect and effect.has_bad_value:
                return headline
    return ""
