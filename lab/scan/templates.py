"""Find Helm templates that may render an empty ``spec.resources``. Templates are not YAML, so this reads lines.

A match is ``resources`` next to ``containers`` that holds only ``{}`` or values not guarded by ``with`` or ``if``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from lab.manifest.read import SourceText
from lab.scan.advice import TEMPLATE_NON_FIXES
from lab.scan.diagnosis import TEMPLATE, ScanDiagnosis
from lab.scan.effects import BEST_EFFORT_EFFECTS

_ACTION = re.compile(r"\{\{-?\s*(.*?)\s*-?\}\}")
_KEY = re.compile(r"(\s*)[\"']?resources[\"']?:\s*(.*)")
_CONTAINERS = re.compile(r"\s*[\"']?containers[\"']?:")
_COMMENT = re.compile(r"(?:^|\s)#.*")
_EMPTY = re.compile(r"\{?(?:[\"']?(?:requests|limits)[\"']?:(?:\{\}|null|~)?,?)*\}?,?")
"""Matches a line that has no quantity, after whitespace is removed."""
_VALUE = re.compile(r"\$?(?:\.\w+)+|(?<=\s)\.(?=\s|$)")
_GUARD = re.compile(r"(with|if)\s+(?!or\b|not (?!\(?empty)|ne\b|eq\b|empty\b|hasKey\b)")
REMOVE_BLOCK = "remove the empty `resources` next to `containers`"


def diagnose_template(text: SourceText, file: str) -> Iterator[ScanDiagnosis]:
    """Yield a diagnosis for each pod-level ``resources`` that may render empty."""
    lines = text.text.split("\n")
    scopes: list[str] = []
    for number, line in enumerate(lines):
        block = _read_pod_level_block(lines, number)
        if block is not None:
            actions = scopes + _ACTION.findall("\n".join(block))
            if not _is_guarded(actions) and _may_be_empty(block):
                yield _diagnose_block(block, file, text.line(number))
        _update_scopes(scopes, line)


def _read_pod_level_block(lines: list[str], number: int) -> list[str] | None:
    """Return the lines of the value if a line has the key ``resources`` next to ``containers``."""
    match = _KEY.fullmatch(lines[number])
    if match is None:
        return None
    spaces, value = match.groups()
    indent = len(spaces)
    if not _is_next_to_containers(lines, number, indent):
        return None
    return [value, *_read_block(lines, number, indent)]


def _diagnose_block(block: list[str], file: str, line: int | None) -> ScanDiagnosis:
    if _renders_values(block):
        note = "its value may be empty, and the key is then rendered with an empty block"
        fix = _suggest_guard(block)
    else:
        note = "this unrendered text has an empty block"
        fix = REMOVE_BLOCK
    return ScanDiagnosis(
        file=file,
        line=line,
        path="resources",
        affected=None,
        reason=TEMPLATE,
        classes={},
        note=note,
        effects=BEST_EFFORT_EFFECTS,
        fixes=(fix,),
        no_help=TEMPLATE_NON_FIXES,
    )


def _update_scopes(scopes: list[str], line: str) -> None:
    """Open and close the control structures of a line. The innermost open one comes last."""
    for action in _ACTION.findall(line):
        keyword, _, _ = action.partition(" ")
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
    if not bare or bare.startswith("#"):
        return None
    return len(line) - len(line.lstrip())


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
        content = line.lstrip()
        renders = "indent" in line and content.startswith("{{")
        is_comment = content.startswith("#")
        depth = len(line) - len(content)
        if content and not renders and not is_comment and depth <= indent:
            return
        yield line


def _may_be_empty(block: list[str]) -> bool:
    literals = [_extract_literal(line) for line in block]
    # A key without a value is null, which is not an empty block.
    has_value = any(literals) or _renders_values(block)
    return has_value and all(map(_EMPTY.fullmatch, literals))


def _extract_literal(line: str) -> str:
    """Remove the actions, the comment and all whitespace from a line."""
    without_actions = _ACTION.sub("", line)
    words = _COMMENT.sub("", without_actions).split()
    return "".join(words)


def _renders_values(block: list[str]) -> bool:
    return any("toYaml" in line or "toJson" in line for line in block)


def _find_rendered_values(actions: list[str]) -> set[str]:
    values: set[str] = set()
    for action in actions:
        if _renders_values([action]):
            values.update(_VALUE.findall(f"{action} "))
    return values


def _is_guarded(actions: list[str]) -> bool:
    """Return whether a ``with`` or ``if`` skips the rendered value when it is empty."""
    rendered = _find_rendered_values(actions)
    guards = [action for action in actions if _GUARD.match(action)]
    if "." in rendered and guards and guards[-1].startswith("with"):
        return True
    tested: set[str] = set()
    for guard in guards:
        tested.update(value.lstrip("$") for value in _VALUE.findall(guard))
    return any(value.lstrip("$") in tested for value in rendered)
