"""Describe an error that ended the measurement of one Kubernetes version, for the list of errors after a run."""

from collections.abc import Callable
from dataclasses import dataclass

from lab.core.model import Cell


@dataclass(frozen=True, slots=True, kw_only=True)
class CellFailure:
    """An error that ended the measurement of one Kubernetes version early, or that left its node undeleted."""

    cell: Cell
    cause: str
    anonymous_cause: str = ""
    """``cause`` with the node's name and address replaced, as in ``NODE at ADDRESS: timed out``.

    The same error then has the same text on every node. This field is empty if the user needs the node's name, for
    example to delete the node.
    """
    stops_run: bool = False
    """Whether this error, such as a full disk, kept the run from starting any further node."""
    is_build: bool = False
    """Whether the error is a failed build of the disk image or the kernel from which local nodes boot."""
    is_installation: bool = False
    """Whether the error came before the first stage, while the node booted or Kubernetes was installed."""
    empty_round: int | None = None
    """If ``--reps`` repeats the steps and the error left a round without an attempt of them, that round's number."""


OnFailure = Callable[[CellFailure], None]


def ignore_failure(failure: CellFailure) -> None:
    """Do nothing. This is the default ``on_failure`` callback, for commands that do not list errors at their end."""
