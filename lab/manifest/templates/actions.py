"""Find the actions of a Go template, such as ``{{ if .Values.a }}``, and its named templates."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator
from typing import NamedTuple

from lab.manifest.read import Problem, SourceText, read

ACTION = re.compile(r"\{\{-?\s*(.*?)\s*-?\}\}")
"""Matches an action within one line. See :func:`join_actions`."""
ELSE = "else "
"""The prefix of a scope that applies if the condition after it is false."""
OPENING = ("with", "if", "range", "define", "block")
"""The keywords of the actions that `end` closes."""
CACHED_LINES = 4096
"""Templates repeat most of their lines, and so does each include."""

_WHOLE_ACTION = re.compile(r"\{\{-?\s*/\*.*?\*/\s*-?\}\}|\{\{.*?\}\}", re.DOTALL)
_COMMENT = re.compile(r"\{\{-?\s*/\*")
_KEYWORD = re.compile(r"\w*")
_TOKEN = re.compile(r'"[^"]*"|[()]|[^\s()]+')
_SILENT = re.compile(
    r"(?:with|if|range|define|else|end|fail|break|continue)\b|/\*|\$\w*(?:\s*,\s*\$\w*)?\s*:?=|.*\|\s*fail$"
)
_PLACEHOLDER = re.compile(r"\{\{.*?\}\}|\{%.*?%\}|<%.*?%>")
_DEFINITION = re.compile(r'(?:define|block)\s+"([^"]*)"')

Expression = str | list["Expression"]


class Definition(NamedTuple):
    """A named template. ``start`` and ``end`` are the offsets of its body, and ``outer`` those around its actions."""

    name: str
    start: int
    end: int
    outer: tuple[int, int]
    is_trimmed: bool
    """Whether the white space before the body is removed, as by ``-}}``."""


def join_actions(text: str) -> str:
    """Put each action on its first line, and empty the comments. All other text keeps its line number."""
    if "{{" not in text:
        return text
    return _WHOLE_ACTION.sub(_join_action, text)


def _join_action(match: re.Match[str]) -> str:
    action = match[0]
    breaks = "\n" * action.count("\n")
    if _COMMENT.match(action):
        return "{{/**/}}" + breaks
    return action.replace("\n", " ") + breaks


def explains_error(document: SourceText, line: int | None) -> bool:
    """Return whether a document is no YAML only because it has the actions of Go, Jinja or ERB.

    That is so if an action is next to the error, or if the document can be read without its actions.
    """
    if not _PLACEHOLDER.search(document.text):
        return False
    lines = document.text.split("\n")
    number = (line or document.first) - document.first
    if any(map(_PLACEHOLDER.search, lines[max(number - 1, 0) : number + 1])):
        return True
    literal = [_PLACEHOLDER.sub("x", text) for text in lines if _PLACEHOLDER.sub("", text).strip()]
    return not any(isinstance(entry, Problem) for entry in read("\n".join(literal), ""))


def is_silent(action: str) -> bool:
    """Return whether an action prints nothing, such as a condition or an assignment."""
    return _SILENT.match(action) is not None


def get_keyword(action: str) -> str:
    """Return the first word of an action, or nothing if it starts with a value."""
    match = _KEYWORD.match(action)
    return match[0] if match else ""


def parse_expression(text: str) -> Expression:
    """Parse words and parentheses into nested lists."""
    stack: list[list[Expression]] = [[]]
    for token in _TOKEN.findall(text):
        if token == "(":
            stack.append([])
        elif token == ")" and len(stack) > 1:
            closed = stack.pop()
            stack[-1].append(closed)
        else:
            stack[-1].append(token)
    return stack[0]


def update_scopes(scopes: list[str], line: str) -> None:
    """Open and close the control structures of a line. The innermost open one comes last."""
    if "{{" not in line:
        return
    for keyword, action in _list_keywords(line):
        if keyword in OPENING:
            scopes.append(action)
        elif keyword == "else" and scopes:
            scopes[-1] = action.removeprefix("else").strip() or ELSE + scopes[-1]
        elif keyword == "end" and scopes:
            scopes.pop()


@functools.lru_cache(CACHED_LINES)
def _list_keywords(line: str) -> tuple[tuple[str, str], ...]:
    return tuple((get_keyword(action), action) for action in ACTION.findall(line))


def find_definitions(text: str) -> Iterator[Definition]:
    """Yield the named templates of a text whose actions were joined."""
    if "define" not in text and "block" not in text:
        return
    opened: list[re.Match[str]] = []
    for match in ACTION.finditer(text):
        keyword = get_keyword(match[1])
        if keyword in OPENING:
            opened.append(match)
        elif keyword == "end" and opened:
            opening = opened.pop()
            if name := _DEFINITION.match(opening[1]):
                outer = (opening.start(), match.end())
                yield Definition(name[1], opening.end(), match.start(), outer, opening[0].endswith("-}}"))
