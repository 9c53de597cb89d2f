"""Combine the verdicts of all attempts that have measured the same thing. A counterexample does not expire.

For each claim, the worst verdict that counts wins: FALSIFIED, UNKNOWN, MISSED, HELD. An UNKNOWN counts only if the pods
may have caused it, as :class:`lab.core.blame.Blame` tells. For example:

=================================  =========================================
Attempts                           Verdict
=================================  =========================================
FALSIFIED, HELD, HELD              falsified in 1 of 3
HELD, a step timed out             unknown in 1 of 2
HELD, the node was starved         held in 1 of 1, and one attempt left out
the node was starved               unknown, and ``--missing`` measures again
=================================  =========================================
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from lab.core.blame import Blame
from lab.core.formatting import group_pairs
from lab.core.model import Cell, Judgement, Verdict
from lab.results.choice import drop_copies, get_choice_key, rank
from lab.results.identity.compare import FLAG_BY_INPUT
from lab.results.reading import Reading, Verdicts
from lab.results.store import Attempt

WORST_FIRST = (Verdict.FALSIFIED, Verdict.UNKNOWN, Verdict.MISSED, Verdict.HELD)


@dataclass(frozen=True, slots=True, kw_only=True)
class Tally:
    """How the attempts of one stage and version have judged one claim. The newest attempt comes first."""

    verdict: Verdict
    counted: tuple[Reading, ...]
    deciding: tuple[Reading, ...]
    """Those of the ``counted`` attempts that have the ``verdict``."""
    left_out: tuple[Blame, ...]
    """For each of the other attempts, why its verdict does not count."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Pool(Verdicts):
    """All attempts of one stage and version that have the same inputs, with their combined verdicts.

    It has no measured values. A report reads those of all ``members``, or says that it has those of ``shown``.
    """

    members: tuple[Reading, ...]
    """Newest first, each with its own verdicts."""
    shown: Reading
    """The member whose values a table or chart of a single attempt has."""
    problem: str
    judgements: tuple[Judgement, ...]
    tallies: Mapping[str, Tally]
    """By claim."""

    @property
    def cell(self) -> Cell:
        return self.shown.cell

    @property
    def stage(self) -> str:
        return self.shown.stage

    @property
    def is_reference(self) -> bool:
        """Whether the attempts ship with the lab."""
        return self.shown.is_reference


def get_worst(verdicts: Iterable[Verdict]) -> Verdict | None:
    return min(verdicts, key=WORST_FIRST.index, default=None)


def pool(readings: Iterable[Reading], head: Attempt | None = None) -> Pool:
    """Combine the verdicts of these attempts of one stage and version.

    The attempt that reports show has the ``--reps`` and ``--order`` of ``head``, which by default is the newest.
    """
    members = drop_copies(sorted(readings, key=rank))
    head = head or members[0]
    shown = _choose_shown([member for member in members if _has_same_flags(member, head)])
    by_claim = group_pairs((entry.claim, (member, entry)) for member in members for entry in member.judgements)
    judgements = []
    tallies = {}
    for claim, verdicts in by_claim.items():
        judgement, tallies[claim] = _combine(verdicts, shown)
        judgements.append(judgement)
    failed = _find_failure(members)
    problem = failed.problem if failed else ""
    return Pool(members=tuple(members), shown=shown, problem=problem, judgements=tuple(judgements), tallies=tallies)


def pool_run(readings: Iterable[Reading]) -> list[Pool]:
    """Return one result for each stage and version among the attempts that one run has measured or reused."""
    return [pool(same) for same in group_pairs((get_choice_key(member), member) for member in readings).values()]


def _has_same_flags(attempt: Reading, other: Attempt) -> bool:
    return all(attempt.stamp.inputs.get(name) == other.stamp.inputs.get(name) for name in FLAG_BY_INPUT)


def _choose_shown(attempts: Sequence[Reading]) -> Reading:
    falsifying = [attempt for attempt in attempts if attempt.falsifies]
    complete = [attempt for attempt in attempts if attempt.is_complete]
    return (falsifying or complete or attempts)[0]


def _combine(verdicts: Sequence[tuple[Reading, Judgement]], shown: Reading) -> tuple[Judgement, Tally]:
    """Return the judgement that stands for one claim in all attempts. Without one that counts, that is the newest."""
    counted = [(attempt, judgement) for attempt, judgement in verdicts if judgement.counts]
    worst = get_worst(judgement.verdict for _, judgement in counted)
    deciding = [(attempt, judgement) for attempt, judgement in counted if judgement.verdict is worst]
    # No warning may get lost. Otherwise, the reason quotes the values that the tables show.
    _, chosen = min(deciding, key=lambda pair: (not pair[1].warning, pair[0] is not shown), default=verdicts[0])
    tally = Tally(
        verdict=chosen.verdict,
        counted=tuple(attempt for attempt, _ in counted),
        deciding=tuple(attempt for attempt, _ in deciding),
        left_out=tuple(judgement.blame for _, judgement in verdicts if judgement.blame and not judgement.counts),
    )
    return chosen, tally


def _find_failure(attempts: Sequence[Reading]) -> Reading | None:
    """Return the attempt for which the stage counts as failed, by the rule for UNKNOWN verdicts."""
    counted = [attempt for attempt in attempts if attempt.counts]
    return next((attempt for attempt in counted or attempts if attempt.problem), None)
