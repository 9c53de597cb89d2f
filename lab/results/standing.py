"""An entry of the grid: where a stage of a cell stands, and whether it needs a run.

For example, a user measures ``class`` and ``cpu``, interrupts ``eviction``, and then edits a pod of ``cpu``. Now
``class`` is CURRENT, ``cpu`` is CHANGED and ``eviction`` is MISSING. If the user undoes the edit, ``cpu`` is CURRENT.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from lab.core.model import Cell
from lab.experiment.model import Experiment
from lab.results.choice import Facts, get_facts
from lab.results.edits import name_edits
from lab.results.identity import revisions
from lab.results.identity.compare import Identity, IdentityDifference
from lab.results.reading import Reading


class State(StrEnum):
    """The first of these that applies. The values appear in the JSON of `lab plan`."""

    ELSEWHERE = "elsewhere"
    """There is no attempt, and the entry of another kind of node stands for it."""
    REMOVED = "removed"
    """The experiment does not have the stage."""
    MISSING = "missing"
    CHANGED = "changed"
    FAILED = "failed"
    """The stage had a problem, or a verdict is UNKNOWN."""
    OTHER_RELEASE = "other-release"
    CURRENT = "current"


@dataclass(frozen=True, slots=True, kw_only=True)
class Standing:
    """The state of a stage in a cell, and the attempt that decides it."""

    kind: Facts = ()
    """The kind of node. It is empty for one that a plan has yet to boot."""
    cell: Cell
    stage: str
    state: State = State.MISSING
    attempt: Reading | None = None
    identity: Identity | None = None
    changes: tuple[str, ...] = ()
    """The user's inputs that differ, by their names in a stamp."""
    has_other_release: bool = False
    """Whether this release would measure it differently, even if another state comes first."""
    needs_run: bool = True
    """Whether it lacks a result, and a run with today's files could give one. ``--missing`` measures exactly these."""

    def explain(self, experiment: Experiment) -> str:
        """Return the state in a few words."""
        if self.state is State.FAILED and self.attempt and self.attempt.has_later_claims and not self.attempt.problem:
            return "a claim is new or has changed"
        if self.state is State.CHANGED and self.attempt:
            return f"changed: {name_edits(self.changes, [self.attempt], experiment)}"
        texts = {
            State.MISSING: "not measured yet",
            State.FAILED: "failed, or a verdict is unknown",
            State.OTHER_RELEASE: "from another release of the lab, or another setup of its nodes",
        }
        return texts.get(self.state, self.state.value)


def assess(attempt: Reading, identity: Identity, difference: IdentityDifference) -> Standing:
    """Return the standing of an attempt that has this difference from what a run would measure."""
    has_other_release = bool(difference.release or difference.setup)
    if difference.inputs:
        state = State.CHANGED
        needs_run = True
    elif not attempt.is_complete:
        state = State.FAILED
        needs_run = has_other_release or not attempt.would_fail_again
    else:
        state = State.OTHER_RELEASE if has_other_release else State.CURRENT
        # An upgrade of the lab alone costs no measurement.
        is_invalid = has_other_release and any(change.invalidates for change in identity.missed_changes)
        is_newer = revisions.find_revision(attempt) > revisions.CURRENT
        needs_run = bool(difference.setup or is_invalid or is_newer)
    return Standing(
        kind=get_facts(attempt),
        cell=attempt.cell,
        stage=attempt.stage,
        state=state,
        attempt=attempt,
        identity=identity,
        changes=difference.inputs,
        has_other_release=has_other_release,
        needs_run=needs_run,
    )
