"""Parse YAML (including KYAML) and JSON into Kubernetes objects with their source locations."""

import functools
import itertools
import os
import re
import shlex
import unicodedata
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any

import yaml

from lab.core.texts import printable, read_if_possible
from lab.manifest.descriptions import explain_description
from lab.manifest.json_values import read_json, replace_lone_surrogates
from lab.manifest.yaml_values import Element, Position, end_last_line, get_item_kind, read_positions, read_values

TERRAFORM = ".tf"
PARTIAL_SUFFIXES = (".tpl", ".tftpl", ".gotmpl")
MANIFEST_SUFFIXES = (".yaml", ".yml", ".json")
SUFFIXES = (*MANIFEST_SUFFIXES, ".toml", TERRAFORM, *PARTIAL_SUFFIXES)
KeyPath = tuple[str | int, ...]

_DOCUMENT = re.compile(r"\n---(?=\s|$)")
_SOURCE = re.compile(r"^# Source: (.+)", re.MULTILINE)
_COMMENT = re.compile(r'("(?:[^"\\\n]|\\.)*")|//[^\n]*|/\*.*?\*/', re.DOTALL)
_BRACES = re.compile(r"\$(?:\{\{[^{}\n]*\}\}|\{[^{}\n]*\})")
_AS_TEXT = str.maketrans({"{": "(", "}": ")", '"': None, "'": None})
_DIRECTIVE = re.compile(r"%\{[^{}\n]*\}")
_TABLE = re.compile(r"(?:NAMESPACE +)?NAME +[A-Z]{3}")
_HINTS = {
    r"^ *\t": "the line is indented with a tab; YAML allows only spaces",
    "\u00a0": "a no-break space, as copied from a web page: type a space",
    "[“”‘’]": 'a typographic quote: type " instead',
    "^```": "a Markdown code fence: remove that line",
    "\ufffd": "a character that is not valid UTF-8: save the file as UTF-8",
}
_INVISIBLE = re.compile("[\u00a0\u2000-\u200b\u202f\u2060\u3000\ufeff]")
_SPACE_IN_KEY = re.compile(f"(?:^-?|:){_INVISIBLE.pattern}|{_INVISIBLE.pattern}$")
_BLANK = re.compile(r"(?:---)?\s*")
_PREAMBLE = re.compile(r"(?:---|#.*|\s+)*")
_LONG_JSON = 1 << 20
"""Line numbers are not looked up in a JSON object with more characters than this: it would take seconds."""


class RenderedText(str):
    """The output of helm or kubectl. Its lines are not those of the file that it is attributed to.

    ``minors`` are the Kubernetes versions that a chart has this output for, unless that is all of them.
    """

    minors: tuple[int, ...]

    def __new__(cls, text: str, minors: tuple[int, ...] = ()) -> RenderedText:
        """Return the text with its versions."""
        rendered = super().__new__(cls, text)
        rendered.minors = minors
        return rendered


@dataclass
class SourceText:
    """Source text that starts at line ``first`` of a file. Unless ``exact``, all of it maps to that line."""

    text: str
    first: int = 1
    exact: bool = True
    strict: bool = False
    """For experiments: repair and skip nothing, and read ``0.5`` as a float, as stamps hash it."""

    @functools.cached_property
    def _positions(self) -> Position | None:
        try:
            return read_positions(replace_lone_surrogates(self.text))
        except yaml.YAMLError, RecursionError:
            # Valid JSON can be invalid YAML, for example with a key of more than 1,024 characters.
            return None

    def locate(self, path: KeyPath) -> Position | None:
        """Return the position of the value at ``path`` or of its nearest ancestor, if known."""
        return None if self._positions is None else self._positions.find(path)

    def line(self, number: int) -> int:
        """Convert a zero-based line of this text to a line number in the file."""
        return self.first + number if self.exact else self.first

    def derive(self, text: str, line: int = 0) -> SourceText:
        """Return a part of this text that starts at the zero-based ``line``."""
        return SourceText(text, self.line(line), self.exact, self.strict)


