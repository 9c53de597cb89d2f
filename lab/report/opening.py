"""The sentence that opens the closing screen of `lab run`."""

from __future__ import annotations

from dataclasses import replace

from lab.core.formatting import group_pairs
from lab.report.finding import Finding, format_answer, format_first_sentence


def format_opening(finding: Finding) -> str:
    """Return the headline of a bad effect, even if only changed feature gates produce it.

    If no headline describes one, return the answer of the summary. That answer may be good news about another value,
    so there is no opening if an effect is bad and a claim did not hold.
    """
    for view in (finding, *_focus_on_gates(finding)):
        if headline := _find_bad_news(view):
            return format_first_sentence(headline)
    has_bad_effect = any(row.has_bad_value for row in finding.effects(finding.group.cells))
    if has_bad_effect and not finding.has_only_held_claims:
        return ""
    if finding.title() == finding.count():
        return ""
    return format_answer(finding)


def _focus_on_gates(finding: Finding) -> list[Finding]:
    """Return a finding for each set of changed feature gates, whose headlines describe those cells."""
    by_gates = group_pairs((cell.changes, cell) for cell in finding.gated_cells)
    return [replace(finding, focus=cells) for cells in by_gates.values()]


def _find_bad_news(finding: Finding) -> str:
    """Return the first headline whose own effect is bad in a cell that it describes."""
    for claim in finding.claims:
        headline = finding.write_headline(claim)
        effect = finding.evaluate_effect(claim, finding.list_supporting_cells(claim))
        if headline and effect and effect.has_bad_value:
            return headline
    return ""
