"""Name the falsifications that do not count, so that no counterexample goes unmentioned. They change no verdict.

The lab cannot tell a longer ``deadline_s`` from an edit that matters, and a race may need a busy machine.
"""

from enum import Enum

from lab.core.blame import Blame
from lab.core.formatting import count, group_pairs, join_with_and
from lab.core.model import Judgement, Verdict
from lab.report.attempts import Locate, locate_in_results
from lab.results.choice import Candidate, drop_copies, rank
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.results.store import FALSIFY_DIGESTS
from lab.results.tables import get_question

MOVE_THEM_OUT = "An attempt that does not count is named until you move its folder out of the results."


class Exclusion(Enum):
    """Why a falsification does not count. Each value follows the number of attempts in a sentence."""

    STARVED = "on a starved node"
    EDITED = "with other pods, steps or settings"
    OTHER_RELEASE = "with another release of the lab or another node setup"


def describe_counterexamples(grid: ResultGrid[Reading], locate: Locate = locate_in_results) -> list[str]:
    """Return a sentence for each cause, as in ``Not counted: 2 attempts on a starved node falsified `race`, …``."""
    results = [result for result in grid.attempts if not result.is_reference]
    falsified = {
        (get_question(result), judgement.claim)
        for result in results
        for judgement in result.judgements
        if judgement.verdict is Verdict.FALSIFIED
    }
    members = {member.measurement: member for result in results for member in result.members}
    candidates = {candidate.attempt.path: candidate for of_key in grid.candidates.values() for candidate in of_key}
    own = [attempt for attempt in drop_copies([*grid.pooled, *grid.replaced]) if not attempt.is_reference]
    found = []
    for stored in sorted(own, key=rank):
        attempt = members.get(stored.measurement, stored)
        for judgement in attempt.judgements:
            if (get_question(attempt), judgement.claim) in falsified:
                continue
            if exclusion := _find_exclusion(judgement, candidates[stored.path], grid):
                found.append((exclusion, (attempt, judgement.claim)))
    lines = []
    for exclusion, pairs in group_pairs(found).items():
        folders = list(dict.fromkeys(locate(attempt) for attempt, _ in pairs))
        claims = join_with_and(list(dict.fromkeys(f"`{claim}`" for _, claim in pairs)))
        attempts = f"{count(len(folders), 'attempt')} {exclusion.value}"
        newest = "most recently " if folders[1:] else ""
        lines.append(f"Not counted: {attempts} falsified {claims}, {newest}in `{folders[0]}`.")
    return lines


def _find_exclusion(judgement: Judgement, candidate: Candidate[Reading], grid: ResultGrid[Reading]) -> Exclusion | None:
    """Return None unless the attempt has falsified the claim. Other inputs say nothing about a new ``falsify``."""
    if (judgement.in_hindsight or judgement).verdict is not Verdict.FALSIFIED:
        return None
    shown = [winner for winner in grid.winners if winner.key == candidate.key]
    is_edited = any(other.changes for other in (candidate, *shown))
    if judgement.blame is Blame.STARVED and not is_edited:
        return Exclusion.STARVED
    if judgement.is_later and judgement.falsify_digest not in candidate.attempt.extra.get(FALSIFY_DIGESTS, ()):
        return None
    return Exclusion.EDITED if is_edited else Exclusion.OTHER_RELEASE
