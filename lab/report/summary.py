"""Render ``results/summary.md`` deterministically: the newest answer, its evidence, then other results."""

from __future__ import annotations

import html
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from lab.core.formatting import group_pairs
from lab.core.markdown import bullets, escape, escape_controls, paragraph, table
from lab.core.model import Cell, Outcome
from lab.report.finding import PLACEHOLDER, SIGNS, Finding
from lab.report.grids import Column, Grid, fits_page, split
from lab.report.pivot import build_grids
from lab.report.pods import build_pod_grids
from lab.report.runs import describe_newest_run, sort_newest_first
from lab.report.selection import Comparison, Selection, format_attempt, get_facts, get_software
from lab.report.versions import explain_gates, name_cells, name_exactly
from lab.stages.common import admission
from lab.stages.common.contract import Entry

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
MAX_EFFECT_COLUMNS = 4
MAX_OPEN_CLAIMS = 10
"""More claims than these are collapsed, if a table of effects gives the overview."""
OTHER_RESULTS = "Other results"
NOT_COMPARABLE = "These results are from other kinds of nodes, so they share no table with those above."


def render(findings: Sequence[Finding], selection: Selection, notes: str = "") -> str:
    """Render the summary. ``notes`` is the content of ``notes.md``."""
    if not findings:
        return "# No results yet\n\nStart with `lab run --versions v1.36.5,v1.37.1`.\n"
    first, *others = sort_newest_first(findings)
    # What an earlier release measured in the same environment is part of the answer.
    superseded = [other for other in others if other.group.facts == first.group.facts]
    elsewhere = others[len(superseded) :]
    origin = paragraph(join_sentences([first.describe_run(), *describe_newest_run(first, selection)]))
    if elsewhere:
        origin += f" [{OTHER_RESULTS}](#other-results) follow at the end."
    blocks = [f"# {escape(first.heading or first.title())}"]
    blocks += [_render_answer(first, is_in_title=not first.heading), origin, *_render_overview(first)]
    for other in superseded:
        blocks += _render_other(other, "##")
    if advice := extract_advice(notes):
        blocks += ["## What to do", advice]
    blocks += _render_evidence(first, "##", with_charts=True)
    if elsewhere:
        blocks += [f"## {OTHER_RESULTS}", NOT_COMPARABLE]
    for other in elsewhere:
        blocks += _render_other(other, "###")
    if hidden := list_excluded(selection):
        blocks.append(_collapse("Excluded attempts", [bullets(hidden)]))
    if rest := remove_advice(notes):
        blocks.append(_collapse("Notes", [rest]))
    return escape_controls("\n\n".join(filter(None, blocks))) + "\n"


def list_charted_stages(finding: Finding) -> list[str]:
    """List the stages whose chart the summary shows. It expects ``<stage>.svg`` in its folder."""
    names = []
    for name in finding.measured_stages:
        attempts = finding.group.comparisons[name].attempts
        if finding.stages[name].chart and any(attempt.observation is not None for attempt in attempts):
            names.append(name)
    return names


def _render_other(finding: Finding, level: str) -> list[str]:
    blocks = [f"{level} {escape(finding.describe_run())}", _render_answer(finding, is_in_title=False)]
    if finding.group.is_superseded:
        blocks.append(finding.describe_release())
    evidence = _render_evidence(finding, f"{level}#", with_charts=False)
    return [*blocks, *_render_overview(finding), _collapse("The measurements behind these results", evidence)]


def _render_answer(finding: Finding, *, is_in_title: bool) -> str:
    lead = paragraph(join_sentences(finding.list_lead_headlines()))
    if is_in_title:
        return lead
    return f"**{escape(join_sentences([finding.title()]))}** {lead}".rstrip()


def _render_overview(finding: Finding) -> list[str]:
    cells, further_cells = split_effect_cells(finding)
    blocks = _render_grids([_build_effects_grid(finding, cells)])
    if further := _render_grids([_build_effects_grid(finding, further_cells)]):
        blocks.append(_collapse(describe_further_effects(finding), further))
    claims = [*_render_claims(finding), bullets(list_misses(finding))]
    failures = bullets([*list_failures(finding), *list_software_differences(finding)])
    gates = paragraph(join_sentences(explain_gates(finding.group.cells)))
    if are_claims_collapsed(finding):
        return [*blocks, gates, failures, _collapse(finding.count(), [HOW_TO_READ, *claims])]
    if finding.claims and finding.title() != finding.count():
        blocks.append(f"{finding.count()}.")
    return [*blocks, *claims, gates, failures]


def split_effect_cells(finding: Finding) -> tuple[list[Cell], list[Cell]]:
    """Return the cells of the first table, and those with feature gate overrides if it has no room for them."""
    if len(finding.group.cells) > MAX_EFFECT_COLUMNS and finding.plain_cells:
        return finding.plain_cells, finding.gated_cells
    return finding.ordered_cells, []


def describe_further_effects(finding: Finding) -> str:
    """Return the title of the effects of the cells with feature gate overrides."""
    return f"The same table for {name_cells(finding.gated_cells, finding.group.cells)}"


def _render_claims(finding: Finding) -> list[str]:
    """Render the verdicts. If the table is too wide, the cells with feature gate overrides get their own."""
    grid = build_claims_grid(finding)
    if fits_page(grid):
        return _render_grids([grid])
    plain = len(finding.plain_cells)
    return _render_grids([replace(grid, columns=grid.columns[:plain]), replace(grid, columns=grid.columns[plain:])])


