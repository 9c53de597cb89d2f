"""Print the input that `lab scan`, `lab why` and `lab try` could not read or did not evaluate."""

import sys
from collections.abc import Collection, Iterable

from lab.core.formatting import wrap
from lab.core.texts import printable
from lab.terminal import console
from lab.terminal.progress import sanitize, write_stderr
from labtools.unjudged.account import InputAccount
from labtools.unjudged.exclusions import Exclusions
from labtools.unjudged.gaps import Gap, Unjudged
from labtools.unjudged.unevaluated import (
    SHOWN,
    format_count,
    format_groups,
    format_omissions,
    format_problems,
    format_remedies,
    name_files,
)


def show_unevaluated(entries: Iterable[Unjudged], *, details: bool = False) -> None:
    terminal = console.output()
    # In a pipe, an entry stays on one line for grep.
    width = terminal.width if terminal.is_terminal else sys.maxsize
    for line, is_heading in format_groups(entries, details=details, width=width):
        if is_heading:
            console.show(line, "yellow")
        else:
            console.show_line(line)


def show_problems(problems: Iterable[Unjudged], *, details: bool = False) -> None:
    """Print what could not be read on standard error."""
    for text, is_harmless in format_problems(problems, details=details):
        if is_harmless:
            write_stderr(f"skipped: {sanitize(text)}\n")
        else:
            console.print_error(text)


def show_summary(account: InputAccount, entries: Collection[Unjudged], *, follows_list: bool = True) -> None:
    """Print the errors, and a line for each kind of some entries of an account. Skipped files are only counted."""
    if follows_list and format_last_line(account.unevaluated, account):
        console.show("")
    show_problems(problem for problem in account.problems if problem.gap is not Gap.NO_OBJECT)
    if entries:
        console.show("Not evaluated (--details lists them):", "yellow")
    for text, commands in format_remedies(entries):
        _show_wrapped(text, "  ")
        for command in commands[:SHOWN]:
            # The first half of a wrapped command can be a command with another answer.
            console.show_line(f"    Use: {command}")
        if commands[SHOWN:]:
            console.show_line(f"    and {len(commands[SHOWN:])} more (--details)")
    _show_wrapped(format_omissions(account))


def show_lists(account: InputAccount, *, details: bool, has_answer: bool) -> None:
    """Print the entries, the errors, and a line that counts them. Errors without anything else need no count."""
    show_unevaluated(account.unevaluated, details=details)
    if details:
        _show_paths("Excluded", account.excluded)
        _show_paths("Tests are skipped unless you name them", account.list_files(Gap.TEST))
    show_problems(account.problems, details=details)
    if has_answer or format_last_line(account.unevaluated, account):
        show_last_line(account)


def _show_paths(heading: str, paths: Collection[str]) -> None:
    if paths:
        console.show(f"\n{heading} ({len(paths)}):", "yellow")
    for path in paths:
        console.show_line(f"  {printable(path)}")


def show_last_line(account: InputAccount) -> None:
    """After the lists, count what was not evaluated or was left out, if there is anything."""
    if text := format_last_line(account.unevaluated, account, account.list_files(Gap.UNREADABLE)):
        console.show("")
        _show_wrapped(text)


def _show_wrapped(text: str, indent: str = "") -> None:
    for line in wrap(text, console.output().width, indent, hang=len(indent)):
        console.show_line(line)


def format_last_line(entries: Collection[Unjudged], account: InputAccount, unreadable: Collection[str] = ()) -> str:
    """Return a line that counts some entries, the ``unreadable`` files, and what an account leaves out on purpose."""
    return f"{format_count(entries, unreadable)} {format_omissions(account)}".strip()


def note_reserved_values(files: Collection[str]) -> None:
    """Say that some values files were not tried on all the charts beside them."""
    if files:
        console.note(f"a values file with the name of a chart is used only for that chart: {name_files(files)}")


def warn_about_unused_patterns(exclusions: Exclusions) -> None:
    """Name the patterns without effect, which may be mistyped."""
    for pattern in exclusions.list_unused():
        console.warn(f"--exclude {pattern} matches no file of the input")
