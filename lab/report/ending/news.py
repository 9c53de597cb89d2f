"""Tell, in the closing table, what a run has just measured from what was there before."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from lab.claims.language import Claim, evaluate_effect
from lab.core.markdown import strip_markup
from lab.report.analysis import Analysis
from lab.report.versions import join_names, name_exactly
from lab.results.reading import Reading

MARK = "*"


@dataclass(frozen=True, slots=True, kw_only=True)
class News:
    """A run, and the attempts that it has replaced, by the path of the new one.

    Only a ``comparable`` one may appear in the table. The values of the others follow it.
    """

    run_id: str = ""
    comparable: Mapping[Path, Reading] = field(default_factory=dict)
    incomparable: Mapping[Path, Reading] = field(default_factory=dict)

    def annotate(self, analysis: Analysis, claim: Claim, attempt: Reading | None) -> tuple[str, str]:
        """Return what follows the value of a claim's effect in the table: the mark, and the previous value."""
        if attempt is None or attempt.run_id != self.run_id:
            return "", ""
        mark = f" {MARK}" if self._has_earlier_results(analysis) else ""
        before = _find_other_value(claim, attempt, self.comparable)
        return mark, f" (was {before})" if before else ""

    def list_footnotes(self, analysis: Analysis) -> list[str]:
        """Return the lines below the table."""
        lines = []
        is_marked = False
        for claim in analysis.claims:
            for attempt in analysis.group.attempts:
                if not claim.effect or (attempt.run_id, attempt.stage) != (self.run_id, claim.stage):
                    continue
                is_marked = self._has_earlier_results(analysis)
                if before := _find_other_value(claim, attempt, self.incomparable):
                    label = strip_markup(claim.effect.label)
                    lines.append(f'With the previous inputs, "{label}" was {before} on {name_exactly(attempt.cell)}.')
        if is_marked:
            # More than two versions can share a column.
            cells = [attempt.cell for attempt in analysis.group.attempts if attempt.run_id == self.run_id]
            place = f" on {join_names([name_exactly(cell) for cell in cells])}" if len(analysis.group.cells) > 2 else ""
            lines.insert(0, f"{MARK} From this run{place}. The other values are from your earlier runs.")
        return lines

    def _has_earlier_results(self, analysis: Analysis) -> bool:
        return any(attempt.run_id != self.run_id for attempt in analysis.group.attempts)


def _find_other_value(claim: Claim, attempt: Reading, replaced: Mapping[Path, Reading]) -> str:
    """Return the effect in the attempt that this one has replaced, if that has a value and it differs."""
    previous = replaced.get(attempt.path)
    if previous is None or previous.view is None:
        return ""
    before, _ = evaluate_effect(claim, attempt.cell, previous.view)
    now, _ = evaluate_effect(claim, attempt.cell, attempt.view)
    return "" if before == now else before