@dataclass(frozen=True, slots=True)
class Problem:
    """An error of a parser, and the text in which it was found."""

    file: str
    line: int | None
    text: str
    source: SourceText | None = field(default=None, repr=False)

    @property
    def is_template(self) -> bool:
        return self.source is not None and "{{" in self.source.text

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.text}" if self.line else f"{self.file}: {self.text}"


@dataclass(frozen=True, kw_only=True)
class Item:
    """A parsed object. If it is embedded in a string, that string is at ``parent_path`` in ``parent``.

    ``kind`` is implied by its list (``Pod`` in a PodList). ``source`` is the template named in Helm's output.
    """

    value: Any
    file: str
    text: SourceText | None = None
    path: KeyPath = ()
    kind: str | None = None
    source: str | None = None
    parent: Item | None = field(default=None, repr=False)
    parent_path: KeyPath = ()
    key: str = ""
    """Its source, kind, namespace and name, if an API server is to judge it."""

    @property
    def first_line(self) -> int | None:
        """The line on which the object starts. Unlike :meth:`line`, this rarely parses the text again."""
        if self.text is None or self.path:
            return self.line()
        preamble = _PREAMBLE.match(self.text.text)
        return self.text.line(preamble[0].count("\n") if preamble else 0)

    def line(self, path: KeyPath = ()) -> int | None:
        """Return the line number of a key; None for live objects and some JSON."""
        if self.text is None:
            return None
        position = self.text.locate((*self.path, *path))
        return None if position is None else self.text.line(position.key_line)

    def extract(self, path: KeyPath, text: str) -> SourceText:
        """Return the string at ``path`` as a SourceText. Only a literal block has exact line numbers."""
        position = None if self.text is None else self.text.locate((*self.path, *path))
        if position is None or self.text is None:
            return SourceText(text, 0, exact=False)
        line = self.text.line(position.line)
        if self.text.exact and position.style == "|":
            return SourceText(text, line + 1)
        return SourceText(text, line, exact=False)


def read(
    text: str | SourceText, file: str, parent: Item | None = None, parent_path: KeyPath = ()
) -> Iterator[Item | Problem]:
    """Yield the objects of a text, expanding lists. An invalid document yields a Problem and parsing continues."""
    whole = text if isinstance(text, SourceText) else SourceText(text)
    has_lines = not isinstance(whole.text, RenderedText)
    for document in _split_documents(whole):
        comment = _SOURCE.search(document.text, 0, 1000)
        source = comment[1].strip() if comment else None
        is_suspect = not document.text.isascii() and _INVISIBLE.search(document.text)
        for entry in _parse_document(document, file):
            if isinstance(entry, Problem):
                yield entry if has_lines else replace(entry, line=None)
                continue
            part, path, value, kind = entry
            if not has_lines:
                part = None
            if isinstance(value, dict):
                item = Item(
                    value=value,
                    file=file,
                    text=part,
                    path=path,
                    kind=kind,
                    source=source,
                    parent=parent,
                    parent_path=parent_path,
                )
                if is_suspect and parent is None and (kind or "kind" in value):
                    yield _find_invisible_space(item) or item
                else:
                    yield item
            elif whole.strict:
                yield Problem(file, document.first, "not a Kubernetes object: it has no kind")


def read_objects(path: str) -> list[Item]:
    """Return those objects of a file that can be read."""
    return [item for item in read(read_if_possible(path), path) if isinstance(item, Item)]


def _split_documents(whole: SourceText) -> Iterator[SourceText]:
    starts = [match.start() + 1 for match in _DOCUMENT.finditer(whole.text)]
    if starts and re.search("(?m)^%(YAML|TAG) ", whole.text[: starts[0]]):
        del starts[0]  # Directives belong to the document that follows them.
    line = 0
    for start, stop in itertools.pairwise([0, *starts, len(whole.text)]):
        document = whole.derive(whole.text[start:stop], line)
        line += document.text.count("\n")
        yield document


