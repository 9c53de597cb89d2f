"""A note below the tables of a stage."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Note:
    """A remark about a ``place``, such as a step or a pod. Reports print equal texts once, with all their places."""

    place: str
    text: str

    def __str__(self) -> str:
        """Return the note as it reads alone: ``shrink: web, resize failed``."""
        return f"{self.place}: {self.text}" if self.place else self.text
