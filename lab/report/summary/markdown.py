"""Render ``results/summary.md`` deterministically: the answer, its evidence, then other results."""

from __future__ import annotations

import html
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from lab.core.markdown import bullets, escape, escape_controls, paragraph, protect, table
from lab.core.model import Cell, Verdict
from lab.report.analysis import PLACEHOLDER, SIGNS, Analysis
from lab.report.article import claims as article
from lab.report.article import remarks as article_remarks
from lab.report.article import reproduction
from lab.report.article.findings import FindingOutcome, list_findings
from lab.report.omissions import group_invalid, sort_for_display
from lab.report.reruns import read_sampling
from lab.report.summary.runs import describe_origin
from lab.report.tables.evidence import quote_rankings
from lab.report.tables.grids import Column, Grid, fits_page, split
from lab.report.tables.pivot import build_grids
from lab.report.tables.pods import build_pod_grids
from lab.report.versions import REFERENCE, explain_gates, name_cells, name_exactly
from lab.results.choice import format_attempt, get_choice_key
from lab.results.contrast import get_software
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.results.tables import StageTable
from lab.rules.qos import FIX_GATE
from lab.stages.common import admission
from lab.stages.common.tables import Entry

VERDICT_LABELS = {
    Verdict.HELD: "✅ held",
    Verdict.MISSED: "⚠️ missed",
    Verdict.FALSIFIED: "❌ falsified",
    Verdict.UNKNOWN: "❓ unknown",
}
HOW_TO_READ = (
    "Each claim's prediction and falsification condition were recorded before the measurement. "
    "*held*: as predicted. *missed*: the prediction was wrong, but the claim is not falsified. *unknown*: a value "
    f"is missing, which is never a pass. `{PLACEHOLDER}`: not applicable to that version, or not measured."
)
PROMINENT = re.compile(
    r"^## (?P<title>What to do|What this cannot conclude)\n(?P<text>.*?)(?=^## |\Z)", flags=re.MULTILINE | re.DOTALL
)
"""The sections of the user's ``results/notes.md`` that reports show near the top."""
COLUMNS = "In the tables that follow, a column that names no version applies to every version."
ARTICLE_ROW = "↳ *in the article*"
MAX_EFFECT_COLUMNS = 4
MAX_OPEN_CLAIMS = 10
"""More claims than these are collapsed, if a table of effects gives the overview."""
OTHER_RESULTS = "Other results"
NOT_COMPARABLE = "Results from other kinds of nodes share no table with those above."
NOT_OWN = "You did not measure the reference results. They leave out what you measured on the same kind of node."


def render(analyses: Sequence[Analysis], result_grid: ResultGrid[Reading], notes: str = "") -> str:
    """Render the summary. ``notes`` is the content of ``notes.md``."""
    if not analyses:
        return "# No results yet\n\nStart with `lab run --versions v1.36.5,v1.37.1`.\n"
    first, *others = analyses
    # What an earlier release measured in the same environment is part of the answer.
    superseded = [other for other in others if other.group.origin == first.group.origin]
    elsewhere = others[len(superseded) :]
    origin = _render_sentences(describe_origin(first, result_grid))
    if elsewhere:
        origin += f" [{OTHER_RESULTS}](#other-results) follow at the end."
    title = first.heading or first.title()
    paragraphs = [
        f"# {escape(title)}",
        _render_subject(first),
        _render_answer(first, is_in_title=not first.heading),
        article_remarks.describe_cause(first),
        origin,
        *_render_overview(first),
    ]
    for other in superseded:
        paragraphs += _render_other(other, "##")
    for heading, text in extract_prominent(notes).items():
        paragraphs += [f"## {heading}", text]
    paragraphs += _render_evidence(first, "##", with_charts=True)
    if elsewhere:
        paragraphs += [f"## {OTHER_RESULTS}", introduce_other_results(first, elsewhere)]
    for other in elsewhere:
        paragraphs += _render_other(other, "###")
    if hidden := list_excluded(result_grid):
        paragraphs.append(_collapse("Excluded attempts", [bullets(hidden)]))
    if rest := remove_prominent(notes):
        paragraphs.append(_collapse("Notes", [rest]))
    return escape_controls(_join_paragraphs(paragraphs)) + "\n"


