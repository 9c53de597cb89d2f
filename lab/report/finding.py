"""What the results of one environment say, in words and small tables. Summary, page and terminal say the same."""

from __future__ import annotations

import textwrap
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date

from lab.claims.language import NOT_MEASURED, Claim, shown
from lab.core.model import Cell, Outcome, Verdict
from lab.report.selection import Group
from lab.stages.contract import Stage

NOTHING = "-"
LONGEST_REASON = 200
SIGNS = {True: "✅ ", False: "❌ ", None: ""}
"""Before the words of an effect: it is good, bad, or neither."""
WEIGHT = (Outcome.FALSIFIED, Outcome.UNKNOWN, Outcome.MISSED, Outcome.HELD)
"""One bad verdict is never hidden by a good one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One effect: a text for each cell, and whether it is good (None: neither)."""

    label: str
    stage: str
    texts: Sequence[tuple[str, bool | None]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """The results of one environment together with the claims about them. ``labels``: what people call a pod.

    ``changed`` are stages with the manifests that the experiment has changed since they were measured.
    """

    group: Group
    claims: Sequence[Claim]
    stages: Mapping[str, Stage]
    labels: Mapping[str, str]
    changed: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def plain_cells(self) -> list[Cell]:
        """Versions as they are released."""
        return [cell for cell in self.group.cells if not cell.changes]

    @property
    def gated_cells(self) -> list[Cell]:
        """Versions with feature gates changed."""
        return [cell for cell in self.group.cells if cell.changes]

    def verdicts(self) -> dict[str, dict[str, Verdict]]:
        """By claim, in the order of CLAIM.md, then by cell. Claims that are no longer there come last."""
        found: dict[str, dict[str, Verdict]] = {claim.id: {} for claim in self.claims}
        for attempt in self.group.attempts:
            for verdict in attempt.verdicts:
                found.setdefault(verdict.claim, {})[attempt.cell.name] = verdict
        return {claim: verdicts for claim, verdicts in found.items() if verdicts}

    def headlines(self) -> dict[str, list[str]]:
        """By stage the sentences of its claims, as far as they are true of these results."""
        found: dict[str, list[str]] = {}
        verdicts = self.verdicts()
        for claim in self.claims:
            mine = {cell: verdict.outcome for cell, verdict in verdicts.get(claim.id, {}).items()}
            stands = [cell for cell in self.plain_cells if mine.get(cell.name) in (Outcome.HELD, Outcome.MISSED)]
            has_failed = worst(mine.values()) in (Outcome.FALSIFIED, Outcome.UNKNOWN)
            if claim.headline and stands and ("{versions}" in claim.headline or not has_failed):
                found.setdefault(claim.stage, []).append(claim.headline.replace("{versions}", minors(stands)))
        return found

    def lead(self) -> list[str]:
        """What follows the title: the other headlines of its stage."""
        return next(iter(self.headlines().values()), [])[1:]

    def other_headlines(self) -> dict[str, list[str]]:
        """Headlines of the stages that title and lead do not speak of."""
        return dict(list(self.headlines().items())[1:])

    def title(self) -> str:
        """The first headline, or what was counted."""
        for sentences in self.headlines().values():
            return sentences[0]
        return self.count() if self.claims else f"What was measured on {', '.join(c.label for c in self.group.cells)}"

    def effects(self, cells: Sequence[Cell]) -> list[Row]:
        """A row for each claim that has an effect and was measured on one of these cells; what is bad comes first."""
        rows = []
        for claim in self.claims:
            if claim.effect is None or claim.stage not in self.group.comparisons:
                continue
            seen = {attempt.cell.name: attempt.view for attempt in self.group.comparisons[claim.stage].attempts}
            if any(cell.name in seen for cell in cells):
                texts = [shown(claim.effect, cell, seen.get(cell.name)) for cell in cells]
                rows.append(Row(label=claim.effect.label, stage=claim.stage, texts=texts))
        return sorted(rows, key=lambda row: all(good is not False for _, good in row.texts))

    def differs(self, stage: str) -> bool:
        """Whether the effects of a stage are not the same on all versions; True when it has none."""
        rows = [row for row in self.effects(self.plain_cells or self.group.cells) if row.stage == stage]
        return not rows or any(len(set(row.texts)) > 1 for row in rows)

    def count(self) -> str:
        """``19 claims: 18 held, 1 missed its prediction, none falsified, none unknown``."""
        outcomes = Counter(worst(verdict.outcome for verdict in found.values()) for found in self.verdicts().values())
        total = outcomes.total()
        held, missed = outcomes[Outcome.HELD], outcomes[Outcome.MISSED]
        parts = [f"{held} held"]
        if missed:
            parts.append(f"{missed} missed {'its' if missed == 1 else 'their'} prediction")
        parts.append(f"{outcomes[Outcome.FALSIFIED] or 'none'} falsified")
        parts.append(f"{outcomes[Outcome.UNKNOWN] or 'none'} unknown")
        if others := sum(claim.stage not in self.group.comparisons for claim in self.claims):
            parts.append(f"{others} more not measured")
        return f"{total} claim{'' if total == 1 else 's'}: {', '.join(parts)}"

    def remarks(self) -> list[tuple[Outcome, str]]:
        """What did not hold, where and why, the worst first; one line for claims that share a reason."""
        label = {cell.name: cell.label for cell in self.group.cells}
        found: dict[tuple[Outcome, str], tuple[dict[str, None], dict[str, None]]] = {}
        for claim, verdicts in self.verdicts().items():
            for cell, verdict in verdicts.items():
                if verdict.outcome is not Outcome.HELD:
                    claims, versions = found.setdefault((verdict.outcome, verdict.reason), ({}, {}))
                    claims[f"`{claim}`"], versions[label[cell]] = None, None
        lines = [
            (outcome, f"{', '.join(claims)} on {', '.join(versions)}: {textwrap.shorten(reason, LONGEST_REASON)}")
            for (outcome, reason), (claims, versions) in found.items()
        ]
        return sorted(lines, key=lambda line: WEIGHT.index(line[0]))

    def where(self) -> str:
        """``Measured on 17 December 2026 on local nodes (user-mode, 2 CPUs, 4096 MiB)``."""
        days = sorted({attempt.started[:10] for attempt in self.group.attempts})
        first, last = (f"{day.day} {day:%B %Y}" for day in map(date.fromisoformat, (days[0], days[-1])))
        facts = self.group.facts
        node = [facts.get("engine"), f"{facts['vcpus']} CPUs" if "vcpus" in facts else None, facts.get("memory_class")]
        when = f"on {first}" if first == last else f"from {first} to {last}"
        return f"Measured {when} on {facts.get('provider', 'unknown')} nodes ({', '.join(filter(None, node))})"


def value_text(value: float | int | str | None) -> str:
    """One measured value for people."""
    if value is None:
        return NOT_MEASURED
    return f"{value:.4g}" if isinstance(value, float) else str(value)


def worst(outcomes: Iterable[Outcome]) -> Outcome | None:
    """The outcome that stands for several; None when there is none."""
    return min(outcomes, key=WEIGHT.index, default=None)


def minors(cells: Iterable[Cell]) -> str:
    """Kubernetes versions for people: ``1.34 to 1.36``, ``1.34 and 1.36``."""
    runs: list[list[int]] = []
    for minor in sorted({cell.minor for cell in cells}):
        if runs and runs[-1][-1] == minor - 1:
            runs[-1].append(minor)
        else:
            runs.append([minor])
    texts: list[str] = []
    for run in runs:
        texts += [f"1.{run[0]} to 1.{run[-1]}"] if len(run) > 2 else [f"1.{minor}" for minor in run]
    return " and ".join(filter(None, [", ".join(texts[:-1]), texts[-1]]))


def summary_sentence(finding: Finding) -> str:
    """The result in one or two sentences, for the end of a command."""
    title, count = finding.title(), finding.count()
    return f"{count}." if title == count else f"{title.rstrip('.')}. {count}.".replace("`", "")
