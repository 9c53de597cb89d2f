"""Word the result of one attempt in one line, for the moment at which its stage ends."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence

from lab.claims.language import Claim, evaluate_effect
from lab.core.formatting import count, group_pairs
from lab.core.markdown import strip_markup
from lab.core.model import Judgement, Verdict
from lab.report.analysis import MAX_REASON_CHARS, WORST_FIRST
from lab.results.reading import Reading
from lab.stages import by_name
from lab.stages.common.tables import Entry, Labels

MAX_ITEMS = 3
"""The number of values, and of claims with one verdict, that a line names."""
MAX_VALUES_CHARS = 200


def describe_result(reading: Reading, claims: Sequence[Claim], labels: Labels) -> str:
    """Return the verdicts, and then what was measured. Bad news comes first, so that no value can pass for the result.

    For example: ``quota: 2 claims held. A quota that forbids BestEffort pods: refuses it``.
    """
    exceptions = [judgement for judgement in reading.judgements if judgement.verdict is not Verdict.HELD]
    exceptions.sort(key=lambda judgement: WORST_FIRST.index(judgement.verdict))
    counts = _count_exceptions(exceptions, len(reading.judgements))
    if reading.problem:
        return f"{reading.stage}: {counts or 'no result'}; the stage failed"
    counts = counts or _count_held(reading.judgements)
    if warnings := sum(bool(judgement.warning) for judgement in reading.judgements):
        counts += f", {warnings} with a warning"
    effects = _list_effects(reading, claims)
    if effects and reading.is_complete:
        headline = _join_first(effects, "; ")
    elif exceptions:
        reason = textwrap.shorten(exceptions[0].reason, MAX_REASON_CHARS)
        headline = f"{exceptions[0].claim}: {reason}"
    elif reading.judgements:
        headline = _join_first(_list_titles(reading.judgements, claims), "; ")
    else:
        headline = _describe_values(reading, labels)
    return " ".join(f"{reading.stage}: {counts}. {headline}".split())


def _count_held(judgements: Sequence[Judgement]) -> str:
    return f"{count(len(judgements), 'claim')} held" if judgements else "no claims"


def _count_exceptions(exceptions: Sequence[Judgement], total: int) -> str:
    parts = []
    for verdict, names in group_pairs((judgement.verdict, judgement.claim) for judgement in exceptions).items():
        parts.append(f"{len(names)} of {count(total, 'claim')} {verdict.value} ({_join_first(names, ', ')})")
    return ", ".join(parts)


def _list_effects(reading: Reading, claims: Sequence[Claim]) -> list[str]:
    """Return the effects of the stage's claims: the bad ones first, and the good ones last."""
    by_goodness: dict[bool | None, list[str]] = {False: [], None: [], True: []}
    for claim in claims:
        if claim.effect and claim.stage == reading.stage:
            text, is_good = evaluate_effect(claim, reading.cell, reading.view)
            by_goodness[is_good].append(f"{strip_markup(claim.effect.label)}: {text}")
    return [*by_goodness[False], *by_goodness[None], *by_goodness[True]]


def _list_titles(judgements: Sequence[Judgement], claims: Sequence[Claim]) -> list[str]:
    judged = {judgement.claim for judgement in judgements}
    return [strip_markup(claim.title) for claim in claims if claim.id in judged]


def _describe_values(reading: Reading, labels: Labels) -> str:
    """Give all values of the stage's main tables, or only the bad ones: any other sample could hide the bad news."""
    entries: list[Entry] = []
    for table in by_name[reading.stage].tables(reading.observation, labels):
        if table.section == "main":
            entries += [entry for entry in table.entries if entry.text and not entry.is_default]
    everything = "; ".join(map(_describe_entry, entries))
    if entries and len(everything) <= MAX_VALUES_CHARS:
        return everything
    size = f"Its tables have {count(len(entries), 'value')}"
    if bad := [_describe_entry(entry) for entry in entries if entry.tone == "bad"]:
        return f"{size}, among them {'; '.join(bad[:MAX_ITEMS])}"
    return size


def _describe_entry(entry: Entry) -> str:
    name = ", ".join(part for part in (*entry.row, entry.column) if part)
    return strip_markup(f"{name}: {entry.text}")


def _join_first(items: Sequence[str], separator: str) -> str:
    shown = list(items[:MAX_ITEMS])
    if len(items) > MAX_ITEMS:
        shown.append(f"and {len(items) - MAX_ITEMS} more")
    return separator.join(shown)
