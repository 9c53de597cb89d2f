"""Find the actions of a Go template, such as ``{{ if .Values.a }}``."""

import functools
import re

from lab.manifest.read import Problem, SourceText, read

ACTION = re.compile(r"\{\{-?\s*(.*?)\s*-?\}\}")
"""Matches an action within one line. See :func:`join_actions`."""
ELSE = "else "
"""The prefix of a control structure that applies if the condition after it is false."""
OPENING = ("with", "if", "range", "define", "block")
"""The keywords of the actions that `end` closes."""
CACHED_LINES = 4096
"""Templates repeat most of their lines."""
INDENT = re.compile(r"\bn?indent\s+(\d+)")

_WHOLE_ACTION = re.compile(r"\{\{-?\s*/\*.*?\*/\s*-?\}\}|\{\{.*?\}\}", re.DOTALL)
_COMMENT = re.compile(r"\{\{-?\s*/\*")
_KEYWORD = re.compile(r"\w*")
_SILENT = re.compile(
    r"(?:with|if|range|define|else|end|fail|break|continue)\b|/\*|\$\w*(?:\s*,\s*\$\w*)?\s*:?=|.*\|\s*fail$"
)
_ACTIONS = re.compile(r"\{\{.*?\}\}|\{%.*?%\}|<%.*?%>")
_PLACEHOLDER = (
    "(?mx)"
    + _ACTIONS.pattern
    + r"""| \[\[.*?\]\] | \$\{.*?\}
    | [%\#]? \{ (?:(?!:[ ])[^{}\n])* \} \#? (?![\]}])  # braces that are no mapping
    | \[ [\w -]+ \] (?=[\w/:.-])                      # brackets that are no list
    | [$%@]+ \w+ [%@]*                                # a name after a sigil
    | ^[ ]* (?: [$(<].*[)>] | __\w+__ | [ ]\.\.\. ) [ ]*$  # what stands for whole lines
    """
)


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
    """Return whether a document is no YAML only because it has placeholders.

    That is so if it can be read without them, or if an action of Go, Jinja or ERB is next to the error.
    """
    if not re.search(_PLACEHOLDER, document.text):
        return False
    lines = document.text.split("\n")
    number = (line or document.first) - document.first
    if any(map(_ACTIONS.search, lines[max(number - 1, 0) : number + 1])):
        return True
    literal = [re.sub(_PLACEHOLDER, "x", text) for text in lines if re.sub(_PLACEHOLDER, "", text).strip()]
    return not any(isinstance(entry, Problem) for entry in read("\n".join(literal), ""))


def is_silent(action: str) -> bool:
    """Return whether an action prints nothing, such as a condition or an assignment."""
    return _SILENT.match(action) is not None


def get_keyword(action: str) -> str:
    """Return the first word of an action, or nothing if it starts with a value."""
    match = _KEYWORD.match(action)
    return match[0] if match else ""


def update_controls(controls: list[str], line: str) -> None:
    """Open and close the control structures of a line. The innermost open one comes last."""
    if "{{" not in line:
        return
    for keyword, action in _list_keywords(line):
        if keyword in OPENING:
            controls.append(action)
        elif keyword == "else" and controls:
            controls[-1] = action.removeprefix("else").strip() or ELSE + controls[-1]
        elif keyword == "end" and controls:
            controls.pop()


@functools.lru_cache(CACHED_LINES)
def _list_keywords(line: str) -> tuple[tuple[str, str], ...]:
    return tuple((get_keyword(action), action) for action in ACTION.findall(line))
