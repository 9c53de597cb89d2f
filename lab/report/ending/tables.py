"""Build the result tables that `lab summary` and every run print, including a quick run."""

from collections.abc import Sequence
from itertools import product

from lab.claims.language import Claim
from lab.core.formatting import count, join_with_and
from lab.core.markdown import strip_markup
from lab.core.model import Verdict
from lab.report.analysis import Analysis
from lab.report.article_claims import has_effect_if_missed
from lab.report.tables.grids import TERMINAL, Grid, split
from lab.report.tables.pivot import build_grids
from lab.report.versions import join_names, name_exactly
from lab.results.pool import WORST_FIRST

SAME_CAUSE = "the same cause as above"

TextTable = tuple[list[str], list[list[str]]]
"""The header and the rows."""


def build_stage_tables(
    analysis: Analysis, stage: str, *, with_details: bool = True
) -> tuple[list[TextTable], list[str]]:
    """Return header and rows of a stage's tables, split so that no word has to be broken, and their footnotes."""
    sections = build_grids(analysis, stage)
    grids = sections["main"] + (sections["details"] if with_details else [])
    tables = []
    outdated = strip_markup(analysis.describe_outdated(stage))
    captions = [outdated] if outdated else []
    for grid in grids:
        captions.extend(grid.list_captions())
        for part in split(grid, TERMINAL):
            tables.append(_to_plain_text(part))
    distinct_captions = list(dict.fromkeys(captions))
    return tables, distinct_captions


def _to_plain_text(grid: Grid) -> TextTable:
    header, rows = grid.to_text()
    plain_rows = []
    for row in rows:
        plain_rows.append([strip_markup(text) for text in row])
    return [strip_markup(title) for title in header], plain_rows


def build_verdicts_table(analysis: Analysis, *, with_held: bool, with_values: bool) -> TextTable:
    """Return header and rows: a row per claim and verdict, the worst first. Versions with one reason share a line.

    The cause of a failed stage is given for its first claim only. Without the held claims, a miss whose effect is in
    the closing table gets no row either: ``Analysis.describe_missed_effect`` has its sentence. The claims of
    outdated stages then share one row.
    """
    labels = {cell.name: name_exactly(cell) for cell in analysis.group.cells}
    judgements = analysis.brief_judgements
    causes = {(attempt.cell.name, attempt.stage): attempt.shown.cause for attempt in analysis.group.attempts}
    shown: set[tuple[str, str]] = set()
    rows = []
    outdated = [] if with_held else _list_outdated_claims(analysis)
    for verdict, claim in product(WORST_FIRST, analysis.claims):
        if claim in outdated:
            if verdict is Verdict.UNKNOWN and claim is outdated[0]:
                rows.append([verdict.value, _describe_outdated_claims(outdated)])
            continue
        versions_by_reason: dict[str, list[str]] = {}
        for cell, judgement in judgements.get(claim.id, {}).items():
            is_notable = verdict is not Verdict.HELD or judgement.warning
            has_sentence = judgement.verdict is Verdict.MISSED and claim.effect and has_effect_if_missed(claim)
            if not with_held and has_sentence and not judgement.warning:
                continue
            if judgement.verdict is verdict and (with_held or is_notable):
                reason = f": {judgement.reason}" if with_values or is_notable else ""
                cause = causes.get((cell, claim.stage))
                if cause and cause in reason:
                    if (cell, claim.stage) in shown:
                        reason = reason.replace(cause, SAME_CAUSE)
                    shown.add((cell, claim.stage))
                if share := analysis.shares[claim.id, cell]:
                    reason = f", {verdict.lower()}{share}{reason}"
                versions_by_reason.setdefault(reason, []).append(labels[cell])
        lines = [join_names(versions) + reason for reason, versions in versions_by_reason.items()]
        if lines:
            text = "\n  ".join([claim.title, *lines])
            rows.append([verdict.value, text])
    return ["Verdict", "Claim"], rows


def _list_outdated_claims(analysis: Analysis) -> list[Claim]:
    judged = [claim for claim in analysis.claims if claim.id in analysis.brief_judgements]
    return [claim for claim in judged if analysis.group.tables[claim.stage].is_outdated]


def _describe_outdated_claims(claims: Sequence[Claim]) -> str:
    stages = join_with_and(list(dict.fromkeys(claim.stage for claim in claims)))
    return f"{count(len(claims), 'claim')} of {stages}\n  changed since it was measured"
