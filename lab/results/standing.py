"""Say where a stage of a cell stands. The plan, ``--missing``, the reports and their commands all ask :func:`assess`.

For example, a user measures ``class`` and ``cpu``, interrupts ``eviction``, and then edits a pod of ``cpu``. Now
``class`` is CURRENT, ``cpu`` is CHANGED and ``eviction`` is MISSING. If the user undoes the edit, ``cpu`` is CURRENT.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from lab.core.model import Cell
from lab.experiment import Experiment
from lab.results.identity import revisions
from lab.results.identity.compare import Identity, compare, name_inputs
from lab.results.identity.stored import compare_with_today, identify
from lab.results.reading import Reading


class State(StrEnum):
    """The first of these that applies. The values appear in the JSON of `lab plan`."""

    MISSING = "missing"
    CHANGED = "changed"
    FAILED = "failed"
    """The stage had a problem, or a verdict is UNKNOWN."""
    OTHER_RELEASE = "other-release"
    CURRENT = "current"


@dataclass(frozen=True, slots=True, kw_only=True)
class Standing:
    """The state of a stage in a cell, and the attempt that decides it."""

    cell: Cell
    stage: str
    state: State
    attempt: Reading | None = None
    changes: tuple[str, ...] = ()
    """The user's inputs that differ, by their names in a stamp."""
    has_other_release: bool = False
    """Whether this release would measure it differently, even if another state comes first."""
    is_reusable: bool = False
    """Whether `lab run --missing` keeps the attempt."""

    @property
    def needs_run(self) -> bool:
        """Whether it lacks a result, and a run with today's files could give one."""
        if self.state is State.FAILED and self.attempt and not self.has_other_release:
            return not self.attempt.would_fail_again
        return not self.is_reusable

    def explain(self) -> str:
        """Return the state in a few words."""
        texts = {
            State.MISSING: "not measured yet",
            State.CHANGED: f"changed: {name_inputs(self.changes)}",
            State.FAILED: "failed, or a verdict is unknown",
            State.OTHER_RELEASE: "from another release of the lab, or another setup of its nodes",
            State.CURRENT: "current",
        }
        return texts[self.state]


def assess(
    cell: Cell, stage: str, attempt: Reading | None, experiment: Experiment, planned: Identity | None = None
) -> Standing:
    """Compare a chosen attempt with a planned one, or else with what its own command would measure today."""
    if attempt is None:
        return Standing(cell=cell, stage=stage, state=State.MISSING)
    if planned is None:
        difference = compare_with_today(attempt, experiment)
    else:
        difference = compare(identify(attempt, experiment), planned)
    has_other_release = bool(difference.release or difference.setup)
    is_reusable = False
    if difference.inputs:
        state = State.CHANGED
    elif not attempt.is_complete:
        state = State.FAILED
    else:
        state = State.OTHER_RELEASE if has_other_release else State.CURRENT
        # An upgrade of the lab alone costs no measurement.
        is_invalid = has_other_release and _is_invalidated(attempt, experiment)
        is_newer = revisions.find_revision(attempt) > revisions.CURRENT
        is_reusable = not (difference.setup or is_invalid or is_newer)
    return Standing(
        cell=cell,
        stage=stage,
        state=state,
        attempt=attempt,
        changes=difference.inputs,
        has_other_release=has_other_release,
        is_reusable=is_reusable,
    )


def _is_invalidated(attempt: Reading, experiment: Experiment) -> bool:
    return any(change.invalidates for change in identify(attempt, experiment).missed_changes)
