"""Texts to objects: YAML (KYAML is YAML), JSON, and the items of lists."""

from __future__ import annotations

import functools
import itertools
import os
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

import yaml

from lab.manifest.json_values import read_json, without_half_characters
from lab.manifest.yaml_values import Element, Place, kind_in, read_places, read_values

TERRAFORM, PARTS = ".tf", (".tpl", ".tftpl", ".gotmpl")
"""Files with texts in them, and those that may be a part of a template."""
SUFFIXES = (".yaml", ".yml", ".json", ".toml", TERRAFORM, *PARTS)
KeyPath = tuple[str | int, ...]

_DOCUMENT = re.compile(r"\n---(?=\s|$)")
_SOURCE = re.compile(r"^# Source: (.+)", re.MULTILINE)
_COMMENT = re.compile(r'("(?:[^"\\\n]|\\.)*")|//[^\n]*|/\*.*?\*/', re.DOTALL)
_BRACES = re.compile(r"\$(?:\{\{[^{}\n]*\}\}|\{[^{}\n]*\})")
_AS_TEXT = str.maketrans({"{": "(", "}": ")", '"': None, "'": None})
_DIRECTIVE = re.compile(r"%\{[^{}\n]*\}")
_TABLE = re.compile(r"(?:NAMESPACE +)?NAME +[A-Z]{3}")
_SIGNS = {
    r"^ *\t": "a tab at the beginning of the line, where YAML takes spaces only",
    "\u00a0": "a no-break space, as copied from a web page: type a space",
    "^```": "a fence of Markdown: leave that line out",
    "\ufffd": "a letter that is not UTF-8: save the file as UTF-8",
}
"""What stops a parser, and what that means."""
_BLANK = re.compile(r"(?:---)?\s*")
_LONG_JSON = 1 << 20
"""Characters of a single JSON object beyond which no lines are looked up: it takes seconds."""


@dataclass
class Text:
    """A text of a file. ``first`` is the number of its first line; without ``exact`` all of it is that line."""

    text: str
    first: int = 1
    exact: bool = True

    @functools.cached_property
    def _places(self) -> Place | None:
        try:
            return read_places(without_half_characters(self.text))
        except (yaml.YAMLError, RecursionError):
            # JSON may hold what YAML may not, such as a key of more than 1,024 characters.
            return None

    def place(self, path: KeyPath) -> Place | None:
        """Where the value at ``path`` stands, or the nearest thing around it; None if not known."""
        return None if self._places is None else self._places.find(path)

    def line(self, number: int) -> int:
        """Line in the file of a line of this text, counted from 0."""
        return self.first + number * self.exact


@dataclass(frozen=True, slots=True)
class Problem:
    """Something that could not be read; ``source`` is its text, if there is one.

    With ``harmless`` it has not one word of Kubernetes: it is said, and the answer stands.
    """

    file: str
    line: int | None
    text: str
    source: Text | None = field(default=None, repr=False)
    harmless: bool = False

    @property
    def is_template(self) -> bool:
        """Whether it looks like an unrendered template."""
        return self.source is not None and "{{" in self.source.text

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.text}" if self.line else f"{self.file}: {self.text}"


@dataclass(frozen=True, kw_only=True)
class Item:
    """One object. ``kind`` is what its list implies (``Pod`` in a PodList); ``source`` the template that Helm names.

    ``around`` is the object in whose text this one stands, at ``around_path``.
    """

    value: Any
    file: str
    text: Text | None = None
    path: KeyPath = ()
    kind: str | None = None
    source: str | None = None
    around: Item | None = field(default=None, repr=False)
    around_path: KeyPath = ()

    def line(self, path: KeyPath = ()) -> int | None:
        """Line of a key in the file; None for live objects and for some JSON."""
        place = None if self.text is None else self.text.place((*self.path, *path))
        return None if place is None or self.text is None else self.text.line(place.key_line)

    def inner(self, path: KeyPath, text: str) -> Text:
        """The text at ``path`` as a text of its own; only in a literal block do its lines follow one another."""
        place = None if self.text is None else self.text.place((*self.path, *path))
        if place is None or self.text is None:
            return Text(text, 0, exact=False)
        literal = self.text.exact and place.style == "|"
        return Text(text, self.text.line(place.line) + literal, literal)


def read(
    text: str | Text, file: str, around: Item | None = None, around_path: KeyPath = ()
) -> Iterator[Item | Problem]:
    """Objects of YAML or JSON, those of a list one by one; what cannot be read is a Problem, and costs only itself."""
    whole = text if isinstance(text, Text) else Text(text)
    line = 0
    starts = [match.start() + 1 for match in _DOCUMENT.finditer(whole.text)]
    for start, stop in itertools.pairwise([0, *starts, len(whole.text)]):
        document = Text(whole.text[start:stop], whole.line(line), whole.exact)
        line += document.text.count("\n")
        source = _SOURCE.search(document.text, 0, 1000)
        for found in _objects(document, file):
            if isinstance(found, Problem):
                yield found
                continue
            part, path, value, kind = found
            yield Item(
                value=value, file=file, text=part, path=path, kind=kind, around=around, around_path=around_path,
                source=source[1].strip() if source else None,
            )  # fmt: skip


