"""Render ``results/summary.md`` deterministically: the finding, the evidence of each stage, then diagnostics."""

from __future__ import annotations

import html
import re
from collections.abc import Iterable, Sequence

from lab.core.formatting import group_pairs
from lab.core.markdown import bullets, escape, escape_controls, paragraph, table
from lab.core.model import Cell, Outcome
from lab.report.finding import PLACEHOLDER, SIGNS, Finding
from lab.report.grids import build_grids, list_footnotes, shorten_labels
from lab.report.selection import Comparison, Selection, format_attempt, get_facts, get_software
from lab.stages.common import admission

OUTCOME_LABELS = {
    Outcome.HELD: "✅ held",
    Outcome.MISSED: "⚠️ missed",
    Outcome.FALSIFIED: "❌ falsified",
    Outcome.UNKNOWN: "❓ unknown",
}
HOW_TO_READ = (
    "Each claim's prediction and falsification condition were recorded before the measurement. "
    "*held*: as predicted. *missed*: the prediction was wrong, but the claim is not falsified. *unknown*: a value "
    f"is missing, which is never a pass. `{PLACEHOLDER}`: not applicable to that version, or not measured."
)
ADVICE = re.compile(r"^## What to do\n(?P<text>.*?)(?=^## |\Z)", flags=re.MULTILINE | re.DOTALL)
"""The section of the user's ``results/notes.md`` that reports show near the top."""


def render(findings: Sequence[Finding], selection: Selection, notes: str = "") -> str:
    """Render the summary. ``notes`` is the content of ``notes.md``."""
    if not findings:
        return "# No results yet\n\nStart with `lab run --versions v1.36.5,v1.37.1`.\n"
    first, *others = findings
    blocks = _render_overview(first)
    # What an earlier release measured in the same environment is part of the answer, so it is not collapsed.
    earlier = [other for other in others if other.group.facts == first.group.facts]
    for other in earlier:
        blocks += [*_render_overview(other, "##"), _collapse("Details of these results", _render_details(other, "###"))]
    if advice := extract_advice(notes):
        blocks += ["## What to do", advice]
    blocks += _render_details(first)
    for other in others[len(earlier) :]:
        inside = [*_render_overview(other, "###"), *_render_details(other, "####")]
        blocks.append(_collapse(f"{other.describe_run()}: not comparable with the results above", inside))
    if hidden := list_excluded(selection):
        blocks.append(_collapse("Excluded attempts", [bullets(hidden)]))
    if rest := remove_advice(notes):
        blocks.append(_collapse("Notes", [rest]))
    return escape_controls("\n\n".join(blocks)) + "\n"


def _render_overview(finding: Finding, level: str = "#") -> list[str]:
    title, cells = finding.title(), finding.plain_cells or finding.group.cells
    blocks = [f"{level} {escape(title)}", paragraph(join_sentences(finding.list_lead_headlines()))]
    blocks += [finding.describe_release()] if finding.group.is_superseded else []
    # Fall back to the claims table if CLAIM.md defines no effects.
    blocks.append(table(*_build_effects_table(finding, cells)) or table(*build_claims_table(finding)))
    if finding.claims and (list_failures(finding) or not finding.effects(cells)):
        blocks.append(f"**{finding.count()}.**")
    blocks.append(bullets([*list_failures(finding), *list_software_differences(finding)]))
    blocks.append(f"{escape(finding.describe_run())}.")
    return [block for block in blocks if block]


def list_failures(finding: Finding) -> list[str]:
    """List falsified and unknown claims and outdated results. Reports never collapse these."""
    lines = [
        f"{OUTCOME_LABELS[outcome]}: {text}"
        for outcome, text in finding.list_remarks()
        if outcome is not Outcome.MISSED
    ]
    lines += [f"{OUTCOME_LABELS[Outcome.UNKNOWN]}: {text}" for text in finding.list_failed_stages()]
    return lines + [f"⚠️ {text}. Measure again with `lab run --missing`" for text in finding.list_changes()]


def list_software_differences(finding: Finding) -> list[str]:
    """List the kernel, containerd and runc versions that differ between the cells of a stage."""
    stages: dict[tuple[str, str], list[str]] = {}
    for stage, comparison in finding.group.comparisons.items():
        cells = group_pairs(
            (name, (version, attempt.cell.label))
            for attempt in comparison.attempts
            for name, version in get_software(attempt).items()
        )
        for name, pairs in cells.items():
            versions = group_pairs(pairs)
            if len(versions) > 1:
                listed = "; ".join(f"{version} with {', '.join(labels)}" for version, labels in versions.items())
                stages.setdefault((name, listed), []).append(stage)
    return [
        f"⚠️ {name} differs between columns and may affect the results ({', '.join(names)}): {listed}"
        for (name, listed), names in stages.items()
    ]


def list_misses(finding: Finding) -> list[str]:
    """List the claims whose prediction was wrong but that were not falsified."""
    return [
        f"{OUTCOME_LABELS[outcome]}: {text}" for outcome, text in finding.list_remarks() if outcome is Outcome.MISSED
    ]


