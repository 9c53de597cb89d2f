"""Choose which inputs a report shows, if the user has measured a stage repeatedly.

One attempt is chosen for each version, and all attempts with its inputs count: see :mod:`lab.results.pool`.
The criteria, from most to least important, are:

1. The attempt matches the experiment's current files.
2. All Kubernetes versions in the table were measured with the same flags.
3. The attempt is the newest.

For example, a user measures ``cpu`` on two versions with ``--reps 3``, and then one version again with ``--reps 1``.
By the second criterion, the table keeps both attempts with ``--reps 3``.
"""

import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain

from lab.core.formatting import group_pairs
from lab.core.model import Cell
from lab.core.version import Version
from lab.experiment.model import Experiment
from lab.results.identity.compare import FLAG_BY_INPUT, Identity, IdentityDifference, compare
from lab.results.identity.stored import compare_with_today, identify
from lab.results.store import Attempt

CLOCK_TOLERANCE_S = 60

Facts = frozendict[str, str]


@dataclass(frozen=True, eq=False)
class Candidate[Stored: Attempt]:
    """An attempt that a report could show, and how it differs from the experiment's current files."""

    attempt: Stored
    experiment: Experiment
    claimed: Sequence[str] = ()
    """The stages that CLAIM.md has claims for."""

    @cached_property
    def key(self) -> tuple[Facts, str, Cell]:
        """The attempt's node type, stage and cell (Kubernetes version with feature gates)."""
        return get_choice_key(self.attempt)

    @cached_property
    def flags(self) -> tuple[object, ...]:
        """The attempt's ``--order`` (of the pods) and ``--reps`` (repetitions); None for an unrecorded value."""
        return tuple(self.attempt.stamp.inputs.get(name) for name in FLAG_BY_INPUT)

    @cached_property
    def identity(self) -> Identity:
        """The conditions of the attempt, for comparison with others: its input hashes, settings and node."""
        return identify(self.attempt, self.experiment)

    @cached_property
    def difference(self) -> IdentityDifference:
        """What has changed since the attempt was made: the user's files, or the way in which the lab measures."""
        return compare_with_today(self.attempt, self.identity, self.experiment, self.claimed)

    @property
    def changes(self) -> tuple[str, ...]:
        """The names of the inputs, such as ``manifest/web``, that the user has edited since the attempt."""
        return self.difference.inputs

    def compare(self, other: Candidate[Stored]) -> tuple[str, ...]:
        """Return the names of the user's inputs, such as ``manifest/web``, in which the two attempts differ."""
        names = compare(self.identity, other.identity).inputs
        if not names or self.identity.experiment_error:
            return names
        # The hashes of manifests/ can differ by a mere comment, so a key that fits today's files in both is no edit.
        rendered = self.identity.rendered_keys | other.identity.rendered_keys
        unedited = rendered.difference(self.changes, other.changes)
        return tuple(name for name in names if name not in unedited)

    def repeats(self, other: Candidate[Stored]) -> bool:
        """Return whether two attempts with the same ``key`` have the same owner, and differ at most in their flags."""
        difference = compare(self.identity, other.identity)
        has_same_method = not (difference.release or difference.setup)
        has_same_files = all(name in FLAG_BY_INPUT for name in self.compare(other))
        return has_same_method and has_same_files and self.attempt.is_reference == other.attempt.is_reference


def choose[Stored: Attempt](cells: Sequence[Sequence[Candidate[Stored]]]) -> tuple[list[Candidate[Stored]], bool]:
    """Pick which of the user's attempts to show in each column of a stage's table.

    ``cells`` has a list of candidates for each column (a Kubernetes version with feature gates), sorted by
    :func:`rank`. Results that ship with the lab are never picked here, so a column that has only those is skipped.

    Return the picked attempts and a boolean. The boolean is True if the attempts have different inputs, such as
    an edited manifest. Reports then refuse to show the table.
    """
    cells = [ranked for ranked in cells if not ranked[0].attempt.is_reference]
    fitting = [list_samples(ranked) for ranked in cells]
    if table := _find_shared_flags(fitting):
        return table, False
    # Undoing an edit must not turn a table that opens into a refusal.
    if table := _find_shared_flags([_list_with_same_files(ranked[0], ranked) for ranked in cells]):
        return table, False
    return [samples[0] for samples in fitting], bool(cells)


