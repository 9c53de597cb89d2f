"""Markdown formatting that escapes names from manifests and output from nodes."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from lab.core.texts import printable

_MARKUP = re.compile(
    r"""
    \\. | (`+)(?!`) .+? (?<!`)\1(?!`) | `+  # already literal: an escape, a code span, unmatched backticks
    | (?<=[^\W_])_+(?=[^\W_])  # within a word, underscores are literal too
    | (?P<active>
        <(?=[A-Za-z/!?]) | (?<=\])\(  # the start of an HTML tag, or of a link's target
        | _ | (?<=[\])])\*(?=[)\[('])  # Kubernetes quotes '_' and patterns such as ([a-z]*)? in its messages
    )
    """,
    re.VERBOSE,
)
_BLOCK_START = re.compile(r"^(\d+(?=[.)](?: |$))|(?=[#>\[~]|[-+*] |```[^`]*$|[-*_ ]+$))")


def escape(text: str) -> str:
    """Return one line without HTML, links or control characters. Labels keep ``*emphasis*`` and code spans."""
    entities = {"<": "&lt;", "(": "&#40;", "_": "\\_", "*": "\\*"}
    return _MARKUP.sub(lambda match: entities.get(match["active"], match[0]), printable(" ".join(text.split())))


def escape_literal(text: str) -> str:
    """Escape all markup, so that a name or path appears as it is, also in a table."""
    return re.sub(r"([\\`*_\[\]<>|~&$])", r"\\\1", text)


def escape_outside_code(text: str) -> str:
    """Escape all markup except code spans, in which only the separator of table cells is escaped."""
    parts = enumerate(text.split("`"))
    return "`".join(part.replace("|", "\\|") if index % 2 else escape_literal(part) for index, part in parts)


def paragraph(text: str) -> str:
    """Escape a line so that it also starts no heading, list, quote, code block or link definition."""
    return _BLOCK_START.sub(r"\1\\", escape(text))


def escape_controls(document: str) -> str:
    """Escape the control characters of a document, except newlines and tabs."""
    return re.sub(r"[^\n\t]+", lambda match: printable(match[0]), document)


def table(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a table; an empty string if there are no rows. Only the header keeps its line breaks."""
    # `lab scan` works without this package.
    from tabulate import tabulate

    def escape_cell(text: str) -> str:
        return escape(text).replace("|", "\\|")

    header = ["<br>".join(map(escape_cell, text.split("\n"))) for text in columns]
    body = [list(map(escape_cell, row)) for row in rows]
    return tabulate(body, header, tablefmt="pipe", disable_numparse=True) if rows else ""


def strip_markup(text: str) -> str:
    """Remove code spans' backticks and emphasis, for output that cannot show them."""
    return re.sub(r"`([^`]+)`|(?<![\w*])(\*{1,2})(\w[^*]*?)\2(?![\w*])", lambda match: match[1] or match[3], text)


def bullets(items: Iterable[str]) -> str:
    """Format a list."""
    return "\n".join(f"- {paragraph(item)}" for item in items)
