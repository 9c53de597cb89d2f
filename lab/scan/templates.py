"""Find Helm templates that may render an empty ``spec.resources``. Templates are not YAML, so this reads lines.

A match is ``resources`` in a pod spec that :mod:`lab.manifest.templates.blocks` cannot show to have a quantity. No
match proves nothing: :mod:`lab.manifest.templates.coverage` decides which templates count as evaluated.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.manifest.read import SourceText
from lab.manifest.templates.actions import ACTION, OPENING, get_keyword, is_silent, update_scopes
from lab.manifest.templates.blocks import may_render_empty
from lab.manifest.templates.conditions import find_reassigned, find_values
from lab.manifest.templates.expansion import INDENT, Line
from lab.scan.advice import TEMPLATE_NON_FIXES
from lab.scan.diagnosis import TEMPLATE, ScanDiagnosis
from lab.scan.effects import BEST_EFFORT_EFFECTS

_KEY = re.compile(r"(\s*)((?:\{\{[^{}]*\}\})*)[\"']?resources[\"']?:\s*(.*)")
_CONTAINERS = re.compile(r"\s*[\"']?containers[\"']?:")
_PARENT = re.compile(r"\s*[\"']?(\w+)[\"']?:")
_KIND = re.compile(r"kind:\s*[\"']?(\w+)")
_WORKLOAD = re.compile(
    r"apiVersion:\s*[\"']?(?:apps|batch)/|kind:\s*[\"']?(?:Deployment|StatefulSet|DaemonSet|(?:Cron)?Job|Rollout)\b"
)
REMOVE_BLOCK = "remove the empty `resources` next to `containers`"


class Suspect(NamedTuple):
    """A block that may render empty, the index of its first line in the expanded template, and its conditions."""

    diagnosis: ScanDiagnosis
    position: int
    scopes: tuple[str, ...]
    has_branches: bool
    """Whether there are further conditions below its key."""


def diagnose_template(text: SourceText, file: str) -> Iterator[ScanDiagnosis]:
    """Yield a diagnosis for each pod-level ``resources`` that may render empty."""
    lines = text.text.split("\n")
    for number, block, _ in _find_blocks(lines, [0] * len(lines)):
        yield _diagnose_block(block, file, text.line(number))


def diagnose_expanded(expanded: Sequence[Line]) -> Iterator[Suspect]:
    """Yield the blocks of a template with its includes, at the places where they were written."""
    lines = [line.text for line in expanded]
    for number, block, scopes in _find_blocks(lines, [line.margin for line in expanded]):
        _, location, line, _ = expanded[number]
        diagnosis = _diagnose_block(block, location.name, line)
        if location.member:
            diagnosis = replace(diagnosis, line=None, member=f"{location.member}:{line}")
        yield Suspect(diagnosis, number, scopes, _has_keyword(block, OPENING))


def _find_blocks(lines: list[str], margins: list[int]) -> Iterator[tuple[int, list[str], tuple[str, ...]]]:
    """Yield the index, the value and the conditions of each key ``resources`` of a pod spec that may be empty."""
    for number, line in enumerate(lines):
        match = _KEY.fullmatch(line) if "resources" in line else None
        if match is None:
            continue
        spaces, actions, value = match.groups()
        indent = len(spaces)
        if _list_printing([actions]):
            continue
        if not (_is_next_to_containers(lines, number, indent) or _is_in_pod_spec(lines, number, indent)):
            continue
        block = [value, *_read_block(lines[number + 1 :], margins[number + 1 :], indent)]
        scopes: list[str] = []
        for earlier in (*lines[:number], actions):
            update_scopes(scopes, earlier)
        reassigned = find_reassigned([*lines[:number], actions, *block])
        if may_render_empty(block, scopes, reassigned):
            yield number, block, tuple(scopes)


def _diagnose_block(block: list[str], file: str, line: int | None) -> ScanDiagnosis:
    if _list_printing(block):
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
    rendered = {value for action in _list_printing(block) for value in find_values(action)}
    rebinds_dot = _has_keyword(block, ("with", "range"))
    is_known = len(rendered) == 1 and (not rebinds_dot or min(rendered).startswith((".Values.", "$.")))
    condition = f"if {rendered.pop()}" if is_known else "if …"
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


def _read_block(lines: list[str], margins: list[int], indent: int) -> list[str]:
    """Return the lines before the first that prints beside a key or further out, without the conditions of that."""
    block = []
    for line, margin in zip(lines, margins, strict=True):
        if _ends_block(line, indent, margin):
            break
        block.append(line)
    while block and _is_only_control(block[-1]):
        block.pop()
    return block


def _is_only_control(line: str) -> bool:
    return _measure_indent(line) is None and not _list_printing([line]) and not _has_keyword([line], ("fail",))


def _ends_block(line: str, indent: int, margin: int) -> bool:
    depth = _measure_indent(line)
    if depth is not None:
        return depth <= indent
    if line.lstrip().startswith("#") or not _list_printing([line]):
        return False
    # The indentation of an action says little about its output.
    is_indented = len(line) - len(line.lstrip()) > indent
    added = INDENT.search(line)
    if added and ("nindent" in line or not is_indented):
        return margin + int(added[1]) <= indent
    return not is_indented and "indent" not in line


def _has_keyword(lines: list[str], keywords: Sequence[str]) -> bool:
    return any(get_keyword(action) in keywords for action in ACTION.findall("\n".join(lines)))


def _list_printing(lines: list[str]) -> list[str]:
    return [action for action in ACTION.findall("\n".join(lines)) if not is_silent(action)]
