"""Word the result of one attempt in one line, for the moment at which its stage ends."""

import textwrap
from collections.abc import Sequence

from lab.claims.headlines import fill_headline, is_supported
from lab.claims.language import Claim
from lab.core.formatting import count, group_pairs
from lab.core.markdown import strip_markup
from lab.core.model import Judgement, Verdict
from lab.experiment.model import Experiment
from lab.report import article_claims as article
from lab.report.analysis import MAX_REASON_CHARS, format_first_sentence
from lab.report.attempts import format_share
from lab.report.effect_values import read_effect
from lab.report.versions import describe_gates_in_sentence, format_versions
from lab.results.pool import WORST_FIRST, Pool, pool
from lab.results.reading import Reading
from lab.stages import by_name
from lab.stages.common.values.tables import Entry, Labels

MAX_ITEMS = 3
"""The number of values, and of claims with one verdict, that a line names."""
MAX_VALUES_CHARS = 260


def describe_result(
    reading: Reading, claims: Sequence[Claim], experiment: Experiment, overall: Pool | None = None
) -> str:
    """Return a sentence with the verdicts, and then one with the finding, so that no value can pass for the result.

    For example: ``the quota stage ended with 2 claims held. On 1.34 a quota that forbids BestEffort pods refuses a pod
    with an empty resources: {}.`` ``overall`` also has the earlier attempts, which can contradict such a finding.
    """
    exceptions = [judgement for judgement in reading.judgements if judgement.verdict is not Verdict.HELD]
    exceptions.sort(key=lambda judgement: WORST_FIRST.index(judgement.verdict))
    counts = _count_exceptions(exceptions, len(reading.judgements))
    if reading.problem:
        return f"the {reading.stage} stage failed with {counts or 'no result'}."
    if not counts:
        counts = f"{count(len(reading.judgements), 'claim')} held" if reading.judgements else "no claims"
    if warnings := sum(bool(judgement.warning) for judgement in reading.judgements):
        counts += f", {warnings} with a warning"
    if article.lacks_pods_for(claims, reading):
        finding = strip_markup(article.describe_other_pods([reading.stage]))
    elif overall and (objection := _describe_objection(reading, overall)):
        finding = objection
    elif reading.judgements:
        finding = _state_finding(reading, claims, exceptions)
    else:
        finding = _describe_values(reading, experiment.labels)
    return " ".join(f"the {reading.stage} stage ended with {counts}. {finding}".split())


def _describe_objection(reading: Reading, overall: Pool) -> str:
    """Name the worst verdict of an earlier attempt that this attempt does not have."""
    own = {judgement.claim: judgement.verdict for judgement in reading.judgements}
    for judgement in sorted(overall.judgements, key=lambda judgement: WORST_FIRST.index(judgement.verdict)):
        if WORST_FIRST.index(judgement.verdict) < WORST_FIRST.index(own[judgement.claim]):
            share = format_share(overall, judgement.claim)
            return f"With the earlier attempts, claim {judgement.claim} is {judgement.verdict}{share}."
    return ""


def _count_exceptions(exceptions: Sequence[Judgement], total: int) -> str:
    parts = []
    for verdict, names in group_pairs((judgement.verdict, judgement.claim) for judgement in exceptions).items():
        shown = ", ".join(names[:MAX_ITEMS])
        if len(names) > MAX_ITEMS:
            shown += f", and {len(names) - MAX_ITEMS} more"
        parts.append(f"{len(names)} of {count(total, 'claim')} {verdict.value} ({shown})")
    return ", ".join(parts)


def _state_finding(reading: Reading, claims: Sequence[Claim], exceptions: Sequence[Judgement]) -> str:
    """Describe the claim that fared worst. If all held, prefer one with a bad effect, then one with a headline."""
    by_id = {claim.id: claim for claim in claims}
    if exceptions:
        worst = exceptions[0]
        reason = textwrap.shorten(worst.reason, MAX_REASON_CHARS)
        claim = by_id[worst.claim]
        return _write_headline(claim, worst.verdict, reading) or f"Claim {claim.id}: {reason}."
    held = [by_id[judgement.claim] for judgement in reading.judgements]
    bad = [claim for claim in held if read_effect(claim, pool([reading])).is_good is False]
    candidates = bad or held
    headlines = (_write_headline(claim, Verdict.HELD, reading) for claim in candidates)
    return next(filter(None, headlines), format_first_sentence(candidates[0].title))


def _write_headline(claim: Claim, verdict: Verdict, reading: Reading) -> str:
    """Return the first sentence of a claim's headline, if it has one that this attempt supports."""
    cell = reading.cell
    effect = read_effect(claim, pool([reading]))
    if not claim.headline or not is_supported(claim, verdict, effect):
        return ""
    versions = format_versions([cell])
    if cell.gates:
        versions += f" with {describe_gates_in_sentence(cell)}"
    return format_first_sentence(fill_headline(claim.headline, versions, [effect]))


def _describe_values(reading: Reading, labels: Labels) -> str:
    """Give all values of the stage's main tables, or only the bad ones: any other sample could hide the bad news."""
    entries: list[Entry] = []
    for table in by_name[reading.stage].tables(reading.observation, labels):
        if table.section == "main":
            entries += [entry for entry in table.entries if entry.text and not entry.is_default]
    everything = "; ".join(map(_describe_entry, entries))
    if entries and len(everything) <= MAX_VALUES_CHARS:
        return f"It measured {everything}."
    size = f"It measured {count(len(entries), 'value')}"
    if bad := [_describe_entry(entry) for entry in entries if entry.tone == "bad"]:
        return f"{size}, among them {'; '.join(bad[:MAX_ITEMS])}."
    return f"{size}."


def _describe_entry(entry: Entry) -> str:
    name = ", ".join(part for part in (*entry.row, entry.column) if part)
    return strip_markup(f"{name} = {entry.text}")
