"""Lay out the summary deterministically: the answer, its evidence, then other results."""

import re
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from dataclasses import replace

from lab.core.formatting import join_with_and
from lab.core.markdown import protect
from lab.core.reads import Keys
from lab.report import article_claims as article
from lab.report.analysis import PLACEHOLDER, Analysis
from lab.report.article import remarks as article_remarks
from lab.report.article import reproduction
from lab.report.attempts import describe_folders, describe_left_out, describe_shown
from lab.report.counterexamples import describe_counterexamples
from lab.report.explanations import explain_stage
from lab.report.kinds import describe_further_kinds
from lab.report.method import describe_stage_method
from lab.report.omissions import describe_omissions, suggest_missing
from lab.report.opening import Answer, add_full_stop, find_answer, find_own_answer, format_title
from lab.report.summary import remarks
from lab.report.summary.blocks import (
    Block,
    Bullets,
    Chart,
    Code,
    Collapsed,
    Heading,
    LinkedValues,
    Notes,
    Paragraph,
    TextTable,
)
from lab.report.summary.chart_files import list_charted_stages
from lab.report.summary.charted import describe_cpu_caveat, has_chart_file, select_sampled
from lab.report.summary.effects import build_effects, split_cells
from lab.report.summary.method import lay_out_method, lay_out_prediction
from lab.report.summary.runs import describe_newest_run, describe_reference
from lab.report.tables.claimed import build_claimed_grid, list_claims_by_keys
from lab.report.tables.evidence import quote_rankings
from lab.report.tables.grids import Grid, split
from lab.report.tables.pivot import build_grids
from lab.report.tables.pods import build_pod_grids
from lab.report.versions import explain_gates, name_cells, name_exactly
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.results.reference import is_shipped_notes
from lab.stages.common.values.notes import Note

RECORDED_BEFORE = "Each claim's prediction and falsification condition were recorded before the measurement"
HOW_TO_READ = (
    "*held*: as predicted. *missed*: the prediction was wrong, but the claim is not falsified. *unknown*: the lab "
    f"cannot tell, which is never a pass. `{PLACEHOLDER}`: not applicable to that version, or not measured."
)
PROMINENT = re.compile(
    r"^## (?P<title>What to do|What further experiments found|What this cannot conclude)\n(?P<text>.*?)(?=^## |\Z)",
    flags=re.MULTILINE | re.DOTALL,
)
"""The sections of ``notes.md`` that stand near the top."""
COLUMNS = "In the tables that follow, a column that names no version applies to every version"
MAX_OPEN_CLAIMS = 10
"""More claims than these are collapsed, if a table of effects gives the overview."""
NOT_COMPARABLE = "Results from other kinds of nodes share no table with those above."