def are_claims_collapsed(finding: Finding) -> bool:
    """Return whether there are too many claims for the first screen."""
    return len(finding.verdicts()) > MAX_OPEN_CLAIMS and bool(finding.effects(finding.group.cells))


def list_failures(finding: Finding) -> list[str]:
    """List falsified and unknown claims and outdated results. Reports never collapse these."""
    lines = [
        f"{OUTCOME_LABELS[outcome]}: {text}"
        for outcome, text in finding.list_remarks()
        if outcome is not Outcome.MISSED
    ]
    lines += [f"{OUTCOME_LABELS[Outcome.UNKNOWN]}: {text}" for text in finding.list_failed_stages()]
    lines += [f"⚠️ {text}" for text in finding.doubts]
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


def _render_evidence(finding: Finding, level: str, *, with_charts: bool) -> list[str]:
    blocks = []
    pods, later_pods = split_pod_grids(finding)
    if pods:
        blocks += [f"{level} Pods", *_render_grids(pods)]
    headlines = finding.collect_other_headlines()
    diagnostics = []
    for name in finding.measured_stages:
        title = finding.stages[name].title
        blocks += [f"{level} {title}", paragraph(join_sentences(headlines.get(name, [])))]
        blocks += _render_grids(build_grids(finding, name))
        if with_charts and name in list_charted_stages(finding):
            blocks.append(f"![{title}]({name}.svg)")
        blocks.append(bullets(list_notes(finding, finding.group.comparisons[name])))
        if details := _render_grids([*build_grids(finding, name, "details"), *later_pods.get(name, [])]):
            blocks.append(_collapse("Details", details))
        if tables := _render_grids(build_grids(finding, name, "diagnostics")):
            diagnostics += [f"**{title}**", *tables]
    blocks.append(f"{level} Diagnostics")
    if finding.claims and not are_claims_collapsed(finding):
        blocks.append(_collapse("How to read the verdicts", [HOW_TO_READ]))
    if diagnostics:
        blocks.append(_collapse("Conditions of the measurements", diagnostics))
    origin = [table(*build_attempts_table(finding)), bullets(list_facts(finding))]
    return [*blocks, _collapse("Attempts and environment", origin)]


def split_pod_grids(finding: Finding) -> tuple[list[Grid], dict[str, list[Grid]]]:
    """Return the pods of the first stage, with which the evidence begins, and those that each later stage adds."""
    grids = {stage: [grid] for stage, grid in build_pod_grids(finding).items()}
    if not grids:
        return [], {}
    first = grids.pop(next(iter(grids)))
    return first, grids


def _render_grids(grids: Iterable[Grid]) -> list[str]:
    blocks = []
    for grid in grids:
        for part in split(grid):
            if rendered := table(*part.to_text(_highlight)):
                blocks += [paragraph(join_sentences(part.list_captions())), rendered]
    return blocks


def _highlight(entry: Entry) -> str:
    return f"**{entry.text}**" if entry.tone == "bad" else entry.text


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


def _build_effects_grid(finding: Finding, cells: Sequence[Cell]) -> Grid:
    texts: dict[str, list[str]] = {}
    for row in finding.effects(cells):
        label = f"{row.label} (row {len(texts) + 1})" if row.label in texts else row.label
        texts[label] = [SIGNS[good] + text for text, good in row.texts]
    return _build_overview_grid(cells, "What happens", texts)


def build_claims_grid(finding: Finding) -> Grid:
    """Return a grid with a row per claim and a column per version."""
    titles = {claim.id: claim.title for claim in finding.claims}
    texts = {}
    for claim, verdicts in finding.verdicts().items():
        labels = {cell: OUTCOME_LABELS[verdict.outcome] for cell, verdict in verdicts.items()}
        name = f"{titles.get(claim, 'no longer in CLAIM.md')} (`{claim}`)"
        texts[name] = [labels.get(cell.name, PLACEHOLDER) for cell in finding.ordered_cells]
    return _build_overview_grid(finding.ordered_cells, "Claim", texts)


def _build_overview_grid(cells: Sequence[Cell], index: str, texts: Mapping[str, Sequence[str]]) -> Grid:
    columns = []
    for position, cell in enumerate(cells):
        entries = [Entry((name,), row[position]) for name, row in texts.items()]
        columns.append(Column("", name_exactly(cell), {entry.row: entry for entry in entries}))
    return Grid(index=(index,), keys=[(name,) for name in texts], columns=columns)


def list_notes(finding: Finding, comparison: Comparison) -> list[str]:
    """List a stage's notes and problems, followed by their versions unless they apply to all."""
    stage = finding.stages[comparison.stage]
    by_note: dict[str, list[Cell]] = {}
    for attempt in comparison.attempts:
        notes = [] if attempt.observation is None else stage.notes(attempt.observation, finding.labels)
        notes = [*notes, *admission.list_notes(attempt.raw(), finding.labels)]
        if attempt.problem:
            notes = [*notes, f"problem: {attempt.problem}"]
        for note in dict.fromkeys(map(_join_lines, notes)):
            by_note.setdefault(note, []).append(attempt.cell)
    lines = []
    for note, cells in by_note.items():
        if len(cells) == len(comparison.attempts):
            lines.append(note)
        else:
            lines.append(f"{note} ({name_cells(cells, finding.group.cells)})")
    return lines


def build_attempts_table(finding: Finding) -> Table:
    """Return a table of the attempts behind the results."""
    rows = []
    for stage in finding.measured_stages:
        comparison = finding.group.comparisons[stage]
        for attempt in comparison.attempts:
            inputs = comparison.format_inputs(attempt)
            rows.append([stage, name_exactly(attempt.cell), str(attempt.number), attempt.run_id, inputs])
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