def introduce_other_results(first: Analysis, others: Sequence[Analysis]) -> str:
    """Say why some results are apart from the first ones."""
    sentences = []
    if any(other.group.facts != first.group.facts for other in others):
        sentences.append(NOT_COMPARABLE)
    if any(other.supplements_own_results for other in others):
        sentences.append(NOT_OWN)
    return " ".join(sentences)


def list_charted_stages(analysis: Analysis) -> list[str]:
    """List the stages whose chart the summary shows. It expects ``<stage>.svg`` in its folder."""
    names = []
    for name in analysis.measured_stages:
        attempts = analysis.group.tables[name].attempts
        is_observed = any(attempt.observation is not None for attempt in attempts)
        if analysis.stages[name].chart and is_observed:
            names.append(name)
    return names


def _render_other(analysis: Analysis, level: str) -> list[str]:
    paragraphs = [
        f"{level} {escape(analysis.describe_run())}",
        _render_answer(analysis, is_in_title=False),
    ]
    if analysis.group.is_superseded:
        paragraphs.append(analysis.describe_release())
    evidence = _render_evidence(analysis, f"{level}#", with_charts=False)
    paragraphs += _render_overview(analysis)
    paragraphs.append(_collapse("The measurements behind these results", evidence))
    return paragraphs


def _render_subject(analysis: Analysis) -> str:
    subject = article.get_subject(analysis.claims)
    return f"```yaml\n{subject}\n```" if subject else ""


def _render_answer(analysis: Analysis, *, is_in_title: bool) -> str:
    lead = _render_sentences(analysis.list_lead_headlines())
    if is_in_title:
        return lead
    answer = join_sentences([analysis.title()])
    return f"**{escape(answer)}** {lead}".rstrip()


def _render_overview(analysis: Analysis) -> list[str]:
    cells, further_cells = split_effect_cells(analysis)
    paragraphs = [paragraph(reproduction.describe_for_report(analysis))]
    paragraphs.append(_render_sentences(explain_gates(analysis.group.cells)))
    paragraphs += _render_grids([_build_effects_grid(analysis, cells)])
    paragraphs.append(paragraph(article_remarks.describe_agreement(analysis)))
    paragraphs.append(paragraph(article_remarks.describe_method(analysis, cells + further_cells)))
    if further := _render_grids([_build_effects_grid(analysis, further_cells)]):
        paragraphs.append(_collapse(describe_further_effects(analysis), further))
    claims = [*_render_claims(analysis), bullets(list_misses(analysis))]
    failures = bullets([*list_failures(analysis), *list_software_differences(analysis)])
    if are_claims_collapsed(analysis):
        return [*paragraphs, failures, _collapse(analysis.count(), [HOW_TO_READ, *claims])]
    if analysis.claims and analysis.title() != analysis.count():
        paragraphs.append(f"{analysis.count()}.")
    return [*paragraphs, *claims, failures]


def split_effect_cells(analysis: Analysis) -> tuple[list[Cell], list[Cell]]:
    """Return the cells of the first table, and those with feature gate overrides if it has no room for them.

    The reference's columns follow the user's.
    """
    if len(analysis.group.cells) > MAX_EFFECT_COLUMNS and analysis.plain_cells:
        # Switching the fix off proves the cause.
        further = [cell for cell in analysis.gated_cells if [gate.name for gate in cell.gates] != [FIX_GATE]]
        return [cell for cell in analysis.ordered_cells if cell not in further] + analysis.reference_cells, further
    return analysis.ordered_cells + analysis.reference_cells, []


def describe_further_effects(analysis: Analysis) -> str:
    """Return the title of the effects of the cells with feature gate overrides."""
    _, further = split_effect_cells(analysis)
    return f"The same table for {name_cells(further, analysis.group.cells)}"


def _render_claims(analysis: Analysis) -> list[str]:
    """Render the verdicts. If the table is too wide, the cells with feature gate overrides get their own."""
    grid = build_claims_grid(analysis)
    if fits_page(grid):
        return _render_grids([grid])
    boundary = len(analysis.plain_cells)
    plain = replace(grid, columns=grid.columns[:boundary])
    gated = replace(grid, columns=grid.columns[boundary:])
    return _render_grids([plain, gated])


def are_claims_collapsed(analysis: Analysis) -> bool:
    """Return whether there are too many claims for the first screen."""
    return len(analysis.judgements()) > MAX_OPEN_CLAIMS and bool(analysis.effects(analysis.group.cells))