def lay_out(analyses: Sequence[Analysis], grid: ResultGrid[Reading], notes: str) -> Iterator[Block]:
    """Yield the blocks of the summary. ``notes`` is the content of ``notes.md``."""
    if not analyses:
        yield from (Heading(1, "No results yet"), Paragraph("Start with `lab run --versions v1.36.5,v1.37.1`."))
        return
    first, *others = analyses
    # What an earlier release measured in the same environment is part of the answer.
    superseded = [other for other in others if other.group.origin == first.group.origin]
    elsewhere = [other for other in others[len(superseded) :] if not other.supplements_own_results]
    if not first.group.is_reference and is_shipped_notes(notes):
        notes = ""

    title = format_title(first)
    answer = find_answer(first)
    yield Heading(1, title)
    lead = _emphasize(answer, first, title)
    if answer.is_of_article:
        yield from (*_tell([lead], "lead"), Code("yaml", article.SUBJECT_YAML))
        yield from _tell(_list_opening_headlines(first, answer), "lead")
    else:
        yield from _tell([lead, *_list_opening_headlines(first, answer)], "lead")
    yield from _say([first.describe_run()], "soft")
    other_results = [*describe_further_kinds([first], analyses), *describe_counterexamples(grid)]
    yield from _lay_out_overview(first, answer, other_results, is_first=True)
    runs = [*describe_newest_run(first, grid), *describe_omissions(grid), *suggest_missing(grid)]
    runs += describe_reference(first, grid)
    yield from _say([*runs, "Other results follow at the end" if elsewhere else ""], "soft")
    for other in superseded:
        yield from _lay_out_other(other, 2)
    for section in PROMINENT.finditer(notes):
        if text := section["text"].strip():
            yield from (Heading(2, section["title"]), Notes(text, "advice"))
    yield from lay_out_prediction(first)
    yield from _lay_out_evidence(first, answer, 2, is_first=True)
    if elsewhere:
        yield Heading(2, "Other results", "other-results")
        has_other_kind = any(other.group.facts != first.group.facts for other in elsewhere)
        yield from _say([NOT_COMPARABLE if has_other_kind else ""])
    for other in elsewhere:
        yield from _lay_out_other(other, 3)
    yield from _collapse("Excluded attempts", _list(remarks.list_excluded(grid)))
    if rest := PROMINENT.sub("", notes).strip():
        yield Collapsed("Notes", [Notes(rest, "scroll")])


def _lay_out_other(analysis: Analysis, level: int) -> Iterator[Block]:
    yield Heading(level, analysis.describe_run())
    answer = find_own_answer(analysis)
    yield from _tell([_emphasize(answer, analysis), *_list_opening_headlines(analysis, answer)], "lead")
    if analysis.group.is_superseded:
        yield from _say([analysis.describe_release()], "soft")
    yield from _lay_out_overview(analysis, answer, [], is_first=False)
    yield from _collapse(
        "The measurements behind these results", _lay_out_evidence(analysis, answer, level + 1, is_first=False)
    )


def _emphasize(answer: Answer, analysis: Analysis, title: str = "") -> Answer:
    """Return the answer in bold, or else the count of verdicts. What the title has said is left out."""
    bold = "" if title and answer.text == title else f"**{add_full_stop(answer.text or analysis.count())}**"
    return Answer(f"{bold} {answer.rest}".strip(), answer.claim)


def _list_opening_headlines(analysis: Analysis, answer: Answer) -> list[Answer]:
    """The first stage that has headlines gives them at the top, and every other stage in its section."""
    return _list_headlines(analysis, next(iter(analysis.headlines), ""), answer)


def _list_headlines(analysis: Analysis, stage: str, answer: Answer) -> list[Answer]:
    claims = [claim for claim in analysis.claims if claim.stage == stage and claim is not answer.claim]
    return [Answer(headline, claim) for claim in claims if (headline := analysis.write_headline(claim))]


def _tell(statements: Iterable[Answer], style: str = "") -> Iterator[Block]:
    """Join headlines in a paragraph. That ends after a headline with a cause, so that the cause follows no other."""
    sentences = []
    for statement in statements:
        if statement.text:
            sentences.append(add_full_stop(statement.text))
        if statement.claim and statement.claim.cause:
            yield from (*_say(sentences, style), Paragraph(add_full_stop(statement.claim.cause)))
            sentences = []
    yield from _say(sentences, style)


