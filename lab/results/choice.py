"""Choose the attempts that count as the current result. Every command that shows or reuses results asks :func:`choose`.

Each stage of a cell in an environment gets the user's newest valid attempt that fits today's files, else the user's
newest valid one, else one of the reference. So undoing an edit brings back the earlier results.

For example, after ``lab run --versions v1.37.1 --reps 1`` in a fresh clone:

* The stages of v1.37.1 on that kind of node get the user's attempts.
* The reference keeps its other cells of the ``class`` stage, which has no repetitions.
* Its attempts of the ``cpu`` stage on that kind of node have three repetitions, so they are set aside.
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from lab.core.formatting import group_pairs
from lab.core.model import Cell, ResultsError
from lab.core.version import Version
from lab.experiment import Experiment
from lab.results.identity.compare import compare, name_inputs
from lab.results.identity.stored import identify, list_changes
from lab.results.store import Attempt

Facts = tuple[tuple[str, str], ...]
Stored = TypeVar("Stored", bound=Attempt)
MESSAGE_COLUMNS = 80
"""A terminal would break a longer line of an error inside a word."""


class MixedInputsError(ResultsError):
    """The refusal to mix. Each of ``tables`` has all attempts of a stage and environment whose inputs differ."""

    def __init__(self, message: str, tables: Sequence[Sequence[Attempt]]) -> None:
        super().__init__(message)
        self.tables = tables


@dataclass(frozen=True, slots=True, kw_only=True)
class Choice(Generic[Stored]):
    """Every attempt is in one of the first four fields. ``chosen`` is in the order of :func:`rank`.

    ``set_aside`` has attempts of the reference, with the inputs in which they differ from the user's.
    """

    chosen: tuple[Stored, ...]
    replaced: tuple[Stored, ...]
    set_aside: tuple[tuple[Stored, tuple[str, ...]], ...]
    invalid: tuple[Stored, ...]
    held_back: tuple[Stored, ...] = ()
    """Replaced attempts that fit today's files. They return when the other cells of their table fit them too."""


def choose(attempts: Iterable[Stored], experiment: Experiment) -> Choice[Stored]:
    """Choose an attempt per choice key. The user's may have different inputs; see :func:`require_same_inputs`."""
    valid = []
    invalid = []
    for attempt in sorted(attempts, key=rank):
        if attempt.quick or not attempt.is_counted:
            invalid.append(attempt)
        else:
            valid.append(attempt)
    winners: set[int] = set()
    held_back: list[Stored] = []
    for table in group_pairs((_get_table_key(attempt), attempt) for attempt in valid).values():
        by_cell = group_pairs((attempt.cell.name, attempt) for attempt in table)
        newest = [candidates[0] for candidates in by_cell.values()]
        best = [_prefer_fitting(candidates, experiment) for candidates in by_cell.values()]
        older = [attempt for attempt in best if attempt not in newest]
        # Undoing an edit must not turn a table that opens into a refusal.
        if older and _is_mixed(best, experiment) and not _is_mixed(newest, experiment):
            held_back += older
            best = newest
        winners.update(map(id, best))
    chosen: list[Stored] = []
    replaced = []
    set_aside = []
    for attempt in valid:
        if id(attempt) not in winners:
            replaced.append(attempt)
        elif attempt.is_reference and (inputs := _list_other_inputs(attempt, chosen, experiment)):
            set_aside.append((attempt, inputs))
        else:
            chosen.append(attempt)
    return Choice(
        chosen=tuple(chosen),
        replaced=tuple(replaced),
        set_aside=tuple(set_aside),
        invalid=tuple(invalid),
        held_back=tuple(held_back),
    )


def _prefer_fitting(ranked: Sequence[Stored], experiment: Experiment) -> Stored:
    """Return the user's first attempt that fits today's files, or else the first of all."""
    fitting = (attempt for attempt in ranked if not attempt.is_reference and not list_changes(attempt, experiment))
    return next(fitting, ranked[0])


def _is_mixed(attempts: Sequence[Attempt], experiment: Experiment) -> bool:
    return bool(explain_other_inputs([attempt for attempt in attempts if not attempt.is_reference], experiment))


def rank(attempt: Attempt) -> tuple[bool, float, int]:
    """Return a key that sorts the user's attempts before the reference, and the newest first."""
    return attempt.is_reference, -attempt.started_unix, -attempt.number


def _list_other_inputs(reference: Attempt, chosen: Sequence[Attempt], experiment: Experiment) -> tuple[str, ...]:
    """Return the inputs in which an attempt differs from the chosen ones of its stage and environment.

    Once the user has results, the reference must also fit the experiment's files.
    """
    inputs: list[str] = []
    if any(not attempt.is_reference for attempt in chosen):
        inputs += list_changes(reference, experiment)
    for attempt in chosen:
        if _get_table_key(attempt) == _get_table_key(reference):
            inputs += compare(identify(reference, experiment), identify(attempt, experiment)).inputs
    return tuple(dict.fromkeys(inputs))


def require_same_inputs(chosen: Iterable[Attempt], experiment: Experiment) -> None:
    """Raise MixedInputsError if attempts of one stage and environment have different inputs."""
    problems = []
    mixed = []
    for table in _group_tables(chosen):
        if lines := _explain_table(table, experiment):
            problems += lines
            mixed.append(table)
    if mixed:
        raise MixedInputsError("\n".join(problems), mixed)


def explain_other_inputs(chosen: Iterable[Attempt], experiment: Experiment) -> list[str]:
    """Return lines about the attempts whose inputs differ from those of the newest of their stage and environment."""
    lines = []
    for table in _group_tables(chosen):
        lines += _explain_table(table, experiment)
    return lines


def format_detail(text: str) -> str:
    """Indent and wrap a sentence that follows the first line of an error."""
    return textwrap.fill(
        text,
        MESSAGE_COLUMNS,
        initial_indent="  ",
        subsequent_indent="    ",
        break_long_words=False,
        break_on_hyphens=False,
    )


def _group_tables(chosen: Iterable[Attempt]) -> list[list[Attempt]]:
    tables = group_pairs((_get_table_key(attempt), attempt) for attempt in sorted(chosen, key=get_position))
    return list(tables.values())


def _explain_table(attempts: Sequence[Attempt], experiment: Experiment) -> list[str]:
    identities = {attempt.cell.name: identify(attempt, experiment) for attempt in attempts}
    newest = min(attempts, key=rank)
    lines = []
    for attempt in attempts:
        difference = compare(identities[attempt.cell.name], identities[newest.cell.name])
        if difference.inputs:
            names = name_inputs(difference.inputs)
            lines.append(format_detail(f"{format_attempt(attempt)} differs from {format_attempt(newest)} in {names}"))
    if not lines:
        return []
    return [f"stage {newest.stage}: results of different inputs cannot share a table", *lines]


def get_facts(attempt: Attempt) -> Facts:
    """Return the environment facts that must match. A missing fact matches only a missing fact."""
    return tuple(sorted(attempt.environment.must_agree.items()))


def get_choice_key(attempt: Attempt) -> tuple[Facts, str, str]:
    """Return the environment, cell and stage, for which one attempt is chosen."""
    return get_facts(attempt), attempt.cell.name, attempt.stage


def _get_table_key(attempt: Attempt) -> tuple[Facts, str]:
    return get_facts(attempt), attempt.stage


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
