"""A note below the tables of a stage."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Note:
    """A remark about a ``place``, such as a step or a pod. Reports print equal texts once, with all their places."""

    place: str
    text: str
    quotes: str = ""
    """The name in claims of the output that it quotes, such as ``error_output``. ``place`` is then the step."""

    def __str__(self) -> str:
        """Return the note as it reads alone: ``shrink: web, resize failed``."""
        return f"{self.place}: {self.text}" if self.place else self.text