def _lay_out_overview(
    analysis: Analysis, answer: Answer, other_results: Sequence[str], *, is_first: bool
) -> Iterator[Block]:
    """The lines about ``other_results`` follow the first table, and precede all that is collapsed."""
    cells, further_cells = split_cells(analysis)
    effects = build_effects(analysis, cells, is_linked=is_first)
    claims = [*_build_claim_tables(analysis), *_list(remarks.list_misses(analysis), "soft")]
    failures = _list([*remarks.list_failures(analysis), *remarks.list_software_differences(analysis)])
    is_collapsed = effects and len(analysis.judgements()) > MAX_OPEN_CLAIMS
    verdicts = [*_say([analysis.count() if analysis.claims and answer.text else ""]), *claims]

    if reproduced := reproduction.describe_for_report(analysis):
        yield Paragraph(reproduced, "comparison")
    yield from _say([article.describe_other_pods(analysis.stages_with_other_pods)])
    yield from effects or verdicts
    yield from _say(describe_cpu_caveat(analysis))
    yield from _list(other_results)
    if effects and not is_collapsed:
        yield from verdicts
    yield from failures
    current = analysis.group.current_attempts
    yield from _list([*describe_left_out(current), *describe_folders(current)], "soft")
    yield from _say(explain_gates(analysis.group.cells), "soft")
    yield from _say([article_remarks.describe_agreement(analysis)], "comparison")
    yield from _say([article_remarks.describe_method(analysis, cells + further_cells)], "soft comparison")
    if further := build_effects(analysis, further_cells, is_linked=is_first):
        yield Collapsed(f"The same table for {name_cells(further_cells, analysis.group.cells)}", further)
    if is_collapsed:
        yield Collapsed(analysis.count(), [_explain_verdicts(analysis), *claims])
    elif analysis.claims:
        yield Collapsed("How to read the verdicts", [_explain_verdicts(analysis)])


def _explain_verdicts(analysis: Analysis) -> Paragraph:
    attempts = [attempt for result in analysis.group.current_attempts for attempt in result.members]
    counted = [judgement for attempt in attempts for judgement in attempt.judgements if judgement.counts]
    later = list(dict.fromkeys(f"`{judgement.claim}`" for judgement in counted if judgement.is_later))
    if not later:
        return Paragraph(f"{RECORDED_BEFORE}. {HOW_TO_READ}")
    exception = f"except for {join_with_and(later)}: written later, and falsified by an earlier attempt"
    return Paragraph(f"{RECORDED_BEFORE}, {exception}. {HOW_TO_READ}")


def _build_claim_tables(analysis: Analysis) -> Iterator[Block]:
    """If one table is too wide, the cells with feature gate overrides get their own."""
    titles = {claim.id: claim.title for claim in analysis.claims}
    rows = []
    for claim, judgements in analysis.judgements().items():
        labels = {
            cell: remarks.VERDICT_LABELS[judgement.verdict] + analysis.shares[claim, cell]
            for cell, judgement in judgements.items()
        }
        name = f"{titles.get(claim, 'no longer in CLAIM.md')} (`{claim}`)"
        rows.append((name, [labels.get(cell.name, PLACEHOLDER) for cell in analysis.ordered_cells]))
    grid = Grid.from_rows("Claim", [name_exactly(cell) for cell in analysis.ordered_cells], rows)
    boundary = len(grid.columns if len(list(split(grid))) == 1 else analysis.plain_cells)
    for columns in (grid.columns[:boundary], grid.columns[boundary:]):
        yield from (TextTable(*part.to_text()) for part in split(replace(grid, columns=columns)) if rows)


