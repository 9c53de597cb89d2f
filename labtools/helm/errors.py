"""Say why helm could not render a chart, without a value that may be a password."""

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.core.texts import read_if_possible
from lab.manifest.read import format_argument
from labtools.external import redaction
from labtools.helm.actions import ACTION
from labtools.helm.chart import Chart
from labtools.helm.charts import DEFAULT_FILES
from labtools.helm.template import TemplateCall, format_command
from labtools.helm.values_files import ValuesFile

_LITERAL = re.compile(r'(\w+\s+(?:\(printf\s+)?)?("(?:[^"\\]|\\.)*"|`[^`]*`)')
_VERB = re.compile(r"\S*%[-+#.\d]*[a-zA-Z]\S*")
"""With its quotation marks or brackets, by which a value is recognized."""
_FIELDS = re.compile(r"\.Values\.([\w.]+)")
_PATTERN = re.compile(r'"pattern"\s*:\s*"([^"]+)"')
_SECRET_KIND = re.compile(r"""kind["']?:?\s*["']?Secret\b""")
_QUOTED_WORD = re.compile(r""""[^"\s]+"|'[^'\s]+'""")
_ONLY_WORD = re.compile(r"(?:^|: |=)[ \t]*(\S*[^\s:])[ \t]*$", re.MULTILINE)
_PLAIN_WORD = r"[A-Za-z][a-z]*(?:[A-Z.'-][a-z]+)*"
_SENTENCE = re.compile(rf"(?<![\w%=])(?:{_PLAIN_WORD}[.,]? ){{2,}}{_PLAIN_WORD}(?![\w=])")
"""Three words or more, such as ``Set storage.class to a class``."""
_FAILING_FUNCTIONS = ("required", "fail")
_NAMING_FUNCTIONS = (*_FAILING_FUNCTIONS, "include", "template", "define")
"""Their first argument is a message or the name of a template."""


def explain_error(error: str, call: TemplateCall, values: Sequence[ValuesFile] = ()) -> str:
    """Return what can be shown of the error of a call. ``values`` has the user's names for its files.

    Hidden are the values, the text of a template with ``kind: Secret``, and whatever may be a password in another
    template that mentions a secret. The sentences of those other templates stay, because a chart can build the
    message of ``fail`` in a variable or in a named template.
    """
    for file in values:
        error = error.replace(file.path, file.name)
    names = {*DEFAULT_FILES, *(os.path.basename(file.name) for file in values)}
    texts = [read_if_possible(file.path) for file in values]
    templates: list[str] = []
    # Only helm has read a chart from a repository.
    parts = [part for part, _ in call.chart.walk()] if isinstance(call.chart, Chart) else []
    for part in parts:
        names.update(map(os.path.basename, part.templates))
        texts += [part.read(name) or "" for name in ("values.yaml", *part.list_read_files())]
        templates += part.templates.values()
    others = [text for text in templates if not _SECRET_KIND.search(text)]
    texts += [ACTION.sub(_list_literals, text) for text in templates if _SECRET_KIND.search(text)]
    texts += ["\n".join(_list_passwords(text)) for text in others if redaction.mentions_secret(text)]
    messages = [message for text in templates for message in _list_messages(text)]
    phrases = [message for message in messages if " " in message]
    phrases += _list_sentences(others, error, texts)
    for part in parts:
        phrases += [f"'{pattern}'" for pattern in _PATTERN.findall(part.read("values.schema.json") or "")]
    identifiers = [*messages, *_FIELDS.findall("".join(templates))]
    command = _format_command(call, values)
    return redaction.redact(error, texts, names, phrases=phrases, identifiers=identifiers, command=command)


def _format_command(call: TemplateCall, values: Sequence[ValuesFile]) -> str:
    """Return the call with the user's paths, which prints the whole error. The lab's API server is gone by then."""
    chart = call.chart
    path = format_argument(chart.location.name) if isinstance(chart, Chart) else redaction.hide_credentials(chart)
    files = tuple(redaction.hide_credentials(file.name) for file in values)
    command = shlex.join(format_command(replace(call, values=files, kubeconfig=None), path))
    if isinstance(chart, Chart) and (chart.downloads or any(entry.chart.is_linked for entry in chart.dependencies)):
        return f"helm dependency build {shlex.quote(path)} && {command}"
    return command


def _list_passwords(template: str) -> Iterator[str]:
    """Yield the strings without a space, the arguments of ``default``, and the values of one word between actions."""
    for action in ACTION.findall(template):
        for function, literal in _LITERAL.findall(action):
            if function.startswith("default") or not (" " in literal or function.startswith(_NAMING_FUNCTIONS)):
                yield literal
    text = ACTION.sub("\n", template)
    yield from _QUOTED_WORD.findall(text)
    yield from _ONLY_WORD.findall(text)


def _list_sentences(templates: Sequence[str], error: str, private: Sequence[str]) -> list[str]:
    """Return the runs of plain words that an error quotes from some templates, unless a ``private`` text has them."""
    runs = {run for text in templates for run in _SENTENCE.findall(text.replace("\\n", "\n"))}
    return [run for run in runs if run in error and not any(run in text for text in private)]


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