def _render_details(finding: Finding, level: str = "##") -> list[str]:
    blocks, diagnostics, headlines = [], [], finding.collect_other_headlines()
    for name, stage in finding.stages.items():
        if name in finding.group.comparisons:
            blocks += [f"{level} {stage.title}", paragraph(join_sentences(headlines.get(name, [])))]
            blocks += [*_render_grids(finding, name), bullets(list_notes(finding, finding.group.comparisons[name]))]
            if tables := _render_grids(finding, name, diagnostics=True):
                diagnostics += [f"**{stage.title}**", *tables]
    blocks.append(f"{level} {'Claims and diagnostics' if finding.claims else 'Diagnostics'}")
    if finding.claims:
        claims = [HOW_TO_READ, table(*build_claims_table(finding)), bullets(list_misses(finding))]
        blocks.append(_collapse(finding.count(), claims))
    if finding.plain_cells and (effects := table(*_build_effects_table(finding, finding.gated_cells))):
        blocks.append(_collapse("The first table with feature gate overrides", [effects]))
    blocks.append(_collapse("Conditions of the measurements", diagnostics) if diagnostics else "")
    origin = [table(*build_attempts_table(finding)), bullets(list_facts(finding))]
    return [*filter(None, blocks), _collapse("Attempts and environment", origin)]


def _render_grids(finding: Finding, stage: str, *, diagnostics: bool = False) -> list[str]:
    grids = build_grids(finding, stage, diagnostics=diagnostics)
    tables = [table(*part.to_text()) for grid in grids for part in grid.split()]
    return [*tables, paragraph(join_sentences(list_footnotes(finding, grids)))] if tables else []


def _collapse(title: str, blocks: Iterable[str]) -> str:
    """Wrap the non-empty blocks in a ``<details>`` element. GitHub requires the blank lines."""
    start = f"<details><summary>{html.escape(title, quote=False)}</summary>"
    return "\n\n".join([start, *filter(None, blocks), "</details>"])


Table = tuple[list[str], list[list[str]]]


def join_sentences(sentences: Iterable[str]) -> str:
    """Join sentences, adding a full stop unless one ends with punctuation or a command."""
    return " ".join(text if text[-1] in ".`?" else f"{text}." for text in sentences)


def _join_lines(text: str) -> str:
    return " ".join(text.split())


def _build_effects_table(finding: Finding, cells: Sequence[Cell]) -> Table:
    rows = [[row.label, *(SIGNS[good] + text for text, good in row.texts)] for row in finding.effects(cells)]
    return ["What happens", *(cell.label for cell in cells)], rows


def build_claims_table(finding: Finding) -> Table:
    """Return a table with a row per claim and a column per version."""
    titles = {claim.id: claim.title for claim in finding.claims}
    rows = []
    for claim, verdicts in finding.verdicts().items():
        outcomes = [verdicts[cell.name].outcome if cell.name in verdicts else None for cell in finding.group.cells]
        labels = [PLACEHOLDER if outcome is None else OUTCOME_LABELS[outcome] for outcome in outcomes]
        rows.append([f"{titles.get(claim, 'no longer in CLAIM.md')} (`{claim}`)", *labels])
    return ["Claim", *(cell.label for cell in finding.group.cells)], rows


def list_notes(finding: Finding, comparison: Comparison) -> list[str]:
    """List a stage's notes and problems, prefixed with their versions unless they apply to all."""
    stage = finding.stages[comparison.stage]
    labels = shorten_labels(finding.group.cells)[0]
    by_note: dict[str, list[str]] = {}
    for attempt in comparison.attempts:
        notes = [] if attempt.observation is None else stage.notes(attempt.observation, finding.labels)
        notes = [*notes, *admission.list_notes(attempt.raw(), finding.labels)]
        if attempt.problem:
            notes = [*notes, f"problem: {attempt.problem}"]
        for note in dict.fromkeys(map(_join_lines, notes)):
            by_note.setdefault(note, []).append(labels[attempt.cell])
    total = len(comparison.attempts)
    return [note if len(versions) == total else f"{note} ({', '.join(versions)})" for note, versions in by_note.items()]


def build_attempts_table(finding: Finding) -> Table:
    """Return a table of the attempts behind the results."""
    rows = [
        [attempt.stage, attempt.cell.label, str(attempt.number), attempt.run_id, attempt.stamp.digest[:12]]
        for name in finding.stages
        if name in finding.group.comparisons
        for attempt in finding.group.comparisons[name].attempts
    ]
    return ["Stage", "Version", "Attempt", "Run", "Inputs"], rows


def list_facts(finding: Finding) -> list[str]:
    """List the environment facts: first those that must match, then the informational ones."""
    by_name: dict[str, dict[str, None]] = {name: {value: None} for name, value in finding.group.facts.items()}
    for attempt in finding.group.attempts:
        for name, value in attempt.environment.shown.items():
            by_name.setdefault(name, {})[value[:12] if len(value) == 64 else _join_lines(value)] = None
    return [f"{name}: {', '.join(values)}" for name, values in by_name.items()]


def list_excluded(selection: Selection) -> list[str]:
    """List excluded attempts and the verdicts that a newer attempt changed, to expose retrying until a claim holds."""
    lines = [f"{reason}: {', '.join(names)}" for reason, names in selection.left_out.items()]
    newest = {(get_facts(attempt), attempt.cell.name, attempt.stage): attempt for attempt in selection.attempts}
    for attempt in selection.replaced:
        latest = newest[get_facts(attempt), attempt.cell.name, attempt.stage]
        outcomes = {verdict.claim: verdict.outcome for verdict in latest.verdicts}
        changed = [
            f"{verdict.claim} was {verdict.outcome.value}, now {outcomes[verdict.claim].value}"
            for verdict in attempt.verdicts
            if outcomes.get(verdict.claim, verdict.outcome) is not verdict.outcome
        ]
        lines.append(f"replaced by a newer attempt: {'; '.join([format_attempt(attempt), *changed])}")
    return lines


def extract_advice(notes: str) -> str:
    """Return the body of the "What to do" section, or an empty string."""
    match = ADVICE.search(notes)
    return match["text"].strip() if match else ""


def remove_advice(notes: str) -> str:
    """Return the notes without the "What to do" section."""
    return ADVICE.sub("", notes).strip()
