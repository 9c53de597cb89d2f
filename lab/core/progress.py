"""The interface through which a run reports its progress: one row for each build and each cell."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext


class Display:
    """A display that shows nothing; the CLI subclasses it. Safe to use from forked processes."""

    def live(self) -> AbstractContextManager[None]:
        """Show the rows while the block runs."""
        return nullcontext()

    def update(self, row: str, status: str, seconds_left: float | None = None) -> None:
        """Report what a row is doing. Without ``seconds_left``, its countdown continues."""

    def pause(self, row: str, status: str) -> None:
        """Report that a row is waiting or has finished."""

    def build(self, row: str, seconds: float) -> AbstractContextManager[None]:
        """Show the progress messages of this process in a row while the block runs."""
        return nullcontext()
