"""The conclusions from one environment's results, shared by the summary, the HTML report and the terminal."""

from __future__ import annotations

import re
import textwrap
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from lab.claims.language import NOT_MEASURED, Claim, evaluate_effect
from lab.core.formatting import count
from lab.core.markdown import strip_markup
from lab.core.model import Cell, Outcome, Verdict
from lab.experiment import Experiment
from lab.report.selection import Group
from lab.stages import by_name
from lab.stages.common.contract import Stage

PLACEHOLDER = "-"
MAX_REASON_CHARS = 200
SIGNS = {True: "✅ ", False: "❌ ", None: ""}
"""The prefix of a good, bad or neutral effect."""
WORST_FIRST = (Outcome.FALSIFIED, Outcome.UNKNOWN, Outcome.MISSED, Outcome.HELD)


@dataclass(frozen=True, slots=True, kw_only=True)
class EffectRow:
    """An effect's text for each cell, and whether it is good (None if neutral)."""

    label: str
    stage: str
    texts: Sequence[tuple[str, bool | None]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """The results of one environment and the claims about them.

    ``labels`` maps pod names to display names. ``others`` are the results that are shown apart from these.
    ``heading`` is that of CLAIM.md.
    """

    group: Group
    claims: Sequence[Claim]
    stages: Mapping[str, Stage]
    labels: Mapping[str, str]
    others: Sequence[Group] = ()
    heading: str = ""
    doubts: Sequence[str] = ()
    """What errors in the experiment's files leave undecided."""

    @property
    def measured_stages(self) -> list[str]:
        """The names of the stages that have results, in execution order."""
        return [name for name in self.stages if name in self.group.comparisons]

    @property
    def plain_cells(self) -> list[Cell]:
        """The cells with default feature gates."""
        return [cell for cell in self.group.cells if not cell.changes]

    @property
    def leading_cells(self) -> list[Cell]:
        """The cells that headlines describe: those with default gates, or else with the gates of the first cell."""
        return self.plain_cells or [cell for cell in self.group.cells if cell.changes == self.group.cells[0].changes]

    @property
    def gated_cells(self) -> list[Cell]:
        """The cells with feature gate overrides."""
        return [cell for cell in self.group.cells if cell.changes]

    @property
    def ordered_cells(self) -> list[Cell]:
        """All cells, those with feature gate overrides last."""
        return [*self.plain_cells, *self.gated_cells]

    def verdicts(self) -> dict[str, dict[str, Verdict]]:
        """Return the verdicts by claim and cell, in the order of CLAIM.md. Removed claims come last."""
        by_claim: dict[str, dict[str, Verdict]] = {claim.id: {} for claim in self.claims}
        for attempt in self.group.attempts:
            for verdict in attempt.verdicts:
                by_claim.setdefault(verdict.claim, {})[attempt.cell.name] = verdict
        return {claim: verdicts for claim, verdicts in by_claim.items() if verdicts}

    def collect_headlines(self) -> dict[str, list[str]]:
        """Return the headlines that the results support, by stage."""
        by_stage: dict[str, list[str]] = {}
        for claim in self.claims:
            outcomes = [(cell, verdict.outcome) for cell, verdict in self._list_verdicts(claim)]
            failed = [cell for cell, outcome in outcomes if outcome in (Outcome.FALSIFIED, Outcome.UNKNOWN)]
            measured = self.verdicts().get(claim.id, {})
            cells = [cell for cell in self.leading_cells if cell.name in measured and cell not in failed]
            if claim.headline and cells and ("{versions}" in claim.headline or not failed):
                versions = format_versions(cells, [cell for cell in failed if cell.changes == cells[0].changes])
                versions += f" with {', '.join(cells[0].changes)}" if cells[0].changes else ""
                by_stage.setdefault(claim.stage, []).append(claim.headline.replace("{versions}", versions))
        return by_stage

    def _list_verdicts(self, claim: Claim) -> list[tuple[Cell, Verdict]]:
        """Return the verdicts of these results and of all other current ones, which a headline must not contradict."""
        tables = [table for group in self.others for table in group.comparisons.values() if not table.changes]
        attempts = [*self.group.attempts, *(attempt for table in tables for attempt in table.attempts)]
        return [
            (attempt.cell, verdict) for attempt in attempts for verdict in attempt.verdicts if verdict.claim == claim.id
        ]

    def list_changes(self) -> list[str]:
        """Describe the inputs that were edited since their stage was measured."""
        return [
            f"changed since {stage} was measured: {', '.join(map(_format_input, comparison.changes))}"
            for stage, comparison in self.group.comparisons.items()
            if comparison.changes
        ]

    def list_failed_stages(self) -> list[str]:
        """Describe the stages that failed without making a claim UNKNOWN."""
        return [
            f"{attempt.stage} failed on {attempt.cell.label}: {textwrap.shorten(attempt.problem, MAX_REASON_CHARS)}"
            for attempt in self.group.attempts
            if attempt.problem and all(verdict.outcome is not Outcome.UNKNOWN for verdict in attempt.verdicts)
        ]

    def describe_release(self) -> str:
        """Return why superseded results are apart, and the command that measures them again."""
        cells, stages = self.group.cells, ",".join(self.group.comparisons)
        flags = [f"--distro {cells[0].distro}"] if cells[0].distro != "upstream" else []
        flags += [f"--versions {','.join(cell.version for cell in self.plain_cells)}"] if self.plain_cells else []
        flags += [f"--gate-leg {cell.version}:{','.join(cell.changes)}" for cell in self.gated_cells]
        sentences = [
            f"Another release of the lab measured {', '.join(cell.label for cell in cells)}, so these results have "
            "separate tables."
        ]
        changes = dict.fromkeys(change for table in self.group.comparisons.values() for change in table.missed_changes)
        if changes:
            sentences.append(f"In that release, {', and '.join(change.before for change in changes)}.")
        sentences.append(f"To join them, run `lab run {' '.join(flags)} --stages {stages}` with your usual options.")
        return " ".join(sentences)

    def list_lead_headlines(self) -> list[str]:
        """Return the remaining headlines of the stage that provides the title."""
        return next(iter(self.collect_headlines().values()), [])[1:]

    def collect_other_headlines(self) -> dict[str, list[str]]:
        """Return the headlines of all stages except the one that provides the title."""
        return dict(list(self.collect_headlines().items())[1:])

    def title(self) -> str:
        """Return the first headline, or else the verdict counts."""
        for sentences in self.collect_headlines().values():
            return sentences[0]
        return self.count() if self.claims else f"Measurements on {', '.join(cell.label for cell in self.group.cells)}"

    def effects(self, cells: Sequence[Cell]) -> list[EffectRow]:
        """Return a row for each effect measured on any of these cells, bad effects first."""
        rows = []
        for claim in self.claims:
            if claim.effect is None or claim.stage not in self.group.comparisons:
                continue
            views = {attempt.cell.name: attempt.view for attempt in self.group.comparisons[claim.stage].attempts}
            if any(cell.name in views for cell in cells):
                texts = [evaluate_effect(claim.effect, cell, views.get(cell.name)) for cell in cells]
                rows.append(EffectRow(label=claim.effect.label, stage=claim.stage, texts=texts))
        return sorted(rows, key=lambda row: all(good is not False for _, good in row.texts))

    def count(self) -> str:
        """Format the counts: ``19 claims: 18 held, 1 missed its prediction, none falsified, none unknown``."""
        outcomes = Counter(
            get_worst(verdict.outcome for verdict in cells.values()) for cells in self.verdicts().values()
        )
        total = outcomes.total()
        held, missed = outcomes[Outcome.HELD], outcomes[Outcome.MISSED]
        parts = [f"{held} held"]
        if missed:
            parts.append(f"{missed} missed {'its' if missed == 1 else 'their'} prediction")
        parts.append(f"{outcomes[Outcome.FALSIFIED] or 'none'} falsified")
        parts.append(f"{outcomes[Outcome.UNKNOWN] or 'none'} unknown")
        unmeasured = sum(claim.stage not in self.group.comparisons for claim in self.claims)
        if unmeasured and not self.group.is_superseded:
            parts.append(f"{unmeasured} more not measured")
        return f"{count(total, 'claim')}: {', '.join(parts)}"

    def list_remarks(self) -> list[tuple[Outcome, str]]:
        """Describe the claims that did not hold or have a warning, worst first, grouped by reason."""
        label = {cell.name: cell.label for cell in self.group.cells}
        by_reason: dict[tuple[Outcome, str], tuple[dict[str, None], dict[str, None]]] = {}
        for claim, verdicts in self.verdicts().items():
            for cell, verdict in verdicts.items():
                if verdict.outcome is not Outcome.HELD or verdict.warning:
                    claims, versions = by_reason.setdefault((verdict.outcome, _shorten_reason(verdict)), ({}, {}))
                    claims[f"`{claim}`"], versions[label[cell]] = None, None
        lines = [
            (outcome, f"{', '.join(claims)} on {', '.join(versions)}: {reason}")
            for (outcome, reason), (claims, versions) in by_reason.items()
        ]
        return sorted(lines, key=lambda line: WORST_FIRST.index(line[0]))

    def describe_run(self) -> str:
        """Describe the run: ``Measured on 17 December 2026 on local nodes (user-mode, 2 CPUs, 4096 MiB)``."""
        days = sorted({attempt.started[:10] for attempt in self.group.attempts})
        first, last = (f"{day.day} {day:%B %Y}" for day in map(date.fromisoformat, (days[0], days[-1])))
        facts = self.group.facts
        cpus = facts.get("vcpus")
        node = [facts.get("engine"), cpus and f"{cpus} CPU{'s' * (cpus != '1')}", facts.get("memory_class")]
        when = f"on {first}" if first == last else f"from {first} to {last}"
        return f"Measured {when} on {facts.get('provider', 'unknown')} nodes ({', '.join(filter(None, node))})"


def _shorten_reason(verdict: Verdict) -> str:
    """A warning starts the reason and ends with its remedy, so it does not count against the limit."""
    return textwrap.shorten(verdict.reason, MAX_REASON_CHARS + len(verdict.warning))


def build_findings(
    groups: Sequence[Group], claims: Sequence[Claim], experiment: Experiment, heading: str = ""
) -> list[Finding]:
    """Return a finding for every group."""
    return [
        Finding(
            group=group,
            claims=claims,
            stages=by_name,
            labels=experiment.labels,
            others=[other for other in groups if other is not group],
            heading=heading,
        )
        for group in groups
    ]


def _format_input(name: str) -> str:
    return f"`{name.removeprefix('manifest/').replace('/', '.', 1)}`"


def format_value(value: float | int | str | None) -> str:
    """Format a measured value for display."""
    if value is None:
        return NOT_MEASURED
    return f"{value:.4g}" if isinstance(value, float) else str(value)


def get_worst(outcomes: Iterable[Outcome]) -> Outcome | None:
    """Return the worst outcome, or None if there is none."""
    return min(outcomes, key=WORST_FIRST.index, default=None)


def format_versions(cells: Sequence[Cell], excluded: Iterable[Cell] = ()) -> str:
    """Format versions as ``1.34 to 1.36``, or exactly if their minor version has an ``excluded`` release."""
    partial = {cell.minor for cell in excluded}
    runs: list[list[int]] = []
    for minor in sorted({cell.minor for cell in cells} - partial):
        if runs and runs[-1][-1] == minor - 1:
            runs[-1].append(minor)
        else:
            runs.append([minor])
    texts: list[str] = []
    for run in runs:
        texts += [f"1.{run[0]} to 1.{run[-1]}"] if len(run) > 2 else [f"1.{minor}" for minor in run]
    texts += [cell.version for cell in cells if cell.minor in partial]
    return " and ".join(filter(None, [", ".join(texts[:-1]), texts[-1]]))


def format_answer(finding: Finding) -> str:
    """Return the first sentence of the title, as plain text."""
    return strip_markup(re.split(r"(?<=[\w`]{2}\.) (?=[A-Z])", finding.title())[0]).rstrip(".") + "."


def format_conclusion(finding: Finding) -> str:
    """Summarise the finding in one or two plain-text sentences."""
    return " ".join(dict.fromkeys([format_answer(finding), f"{finding.count()}."]))
