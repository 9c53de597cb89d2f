"""Markdown formatting that escapes names from manifests and output from nodes."""

import re
from collections.abc import Iterable, Sequence

lazy from tabulate import tabulate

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
_KEPT_MARKUP = re.compile(r"[\\`*~$]|&(?=#?\w+;)|<(?=\S*>)")
"""What :func:`escape` leaves active. ``$`` starts a formula on GitHub."""
_BLOCK_START = re.compile(r"^(\d+(?=[.)](?: |$))|(?=[#>\[~]|[-+*] |```[^`]*$|[-*_ ]+$))")
_CODE_OR_EMPHASIS = re.compile(
    r"`(?P<code>[^`]+)`"
    r"|(?<![\w*])(?P<stars>\*{1,2})(?P<emphasized>\w[^*]*?)(?P=stars)(?![\w*])"
)


def escape(text: str) -> str:
    """Return one line without HTML, links or control characters. Labels keep ``*emphasis*`` and code spans."""
    entities = {"<": "&lt;", "(": "&#40;", "_": "\\_", "*": "\\*"}
    line = printable(" ".join(text.split()))
    return _MARKUP.sub(lambda match: entities.get(match["active"], match[0]), line)


def protect(data: str) -> str:
    """Make output literal before it joins a line with markup. That line must still pass through :func:`escape`."""
    return _KEPT_MARKUP.sub(r"\\\g<0>", data)


def escape_literal(text: str) -> str:
    """Escape all markup, so that a name or path appears as it is, also in a table."""
    return re.sub(r"([\\`*_\[\]<>|~&$])", r"\\\1", text)


def escape_outside_code(text: str) -> str:
    """Escape all markup except code spans, in which only the separator of table cells is escaped."""
    parts = []
    for index, part in enumerate(text.split("`")):
        is_code = index % 2 == 1
        parts.append(part.replace("|", "\\|") if is_code else escape_literal(part))
    return "`".join(parts)


def paragraph(text: str) -> str:
    """Escape a line so that it also starts no heading, list, quote, code block or link definition."""
    return escape_block_start(escape(text))


def escape_block_start(line: str) -> str:
    """Keep a line that is otherwise escaped from starting such a block."""
    return _BLOCK_START.sub(r"\1\\", line)


def escape_controls(document: str) -> str:
    """Escape the control characters of a document, except newlines and tabs."""
    return re.sub(r"[^\n\t]+", lambda match: printable(match[0]), document)


def table(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a table; an empty string if there are no rows. Only the header keeps its line breaks."""

    def escape_cell(text: str) -> str:
        return escape(text).replace("|", "\\|")

    def escape_header(text: str) -> str:
        return "<br>".join(escape_cell(line) for line in text.split("\n"))

    if not rows:
        return ""
    header = [escape_header(text) for text in columns]
    body = [list(map(escape_cell, row)) for row in rows]
    return tabulate(body, header, tablefmt="pipe", disable_numparse=True)


def strip_markup(text: str) -> str:
    """Remove code spans' backticks and emphasis, for output that cannot show them."""
    return _CODE_OR_EMPHASIS.sub(lambda match: match["code"] or match["emphasized"], text)


def bullets(items: Iterable[str]) -> str:
    return "\n".join(f"- {paragraph(item)}" for item in items)
