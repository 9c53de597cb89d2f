"""Print the input that `lab scan`, `lab why` and `lab try` could not read or did not evaluate."""

import sys
from collections.abc import Collection, Iterable

from lab.core.formatting import wrap
from lab.manifest.read import Problem
from lab.terminal import console
from lab.terminal.progress import sanitize, write_stderr
from lab.tools.unjudged.exclusions import Exclusions
from lab.tools.unjudged.gaps import Unjudged
from lab.tools.unjudged.unevaluated import (
    Omissions,
    format_count,
    format_groups,
    format_problems,
    format_remedies,
    suggest_rendering,
)


def show_unevaluated(entries: Iterable[Unjudged], *, details: bool = False) -> None:
    """Print the entries by reason, with their commands."""
    terminal = console.output()
    # In a pipe, an entry stays on one line for grep.
    width = terminal.width if terminal.is_terminal else sys.maxsize
    show_lists(format_groups(entries, details=details, width=width))


def show_lists(lines: Iterable[tuple[str, bool]]) -> None:
    """Print lines, of which some are headings."""
    for line, is_heading in lines:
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


def show_summary(entries: Collection[Unjudged], omissions: Omissions, problems: Iterable[Problem]) -> None:
    """Print the errors, and a line for each kind of input that was not evaluated. Skipped files are only counted."""
    show_problems(problem for problem in problems if not (problem.harmless and problem.file in omissions.unparsed))
    if entries:
        console.show("Not evaluated (--details lists them):", "yellow")
    for remedy in format_remedies(entries):
        _show_wrapped(remedy, "  ")
    _show_wrapped(omissions.format_count())


def show_last_line(entries: Collection[Unjudged], omissions: Omissions, problems: Iterable[Problem] = ()) -> None:
    """After the lists, count what was not evaluated or was left out, if there is anything."""
    if text := format_last_line(entries, omissions, problems):
        console.show("")
        _show_wrapped(text)


def _show_wrapped(text: str, indent: str = "") -> None:
    for line in wrap(text, console.output().width, indent, hang=len(indent)):
        console.show_line(line)


def format_last_line(entries: Collection[Unjudged], omissions: Omissions, problems: Iterable[Problem] = ()) -> str:
    """Return that line."""
    unevaluated = format_count(entries, problems) + suggest_rendering(entries)
    return f"{unevaluated} {omissions.format_count()}".strip()


def warn_about_unused_patterns(exclusions: Exclusions) -> None:
    """Name the patterns without effect, which may be mistyped."""
    for pattern in exclusions.list_unused():
        console.warn(f"--exclude {pattern} matches no file of the input")
