"""Print the input that `lab scan`, `lab why` and `lab try` could not read or did not evaluate."""

from collections.abc import Collection, Iterable

from lab.manifest.read import Problem
from lab.manifest.unevaluated import Unevaluated, format_count, format_groups, format_problems, suggest_rendering
from lab.terminal import console
from lab.terminal.progress import sanitize, write_stderr


def show_unevaluated(entries: Iterable[Unevaluated], *, details: bool = False) -> None:
    """Print the entries by reason, with their commands."""
    for line, is_heading in format_groups(entries, details=details):
        if is_heading:
            console.show(line, "yellow")
        else:
            console.show_line(line)


def show_problems(problems: Iterable[Problem], *, details: bool = False) -> None:
    """Print what could not be read on standard error."""
    for text, is_harmless in format_problems(problems, details=details):
        if is_harmless:
            write_stderr(f"skipped: {sanitize(text)}\n")
        else:
            console.print_error(text)


def show_last_line(entries: Collection[Unevaluated], problems: Iterable[Problem] = (), suffix: str = "") -> None:
    """Count what was not evaluated, if there is anything."""
    if text := format_count(entries, problems):
        console.show_line(f"\n{text}{suffix}{suggest_rendering(entries)}")
