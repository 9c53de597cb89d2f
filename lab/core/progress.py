"""The interface through which a run reports its progress: one row for each build and each cell."""

import logging
import sys
from contextlib import AbstractContextManager, nullcontext

from lab.core.rentals import Rental


def configure_logging(level: int) -> None:
    """Write the lab's log records of at least this level to standard error."""
    logging.basicConfig(level=logging.ERROR, format="%(asctime)s %(message)s")
    logging.getLogger("lab").setLevel(level)


class Display:
    """A display that shows only errors; the CLI subclasses it. Safe to use from child processes."""

    def live(self, *, fork: bool = False) -> AbstractContextManager[None]:
        """Show the rows while the block runs. For ``fork``, see :class:`lab.core.children.Child`."""
        return nullcontext()

    def update(self, row: str, status: str, seconds_left: float | None = None, *, is_announced: bool = False) -> None:
        """Report what a row is doing. Without ``seconds_left``, its countdown continues.

        Where rows are not shown live, a new status becomes a line, unless another line has announced it.
        """

    def update_count(self, row: str, status: str) -> None:
        """Report a status that changes all the time, such as the bytes of an upload. Most of them are not shown."""

    def report_error(self, text: str) -> None:
        """Show an error after which the run continues, even if progress is switched off."""
        print(text, file=sys.stderr)

    def notify(self, text: str) -> None:
        """Answer an action of the user, even if progress is switched off."""
        print(text, file=sys.stderr)

    def end_with(self, text: str) -> None:
        """Show a line after all other output of the command. Only the main process may call this."""

    def add_rental(self, rental: Rental) -> None:
        """Account for a rented node at the end of the command. Only the main process may call this."""

    def pause(self, row: str, status: str) -> None:
        """Report that a row is waiting or has finished."""

    def build(self, row: str, seconds: float) -> AbstractContextManager[None]:
        """Show the progress messages of this process in a row while the block runs."""
        return nullcontext()
