"""Word the result of one attempt in one line, for the moment at which its stage ends."""

from __future__ import annotations

import re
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
MAX_VALUES_CHARS = 260
_COLON_OR_CODE = re.compile(r"(`[^`]+`)|: ")


def describe_result(reading: Reading, claims: Sequence[Claim], labels: Labels) -> str:
    """Return a sentence with the verdicts, and then the values, so that no value can pass for the result.

    Labels and titles are the user's and have any grammar, so they are quoted. For example:
    ``the quota stage ended with 2 claims held, and found "refuses it" for "A quota that forbids BestEffort pods".``
    """
    exceptions = [judgement for judgement in reading.judgements if judgement.verdict is not Verdict.HELD]
    exceptions.sort(key=lambda judgement: WORST_FIRST.index(judgement.verdict))
    counts = _count_exceptions(exceptions, len(reading.judgements))
    if reading.problem:
        return f"the {reading.stage} stage failed with {counts or 'no result'}."
    counts = counts or _count_held(reading.judgements)
    if warnings := sum(bool(judgement.warning) for judgement in reading.judgements):
        counts += f", {warnings} with a warning"
    effects = _list_effects(reading, claims)
    if effects and reading.is_complete:
        finding = f"found {_join_first(effects)}"
    elif exceptions:
        reason = textwrap.shorten(exceptions[0].reason, MAX_REASON_CHARS)
        finding = f'the reason for {exceptions[0].claim} is "{reason}"'
    elif reading.judgements:
        finding = f"confirmed {_join_first(_list_titles(reading.judgements, claims))}"
    else:
        finding = _describe_values(reading, labels)
    return " ".join(f"the {reading.stage} stage ended with {counts}, and {finding}.".split())


def _count_held(judgements: Sequence[Judgement]) -> str:
    return f"{count(len(judgements), 'claim')} held" if judgements else "no claims"


def _count_exceptions(exceptions: Sequence[Judgement], total: int) -> str:
    parts = []
    for verdict, names in group_pairs((judgement.verdict, judgement.claim) for judgement in exceptions).items():
        parts.append(f"{len(names)} of {count(total, 'claim')} {verdict.value} ({_join_first(names)})")
    return ", ".join(parts)


def _list_effects(reading: Reading, claims: Sequence[Claim]) -> list[str]:
    """Return the effects of the stage's claims: the bad ones first, and the good ones last."""
    by_goodness: dict[bool | None, list[str]] = {False: [], None: [], True: []}
    for claim in claims:
        if claim.effect and claim.stage == reading.stage:
            text, is_good = evaluate_effect(claim, reading.cell, reading.view)
            by_goodness[is_good].append(f'"{text}" for {_quote_label(claim.effect.label)}')
    return [*by_goodness[False], *by_goodness[None], *by_goodness[True]]


def _list_titles(judgements: Sequence[Judgement], claims: Sequence[Claim]) -> list[str]:
    judged = {judgement.claim for judgement in judgements}
    return [_quote_label(claim.title) for claim in claims if claim.id in judged]


def _describe_values(reading: Reading, labels: Labels) -> str:
    """Give all values of the stage's main tables, or only the bad ones: any other sample could hide the bad news."""
    entries: list[Entry] = []
    for table in by_name[reading.stage].tables(reading.observation, labels):
        if table.section == "main":
            entries += [entry for entry in table.entries if entry.text and not entry.is_default]
    everything = ", ".join(map(_describe_entry, entries))
    if entries and len(everything) <= MAX_VALUES_CHARS:
        return f"found {everything}"
    size = f"found {count(len(entries), 'value')}"
    if bad := [_describe_entry(entry) for entry in entries if entry.tone == "bad"]:
        return f"{size}, among them {', '.join(bad[:MAX_ITEMS])}"
    return size


def _describe_entry(entry: Entry) -> str:
    name = ", ".join(part for part in (*entry.row, entry.column) if part)
    return f'"{strip_markup(entry.text)}" for {_quote_label(name)}'


def _quote_label(label: str) -> str:
    """Quote a label, with commas for its colons. Code such as ``resources: {}`` keeps them."""
    text = _COLON_OR_CODE.sub(lambda match: match[1] or ", ", label)
    return f'"{strip_markup(text)}"'


def _join_first(items: Sequence[str]) -> str:
    shown = list(items[:MAX_ITEMS])
    if len(items) > MAX_ITEMS:
        shown.append(f"and {len(items) - MAX_ITEMS} more")
    return ", ".join(shown)
