"""Stream the objects of files, directories and standard input."""

import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from lab.core.texts import UnreadableText, format_file_name, read_text
from lab.manifest.fragments import CHART, UNRENDERED, Fragment
from lab.manifest.read import MANIFEST_SUFFIXES, SUFFIXES, Item, Problem, find_files, read

RELEVANT = re.compile(r"apiVersion|containers|(?i:podSpec|pod-spec|podResource|\[\[ *[\"']?runners)")
"""A file that does not match is unrelated to Kubernetes."""
EMBEDDED = re.compile(r"(?:containers|resources?)[\"']?\s*:|/spec\b|\[\[ *[\"']?runners", re.IGNORECASE)
"""An embedded string that matches may create or patch pods."""
_OTHER_SUFFIXES = (".jsonnet", ".libsonnet", ".cue", ".j2", ".jinja2", ".tmpl", ".template", ".in")
_CONTAINERS = re.compile(r"containers|\bcontainer \{|runners\.kubernetes")


def is_in_chart(file: str) -> bool:
    """Return whether a file is a template of a Helm chart."""
    return _find_chart(file) is not None


def read_paths(paths: Sequence[str]) -> Iterator[Item | Problem | Fragment]:
    """Yield the objects of each file once, and whatever cannot be read or must be rendered first."""
    visited = set()
    for path in paths:
        errors: list[OSError] = []
        named = not os.path.isdir(path)
        for file in [path] if named else find_files(path, errors.append, (*SUFFIXES, *_OTHER_SUFFIXES)):
            if (real := os.path.realpath(file)) not in visited:
                visited.add(real)
                yield from _read_file(file, named=named)
        for error in errors:
            yield Problem(format_file_name(error.filename), None, f"cannot be read: {error.strerror}")


def read_manifest(text: str, file: str, *, named: bool = True) -> Iterator[Item | Problem | Fragment]:
    """Yield the objects of a text. Errors are harmless unless the user ``named`` it or it is about Kubernetes."""
    is_reported = False
    for entry in read(text, file):
        if isinstance(entry, Item):
            yield entry
        elif entry.is_template and (chart := _find_chart(file)):
            yield Fragment(CHART, chart)
        elif not (entry.is_template and is_reported):
            is_reported |= entry.is_template
            cause = "a template: render it first and pipe it into `lab why -`" if entry.is_template else entry.text
            yield replace(entry, text=cause, source=None, harmless=not named and not RELEVANT.search(text))


def _read_file(path: str, *, named: bool) -> Iterator[Item | Problem | Fragment]:
    file = "<stdin>" if path == "-" else format_file_name(os.path.normpath(path))
    try:
        text = read_text(path)
    except UnreadableText as error:
        yield Problem(file, None, error.cause)
        return
    if path == "-" and (not text or text.isspace()):
        yield Problem(file, None, "it is empty; did the previous command fail?")
    elif os.path.basename(file) == "Chart.yaml":
        yield Fragment(CHART, os.path.dirname(file) or ".")
    elif named or file.lower().endswith(MANIFEST_SUFFIXES):
        yield from read_manifest(text, file, named=named)
    elif _CONTAINERS.search(text):
        chart = _find_chart(file)
        yield Fragment(CHART, chart) if chart else Fragment(UNRENDERED, file)


def _find_chart(file: str) -> str | None:
    for path in (*Path(file).parents, *Path(file).absolute().parents):
        if path.name == "templates" and (path.parent / "Chart.yaml").is_file():
            return str(path.parent)
    return None