def list_samples[Stored: Attempt](ranked: Sequence[Candidate[Stored]]) -> list[Candidate[Stored]]:
    """Return the user's newest attempt for each combination of ``--reps`` and ``--order`` that the user has run.

    For example, the user ran ``--reps 3`` on Monday and Tuesday, and ``--reps 1`` on Wednesday. The result has the
    attempts from Tuesday and Wednesday.

    ``ranked`` has the attempts of one stage and Kubernetes version, newest first. The result covers only one
    version of the manifests: the current one if it has been measured, and otherwise the one that was measured last.
    """
    fitting = (candidate for candidate in ranked if not candidate.attempt.is_reference and not candidate.changes)
    return _list_with_same_files(next(fitting, ranked[0]), ranked)


def _list_with_same_files[Stored: Attempt](
    head: Candidate[Stored], ranked: Sequence[Candidate[Stored]]
) -> list[Candidate[Stored]]:
    by_flags: dict[object, Candidate[Stored]] = {}
    for candidate in ranked[ranked.index(head) :]:
        if candidate.attempt.is_reference or candidate.flags in by_flags:
            continue
        if all(name in FLAG_BY_INPUT for name in head.compare(candidate)):
            by_flags[candidate.flags] = candidate
    return list(by_flags.values())


def _find_shared_flags[Stored: Attempt](cells: Sequence[Sequence[Candidate[Stored]]]) -> list[Candidate[Stored]]:
    """Pick one attempt for each Kubernetes version, so that all were made with identical manifests and flags.

    ``cells`` has a list of candidates for each version. If several selections are possible, return the one that
    contains the newest attempt. If none is possible, return an empty list.
    """
    for newest in sorted(chain.from_iterable(cells), key=lambda candidate: rank(candidate.attempt)):
        table = [sample for samples in cells for sample in samples if not sample.compare(newest)]
        if len(table) == len(cells):
            return table
    return []


def rank(attempt: Attempt) -> tuple[bool, float, int]:
    """Return a sort key for attempts: the user's own before those that ship with the lab, newest first.

    A start in the future comes from a wrong clock. It counts as the oldest, or it would hide every new attempt.
    """
    started_unix = attempt.started_unix if attempt.started_unix <= time.time() + CLOCK_TOLERANCE_S else 0
    return attempt.is_reference, -started_unix, -attempt.number


def drop_copies[Stored: Attempt](attempts: Iterable[Stored]) -> list[Stored]:
    """Return the first attempt of each measurement. `lab summary --add` and Git can bring the same one twice."""
    return [first for first, *_ in group_pairs((attempt.measurement, attempt) for attempt in attempts).values()]


def get_facts(attempt: Attempt) -> Facts:
    """Return the facts that define an attempt's kind of node, such as ``{"provider": "local", "vcpus": "2"}``."""
    return frozendict(sorted(attempt.environment.must_agree.items()))


def get_choice_key(attempt: Attempt) -> tuple[Facts, str, Cell]:
    """Return an attempt's node type, stage and cell (Kubernetes version with feature gates)."""
    return get_facts(attempt), attempt.stage, attempt.cell


def get_sort_key(cell: Cell) -> tuple[object, ...]:
    """Return a key that sorts cells (configurations under test) by Kubernetes version, then by feature gates."""
    return Version.parse(cell.version), cell.changes, cell.distro


def get_position(attempt: Attempt) -> tuple[object, ...]:
    """Return a key that sorts attempts by Kubernetes version, then by feature gates, then by stage."""
    return get_sort_key(attempt.cell), attempt.stage


def format_attempt(attempt: Attempt) -> str:
    """Return the display name of an attempt, such as ``upstream-v1.36.5 kernel attempt 2-7c1e09ab``.

    Stored summaries depend on the form of this name.
    """
    _, _, suffix = attempt.path.name.partition("-")
    name = f"{attempt.cell.name} {attempt.stage} attempt {attempt.number}"
    if not suffix:
        return name
    return f"{name} of release {suffix}" if suffix == attempt.release else f"{name}-{suffix}"