def format_path(path: KeyPath) -> str:
    """Format a path as in ``spec.groups[0].template``."""
    text = ""
    for step in path:
        text += f"[{step}]" if isinstance(step, int) else f".{step}"
    return printable(text.removeprefix("."))


def format_argument(path: str) -> str:
    """Return a path in a form that no command takes for a flag."""
    return f"./{path}" if path.startswith("-") and path != "-" else path


def quote_argument(path: str) -> str:
    """Return a path as one word for a shell."""
    return shlex.quote(format_argument(path))


def find_files(folder: str, on_error: Callable[[OSError], None], suffixes: tuple[str, ...]) -> Iterator[str]:
    """Yield the files of a directory tree in order, without hidden and linked directories, and editors' metadata."""
    for directory, folders, names in os.walk(folder, onerror=on_error):
        folders[:] = sorted(name for name in folders if not name.startswith("."))
        for name in sorted(names):
            if name.lower().endswith(suffixes) and not name.startswith((".#", "._")):
                yield os.path.join(directory, name)


def is_special_file(path: str | os.PathLike[str]) -> bool:
    """Return whether this is a named pipe, a socket or a device. Reading one may never end."""
    return os.path.exists(path) and not os.path.isfile(path) and not os.path.isdir(path)


def identify_file(path: str) -> object:
    """Return a value that is equal for all names of a file."""
    try:
        state = os.stat(path)
    except OSError, ValueError:
        return path
    return (state.st_dev, state.st_ino) if state.st_ino and path != "-" else path


def _find_invisible_space(item: Item) -> Problem | None:
    """YAML takes such a character for a part of the key, which moves the field to another level."""
    pending: list[tuple[KeyPath, Any]] = [((), item.value)]
    while pending:
        path, node = pending.pop()
        for key, child in _list_children(node):
            if isinstance(key, str) and (match := _SPACE_IN_KEY.search(key)):
                name = unicodedata.name(match[0][-1]).lower()
                visible = _INVISIBLE.sub("", key).strip()
                cause = f"the key `{visible}` has a {name}, as copied from a web page"
                return Problem(item.file, item.line((*path, key)), f"{cause}: type spaces instead")
            pending.append(((*path, key), child))
    return None


def _list_children(node: Any) -> Iterable[tuple[Any, Any]]:
    if isinstance(node, dict):
        return node.items()
    return enumerate(node) if isinstance(node, list) else ()


_Entry = tuple[SourceText | None, KeyPath, Any, str | None]
"""The source text of a value, its path in that text, the value, and the kind implied by its list."""


def _parse_document(document: SourceText, file: str) -> Iterator[Problem | _Entry]:
    """Parse concatenated JSON values, then the rest as YAML, which can also start with a brace."""
    text = replace_lone_surrogates(document.text)
    offset = _skip(text, 0)
    if not text.startswith(("{", "["), offset):
        yield from _parse_yaml(document, file, 0)
        return
    line = 0
    counted = 0
    yielded = 0
    while text.startswith(("{", "["), offset):
        line += text.count("\n", counted, offset)
        counted = offset
        yielded = 0
        try:
            for entry in read_json(text, offset, strict=document.strict):
                if isinstance(entry, Element):
                    yielded += 1
                    source = document.derive(entry.text, line + entry.line)
                    yield from expand_lists(source, entry.value, entry.kind)
                else:
                    value, stop = entry
        except ValueError as error:
            if not (document.strict and file.lower().endswith(".json")):
                break
            yield Problem(file, None, f"not JSON: {error}")
            return
        part = document.derive(text[offset:stop], line) if stop - offset <= _LONG_JSON else None
        yield from expand_lists(part, value)
        offset = _skip(text, stop)
    if offset < len(text):
        line += text.count("\n", counted, offset)
        yield from _parse_yaml(document.derive(text[offset:], line), file, yielded)


