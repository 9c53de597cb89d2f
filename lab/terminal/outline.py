"""Print a list of changes on the terminal."""

from collections.abc import Iterable

from rich.text import Text

from lab.core.formatting import wrap
from lab.report.changes.layout import Line
from lab.terminal import console
from lab.terminal.progress import sanitize


def show_lines(lines: Iterable[Line]) -> None:
    """Print the lines, wrapped between words. An empty line precedes each heading and the paragraphs after a list."""
    output = console.output()
    text = Text()
    is_in_list = False
    for line in lines:
        if line.is_heading or (is_in_list and not line.depth):
            text.append("\n")
        is_in_list = line.depth > 0
        wrapped = _wrap(line._replace(text=sanitize(line.text)), output.width)
        text.append("\n".join(wrapped) + "\n", _choose_style(line))
    output.print(text, soft_wrap=True, end="")


def measure_height(lines: Iterable[Line]) -> int:
    """Return about how many rows :func:`show_lines` prints to a pipe."""
    return sum(len(_wrap(line, console.PIPED_COLUMNS)) + int(not line.depth) for line in lines)


def _wrap(line: Line, width: int) -> list[str]:
    rows = _wrap_text(line, width)
    if not line.command:
        return rows
    joined = f"{rows[-1]} {line.command}"
    return [*rows[:-1], joined] if len(joined) <= width else [*rows, "  " * line.depth + line.command]


def _wrap_text(line: Line, width: int) -> list[str]:
    if line.depth == 1:
        return wrap(f"- {line.text}", width, hang=2)
    return wrap(line.text, width, "  " * line.depth, hang=2 if line.depth else 0)


def _choose_style(line: Line) -> str:
    if not line.is_heading:
        return ""
    return "bold red" if line.is_worse else "bold"