def files_in(folder: str, on_error: Callable[[OSError], None]) -> Iterator[str]:
    """Files of a folder and below it in order, without hidden folders and what editors and macOS put next to files."""
    for here, folders, names in os.walk(folder, onerror=on_error):
        folders[:] = sorted(name for name in folders if not name.startswith("."))
        for name in sorted(names):
            if name.lower().endswith(SUFFIXES) and not name.startswith((".#", "._")):
                yield os.path.join(here, name)


_Found = tuple[Text | None, KeyPath, Any, str | None]
"""An object: the text that has its lines, its path there, its value, and the kind that its list implies."""


def _objects(document: Text, file: str) -> Iterator[Problem | _Found]:
    """Objects of one document: JSON values that follow one another, then YAML, which may begin with a brace."""
    text = without_half_characters(document.text)
    at = _skip(text, 0)
    if text[at : at + 1] not in ("{", "["):
        yield from _yaml_objects(document, file, 0)
        return
    line = counted = given = 0
    while text[at : at + 1] in ("{", "["):
        line, counted, given = line + text.count("\n", counted, at), at, 0
        try:
            for found in read_json(text, at):
                if isinstance(found, Element):
                    given += 1
                    yield from _items(_part(document, found, line), found.value, found.kind)
                else:
                    value, stop = found
        except ValueError:
            break
        part = Text(text[at:stop], document.line(line), document.exact) if stop - at <= _LONG_JSON else None
        yield from _items(part, value)
        at = _skip(text, stop)
    if at < len(text):
        line += text.count("\n", counted, at)
        yield from _yaml_objects(Text(text[at:], document.line(line), document.exact), file, given)


def _yaml_objects(document: Text, file: str, given: int) -> Iterator[Problem | _Found]:
    """Objects of YAML but for the first of a list, if they were ``given`` when it was taken for JSON."""
    number = 0
    try:
        for found in read_values(document.text):
            if isinstance(found, Element):
                number += 1
                if number > given:
                    yield from _items(_part(document, found), found.value, found.kind)
            elif isinstance(found, str) and _TABLE.match(found):
                yield Problem(file, document.first, "a table of kubectl, not objects: add -o yaml", document)
            else:
                yield from _items(document, found)
    except (yaml.YAMLError, RecursionError) as error:
        repaired = _repaired(document.text)
        if repaired != document.text:
            yield from _yaml_objects(Text(repaired, document.first, document.exact), file, max(number, given))
        else:
            yield _problem(document, file, error)


def _repaired(text: str) -> str:
    """A text without what other programs take away first.

    These are comments in JSON, ``%{ if … }`` of Terraform, and braces and quotes in ``${CPU}``.
    """
    text = _DIRECTIVE.sub("", text)
    text = _BRACES.sub(lambda match: match[0].translate(_AS_TEXT), text)
    bare = _COMMENT.sub(lambda match: match[1] or "\n" * match[0].count("\n"), text)
    return bare if bare.lstrip()[:1] in ("{", "[") else text


def _part(document: Text, element: Element, line: int = 0) -> Text:
    return Text(element.text, document.line(line + element.line), document.exact)


def _skip(text: str, at: int) -> int:
    """Where something begins that is no blank; a text may begin with ``---``."""
    return _BLANK.match(text, at).end()  # type: ignore[union-attr]


def _items(text: Text | None, value: Any, kind: str | None = None, path: KeyPath = ()) -> Iterator[_Found]:
    """``value``, or the items of a list of objects with the kind that the list implies."""
    implied = kind_in(value) if isinstance(value, dict) else None
    items = value if isinstance(value, list) else value.get("items") if implied is not None else None
    if isinstance(items, list):
        step: KeyPath = () if isinstance(value, list) else ("items",)
        for index, each in enumerate(items):
            yield from _items(text, each, implied or None, (*path, *step, index))
    elif isinstance(value, dict):
        yield text, path, value, kind


def _problem(text: Text, file: str, error: Exception) -> Problem:
    mark = getattr(error, "problem_mark", None)
    cause = getattr(error, "problem", None) or getattr(error, "reason", None) or "it is nested too deeply"
    number = mark.line if mark else text.text.count("\n", 0, getattr(error, "position", 0))
    return unreadable(text, file, number, f"not YAML: {cause}")


def unreadable(text: Text, file: str, number: int, cause: str) -> Problem:
    """The problem of a text that its parser refuses at a line, counted from 0, with what people did to it."""
    # A parser often notices only in the next line.
    lines = "\n".join(text.text.split("\n", number + 1)[max(number - 1, 0) : number + 1])
    for sign, meaning in _SIGNS.items():
        if re.search(sign, lines, re.MULTILINE):
            cause += f" ({meaning})"
            break
    else:
        if "{{" in text.text:
            cause += " (an unrendered template? use --helm CHART, or --templates to read it as it is)"
    return Problem(file, text.line(number), cause, text)
