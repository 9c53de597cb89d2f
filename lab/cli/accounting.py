"""Print the input that `lab scan`, `lab why` and `lab try` could not read or did not evaluate."""

from collections.abc import Collection, Iterable

from lab.manifest.exclusions import Exclusions
from lab.manifest.read import Problem
from lab.manifest.unevaluated import (
    Omissions,
    Unevaluated,
    format_count,
    format_groups,
    format_problems,
    suggest_rendering,
)
from lab.terminal import console
from lab.terminal.progress import sanitize, write_stderr


def show_unevaluated(entries: Iterable[Unevaluated], *, details: bool = False) -> None:
    """Print the entries by reason, with their commands."""
    show_lists(format_groups(entries, details=details))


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


def show_last_line(
    entries: Collection[Unevaluated], omissions: Omissions, problems: Iterable[Problem] = (), suffix: str = ""
) -> None:
    """Count what was not evaluated or was left out, if there is anything."""
    if text := format_last_line(entries, omissions, problems, suffix):
        console.show_line(f"\n{text}")


def format_last_line(
    entries: Collection[Unevaluated], omissions: Omissions, problems: Iterable[Problem] = (), suffix: str = ""
) -> str:
    """Return that line."""
    unevaluated = format_count(entries, problems)
    if unevaluated:
        unevaluated += suffix + suggest_rendering(entries)
    return f"{unevaluated} {omissions.format_count()}".strip()


def warn_about_unused_patterns(exclusions: Exclusions) -> None:
    """Name the patterns without effect, which may be mistyped."""
    for pattern in exclusions.list_unused():
        console.warn(f"--exclude {pattern} matches no file of the input")
