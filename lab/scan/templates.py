"""Helm templates that may render an empty pod-level block, read by lines: a template is no YAML until it is rendered.

Looked for is ``resources`` next to ``containers``, with nothing in it but ``{}`` or values that may be empty, and no
``with`` or ``if`` on these values around it. Rendering the chart and scanning the output leaves nothing to guess.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from lab.manifest.read import Text
from lab.scan.diagnosis import TEMPLATE, Diagnosis

_ACTION = re.compile(r"\{\{-?\s*(.*?)\s*-?\}\}")
_KEY = re.compile(r"(\s*)[\"']?resources[\"']?:\s*(.*)")
_CONTAINERS = re.compile(r"\s*[\"']?containers[\"']?:")
_COMMENT = re.compile(r"(?:^|\s)#.*")
_EMPTY = re.compile(r"\{?(?:[\"']?(?:requests|limits)[\"']?:(?:\{\}|null|~)?,?)*\}?,?")
"""A line of a block, without blanks, that has no amount."""
_VALUE = re.compile(r"\$?(?:\.\w+)+|(?<=\s)\.(?=\s|$)")
_REMOVE = "remove the empty `resources` next to `containers`"


def diagnose_template(text: Text, file: str) -> Iterator[Diagnosis]:
    """A diagnosis for each pod-level ``resources`` that may be rendered empty."""
    lines = text.text.split("\n")
    around: list[str] = []
    for number, line in enumerate(lines):
        match = _KEY.fullmatch(line)
        if match and _is_next_to_containers(lines, number, len(match[1])):
            block = [match[2], *_block(lines, number, len(match[1]))]
            if not _is_guarded([*around, *_ACTION.findall("\n".join(block))]) and _may_be_empty(block):
                written = not _renders_values(block)
                note = "its value may be empty, and the key is then rendered with an empty block"
                yield Diagnosis(
                    file=file, line=text.line(number), path="resources", affected=None, reason=TEMPLATE, classes={},
                    note="an empty block stands in a text that is read as it is" if written else note,
                    fixes=(_REMOVE if written else _guard(block),),
                )  # fmt: skip
        for action in _ACTION.findall(line):
            word = action.partition(" ")[0]
            if word in ("with", "if", "range", "define", "block"):
                around.append(action)
            elif word == "else" and around:
                around[-1] = action.removeprefix("else").strip()
            elif word == "end" and around:
                around.pop()


def _guard(block: list[str]) -> str:
    """How to render a block only with content. `if` leaves the dot as it is, so what is between need not change."""
    rendered = _rendered(_ACTION.findall("\n".join(block)))
    condition = f"if {rendered.pop()}" if len(rendered) == 1 else "if …"
    return f"render `resources` only if it has content: {{{{- {condition} }}}} before it, {{{{- end }}}} after it"


def _indent(line: str) -> int | None:
    """Indentation of a line; None for blank lines and those that are comments or actions alone."""
    bare = _ACTION.sub("", line).strip()
    return None if not bare or bare.startswith("#") else len(line) - len(line.lstrip())


def _is_next_to_containers(lines: list[str], number: int, indent: int) -> bool:
    """Whether the block around a line has a key ``containers`` at the same indentation."""
    for part in (reversed(lines[:number]), lines[number + 1 :]):
        for line in part:
            own = _indent(line)
            if own is not None and (own < indent or line.startswith("---")):
                break
            if own == indent and _CONTAINERS.match(line):
                return True
    return False


def _block(lines: list[str], number: int, indent: int) -> Iterator[str]:
    """What belongs to the key on a line."""
    for line in lines[number + 1 :]:
        renders = "indent" in line and line.lstrip().startswith("{{")
        is_comment = line.lstrip().startswith("#")
        if line.strip() and not renders and not is_comment and len(line) - len(line.lstrip()) <= indent:
            return
        yield line


def _may_be_empty(block: list[str]) -> bool:
    """Whether nothing is certain to be in a block: only ``{}``, or the values of actions, also under a bare key."""
    written = ["".join(_COMMENT.sub("", _ACTION.sub("", line)).split()) for line in block]
    # A key with nothing behind it is null: no block.
    return (any(written) or _renders_values(block)) and all(map(_EMPTY.fullmatch, written))


def _renders_values(block: list[str]) -> bool:
    return any("toYaml" in line or "toJson" in line for line in block)


def _rendered(actions: list[str]) -> set[str]:
    """Values of which actions write the content."""
    return {value for action in actions if _renders_values([action]) for value in _VALUE.findall(f"{action} ")}


def _is_guarded(actions: list[str]) -> bool:
    """Whether a ``with`` or ``if`` lets a value through only if it has content."""
    rendered = _rendered(actions)
    guards = [
        action
        for action in actions
        if re.match(r"(with|if)\s+(?!or\b|not (?!\(?empty)|ne\b|eq\b|empty\b|hasKey\b)", action)
    ]
    tested = {value.lstrip("$") for guard in guards for value in _VALUE.findall(guard)}
    return any(
        value.lstrip("$") in tested or (value == "." and guards and guards[-1].startswith("with")) for value in rendered
    )
