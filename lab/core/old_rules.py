"""The rules by which earlier releases measured. :mod:`lab.results.earlier.old_rules` selects them."""

from enum import StrEnum


class OldRule(StrEnum):
    """A key that is added to an attempt's raw output when it is read. It is never stored."""

    BARE_MASKS = "bare-masks"
    """A Secret's value may have been replaced with ``***``, which a program can also print."""
    WHOLE_TAILS = "whole-tails"
    """The last lines of a log counted as all of it."""
    STEP_WITHOUT_AFTER = "step-without-after"
    """A step began only after the wait of its ``after``."""
    WRITTEN_RESTARTS = "written-restarts"
    """The restarts of a container were its ``restartCount``, which an eviction increments."""
    UNSTARTED_RESTARTS = "unstarted-restarts"
    """After a step, a container that had never started had 0 restarts."""
    ONLY_SNAPSHOTS = "only-snapshots"
    """What the snapshot after a step did not show counted as not having happened."""
