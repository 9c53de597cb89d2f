"""Numbers that a program has printed. Claims compute with them, and reports show them as they were printed."""


class Printed:
    """A number that keeps its ``text``, such as ``1.10`` or ``1e3``."""

    text: str


class PrintedInt(Printed, int):
    """A printed number without a fraction or an exponent."""


class PrintedFloat(Printed, float):
    """A printed number with a fraction or an exponent."""


def keep_text(text: str, *, is_whole: bool) -> float:
    """Return the number in a text.

    >>> number = keep_text("1.10", is_whole=False)
    >>> number, number.text
    (1.1, '1.10')
    """
    number = PrintedInt(text) if is_whole else PrintedFloat(text)
    number.text = text
    return number
