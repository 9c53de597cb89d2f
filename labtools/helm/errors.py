"""Say why helm could not render a chart, without the value of a Secret."""

import os
import re
import shlex
from collections.abc import Iterator, Sequence

from lab.core.texts import read_if_possible
from lab.manifest.read import quote_argument
from labtools.external import redaction
from labtools.helm.actions import ACTION
from labtools.helm.chart import Chart
from labtools.helm.charts import DEFAULT_FILES
from labtools.helm.values_files import ValuesFile

_LITERAL = re.compile(r'(\w+\s+(?:\(printf\s+)?)?("(?:[^"\\]|\\.)*"|`[^`]*`)')
_VERB = re.compile(r"\S*%[-+#.\d]*[a-zA-Z]\S*")
"""With its quotation marks or brackets, by which a value is recognized."""
_FIELDS = re.compile(r"\.Values\.([\w.]+)")
_PATTERN = re.compile(r'"pattern"\s*:\s*"([^"]+)"')
_FAILING_FUNCTIONS = ("required", "fail")
_NAMING_FUNCTIONS = (*_FAILING_FUNCTIONS, "include", "template", "define")
"""Their first argument is a message or the name of a template."""


def explain_error(error: str, chart: Chart | None, values: Sequence[ValuesFile] = (), version: str = "") -> str:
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
    texts += [ACTION.sub(_list_literals, text) for text in templates if redaction.mentions_secret(text)]
    messages = [message for text in templates for message in _list_messages(text)]
    phrases = [message for message in messages if " " in message]
    for part in parts:
        phrases += [f"'{pattern}'" for pattern in _PATTERN.findall(part.read("values.schema.json") or "")]
    identifiers = [*messages, *_FIELDS.findall("".join(templates))]
    command = _format_command(chart, values, version) if chart else "helm template"
    return redaction.redact(error, texts, names, phrases=phrases, identifiers=identifiers, command=command)


def _format_command(chart: Chart, values: Sequence[ValuesFile], version: str) -> str:
    """Return the command with which the user gets the whole error."""
    folder = quote_argument(chart.location.name)
    words = ["helm template", folder]
    words += [f"-f {shlex.quote(redaction.hide_credentials(file.name))}" for file in values]
    if version:
        words.append(f"--kube-version={version}")
    if chart.downloads or any(entry.chart.is_linked for entry in chart.dependencies):
        words.insert(0, f"helm dependency build {folder} &&")
    return " ".join(words)


def _list_messages(template: str) -> Iterator[str]:
    """Yield the fixed pieces of the messages with which a template fails, as an error on one line has them."""
    for action in ACTION.findall(template):
        for function, literal in _LITERAL.findall(action):
            if function.startswith(_FAILING_FUNCTIONS):
                message = re.sub(r"\\[nt]", " ", literal[1:-1]).replace('\\"', '"')
                yield from (" ".join(piece.split()) for piece in _VERB.split(message))


def _list_literals(action: re.Match[str]) -> str:
    """Return the strings of an action that may become a value, each on a line."""
    literals = [text for function, text in _LITERAL.findall(action[0]) if not function.startswith(_NAMING_FUNCTIONS)]
    return "\n".join(["", *literals, ""])
