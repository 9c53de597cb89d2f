"""Terminal output with secrets masked: data on standard output, progress and errors on standard error."""

import json
import logging
import sys
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Annotated, Any

import typer
from rich.console import Console
from rich.style import Style
from rich.text import Text
lazy from rich.table import Table

from lab.core.files import explain_os_error
from lab.core.formatting import encode_json
from lab.core.model import EXIT_NODE, Interrupted, LabError, mask_secrets
from lab.terminal.progress import TerminalDisplay, sanitize, write_stderr

PIPED_COLUMNS = 100
JsonOption = Annotated[bool, typer.Option("--json", help="Print JSON.")]
STYLES = {
    "HELD": "green",
    "MISSED": "yellow",
    "FALSIFIED": "red",
    "UNKNOWN": "magenta",
    "ok": "green",
    "fix": "red",
    "note": "yellow",
}
"""Colours of status values in tables, matching the HTML report."""

progress_display = TerminalDisplay()
say = progress_display.say


def set_quiet(is_quiet: bool) -> None:
    progress_display.quiet = is_quiet


def is_verbose() -> bool:
    return logging.getLogger("lab").isEnabledFor(logging.DEBUG)


def print_error(text: str) -> None:
    """Print an error. Never raises."""
    console = Console(stderr=True)
    line = f"error: {sanitize(text)}"
    is_coloured = console.color_system and not (console.no_color or console.legacy_windows)
    if is_coloured:
        line = Style(color="red").render(line)
    write_stderr(f"{line}\n")


def print_failure(error: Interrupted | LabError | OSError) -> int:
    """Print an expected error, and return its exit code."""
    if isinstance(error, OSError):
        print_error(explain_os_error(error))
        return EXIT_NODE
    print_error(str(error))
    return error.exit_code


def warn(text: str) -> None:
    """Print a warning, even with ``--quiet``. Never raises."""
    write_stderr(f"warning: {sanitize(text)}\n")


def note(text: str) -> None:
    """Print a remark on standard error, where it does not disturb JSON or Markdown. Never raises."""
    write_stderr(f"{sanitize(text)}\n")


def output() -> Console:
    """Return a console for standard output, limited to 100 columns when piped."""
    console = Console(highlight=False)
    return console if console.is_terminal else Console(highlight=False, width=PIPED_COLUMNS)


def show(text: str, style: str = "") -> None:
    """Print a wrapped paragraph. A word that is longer than a line stays whole, so that a path can be copied."""
    console = output()
    wrapper = textwrap.TextWrapper(console.width, break_long_words=False, break_on_hyphens=False)
    wrapped = "\n".join(wrapper.fill(line) for line in sanitize(text).split("\n"))
    console.print(Text(wrapped, style), soft_wrap=True)


def show_line(text: str, style: str = "") -> None:
    """Print a line without wrapping, so that commands in it can be pasted."""
    output().print(Text(sanitize(text), style), soft_wrap=True)


@contextmanager
def closing_lines(texts: Sequence[str], *, to_stderr: bool = False) -> Iterator[None]:
    """Print the texts that a block collects after it, unwrapped, however it ends."""
    try:
        yield
    finally:
        for text in texts:
            if to_stderr:
                write_stderr(f"\n{sanitize(text)}\n")
            else:
                show_line(f"\n{text}")


def show_json(value: Any) -> None:
    print(mask_secrets(json.dumps(value, indent=2, ensure_ascii=False)))


def show_json_lines(document: Mapping[str, Any]) -> None:
    """Print a JSON object. A value that is an iterator yields encoded items, which get a line each."""
    separator = "{"
    for key, value in document.items():
        print(f"{separator}{encode_json(key)}: ", end="")
        separator = ", "
        if isinstance(value, Iterator):
            _show_json_items(value)
        else:
            print(mask_secrets(encode_json(value)), end="")
    print("}")


def _show_json_items(encoded_items: Iterator[str]) -> None:
    print("[", end="")
    separator = ""
    for item in encoded_items:
        sys.stdout.write(f"{separator}\n  {mask_secrets(item)}")
        separator = ","
    print("\n]", end="")


def show_table(columns: Sequence[str], rows: Sequence[Sequence[str]], *, has_margin: bool = True) -> None:
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=has_margin, header_style="bold")
    for column in columns:
        table.add_column(Text(sanitize(column)), overflow="fold")
    for row in rows:
        cells = [Text(sanitize(text), STYLES.get(text, "")) for text in row]
        table.add_row(*cells)
    output().print(table)
