"""Say why helm could not render a chart, without the value of a Secret."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

from lab.core.texts import read_if_possible
from lab.tools.external import redaction
from lab.tools.helm.actions import ACTION
from lab.tools.helm.chart import Chart
from lab.tools.helm.charts import DEFAULT_FILES
from lab.tools.helm.values_files import ValuesFile

_LITERAL = re.compile(r'(\w+\s+(?:\(printf\s+)?)?("(?:[^"\\]|\\.)*"|`[^`]*`)')
_NAMING_FUNCTIONS = ("required", "fail", "include", "template", "define")
"""Their first argument is a message or the name of a template."""


def explain_error(error: str, chart: Chart | None, values: Sequence[ValuesFile] = ()) -> str:
    """Return what can be shown of an error. ``chart`` is None if only helm has read it."""
    for file in values:
        error = error.replace(file.path, file.name)
    names = {*DEFAULT_FILES, *(os.path.basename(file.name) for file in values)}
    texts = [read_if_possible(file.path) for file in values]
    templates: list[str] = []
    parts = [part for part, _ in chart.walk()] if chart else []
    for part in parts:
        names.update(map(os.path.basename, part.templates))
        texts += [part.read(name) or "" for name in ("values.yaml", *part.list_read_files())]
        templates += part.templates.values()
    if chart and not any(map(redaction.mentions_secret, [*texts, *templates])):
        return redaction.redact(error)
    literals = [ACTION.sub(_list_literals, text) for text in templates if redaction.mentions_secret(text)]
    return redaction.redact(error, [*texts, *literals], names)


def _list_literals(action: re.Match[str]) -> str:
    """Return the strings of an action that may become a value, each on a line."""
    literals = [text for function, text in _LITERAL.findall(action[0]) if not function.startswith(_NAMING_FUNCTIONS)]
    return "\n".join(["", *literals, ""])
