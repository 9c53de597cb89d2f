"""Find Helm templates that may render an empty ``spec.resources``. Templates are not YAML, so this reads lines.

A match is ``resources`` in a pod spec that holds only ``{}``, or values that no ``with`` or ``if`` guards. No match
proves nothing: :mod:`lab.manifest.templates.coverage` decides which templates count as evaluated.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.manifest.read import SourceText
from lab.manifest.templates.actions import ACTION, is_silent, update_scopes
from lab.manifest.templates.expansion import Line
from lab.scan.advice import TEMPLATE_NON_FIXES
from lab.scan.diagnosis import TEMPLATE, ScanDiagnosis
from lab.scan.effects import BEST_EFFORT_EFFECTS

_KEY = re.compile(r"(\s*)[\"']?resources[\"']?:\s*(.*)")
_CONTAINERS = re.compile(r"\s*[\"']?containers[\"']?:")
_PARENT = re.compile(r"\s*[\"']?(\w+)[\"']?:")
_KIND = re.compile(r"kind:\s*[\"']?(\w+)")
_WORKLOAD = re.compile(
    r"apiVersion:\s*[\"']?(?:apps|batch)/|kind:\s*[\"']?(?:Deployment|StatefulSet|DaemonSet|(?:Cron)?Job|Rollout)\b"
)
_STRING = re.compile(r'"[^"]*"')
_COMMENT = re.compile(r"(?:^|\s)#.*")
_EMPTY = re.compile(r"\{?(?:[\"']?(?:requests|limits)[\"']?:(?:\{\}|null|~)?,?)*\}?,?")
"""Matches a line that has no quantity, after whitespace is removed."""
_VALUE = re.compile(r"\$?(?:\.\w+)+|(?<=\s)\.(?=\s|$)")
_GUARD = re.compile(r"(with|if)\s+(?!or\b|not (?!\(?empty)|ne\b|eq\b|empty\b|hasKey\b)")
REMOVE_BLOCK = "remove the empty `resources` next to `containers`"


class Suspect(NamedTuple):
    """A block that may render empty, and the index of its first line in the expanded template."""

    diagnosis: ScanDiagnosis
    position: int


def diagnose_template(text: SourceText, file: str) -> Iterator[ScanDiagnosis]:
    """Yield a diagnosis for each pod-level ``resources`` that may render empty."""
    for number, block in _find_blocks(text.text.split("\n")):
        yield _diagnose_block(block, file, text.line(number))


def diagnose_expanded(expanded: Sequence[Line]) -> Iterator[Suspect]:
    """Yield the blocks of a template with its includes, at the places where they were written."""
    lines = [line.text for line in expanded]
    for number, block in _find_blocks(lines):
        _, location, line = expanded[number]
        diagnosis = _diagnose_block(block, location.name, line)
        if location.member:
            diagnosis = replace(diagnosis, line=None, member=f"{location.member}:{line}")
        yield Suspect(diagnosis, number)


def _find_blocks(lines: list[str]) -> Iterator[tuple[int, list[str]]]:
    for number, line in enumerate(lines):
        block = _read_pod_level_block(lines, number) if "resources" in line else None
        if block is None or not _may_be_empty(block):
            continue
        scopes: list[str] = []
        for earlier in lines[:number]:
            update_scopes(scopes, earlier)
        if not _is_guarded(scopes + ACTION.findall("\n".join(block))):
            yield number, block


def _read_pod_level_block(lines: list[str], number: int) -> list[str] | None:
    """Return the lines of the value if a line has the key ``resources`` of a pod spec."""
    match = _KEY.fullmatch(lines[number])
    if match is None:
        return None
    spaces, value = match.groups()
    indent = len(spaces)
    if not (_is_next_to_containers(lines, number, indent) or _is_in_pod_spec(lines, number, indent)):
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


def _suggest_guard(block: list[str]) -> str:
    """Suggest `if` rather than `with`: it does not rebind the dot, so the body can stay unchanged."""
    rendered = _find_rendered_values(ACTION.findall("\n".join(block)))
    condition = f"if {rendered.pop()}" if len(rendered) == 1 else "if …"
    return f"render `resources` only if it has content: {{{{- {condition} }}}} before it, {{{{- end }}}} after it"


def _measure_indent(line: str) -> int | None:
    """Return a line's indentation; None if it is blank, a comment, or only actions."""
    bare = ACTION.sub("", line).strip()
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


def _is_in_pod_spec(lines: list[str], number: int, indent: int) -> bool:
    """Tell by the keys above a line, because the containers may come from values."""
    parents: list[str] = []
    for line in reversed(lines[:number]):
        if line.startswith("---") or indent == 0 or len(parents) == 2:
            break
        depth = _measure_indent(line)
        if depth is not None and depth < indent:
            key = _PARENT.match(line)
            parents.append(key[1] if key else "")
            indent = depth
    if parents == ["spec", "template"]:
        return any(map(_WORKLOAD.match, _get_document(lines, number)))
    if parents == ["spec"]:
        return any(match and match[1] == "Pod" for match in map(_KIND.match, _get_document(lines, number)))
    return False


def _get_document(lines: list[str], number: int) -> list[str]:
    separators = [index for index, line in enumerate(lines) if line.startswith("---")]
    start = max((index for index in separators if index < number), default=0)
    end = min((index for index in separators if index > number), default=len(lines))
    return lines[start:end]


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
    without_actions = ACTION.sub("", line)
    words = _COMMENT.sub("", without_actions).split()
    return "".join(words)


def _renders_values(block: list[str]) -> bool:
    return not all(map(is_silent, ACTION.findall("\n".join(block))))


def _find_rendered_values(actions: list[str]) -> set[str]:
    values: set[str] = set()
    for action in actions:
        if not is_silent(action):
            values.update(_VALUE.findall(f" {_STRING.sub('', action)} "))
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
