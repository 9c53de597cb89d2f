"""The line about each further kind of node, with which an opening is true of all of the user's results."""

from collections.abc import Sequence

from lab.core.model import Verdict
from lab.report.analysis import Analysis
from lab.results.pool import WORST_FIRST, Pool
from lab.results.tables import get_question


def describe_further_kinds(shown: Sequence[Analysis], analyses: Sequence[Analysis]) -> list[str]:
    """Return a line for each of the user's analyses that is not ``shown``.

    For example: ``On digitalocean nodes: 1 falsified. Falsified (cpu-starved): cpu on 1.34.``
    """
    answered = {question for analysis in shown for question in analysis.group.list_answered()}
    lines = []
    for analysis in analyses:
        group = analysis.group
        if group.is_reference or any(group is other.group for other in shown):
            continue
        outdated = [attempt for attempt in group.attempts if group.tables[attempt.stage].changes]
        current = group.current_attempts
        current.sort(key=lambda attempt: analysis.measured_stages.index(attempt.stage))
        falsified = [attempt for attempt in current if _list_falsified(attempt)]
        unknown = [attempt for attempt in current if not attempt.is_complete]
        if group.is_superseded and not (falsified or unknown):
            continue
        claims = dict.fromkeys(claim for attempt in falsified for claim in _list_falsified(attempt))
        added = [entry for entry in current if entry.is_complete and get_question(entry) not in answered]
        parts = {f"Falsified ({', '.join(claims)})": falsified, "Unknown": unknown, "It adds": added}
        parts["Outdated"] = outdated
        verdicts = analysis.count_verdicts()
        counts = [f"{verdicts[verdict]} {verdict.value.lower()}" for verdict in WORST_FIRST if verdicts[verdict]]
        is_same_kind = any(group.facts == other.group.facts for other in shown)
        place = "In separate tables for" if group.is_superseded or is_same_kind else "On"
        sentences = [f"{place} {analysis.kind}: {', '.join(counts) or 'no claims'}."]
        sentences += [f"{title}: {analysis.name_stages(members)}." for title, members in parts.items() if members]
        lines.append(" ".join(sentences))
    return lines


def _list_falsified(attempt: Pool) -> list[str]:
    return [f"`{judgement.claim}`" for judgement in attempt.judgements if judgement.verdict is Verdict.FALSIFIED]
