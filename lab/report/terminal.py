"""What one run found, for the end of a command: the effects that a summary would show, quick runs included."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import product

from lab.claims.language import Claim
from lab.core.model import Outcome
from lab.experiment import Experiment
from lab.report.finding import SIGNS, WEIGHT, Finding
from lab.report.frames import summarize_stage, to_table
from lab.report.selection import Comparison, Facts, Group, cell_order, facts_of
from lab.results.reading import Reading
from lab.stages import by_name


def findings_of(attempts: Iterable[Reading], claims: Sequence[Claim], experiment: Experiment) -> Iterator[Finding]:
    """Yield a finding per environment. There are several only if a run reuses results from another kind of node."""
    environments: dict[Facts, dict[str, list[Reading]]] = {}
    for attempt in sorted(attempts, key=lambda attempt: cell_order(attempt.cell)):
        environments.setdefault(facts_of(attempt), {}).setdefault(attempt.stage, []).append(attempt)
    for facts, stages in environments.items():
        comparisons = {name: Comparison(attempts=tuple(stages[name])) for name in by_name if name in stages}
        group = Group(facts=dict(facts), comparisons=comparisons)
        yield Finding(group=group, claims=claims, stages=by_name, labels=experiment.labels)


def effects_table(finding: Finding) -> tuple[list[str], list[list[str]]]:
    """Head and rows: an effect, and what it was in each cell. No rows when the claims name no effect."""
    cells = sorted(finding.group.cells, key=cell_order)
    rows = [
        [row.label.replace("*", "").replace("`", ""), *(f"{SIGNS[good]}{text}" for text, good in row.texts)]
        for row in finding.effects(cells)
    ]
    return ["what happens", *(cell.label for cell in cells)], rows


def stage_tables(finding: Finding) -> Iterator[tuple[list[str], list[list[str]]]]:
    """Yield header and rows for every stage: a column per version, a row per pod or step."""
    for name, comparison in finding.group.comparisons.items():
        yield to_table(summarize_stage(finding.stages[name], comparison.attempts, finding.labels).T, name)


def verdicts_table(finding: Finding, *, with_held: bool, with_values: bool) -> tuple[list[str], list[list[str]]]:
    """Return header and rows: a row per claim and verdict, the worst first. Versions with one reason share a line."""
    labels = {cell.name: cell.label for cell in finding.group.cells}
    verdicts = finding.verdicts()
    rows = []
    for outcome, claim in product(WEIGHT, finding.claims):
        is_held = outcome is Outcome.HELD
        versions: dict[str, list[str]] = {}
        for cell, verdict in verdicts.get(claim.id, {}).items():
            if verdict.outcome is outcome and (with_held or not is_held):
                reason = f": {verdict.reason}" if with_values or not is_held else ""
                versions.setdefault(reason, []).append(labels[cell])
        if lines := [", ".join(names) + reason for reason, names in versions.items()]:
            rows.append([outcome.value, "\n  ".join([claim.title, *lines])])
    return ["verdict", "claim"], rows
