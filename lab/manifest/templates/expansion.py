"""Replace the includes of a template with the text that they include, and remember where each line was written.

For example, ``{{- include "pod" . | nindent 2 }}`` becomes the lines of ``{{ define "pod" }}``, indented by two more
spaces. Conditions and values stay as they are, so the result has the lines of every possible output.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple

from lab.manifest.templates.actions import ACTION, find_definitions, is_silent, join_actions
from lab.manifest.templates.chart import Chart, Location

MAX_LINES = 20_000
"""Beyond this, includes are left as they are. Named templates that include each other can multiply their lines."""
INDENT = re.compile(r"\bn?indent\s+(\d+)")
_NAMED = re.compile(r'\b(?:include|template|block)\s+"([^"]+)"')
_FILE = re.compile(r'\.Files\.Get\s+"([^"]+)"')
_INCLUDING = re.compile("include|template|block|Files")
_RESHAPING = re.compile(r"\b(?:sha\d+sum|b64enc|s?quote|toJson)\b")
_STRUCTURE = re.compile(r"\b(?:resources|requests|limits|containers|spec)[\"']?:")


class Line(NamedTuple):
    """A line of a template, and where it was written."""

    text: str
    location: Location
    number: int
    margin: int = 0
    """The indentation that includes have added to it."""


class _Body(NamedTuple):
    """The text of a template, which starts in the line ``first`` of its file."""

    text: str
    location: Location
    first: int = 1
    is_trimmed: bool = False


class Expander:
    """Expands the templates of a chart and of its subcharts, which share their named templates."""

    def __init__(self, chart: Chart) -> None:
        self._chart = chart
        self._has_structure: dict[_Body, bool] = {}
        self._expanded: dict[Location, list[Line]] = {}
        self._included: dict[tuple[Chart, _Body], list[_Body]] = {}
        self._remaining = 0

    def expand(self, chart: Chart, name: str) -> list[Line]:
        """Return the lines of a template of ``chart``, without the named templates that it defines."""
        location = chart.location.join(name)
        if location not in self._expanded:
            self._remaining = MAX_LINES
            text = chart.templates.get(name) or join_actions(chart.read(name) or "")
            body = _Body(_remove_definitions(text), location)
            self._expanded[location] = list(self._expand(chart, body, 0, ()))
        return self._expanded[location]

    def may_have_word(self, chart: Chart, name: str, word: str) -> bool:
        """Return whether a template or anything that it includes has a word. This is much faster than expanding it."""
        pending = [_Body(chart.templates[name], chart.location.join(name))]
        seen = set()
        while pending:
            body = pending.pop()
            if word in body.text:
                return True
            if body not in seen:
                seen.add(body)
                pending += self._list_included(chart, body)
        return False

    def _list_included(self, chart: Chart, body: _Body) -> list[_Body]:
        if (chart, body) not in self._included:
            lines = filter(_may_include, body.text.split("\n"))
            bodies = [self._find_included(chart, action) for line in lines for action in ACTION.findall(line)]
            self._included[chart, body] = [included for included in bodies if included]
        return self._included[chart, body]

    @cached_property
    def _definitions(self) -> dict[str, _Body]:
        bodies = {}
        # A parent's definition replaces that of a subchart.
        for chart, _ in reversed(list(self._chart.walk())):
            for name, text in chart.templates.items():
                for entry in find_definitions(text):
                    first = text.count("\n", 0, entry.start) + 1
                    body = text[entry.start : entry.end]
                    bodies[entry.name] = _Body(body, chart.location.join(name), first, entry.is_trimmed)
        return bodies

    def _expand(self, chart: Chart, body: _Body, indent: int, callers: tuple[_Body, ...]) -> list[Line]:
        margin = " " * indent
        lines: list[Line] = []
        for number, text in enumerate(body.text.split("\n"), body.first):
            self._remaining -= 1
            line = Line(margin + text, body.location, number, indent)
            if _may_include(text) and self._remaining > 0:
                lines.extend(self._expand_line(chart, line, indent, (*callers, body)))
            else:
                lines.append(line)
        return lines

    def _expand_line(self, chart: Chart, line: Line, indent: int, callers: tuple[_Body, ...]) -> Iterator[Line]:
        start = 0
        for match in ACTION.finditer(line.text):
            action = match[1]
            body = self._find_included(chart, action)
            if body is None or any(body.location == other.location and body.first == other.first for other in callers):
                continue
            before = line.text[start : match.start()]
            added = INDENT.search(action)
            depth = indent + int(added[1]) if added else indent
            starts_document = depth == 0 and is_at_margin(before, match[0])
            if not (starts_document or self._may_describe_pod(chart, body)):
                continue
            yield line._replace(text=before)
            yield from self._expand(chart, _align(body, action, before[indent:], match[0]), depth, callers)
            start = match.end()
        yield line._replace(text=line.text[start:])

    def _find_included(self, chart: Chart, action: str) -> _Body | None:
        """Return the one named template or file whose text an action prints."""
        names = _NAMED.findall(action)
        files = _FILE.findall(action)
        if len(names) + len(files) != 1 or is_silent(action) or _RESHAPING.search(action):
            return None
        if names:
            return self._definitions.get(names[0])
        text = chart.read(files[0])
        return None if text is None else _Body(join_actions(text), chart.location.join(files[0]))

    def _may_describe_pod(self, chart: Chart, body: _Body) -> bool:
        if body not in self._has_structure:
            # A named template may include itself.
            self._has_structure[body] = False
            self._has_structure[body] = self._find_structure(chart, body)
        return self._has_structure[body]

    def _find_structure(self, chart: Chart, body: _Body) -> bool:
        if _STRUCTURE.search(body.text):
            return True
        return any(self._may_describe_pod(chart, included) for included in self._list_included(chart, body))


def _may_include(line: str) -> bool:
    """Most lines include nothing, and this is much faster than reading their actions."""
    return "{{" in line and _INCLUDING.search(line) is not None


def is_at_margin(before: str, action: str) -> bool:
    """Return whether an action, with its braces, may print at the left margin after the text ``before`` it."""
    literal = ACTION.sub("", before)
    added = INDENT.search(action)
    if added and int(added[1]) > 0:
        return False
    if "nindent" in action:
        return True
    return not literal or (literal.isspace() and action.startswith("{{-"))


def _align(body: _Body, action: str, before: str, whole_action: str) -> _Body:
    """Return a body with the indentation that it has before ``indent`` or ``nindent`` adds to it."""
    text = body.text
    if "fromYaml" in action:
        # The text is parsed and printed again.
        return body._replace(text=_dedent(text))
    if body.is_trimmed or re.search(r"\btrim\b", action):
        content = text.lstrip()
        breaks = text.count("\n", 0, len(text) - len(content))
        text = "\n" * breaks + content
    if before.isspace() and not whole_action.startswith("{{-") and "nindent" not in action:
        # The spaces before the action indent only the first line.
        content = text.lstrip("\n")
        text = text[: len(text) - len(content)] + before + content
    return body._replace(text=text)


def _dedent(text: str) -> str:
    """Remove the indentation that all lines with literal text share."""
    lines = text.split("\n")
    literal = [line for line in lines if ACTION.sub("", line).strip()]
    if not literal:
        return text
    dedented = textwrap.dedent("\n".join(literal)).split("\n")
    margin = " " * (len(literal[0]) - len(dedented[0]))
    return "\n".join(line.removeprefix(margin) for line in lines)


def _remove_definitions(text: str) -> str:
    """Keep only the line breaks of each ``define``. A ``block`` prints its text where it stands."""
    for entry in reversed(list(find_definitions(text))):
        start, end = entry.outer
        if "define" in text[start : entry.start].partition('"')[0]:
            text = text[:start] + "\n" * text.count("\n", start, end) + text[end:]
    return text
