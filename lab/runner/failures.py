"""The errors that ended cells, which the last lines of a run repeat."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from lab.core.model import Cell


@dataclass(frozen=True, slots=True, kw_only=True)
class CellFailure:
    """Why a cell ended early, or why its node was left behind."""

    cell: Cell
    cause: str
    anonymous_cause: str = ""
    """The cause with ``NODE`` and ``ADDRESS`` for the node's own. It is empty if the user needs those to act."""
    stops_run: bool = False
    """Whether the run started no further cell because of it."""
    is_build: bool = False
    """Whether the machine could not build the image or the kernel of its nodes."""


OnFailure = Callable[[CellFailure], None]


def ignore_failure(failure: CellFailure) -> None:
    """Stand in for the callback of a command that does not repeat errors."""
