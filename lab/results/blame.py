"""Find out who can have caused an UNKNOWN verdict or a failed stage, from the typed records of its attempt."""

from collections.abc import Container, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from lab.claims.judge import CRASH, PAUSES, PROBLEM, VALID_STEPS, Judged
from lab.core.blame import Blame
from lab.core.model import DoubtKind, Judgement, ParseError, Raw, Verdict
from lab.core.reads import Read
from lab.parsers.starvation import Waits
from lab.stages.common.contract import Stage

UNSTARTABLE = "unstartable.txt"
"""The name of the raw file in which a failed stage lists the pods that Kubernetes cannot run as they are written."""
_BY_DOUBT = {
    DoubtKind.LATER_CLAIM: Blame.LATER_CLAIM,
    DoubtKind.UNKNOWN_CHOICE: Blame.PODS,
    DoubtKind.IMPOSSIBLE_TEXT: Blame.PODS,
    DoubtKind.DISTURBANCE: Blame.MACHINE,
    # A stand-in can doubt only some outcomes, such as a failed command, so another attempt says nothing about this one.
    DoubtKind.STAND_IN: Blame.PODS,
}


@dataclass(frozen=True, kw_only=True)
class Inquiry:
    """Looks for the causes of what one attempt has left unknown."""

    stage: Stage[Any]
    raw: Raw
    judged: Judged
    ended: Container[str]
    """The claims whose doubt about a stand-in today's files have ended."""

    def blame_verdict(self, judgement: Judgement) -> Blame | None:
        """Return the cause of a verdict if it is UNKNOWN."""
        if judgement.verdict is not Verdict.UNKNOWN:
            return None
        if judgement.claim in self.ended:
            return Blame.ENDED_DOUBT
        if doubt := judgement.withheld_by:
            return _BY_DOUBT.get(doubt.kind) or self._blame_gap(judgement.reads)
        return judgement.blame or self._blame_gap(judgement.reads)

    def _blame_gap(self, reads: Sequence[Read]) -> Blame:
        """Return why a value or a pod is missing. A step that has finished does not depend on a later failure."""
        if self._has_finished_steps(reads):
            return Blame.PODS
        return self.failure if self.judged.problem else self._cause_of_missing_values

    def _has_finished_steps(self, reads: Sequence[Read]) -> bool:
        """Return whether a claim reads only steps that have a snapshot of the node."""
        steps = (self.judged.view or {}).get("steps")
        if not steps:
            return False
        names = {read.step for read in reads} or {None}
        return all(step["node"] is not None for name, step in steps.items() if None in names or str(name) in names)

    @cached_property
    def failure(self) -> Blame:
        """The cause of the problem with which the stage ended."""
        if PAUSES in self.raw:
            return Blame.MACHINE
        if CRASH in self.raw:
            return Blame.CRASH
        if VALID_STEPS in self.raw:
            return Blame.CONNECTION
        if UNSTARTABLE in self.raw:
            return Blame.PODS
        if self.judged.view is None:
            return Blame.LAB
        with suppress(ParseError):
            starvation = Waits.from_raw(self.raw).find_recent()
            if starvation and starvation.blame is Blame.MACHINE:
                return Blame.MACHINE
        has_failed_step = any(name.endswith(f"-{PROBLEM}") for name in self.raw)
        return Blame.UNFINISHED_STEP if has_failed_step else Blame.LAB

    @cached_property
    def _cause_of_missing_values(self) -> Blame:
        observation = self.judged.observation
        if self.stage.is_final(observation):
            return Blame.PODS
        if self.stage.blame_giving_up(observation) is Blame.MACHINE:
            return Blame.MACHINE
        values = self.stage.values(observation)
        if any(value.is_withheld for value in values) or self.stage.find_disturbance(observation):
            return Blame.MACHINE
        return Blame.PODS if all(value.value is not None for value in values) else Blame.LAB