def list_failures(analysis: Analysis) -> list[str]:
    """List falsified and unknown claims and outdated results. Reports never collapse these."""
    lines = []
    for remark in analysis.list_remarks():
        if remark.verdict is not Verdict.MISSED:
            lines.append(_add_label(remark.verdict, remark.text))
    for text in analysis.list_failed_stages():
        lines.append(_add_label(Verdict.UNKNOWN, protect(text)))
    edits = analysis.describe_edits() + analysis.describe_edited_scripts()
    for text in (*analysis.warnings, *edits, *map(protect, analysis.list_substituted_keys())):
        lines.append(f"⚠️ {text}.")
    return lines


def _add_label(verdict: Verdict, text: str) -> str:
    return f"{VERDICT_LABELS[verdict]}: {text}"


def list_software_differences(analysis: Analysis) -> list[str]:
    """List the node's software and CPU models that differ between the cells of a stage."""
    stages: dict[tuple[str, str], list[str]] = {}
    for stage, comparison in analysis.group.tables.items():
        for name, versions in _describe_differing_software(comparison).items():
            stages.setdefault((name, versions), []).append(stage)
    lines = []
    for (name, versions), affected in stages.items():
        where = ", ".join(affected)
        lines.append(f"⚠️ {name} differs between columns and may affect the results ({where}): {versions}")
    return lines


def _describe_differing_software(comparison: StageTable) -> dict[str, str]:
    """Return which cells had which version, for the software that has several."""
    by_name: dict[str, dict[str, list[str]]] = {}
    for attempt in comparison.attempts:
        for name, version in get_software(attempt).items():
            by_version = by_name.setdefault(name, {})
            by_version.setdefault(version, []).append(attempt.cell.label)
    descriptions = {}
    for name, by_version in by_name.items():
        if len(by_version) > 1:
            parts = [f"{version} with {', '.join(labels)}" for version, labels in by_version.items()]
            descriptions[name] = "; ".join(parts)
    return descriptions


def list_misses(analysis: Analysis) -> list[str]:
    """List the claims whose prediction was wrong but that were not falsified, after the effects that they found."""
    lines = []
    for claim in analysis.claims:
        if effect := analysis.describe_missed_effect(claim):
            same_miss = article_remarks.describe_same_miss(analysis, claim)
            lines.append(f"{effect} {same_miss}".rstrip())
    for remark in analysis.list_remarks():
        if remark.verdict is Verdict.MISSED:
            lines.append(_add_label(remark.verdict, remark.text))
    return lines


def _render_evidence(analysis: Analysis, level: str, *, with_charts: bool) -> list[str]:
    pods, later_pods = split_pod_grids(analysis)
    paragraphs = [f"{level} Pods"] if pods else []
    if len(analysis.group.cells) > 1:
        paragraphs.append(COLUMNS)
    paragraphs += _render_grids(pods)
    headlines = analysis.collect_other_headlines()
    diagnostics = []
    for name in analysis.measured_stages:
        title = analysis.stages[name].title
        paragraphs += [f"{level} {title}", _render_sentences(headlines.get(name, []))]
        grids = build_grids(analysis, name)
        paragraphs += _render_grids(grids["main"] + grids["explanation"])
        for quotation in quote_rankings(analysis.group.tables[name]):
            paragraphs += [paragraph(quotation.caption), f"```text\n{quotation.line}\n```"]
        if with_charts and name in list_charted_stages(analysis):
            paragraphs.append(f"![{title}]({name}.svg)")
        notes = list_notes(analysis, analysis.group.tables[name])
        paragraphs.append(bullets(map(protect, notes)))
        detail_grids = grids["details"] + later_pods.get(name, [])
        if details := _render_grids(detail_grids):
            paragraphs.append(_collapse("Details", details))
        if tables := _render_grids(grids["diagnostics"]):
            diagnostics += [f"**{title}**", *tables]
    paragraphs.append(f"{level} Diagnostics")
    if analysis.claims and not are_claims_collapsed(analysis):
        paragraphs.append(_collapse("How to read the verdicts", [HOW_TO_READ]))
    if diagnostics:
        paragraphs.append(_collapse("Conditions of the measurements", diagnostics))
    origin = [table(*build_attempts_table(analysis)), bullets(list_facts(analysis))]
    return [*paragraphs, _collapse("Attempts and environment", origin)]