def _lay_out_evidence(analysis: Analysis, answer: Answer, level: int, *, is_first: bool) -> Iterator[Block]:
    yield from lay_out_method(analysis, level)
    yield from _list([protect(text) for text in remarks.list_substitutions(analysis)], "soft")
    # The evidence begins with the pods of the first stage. Each later stage has those that it adds.
    pods = build_pod_grids(analysis)
    first_pods = []
    if first_stage := next(iter(pods), None):
        first_pods.append(pods.pop(first_stage))
        yield Heading(level, "Pods")
        yield from _mark_outdated(analysis, first_stage)
    yield from _say([COLUMNS if len(analysis.group.cells) > 1 else ""], "soft caption")
    yield from _lay_out_grids(first_pods)
    answering_stage = next(iter(analysis.headlines), None)
    diagnostics: list[Block] = []
    attempts = []
    for name in analysis.measured_stages:
        title = analysis.stages[name].title
        comparison = analysis.group.tables[name]
        claimed = list_claims_by_keys(analysis, name)
        grids = build_grids(analysis, name, has_claimed_table=bool(claimed))
        notes, quotations = _split_notes(analysis, name, claimed)
        yield Heading(level, title, name if is_first else "")
        yield from _mark_outdated(analysis, name)
        if name != answering_stage:
            yield from _tell(_list_headlines(analysis, name, answer))
        yield from _lay_out_grids(build_claimed_grid(analysis, name, claimed))
        subject = "chart, further tables and notes" if claimed else "values"
        yield from _say(describe_shown(comparison.attempts, subject=subject), "soft")
        yield from _say(describe_stage_method(comparison))
        yield from _say(explain_stage(comparison, analysis.labels))
        chart = Chart(analysis, name, is_stored=is_first and has_chart_file(analysis, name))
        charts = [chart] if name in list_charted_stages(analysis) else []
        # Values over time show the whole course, which the tables then give step by step.
        is_sampled = bool(select_sampled(analysis, name))
        yield from charts if is_sampled else []
        yield from _lay_out_grids(grids["main"] + grids["explanation"])
        for caption, line in quote_rankings(comparison):
            yield from (Paragraph(caption, "soft caption"), Code("text", line))
        yield from [] if is_sampled else charts
        yield from notes
        details = _lay_out_grids(grids["details"] + ([pods[name]] if name in pods else []))
        yield from _collapse("Details", [*details, *quotations])
        yield LinkedValues(analysis, name)
        if tables := list(_lay_out_grids(grids["diagnostics"])):
            diagnostics += [Paragraph(f"**{title}**"), *_mark_outdated(analysis, name), *tables]
        for attempt in (member for result in comparison.attempts for member in result.members):
            inputs = comparison.format_inputs(attempt)
            attempts.append([name, name_exactly(attempt.cell), str(attempt.number), attempt.run_id, inputs])
    yield Heading(level, "Diagnostics")
    yield from _collapse("Conditions of the measurements", diagnostics)
    table = TextTable(["Stage", "Version", "Attempt", "Run", "Inputs"], attempts)
    yield Collapsed("Attempts and environment", [table, *_list(remarks.list_facts(analysis))])


def _split_notes(analysis: Analysis, stage: str, claimed: Container[Keys]) -> tuple[list[Block], list[Block]]:
    """Return the notes that stay open, and those that quote an output which no claim reads."""

    def is_open(note: Note) -> bool:
        return not note.quotes or (stage, note.place, note.quotes) in claimed

    def lay_out_notes(is_wanted: Callable[[Note], bool]) -> list[Block]:
        notes = remarks.list_notes(analysis, analysis.group.tables[stage], is_wanted=is_wanted)
        return _list([protect(note) for note in notes], "soft")

    return lay_out_notes(is_open), lay_out_notes(lambda note: not is_open(note))


def _mark_outdated(analysis: Analysis, stage: str) -> list[Block]:
    text = analysis.describe_outdated(stage)
    return [Paragraph(f"⚠️ {text}.")] if text else []


def _lay_out_grids(grids: Iterable[Grid]) -> Iterator[Block]:
    for grid in grids:
        for part in split(grid):
            if any(part.iter_rows()):
                yield from (*_say(part.list_captions(), "soft caption"), part)


def _say(sentences: Iterable[str], style: str = "") -> list[Block]:
    text = " ".join(map(_end_sentence, filter(None, sentences)))
    return [Paragraph(text, style)] if text else []


def _end_sentence(text: str) -> str:
    """Add a full stop, unless the text ends with punctuation or a command."""
    return text if text.endswith("`") else add_full_stop(text)


def _list(items: Sequence[str], style: str = "") -> list[Block]:
    return [Bullets(items, style)] if items else []


def _collapse(title: str, blocks: Iterable[Block]) -> list[Block]:
    content = list(blocks)
    return [Collapsed(title, content)] if content else []
