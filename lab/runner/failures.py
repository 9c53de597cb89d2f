"""The record of an error that ended the measurement of one Kubernetes version. A run repeats these at its end."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from lab.core.model import Cell


@dataclass(frozen=True, slots=True, kw_only=True)
class CellFailure:
    """Why measuring a cell (a Kubernetes version with its feature gates) ended early, or its node was not deleted."""

    cell: Cell
    cause: str
    anonymous_cause: str = ""
    """``cause`` with the node's name and address replaced, as in ``NODE at ADDRESS: timed out``.

    Equal errors of different nodes then have the same text. It is empty if the user needs the name, for example to
    delete the node.
    """
    stops_run: bool = False
    """Whether this error, such as a full disk, kept the run from starting any further node."""
    is_build: bool = False
    """Whether the machine could not build the image or the kernel of its nodes."""


OnFailure = Callable[[CellFailure], None]


def ignore_failure(failure: CellFailure) -> None:
    """Do nothing. This is the default ``on_failure`` callback, for commands that do not list errors at their end."""