def split_pod_grids(analysis: Analysis) -> tuple[list[Grid], dict[str, list[Grid]]]:
    """Return the pods of the first stage, with which the evidence begins, and those that each later stage adds."""
    grids = {stage: [grid] for stage, grid in build_pod_grids(analysis).items()}
    if not grids:
        return [], {}
    first_stage = next(iter(grids))
    first = grids.pop(first_stage)
    return first, grids


def _render_grids(grids: Iterable[Grid]) -> list[str]:
    paragraphs = []
    for grid in grids:
        for part in split(grid):
            header, rows = part.to_text(_highlight)
            if rendered := table(header, rows):
                paragraphs += [_render_sentences(part.list_captions()), rendered]
    return paragraphs


def _highlight(entry: Entry) -> str:
    text = protect(entry.text)
    if entry.tone == "bad":
        text = f"**{text}**"
    if published := entry.format_difference():
        text += f" (article: {protect(published)})"
    return text


def _collapse(title: str, paragraphs: Iterable[str]) -> str:
    """Wrap the non-empty blocks in a ``<details>`` element. GitHub requires the blank lines."""
    start = f"<details><summary>{html.escape(title, quote=False)}</summary>"
    return _join_paragraphs([start, *paragraphs, "</details>"])


def _join_paragraphs(paragraphs: Iterable[str]) -> str:
    return "\n\n".join(paragraph for paragraph in paragraphs if paragraph)


def _render_sentences(sentences: Iterable[str]) -> str:
    return paragraph(join_sentences(sentences))


Table = tuple[list[str], list[list[str]]]
Row = tuple[str, Sequence[Entry]]


def join_sentences(sentences: Iterable[str]) -> str:
    """Join sentences, adding a full stop unless one ends with punctuation or a command."""
    return " ".join(_end_sentence(text) for text in sentences)


def _end_sentence(text: str) -> str:
    return text if text[-1] in ".`?" else f"{text}."


def _join_lines(text: str) -> str:
    return " ".join(text.split())


def _build_effects_grid(analysis: Analysis, cells: Sequence[Cell]) -> Grid:
    rows: list[Row] = []
    for finding in list_findings(analysis, cells):
        label = finding.label
        if any(label == name for name, _ in rows):
            label += f" (row {len(rows) + 1})"
        rows.append((label, [Entry((), SIGNS[outcome.good] + outcome.text) for outcome in finding.outcomes]))
        if finding.topic:
            rows.append((ARTICLE_ROW, [_build_article_entry(outcome) for outcome in finding.outcomes]))
    return _build_overview_grid(cells, article.title_effects(analysis.claims), rows, analysis.name_column)


def _build_article_entry(outcome: FindingOutcome) -> Entry:
    if outcome.agrees is False:
        return Entry((), f"{outcome.published} (differs)", tone="bad")
    return Entry((), outcome.published or PLACEHOLDER)


def build_claims_grid(analysis: Analysis) -> Grid:
    """Return a grid with a row per claim and a column per version."""
    titles = {claim.id: claim.title for claim in analysis.claims}
    rows: list[Row] = []
    for claim, judgements in analysis.judgements().items():
        labels = {cell: VERDICT_LABELS[judgement.verdict] for cell, judgement in judgements.items()}
        title = titles.get(claim, "no longer in CLAIM.md")
        name = f"{title} (`{claim}`)"
        rows.append((name, [Entry((), labels.get(cell.name, PLACEHOLDER)) for cell in analysis.ordered_cells]))
    return _build_overview_grid(analysis.ordered_cells, "Claim", rows, name_exactly)


def _build_overview_grid(
    cells: Sequence[Cell], index: str, rows: Sequence[Row], name_column: Callable[[Cell], str]
) -> Grid:
    keys = _make_keys(name for name, _ in rows)
    columns = []
    for position, cell in enumerate(cells):
        entries = {key: row[position] for key, (_, row) in zip(keys, rows, strict=True)}
        columns.append(Column("", name_column(cell), entries))
    return Grid(index=(index,), keys=keys, columns=columns)


def _make_keys(names: Iterable[str]) -> list[tuple[str, ...]]:
    """A grid needs distinct keys, so a repeated name gets trailing spaces, which no table shows."""
    keys: list[tuple[str, ...]] = []
    for name in names:
        distinct = name
        while (distinct,) in keys:
            distinct += " "
        keys.append((distinct,))
    return keys


