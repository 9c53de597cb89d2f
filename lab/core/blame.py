"""Who can have made a verdict UNKNOWN. That decides whether it counts beside the verdicts of other attempts."""

import enum


class Blame(enum.Enum):
    """The cause of an UNKNOWN verdict or a failed stage, or why another verdict is left out.

    Each value is a clause for reports.
    """

    PODS = "the pods or the claim can have caused it"
    UNFINISHED_STEP = "a step did not finish on a node that had enough CPU time"
    CRASH = "a component of Kubernetes crashed"
    LATER_CLAIM = "the claim was written later"
    ENDED_DOUBT = "today's files end the doubt about a stand-in"
    MACHINE = "the machine was busy or paused"
    STARVED = "only a starved node gave that result"
    CONNECTION = "the node or the connection to it failed"
    LAB = "the lab could not take the measurement"

    @property
    def counts(self) -> bool:
        """Whether it may hide a counterexample, so that no further attempt can make up for it."""
        return self in (Blame.PODS, Blame.UNFINISHED_STEP, Blame.CRASH)
