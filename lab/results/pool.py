"""Combine the verdicts of all attempts that have measured the same thing. That of a quiet node never expires.

For each claim, the worst verdict that counts wins: FALSIFIED, UNKNOWN, MISSED, HELD. An UNKNOWN counts only if the pods
may have caused it, as :class:`lab.core.blame.Blame` tells. For example:

==================================  ==========================================
Attempts                            Verdict
==================================  ==========================================
FALSIFIED, HELD, HELD               falsified in 1 of 3
HELD, a step timed out              unknown in 1 of 2
HELD, the connection was lost       held in 1 of 1, and one attempt left out
the connection was lost             unknown, and ``--missing`` measures again
FALSIFIED on a starved node         falsified, and ``--missing`` measures again
the same, and HELD on a quiet node  held in 1 of 1, and the other is named
==================================  ==========================================

Nobody can list all values that a starved node distorts. So its verdicts other than HELD, and its failure, are
*unconfirmed* until a quiet attempt has judged the claim. From then on, they count only if a quiet attempt agrees.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from lab.claims.checks import add_warning
from lab.core.blame import Blame
from lab.core.formatting import group_pairs
from lab.core.model import Cell, Judgement, Verdict
from lab.results.choice import drop_copies, get_choice_key, rank
from lab.results.identity.compare import FLAG_BY_INPUT
from lab.results.reading import Reading, Verdicts
from lab.results.store import Attempt
from lab.stages import by_name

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

    @property
    def is_unconfirmed(self) -> bool:
        """Whether the claim did not hold, and only starved nodes gave that verdict."""
        return self.verdict is not Verdict.HELD and _are_all_starved(self.deciding)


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

    @property
    def are_attempts_repetitions(self) -> bool:
        """Whether each attempt is one repetition, as for ``steps``. Other stages repeat within an attempt."""
        return self.stage in by_name and by_name[self.stage].pooled_values is not None

    @property
    def compared(self) -> list[Reading]:
        """The attempts whose values `lab diff` and `lab export` have: the shown one, and then from the oldest."""
        others = [member for member in reversed(self.members) if member.path != self.shown.path]
        return [self.shown, *others] if self.are_attempts_repetitions else [self.shown]

    @property
    def failed(self) -> list[Reading]:
        """The members whose failure counts."""
        return [member for member in self.members if member.problem and member.counts]

    @property
    def has_unconfirmed_failure(self) -> bool:
        return _are_all_starved(self.failed)

    @property
    def is_unconfirmed(self) -> bool:
        """Whether a verdict or the failure of the stage rests on starved nodes alone."""
        return self.has_unconfirmed_failure or any(tally.is_unconfirmed for tally in self.tallies.values())


def _are_all_starved(attempts: Sequence[Reading]) -> bool:
    return bool(attempts) and all(attempt.starvation for attempt in attempts)


def get_worst(verdicts: Iterable[Verdict]) -> Verdict | None:
    return min(verdicts, key=WORST_FIRST.index, default=None)


def pool(readings: Iterable[Reading], head: Attempt | None = None) -> Pool:
    """Combine the verdicts of these attempts of one stage and version.

    The attempt that reports show has the ``--reps`` and ``--order`` of ``head``, which by default is the newest.
    """
    members = drop_copies(sorted(readings, key=rank))
    quiet = [member for member in members if not member.starvation]
    members = _admit_later_claims([_overrule(member, quiet) for member in members])
    members = [_overrule(member, quiet) for member in members]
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


def _overrule(attempt: Reading, quiet: Sequence[Reading]) -> Reading:
    """Leave out the verdicts and the failure of a starved attempt that the ``quiet`` attempts have not repeated."""
    if not attempt.starvation:
        return attempt
    seen = group_pairs((entry.claim, entry.verdict) for other in quiet for entry in other.judgements if entry.counts)
    judgements = tuple(
        replace(entry, blame=Blame.STARVED) if _is_overruled(entry, seen.get(entry.claim, ())) else entry
        for entry in attempt.judgements
    )
    ended = [other for other in quiet if other.counts]
    is_overruled = attempt.problem and attempt.counts and ended and not any(other.problem for other in ended)
    return replace(attempt, judgements=judgements, blame=Blame.STARVED if is_overruled else attempt.blame)


def _is_overruled(starved: Judgement, quiet: Sequence[Verdict]) -> bool:
    """A quiet UNKNOWN says nothing against a FALSIFIED or a MISSED."""
    if not starved.counts or starved.verdict in (Verdict.HELD, *quiet):
        return False
    return any(verdict is not Verdict.UNKNOWN for verdict in quiet)


def _admit_later_claims(attempts: Sequence[Reading]) -> list[Reading]:
    """Count the passes of a later claim too while an earlier attempt falsifies it, as in ``falsified in 1 of 4``."""
    later = [entry for attempt in attempts for entry in attempt.judgements if entry.is_later and entry.counts]
    falsified = {entry.claim for entry in later if entry.verdict is Verdict.FALSIFIED}
    if not falsified:
        return list(attempts)

    def admit(entry: Judgement) -> Judgement:
        hindsight = entry.in_hindsight
        if hindsight and entry.claim in falsified and hindsight.verdict in (Verdict.HELD, Verdict.MISSED):
            return replace(hindsight, blame=None)
        return entry

    return [replace(attempt, judgements=tuple(map(admit, attempt.judgements))) for attempt in attempts]


def _has_same_flags(attempt: Reading, other: Attempt) -> bool:
    return all(attempt.stamp.inputs.get(name) == other.stamp.inputs.get(name) for name in FLAG_BY_INPUT)


def _choose_shown(attempts: Sequence[Reading]) -> Reading:
    falsifying = [attempt for attempt in attempts if attempt.falsifies]
    complete = [attempt for attempt in attempts if attempt.is_complete]
    counted = [attempt for attempt in complete if all(judgement.counts for judgement in attempt.judgements)]
    return (falsifying or counted or complete or attempts)[0]


def _combine(verdicts: Sequence[tuple[Reading, Judgement]], shown: Reading) -> tuple[Judgement, Tally]:
    """Return the judgement that stands for one claim in all attempts. Without one that counts, that is the newest."""
    counted = [(attempt, judgement) for attempt, judgement in verdicts if judgement.counts]
    worst = get_worst(judgement.verdict for _, judgement in counted)
    deciding = [(attempt, judgement) for attempt, judgement in counted if judgement.verdict is worst]
    # No warning may get lost. Otherwise, the reason quotes the values that the tables show.
    predicted = [pair for pair in deciding if not pair[1].is_later]
    candidates = predicted or deciding
    source, chosen = min(candidates, key=lambda pair: (not pair[1].warning, pair[0] is not shown), default=verdicts[0])
    tally = Tally(
        verdict=chosen.verdict,
        counted=tuple(attempt for attempt, _ in counted),
        deciding=tuple(attempt for attempt, _ in deciding),
        left_out=tuple(judgement.blame for _, judgement in verdicts if judgement.blame and not judgement.counts),
    )
    if tally.is_unconfirmed and source.starvation:
        chosen = add_warning(chosen, f"not confirmed, because {source.starvation.describe()}")
    return chosen, tally


def _find_failure(attempts: Sequence[Reading]) -> Reading | None:
    """Return the attempt for which the stage counts as failed, by the rule for UNKNOWN verdicts."""
    counted = [attempt for attempt in attempts if attempt.counts]
    return next((attempt for attempt in counted or attempts if attempt.problem), None)
