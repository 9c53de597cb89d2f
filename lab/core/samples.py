"""Values over time, as claims read them."""

from collections.abc import Iterable

from lab.core.formatting import MIB, count, format_number

type SampleValue = float | str | None
"""A number, ``max`` for the absence of a limit, or None if the kernel lacks the counter."""


class Bytes(int):
    """A measured number of bytes. Unlike a bare number, it can be passed to ``mib()`` or compared with ``'128Mi'``."""

    __slots__ = ()

    def __add__(self, other: int) -> int:
        return Bytes(int(self) + int(other)) if isinstance(other, Bytes) else super().__add__(other)

    def __sub__(self, other: int) -> int:
        return Bytes(int(self) - int(other)) if isinstance(other, Bytes) else super().__sub__(other)


class SampleList(list[SampleValue]):
    """The samples of one value during one step, oldest first. ``caveat`` says why they may mislead."""

    def __init__(self, values: Iterable[SampleValue], caveat: str = "") -> None:
        super().__init__(values)
        self.caveat = caveat

    def describe(self) -> str:
        """Return their range for a verdict.

        >>> SampleList([Bytes(200 << 20), Bytes(6 << 20), "max"]).describe()
        '6 MiB to max (3 samples)'
        """
        numbers = sorted(value for value in self if isinstance(value, int | float))
        ordered: list[float | str] = [*numbers, *(value for value in self if isinstance(value, str))]
        ends = dict.fromkeys(map(format_sample, ordered[:1] + ordered[-1:]))
        details = ", ".join(filter(None, [count(len(self), "sample"), self.caveat]))
        return f"{' to '.join(ends) or 'nothing'} ({details})"


def format_sample(value: float | str) -> str:
    """Return one sample as the evidence for a verdict, such as ``205.89 MiB``, ``0.49813`` or ``max``."""
    if isinstance(value, str):
        return value
    return f"{format_number(value / MIB, digits=5)} MiB" if isinstance(value, Bytes) else format_number(value, digits=5)
