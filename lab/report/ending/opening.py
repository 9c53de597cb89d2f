"""The sentence that opens the closing screen of `lab run`."""

from __future__ import annotations

from dataclasses import replace

from lab.core.formatting import group_pairs
from lab.report.analysis import Analysis, format_answer, format_first_sentence


def format_opening(analysis: Analysis) -> str:
    """Return the headline of a bad effect, even if only changed feature gates produce it.

    If no headline describes one, return the answer of the summary. That answer may be good news about another value,
    so there is no opening if an effect is bad and a claim did not hold.
    """
    by_gates = group_pairs((cell.changes, cell) for cell in analysis.gated_cells)
    gated = [replace(analysis, focus=cells) for cells in by_gates.values()]
    for view in (analysis, *gated):
        if headline := _find_bad_news(view):
            return format_first_sentence(headline)
    has_bad_effect = any(row.has_bad_value for row in analysis.effects(analysis.group.cells))
    if has_bad_effect and not analysis.has_only_held_claims:
        return ""
    if analysis.title() == analysis.count():
        return ""
    return format_answer(analysis)


def _find_bad_news(analysis: Analysis) -> str:
    """Return the first headline whose own effect is bad in a cell that it describes."""
    for claim in analysis.claims:
        headline = analysis.write_headline(claim)
        effect = analysis.evaluate_effect(claim, analysis.list_supporting_cells(claim))
        if headline and effect and effect.has_bad_value:
            return headline
    return ""
