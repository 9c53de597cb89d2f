"""Choose the user's attempts for the table of one stage on one kind of node.

A result is found by its files, then by its flags, and only then by its age. For example, a user measures ``cpu`` on
two versions, and then

* edits a pod and repeats one version: the table is mixed until the edit is undone, or the other version follows.
* repeats one version with ``--reps 1``: the table keeps the three repetitions, which both versions have.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain
from typing import Generic, TypeVar

from lab.core.model import Cell
from lab.core.version import Version
from lab.experiment.model import Experiment
from lab.results.identity.compare import FLAG_BY_INPUT, Identity, IdentityDifference, compare
from lab.results.identity.stored import compare_with_today, identify
from lab.results.store import Attempt

Facts = tuple[tuple[str, str], ...]
Stored = TypeVar("Stored", bound=Attempt)


@dataclass(frozen=True, eq=False)
class Candidate(Generic[Stored]):
    """A valid attempt, which is compared with today's files at most once."""

    attempt: Stored
    experiment: Experiment

    @cached_property
    def key(self) -> tuple[Facts, str, Cell]:
        """Its entry in the grid."""
        return get_choice_key(self.attempt)

    @cached_property
    def flags(self) -> tuple[object, ...]:
        """The inputs that come from flags such as ``--reps``."""
        return tuple(self.attempt.stamp.inputs.get(name) for name in FLAG_BY_INPUT)

    @cached_property
    def identity(self) -> Identity:
        """What it has measured."""
        return identify(self.attempt, self.experiment)

    @cached_property
    def difference(self) -> IdentityDifference:
        """How it differs from what its own command would measure today."""
        return compare_with_today(self.attempt, self.identity, self.experiment)

    @property
    def changes(self) -> tuple[str, ...]:
        """The inputs that were edited since."""
        return self.difference.inputs

    def compare(self, other: Candidate[Stored]) -> tuple[str, ...]:
        """Return the user's inputs in which two attempts differ."""
        return compare(self.identity, other.identity).inputs


def choose(cells: Sequence[Sequence[Candidate[Stored]]]) -> tuple[list[Candidate[Stored]], bool]:
    """Return an attempt for each cell in which the user has any, and whether their inputs differ."""
    cells = [ranked for ranked in cells if not ranked[0].attempt.is_reference]
    fitting = [list_samples(ranked) for ranked in cells]
    if table := _find_shared_flags(fitting):
        return table, False
    # Undoing an edit must not turn a table that opens into a refusal.
    if table := _find_shared_flags([_list_with_same_files(ranked[0], ranked) for ranked in cells]):
        return table, False
    return [samples[0] for samples in fitting], bool(cells)


def list_samples(ranked: Sequence[Candidate[Stored]]) -> list[Candidate[Stored]]:
    """Return the user's newest attempt for each set of flags: of today's files, or else of the newest files."""
    fitting = (candidate for candidate in ranked if not candidate.attempt.is_reference and not candidate.changes)
    return _list_with_same_files(next(fitting, ranked[0]), ranked)


def _list_with_same_files(head: Candidate[Stored], ranked: Sequence[Candidate[Stored]]) -> list[Candidate[Stored]]:
    by_flags: dict[object, Candidate[Stored]] = {}
    for candidate in ranked[ranked.index(head) :]:
        if candidate.attempt.is_reference or candidate.flags in by_flags:
            continue
        if all(name in FLAG_BY_INPUT for name in head.compare(candidate)):
            by_flags[candidate.flags] = candidate
    return list(by_flags.values())


def _find_shared_flags(cells: Sequence[Sequence[Candidate[Stored]]]) -> list[Candidate[Stored]]:
    """Return the newest attempts that all cells have with the same inputs, or none."""
    for newest in sorted(chain.from_iterable(cells), key=lambda candidate: rank(candidate.attempt)):
        table = [sample for samples in cells for sample in samples if not sample.compare(newest)]
        if len(table) == len(cells):
            return table
    return []


def rank(attempt: Attempt) -> tuple[bool, float, int]:
    """Return a key that sorts the user's attempts before the reference, and the newest first."""
    return attempt.is_reference, -attempt.started_unix, -attempt.number


def get_facts(attempt: Attempt) -> Facts:
    """Return the environment facts that must match. A missing fact matches only a missing fact."""
    return tuple(sorted(attempt.environment.must_agree.items()))


def get_choice_key(attempt: Attempt) -> tuple[Facts, str, Cell]:
    """Return the kind of node, stage and cell, for which one attempt is chosen."""
    return get_facts(attempt), attempt.stage, attempt.cell


def get_sort_key(cell: Cell) -> tuple[object, ...]:
    """Return a key that sorts cells by version, then by feature gates."""
    return Version.parse(cell.version), cell.changes, cell.distro


def get_position(attempt: Attempt) -> tuple[object, ...]:
    """Return a key that sorts attempts by cell and stage."""
    return get_sort_key(attempt.cell), attempt.stage


def format_attempt(attempt: Attempt) -> str:
    """Return a name such as ``upstream-v1.36.5 kernel attempt 2-7c1e09ab``. Stored summaries depend on its form."""
    _, _, suffix = attempt.path.name.partition("-")
    name = f"{attempt.cell.name} {attempt.stage} attempt {attempt.number}"
    if not suffix:
        return name
    return f"{name} of release {suffix}" if suffix == attempt.release else f"{name}-{suffix}"