def _parse_yaml(document: SourceText, file: str, yielded: int) -> Iterator[Problem | _Entry]:
    """Parse YAML, skipping the list items that the JSON parser has already ``yielded``."""
    if cause := explain_description(document.text):
        yield Problem(file, document.first, cause, document)
        return
    number = 0
    try:
        for entry in read_values(end_last_line(document.text), strict=document.strict):
            if isinstance(entry, Element):
                number += 1
                if number > yielded:
                    source = document.derive(entry.text, entry.line)
                    yield from expand_lists(source, entry.value, entry.kind)
            elif isinstance(entry, str) and _TABLE.match(entry):
                cause = "this is kubectl's table output, not a manifest: add -o yaml"
                yield Problem(file, document.first, cause, document)
            else:
                yield from expand_lists(document, entry)
    except (yaml.YAMLError, RecursionError, ValueError) as error:
        repaired = _repair(document.text)
        if repaired != document.text and not document.strict:
            yield from _parse_yaml(document.derive(repaired), file, max(number, yielded))
        else:
            yield _describe_yaml_error(document, file, error)


def _repair(text: str) -> str:
    """Remove preprocessor syntax: JSON comments, Terraform's ``%{ if … }``, and braces and quotes in ``${CPU}``."""
    text = _DIRECTIVE.sub("", text)
    text = _BRACES.sub(lambda match: match[0].translate(_AS_TEXT), text)
    bare = _COMMENT.sub(_blank_comment, text)
    is_json = bare.lstrip().startswith(("{", "["))
    return bare if is_json else text


def _blank_comment(match: re.Match[str]) -> str:
    """Keep a quoted string, and only the line breaks of a comment."""
    if string := match[1]:
        return string
    return "\n" * match[0].count("\n")


def _skip(text: str, offset: int) -> int:
    return _BLANK.match(text, offset).end()  # type: ignore[union-attr]


def expand_lists(text: SourceText | None, value: Any, kind: str | None = None, path: KeyPath = ()) -> Iterator[_Entry]:
    """Yield the value itself, or the items of a list such as a PodList."""
    if isinstance(value, list):
        for index, child in enumerate(value):
            yield from expand_lists(text, child, None, (*path, index))
        return
    implied = get_item_kind(value) if isinstance(value, dict) else None
    if implied is not None and "items" in value:
        items = value["items"]
        if isinstance(items, list):
            for index, child in enumerate(items):
                yield from expand_lists(text, child, implied or None, (*path, "items", index))
            return
        # Go serializes an empty list as `items: null`.
        if items is None and text and text.strict:
            return
    if value is not None:
        yield text, path, value, kind


def _describe_yaml_error(text: SourceText, file: str, error: Exception) -> Problem:
    mark = getattr(error, "problem_mark", None)
    cause = getattr(error, "problem", None) or getattr(error, "reason", None) or error
    if isinstance(error, RecursionError):
        cause = "it is nested too deeply"
    number = mark.line if mark else text.text.count("\n", 0, getattr(error, "position", 0))
    return describe_error(text, file, number, f"not YAML: {cause}")


def describe_error(text: SourceText, file: str, number: int, cause: str) -> Problem:
    """Return the Problem for a syntax error at a zero-based line, with a hint for common mistakes."""
    # Parsers often report an error one line late.
    lines = text.text.split("\n", number + 1)
    first = max(number - 1, 0)
    excerpt = "\n".join(lines[first : number + 1])
    for pattern, hint in _HINTS.items():
        if re.search(pattern, excerpt, re.MULTILINE):
            cause += f" ({hint})"
            break
    else:
        if "{{" in text.text and not text.strict:
            cause += " (an unrendered template? render it first, or use `lab scan` with --helm CHART or --templates)"
    return Problem(file, text.line(number), cause, text)
