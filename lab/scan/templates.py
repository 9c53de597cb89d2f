"""Find Helm templates that may render an empty ``spec.resources``. Templates are not YAML, so this reads lines.

A match is ``resources`` next to ``containers`` that holds only ``{}`` or values not guarded by ``with`` or ``if``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from lab.manifest.read import Text
from lab.scan.advice import TEMPLATE_NON_FIXES
from lab.scan.diagnosis import TEMPLATE, Diagnosis
from lab.scan.effects import BEST_EFFORT_EFFECTS

_ACTION = re.compile(r"\{\{-?\s*(.*?)\s*-?\}\}")
_KEY = re.compile(r"(\s*)[\"']?resources[\"']?:\s*(.*)")
_CONTAINERS = re.compile(r"\s*[\"']?containers[\"']?:")
_COMMENT = re.compile(r"(?:^|\s)#.*")
_EMPTY = re.compile(r"\{?(?:[\"']?(?:requests|limits)[\"']?:(?:\{\}|null|~)?,?)*\}?,?")
"""Matches a line that has no quantity, after whitespace is removed."""
_VALUE = re.compile(r"\$?(?:\.\w+)+|(?<=\s)\.(?=\s|$)")
_REMOVE = "remove the empty `resources` next to `containers`"


def diagnose_template(text: Text, file: str) -> Iterator[Diagnosis]:
    """Yield a diagnosis for each pod-level ``resources`` that may render empty."""
    lines = text.text.split("\n")
    scopes: list[str] = []
    for number, line in enumerate(lines):
        match = _KEY.fullmatch(line)
        if match and _is_next_to_containers(lines, number, len(match[1])):
            block = [match[2], *_read_block(lines, number, len(match[1]))]
            if not _is_guarded([*scopes, *_ACTION.findall("\n".join(block))]) and _may_be_empty(block):
                literal = not _renders_values(block)
                note = "its value may be empty, and the key is then rendered with an empty block"
                yield Diagnosis(
                    file=file,
                    line=text.line(number),
                    path="resources",
                    affected=None,
                    reason=TEMPLATE,
                    classes={},
                    note="this unrendered text has an empty block" if literal else note,
                    effects=BEST_EFFORT_EFFECTS,
                    fixes=(_REMOVE if literal else _suggest_guard(block),),
                    no_help=TEMPLATE_NON_FIXES,
                )
        for action in _ACTION.findall(line):
            keyword = action.partition(" ")[0]
            if keyword in ("with", "if", "range", "define", "block"):
                scopes.append(action)
            elif keyword == "else" and scopes:
                scopes[-1] = action.removeprefix("else").strip()
            elif keyword == "end" and scopes:
                scopes.pop()


def _suggest_guard(block: list[str]) -> str:
    """Suggest `if` rather than `with`: it does not rebind the dot, so the body can stay unchanged."""
    rendered = _find_rendered_values(_ACTION.findall("\n".join(block)))
    condition = f"if {rendered.pop()}" if len(rendered) == 1 else "if …"
    return f"render `resources` only if it has content: {{{{- {condition} }}}} before it, {{{{- end }}}} after it"


def _measure_indent(line: str) -> int | None:
    """Return a line's indentation; None if it is blank, a comment, or only actions."""
    bare = _ACTION.sub("", line).strip()
    return None if not bare or bare.startswith("#") else len(line) - len(line.lstrip())


def _is_next_to_containers(lines: list[str], number: int, indent: int) -> bool:
    for part in (reversed(lines[:number]), lines[number + 1 :]):
        for line in part:
            depth = _measure_indent(line)
            if depth is not None and (depth < indent or line.startswith("---")):
                break
            if depth == indent and _CONTAINERS.match(line):
                return True
    return False


def _read_block(lines: list[str], number: int, indent: int) -> Iterator[str]:
    for line in lines[number + 1 :]:
        renders = "indent" in line and line.lstrip().startswith("{{")
        is_comment = line.lstrip().startswith("#")
        if line.strip() and not renders and not is_comment and len(line) - len(line.lstrip()) <= indent:
            return
        yield line


def _may_be_empty(block: list[str]) -> bool:
    literals = ["".join(_COMMENT.sub("", _ACTION.sub("", line)).split()) for line in block]
    # A key without a value is null, which is not an empty block.
    return (any(literals) or _renders_values(block)) and all(map(_EMPTY.fullmatch, literals))


def _renders_values(block: list[str]) -> bool:
    return any("toYaml" in line or "toJson" in line for line in block)


def _find_rendered_values(actions: list[str]) -> set[str]:
    return {value for action in actions if _renders_values([action]) for value in _VALUE.findall(f"{action} ")}


def _is_guarded(actions: list[str]) -> bool:
    """Return whether a ``with`` or ``if`` skips the rendered value when it is empty."""
    rendered = _find_rendered_values(actions)
    guards = [
        action
        for action in actions
        if re.match(r"(with|if)\s+(?!or\b|not (?!\(?empty)|ne\b|eq\b|empty\b|hasKey\b)", action)
    ]
    tested = {value.lstrip("$") for guard in guards for value in _VALUE.findall(guard)}
    return any(
        value.lstrip("$") in tested or (value == "." and guards and guards[-1].startswith("with")) for value in rendered
    )
