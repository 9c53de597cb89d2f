"""Stored results as ``results/summary.md``: the finding first, everything else folded. Same results, same bytes."""

from __future__ import annotations

import html
from collections.abc import Iterable, Sequence

from lab.core.markdown import bullets, escape, escape_controls, table
from lab.core.model import Cell, Outcome
from lab.report import notes as notes_md
from lab.report.finding import NOTHING, SIGNS, Finding
from lab.report.frames import summarize_stage, to_table
from lab.report.selection import Comparison, Selection, facts_of, name_of

WORDS = {
    Outcome.HELD: "✅ held",
    Outcome.MISSED: "⚠️ missed",
    Outcome.FALSIFIED: "❌ falsified",
    Outcome.UNKNOWN: "❓ unknown",
}
HOW_TO_READ = (
    "Every claim was written down with a prediction, and with what would falsify it, before it was measured. "
    "*held*: as predicted. *missed*: the prediction was wrong, but the claim is not falsified. *unknown*: something "
    f"was not measured, which is never a pass. `{NOTHING}`: the claim is not about that version, or was not measured."
)


def render(findings: Sequence[Finding], selection: Selection, notes: str = "") -> str:
    """The whole document. ``notes`` is Markdown that a person wrote about these results."""
    if not findings:
        return "# No results yet\n\n`lab run --versions v1.36.5,v1.37.1` measures the first.\n"
    first, *others = findings
    blocks = opening(first)
    if advice := notes_md.advice(notes):
        blocks += ["## What to do", advice]
    blocks += details(first)
    for other in others:
        inside = [*opening(other, "###"), *details(other)]
        blocks.append(fold(f"{other.where()}: not to be compared with the results above", inside))
    if hidden := left_out(selection):
        blocks.append(fold("Attempts that are not shown", [bullets(hidden)]))
    if rest := notes_md.other(notes):
        blocks.append(fold("Notes", [rest]))
    return escape_controls("\n\n".join(blocks)) + "\n"


def opening(finding: Finding, level: str = "#") -> list[str]:
    """The first screen: finding, effects by version, claims that did not stand, where it was measured."""
    title, cells = finding.title(), finding.plain_cells or finding.group.cells
    blocks = [f"{level} {title}", prose(finding.lead())]
    # Where CLAIM.md names no effects the claims are the answer.
    blocks.append(table(*effects_table(finding, cells)) or table(*claims_table(finding)))
    if finding.claims and (failures(finding) or not finding.effects(cells)):
        blocks.append(f"**{finding.count()}.**")
    blocks.append(bullets(failures(finding)))
    blocks.append(f"{escape(finding.where())}.")
    return [block for block in blocks if block]


def failures(finding: Finding) -> list[str]:
    """Claims that did not stand, and results of earlier manifests: nobody should have to open anything to see them."""
    found = [f"{WORDS[outcome]}: {text}" for outcome, text in finding.remarks() if outcome is not Outcome.MISSED]
    for stage, names in finding.changed.items():
        listed = ", ".join(f"`{name}`" for name in names)
        found.append(f"⚠️ changed since {stage} was measured: {listed}. `lab run --missing` measures again")
    return found


def misses(finding: Finding) -> list[str]:
    """Predictions that were wrong, although the claims stand."""
    return [f"{WORDS[outcome]}: {text}" for outcome, text in finding.remarks() if outcome is Outcome.MISSED]


def details(finding: Finding) -> list[str]:
    """Everything below the first screen, each part folded."""
    blocks = []
    if finding.plain_cells and finding.gated_cells:
        blocks.append(fold("With feature gates changed", [table(*effects_table(finding, finding.gated_cells))]))
    if finding.claims:
        missed = bullets(misses(finding))
        claims = [HOW_TO_READ, table(*claims_table(finding)), missed]
        blocks.append(fold(finding.count(), [text for text in claims if text]))
    headlines = finding.other_headlines()
    for name, stage in finding.stages.items():
        if name in finding.group.comparisons:
            comparison = finding.group.comparisons[name]
            said = [prose(headlines.get(name, [])), table(*stage_table(finding, comparison))]
            said.append(bullets(notes_of(finding, comparison)))
            blocks.append(fold(stage.title, [text for text in said if text]))
    origin = [table(*origin_table(finding)), bullets(facts(finding))]
    blocks.append(fold("Where the numbers come from", origin))
    return blocks


