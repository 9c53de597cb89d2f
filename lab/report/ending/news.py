"""Tell, in the closing table, what a run has just measured from what was there before."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from lab.claims.language import Claim
from lab.core.markdown import strip_markup
from lab.core.model import Cell
from lab.report.analysis import Analysis
from lab.report.effect_values import read_effect
from lab.report.versions import join_names, name_exactly, name_in_sentence
from lab.results.pool import Pool, pool

MARK = "*"


@dataclass(frozen=True, slots=True, kw_only=True)
class News:
    """A run, and the results that it has replaced because they had other inputs, by version and stage."""

    run_id: str = ""
    replaced: Mapping[tuple[Cell, str], Pool] = field(default_factory=dict)

    def mark(self, analysis: Analysis, attempt: Pool | None) -> str:
        """Return what follows the values of an attempt in the table, if that also has those of earlier runs."""
        is_new = attempt is not None and self._has_measured(attempt)
        return f" {MARK}" if is_new and self._has_earlier_results(analysis) else ""

    def _has_measured(self, result: Pool) -> bool:
        return any(attempt.run_id == self.run_id for attempt in result.members)

    def list_footnotes(self, analysis: Analysis) -> list[str]:
        """Return the lines below the table: what the mark means, and this run's values beside the earlier ones."""
        attempts = [attempt for attempt in analysis.group.attempts if self._has_measured(attempt)]
        stages = {attempt.stage for attempt in attempts}
        claims = [claim for claim in analysis.claims if claim.effect and claim.stage in stages]
        lines = []
        if claims and self._has_earlier_results(analysis):
            # More than two versions can share a column.
            cells = join_names([name_exactly(attempt.cell) for attempt in attempts])
            place = f" on {cells}" if len(analysis.group.cells) > 2 else ""
            is_shared = any(member.run_id != self.run_id for attempt in attempts for member in attempt.members)
            source = "Includes" if is_shared else "From"
            lines.append(f"{MARK} {source} this run{place}. The other values are from your earlier runs.")
        for claim in claims:
            lines += self._describe_earlier(claim, [attempt for attempt in attempts if attempt.stage == claim.stage])
        return lines

    def _describe_earlier(self, claim: Claim, attempts: Sequence[Pool]) -> list[str]:
        """Return the new and the earlier values of an effect, as in ``CPU: 99.1% on v1.37.1, was 102.7%``."""
        assert claim.effect is not None
        label = strip_markup(claim.effect.label)
        changes = []
        lines = []
        for attempt in attempts:
            version = name_in_sentence(attempt.cell)
            own = [member for member in attempt.members if member.run_id == self.run_id]
            earlier = [member for member in attempt.members if member.run_id != self.run_id]
            effect = read_effect(claim, pool(own))
            now = effect.text
            before = _read_effect(claim, pool(earlier) if earlier else None)
            if before and before != now:
                changes.append(f"{now} on {version}, was {before}")
            elif before and effect.is_percentage:
                # A column of several versions shows only the range of their percentages.
                changes.append(f"{now} on {version}, as before")
            before = _read_effect(claim, self.replaced.get((attempt.cell, attempt.stage)))
            if before and before != now:
                lines.append(f'With the previous inputs, "{label}" was {before} on {name_exactly(attempt.cell)}.')
        return [f"{label}: {'; '.join(changes)}.", *lines] if changes else lines

    def _has_earlier_results(self, analysis: Analysis) -> bool:
        return not all(map(self._has_measured, analysis.group.attempts))


def _read_effect(claim: Claim, attempt: Pool | None) -> str:
    """Return the text of a claim's effect, or an empty string if there is no attempt or no readable output."""
    if attempt is None or attempt.shown.view is None:
        return ""
    return read_effect(claim, attempt).text