def list_notes(
    analysis: Analysis, comparison: StageTable, *, with_problems: bool = True, with_remarks: bool = True
) -> list[str]:
    """List a stage's notes and problems, followed by their versions unless they apply to all."""
    stage = analysis.stages[comparison.stage]
    by_note: dict[str, list[Cell]] = {}
    for attempt in comparison.attempts:
        notes: list[str] = []
        if attempt.observation is not None:
            if with_remarks:
                notes.extend(stage.remarks(attempt.observation))
            notes.extend(stage.notes(attempt.observation, analysis.labels))
        notes.extend(admission.list_notes(attempt.raw(), analysis.labels, with_substitutions=with_remarks))
        if attempt.problem and with_problems:
            notes.append(f"problem: {attempt.problem}")
        for note in dict.fromkeys(map(_join_lines, notes)):
            by_note.setdefault(note, []).append(attempt.cell)
    lines = []
    for note, cells in by_note.items():
        if len(cells) == len(comparison.attempts):
            lines.append(note)
        else:
            lines.append(f"{note} ({name_cells(cells, analysis.group.cells)})")
    return lines


def build_attempts_table(analysis: Analysis) -> Table:
    """Return a table of the attempts behind the results."""
    rows = []
    for stage in analysis.measured_stages:
        comparison = analysis.group.tables[stage]
        for attempt in comparison.attempts:
            inputs = comparison.format_inputs(attempt)
            rows.append([stage, name_exactly(attempt.cell), str(attempt.number), attempt.run_id, inputs])
    return ["Stage", "Version", "Attempt", "Run", "Inputs"], rows


def list_facts(analysis: Analysis) -> list[str]:
    """List the environment facts: first those that must match, then the informational ones."""
    by_name = {name: [value] for name, value in analysis.group.facts.items()}
    for attempt in analysis.group.attempts:
        for name, value in attempt.environment.shown.items():
            text = _format_fact(value)
            values = by_name.setdefault(name, [])
            if text not in values:
                values.append(text)
    return [f"{name}: {', '.join(values)}" for name, values in by_name.items()]


def _format_fact(value: str) -> str:
    is_sha256 = len(value) == 64
    return value[:12] if is_sha256 else _join_lines(value)


def list_excluded(result_grid: ResultGrid[Reading]) -> list[str]:
    """List excluded attempts and the verdicts that a newer attempt changed, to expose retrying until a claim holds."""
    lines = [f"{reason}: {', '.join(names)}" for reason, names in group_invalid(result_grid).items()]
    chosen = {get_choice_key(attempt): attempt for attempt in result_grid.attempts}
    for attempt in sort_for_display(result_grid.replaced):
        name = format_attempt(attempt)
        if attempt.is_reference:
            name += f" {REFERENCE}"
        successor = chosen.get(get_choice_key(attempt), attempt)
        description = "; ".join([name, *_list_changed_verdicts(attempt, successor)])
        lines.append(f"{_explain_replacement(attempt, successor)}: {description}")
    return lines


def _explain_replacement(old: Reading, new: Reading) -> str:
    if old is new and not old.is_reference:
        return "outdated, and not among the experiment's stages"
    if old is not new and old.measurement == new.measurement:
        return "a copy of another attempt"
    if old.is_reference and not new.is_reference:
        return "replaced by your attempt"
    if read_sampling(old) != read_sampling(new):
        return "measured with other flags"
    if old.started_unix > new.started_unix:
        return "replaced by an earlier attempt that fits today's files"
    return "replaced by a newer attempt"


def _list_changed_verdicts(old: Reading, new: Reading) -> list[str]:
    verdicts = {judgement.claim: judgement.verdict for judgement in new.judgements}
    changes = []
    for judgement in old.judgements:
        verdict = verdicts.get(judgement.claim, judgement.verdict)
        if verdict is not judgement.verdict:
            changes.append(f"{judgement.claim} was {judgement.verdict.value}, now {verdict.value}")
    return changes


def extract_prominent(notes: str) -> dict[str, str]:
    """Return the text of each prominent section by its title."""
    return {match["title"]: match["text"].strip() for match in PROMINENT.finditer(notes) if match["text"].strip()}


def remove_prominent(notes: str) -> str:
    """Return the notes without those sections."""
    return PROMINENT.sub("", notes).strip()