def fold(title: str, blocks: Iterable[str]) -> str:
    """A part that a reader opens with a click; GitHub needs the empty lines."""
    return "\n\n".join([f"<details><summary>{html.escape(title, quote=False)}</summary>", *blocks, "</details>"])


Table = tuple[list[str], list[list[str]]]


def prose(sentences: Iterable[str]) -> str:
    """Sentences one after the other, each with its full stop; one that ends with a command has none."""
    return " ".join(text if text[-1] in ".`?" else f"{text}." for text in sentences)


def one_line(text: str) -> str:
    """Text on one line: a reason may quote what a node printed."""
    return " ".join(text.split())


def _labels(cells: Iterable[Cell]) -> list[str]:
    return [cell.label for cell in cells]


def effects_table(finding: Finding, cells: Sequence[Cell]) -> Table:
    """What happens on each of these cells."""
    rows = [[row.label, *(SIGNS[good] + text for text, good in row.texts)] for row in finding.effects(cells)]
    return ["What happens", *_labels(cells)], rows


def claims_table(finding: Finding) -> Table:
    """Claims as rows, versions as columns."""
    titles = {claim.id: claim.title for claim in finding.claims}
    rows = []
    for claim, verdicts in finding.verdicts().items():
        outcomes = [verdicts[cell.name].outcome if cell.name in verdicts else None for cell in finding.group.cells]
        words = [NOTHING if outcome is None else WORDS[outcome] for outcome in outcomes]
        rows.append([f"{titles.get(claim, 'no longer in CLAIM.md')} (`{claim}`)", *words])
    return ["Claim", *_labels(finding.group.cells)], rows


def stage_table(finding: Finding, comparison: Comparison) -> Table:
    """Versions as rows, the stage's own columns. A row without an observation says why there is none."""
    stage = finding.stages[comparison.stage]
    return to_table(summarize_stage(stage, comparison.attempts, finding.labels), "Version")


def notes_of(finding: Finding, comparison: Comparison) -> list[str]:
    """Notes and problems by version; what holds for every version stands once."""
    stage = finding.stages[comparison.stage]
    said: dict[str, list[str]] = {}
    for attempt in comparison.attempts:
        notes = [] if attempt.observation is None else stage.notes(attempt.observation)
        if attempt.problem and attempt.observation is not None:
            notes = [*notes, f"problem: {attempt.problem}"]
        for note in dict.fromkeys(map(one_line, notes)):
            said.setdefault(note, []).append(attempt.cell.label)
    every = len(comparison.attempts)
    return [note if len(versions) == every else f"{', '.join(versions)}: {note}" for note, versions in said.items()]


def origin_table(finding: Finding) -> Table:
    """Which attempt each row comes from."""
    rows = [
        [attempt.stage, attempt.cell.label, str(attempt.number), attempt.run_id, attempt.stamp.digest[:12]]
        for name in finding.stages
        if name in finding.group.comparisons
        for attempt in finding.group.comparisons[name].attempts
    ]
    return ["Stage", "Version", "Attempt", "Run", "Inputs"], rows


def facts(finding: Finding) -> list[str]:
    """Facts of the environment: those that agree by definition, then what else was read."""
    seen: dict[str, dict[str, None]] = {name: {value: None} for name, value in finding.group.facts.items()}
    for attempt in finding.group.attempts:
        for name, value in attempt.environment.shown.items():
            seen.setdefault(name, {})[value[:12] if len(value) == 64 else one_line(value)] = None
    return [f"{name}: {', '.join(values)}" for name, values in seen.items()]


def left_out(selection: Selection) -> list[str]:
    """What no table shows, and every verdict that a newer attempt changed: repeating until it holds must show."""
    lines = [f"{reason}: {', '.join(names)}" for reason, names in selection.left_out.items()]
    newest = {(facts_of(attempt), attempt.cell.name, attempt.stage): attempt for attempt in selection.attempts}
    for attempt in selection.replaced:
        now = newest[facts_of(attempt), attempt.cell.name, attempt.stage]
        outcomes = {verdict.claim: verdict.outcome for verdict in now.verdicts}
        changed = [
            f"{verdict.claim} was {verdict.outcome.value}, now {outcomes[verdict.claim].value}"
            for verdict in attempt.verdicts
            if outcomes.get(verdict.claim, verdict.outcome) is not verdict.outcome
        ]
        lines.append(f"replaced by a newer attempt: {'; '.join([name_of(attempt), *changed])}")
    return lines
