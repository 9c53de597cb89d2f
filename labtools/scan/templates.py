"""Check the lines of unrendered Helm templates for a ``spec.resources`` that may be empty.

This evaluates no condition and follows no include, so no match proves nothing.
"""

import functools
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from lab.manifest.read import SourceText
from labtools.helm.actions import ACTION, ELSE, INDENT, get_keyword, is_silent, join_actions, update_controls
from labtools.helm.chart import Chart, Location
from labtools.scan.advice import REMOVE_BLOCK, TEMPLATE_NON_FIXES
from labtools.scan.diagnosis import TEMPLATE, ScanDiagnosis, SourceLine
from labtools.scan.effects import BEST_EFFORT_EFFECTS
from labtools.scan.facts import EMPTY_BLOCK

if TYPE_CHECKING:
    from labtools.helm.chart_output import ChartOutput

_KEY = re.compile(r"(\s*)((?:\{\{[^{}]*\}\})*)[\"']?resources[\"']?:\s*(.*)")
_CONTAINERS = re.compile(r"\s*[\"']?containers[\"']?:")
_PARENT = re.compile(r"\s*[\"']?(\w+)[\"']?:")
_KIND = re.compile(r"kind:\s*[\"']?(\w+)")
_WORKLOAD = re.compile(
    r"apiVersion:\s*[\"']?(?:apps|batch)/|kind:\s*[\"']?(?:Deployment|StatefulSet|DaemonSet|(?:Cron)?Job|Rollout)\b"
)
_COMMENT = re.compile(r"(?:^|\s)#.*")
_NO_QUANTITY = re.compile(r"(?:[{},]|[\"']?(?:requests|limits)[\"']?:(?:null|~)?)*")
"""Matches text after its white space is removed."""
_VALUE = re.compile(r"(?<![\w\"])(?:\$\w*(?=\.Values))?(\$\w[\w.]*|\.[\w.]*)")
_INCLUDE = re.compile(r"\b(?:include|template) ")
_COMPUTED_NAME = re.compile(r"\b(?:include|template) +[($.]|\.Files\b")
_DEFINITION = re.compile(r'define ("[^"]+")[^}]*\}\}(.*?)(?=\bdefine "|\Z)', re.DOTALL)
_STARTS_WITH_BLOCK = re.compile(r"(?:\s|\{\{[^}]*\}\})*resources:")
_TRIMMED_INDENT = re.compile(r"(-\}\}(?:\s*\n)?) +")
_JINJA_CONTROL = re.compile(r"\{%[-+]? *(if|elif|else|for|set|end\w+)\b[^%\n]*%\}")


class Block(NamedTuple):
    """A key ``resources`` that may be empty: the index of its line, its value, and the conditions around it."""

    position: int
    value: str
    controls: tuple[str, ...]

    @property
    def is_literal(self) -> bool:
        """Whether it is empty with any values."""
        return not _list_printing(self.value)


class _Definition(NamedTuple):
    """A named template. ``keys`` has the indentation of each key ``resources`` that has no parent in it."""

    body: str
    keys: dict[SourceLine, int]


def diagnose_template(text: SourceText, file: str) -> Iterator[ScanDiagnosis]:
    """Yield a diagnosis for each pod-level ``resources`` that may render empty."""
    lines = text.text.split("\n")
    for block in find_blocks(_JINJA_CONTROL.sub("", text.text)):
        # Any condition of Jinja around the key, or right below it, may keep an empty value out.
        opened = _JINJA_CONTROL.findall("\n".join(lines[: block.position + 2])).count("if")
        closed = _JINJA_CONTROL.findall("\n".join(lines[: block.position])).count("endif")
        if block.is_literal or opened <= closed:
            yield _diagnose_block(block, SourceLine(file, text.line(block.position)))


def diagnose_chart(chart: Chart) -> Iterator[tuple[Location, Block, ScanDiagnosis]]:
    """Yield the blocks in the templates of a chart and of its subcharts, and in the files that those may read."""
    for part in dict.fromkeys(part for part, _ in chart.walk()):
        files = {name: join_actions(part.read(name) or "") for name in part.list_read_files()}
        for name, text in (files | part.templates).items():
            for block in find_blocks(text):
                location = part.location.join(name)
                yield location, block, _diagnose_block(block, _locate(block.position, location))


def locate_in_chart(finding: ScanDiagnosis, output: ChartOutput) -> ScanDiagnosis:
    """Add the blocks of the documents that a rendered finding may come from, or else those that they may include."""
    template = output.templates.get(finding.template)
    if template is None or finding.reason != EMPTY_BLOCK:
        return finding
    documents = template.documents
    origins = [entry for entry in documents if entry.may_render(finding.kind or "", finding.name or "")] or documents
    blocks = [block for block in find_blocks(template.text) if any(entry.has_line(block.position) for entry in origins)]
    sources = [_locate(block.position, template.location) for block in blocks]
    text = "\n".join(line for entry in origins for line in entry.lines)
    return replace(finding, sources=tuple(sources or _locate_included(text, output)))


def _locate_included(text: str, output: ChartOutput) -> list[SourceLine]:
    """Return the blocks in the named templates that a text leads to. With a computed name, that may be any file."""
    definitions = _read_definitions(output.chart)
    names: set[str] = set()
    while found := {name for name in definitions if name in text} - names:
        names |= found
        text += "".join(definitions[name].body for name in found)
    blocks = list(diagnose_chart(output.chart))
    named = [entry.location for _, block, entry in blocks if any(name in str(block.controls) for name in names)]
    lines = text.split("\n")
    for number, line in enumerate(lines):
        # The call gives the context to a key that has none in its named template.
        indent = INDENT.search(line)
        added = int(indent[1]) if indent else 0
        keys = [key for name, entry in definitions.items() if name in line for key in entry.keys.items()]
        margin = len(line) - len(line.lstrip())
        named += [place for place, key_indent in keys if _is_in_pod_spec(lines, number, added + key_indent or margin)]
    if named or not _COMPUTED_NAME.search(text):
        return named
    manifests = {entry.location for entry in output.templates.values()}
    return [entry.location for location, _, entry in blocks if location not in manifests]


def _locate(position: int, location: Location) -> SourceLine:
    if location.member:
        return SourceLine(location.name, None, f"{location.member}:{position + 1}")
    return SourceLine(location.name, position + 1)


def find_blocks(text: str) -> Iterator[Block]:
    """Yield each key ``resources`` of a pod spec that has no quantity, and no condition that names its value.

    ``resources: {{ toJson .Values.pod }}`` is such a key, unless it is inside ``{{ if .Values.pod }}``.
    """
    lines = text.split("\n") if "resources" in text else []
    for number, line in enumerate(lines):
        match = _KEY.fullmatch(line) if "resources" in line else None
        if match is None:
            continue
        spaces, actions, value = match.groups()
        if _list_printing(actions) or not _is_in_pod_spec(lines, number, len(spaces)):
            continue
        controls: list[str] = []
        for earlier in (*lines[:number], actions):
            update_controls(controls, earlier)
        below = [value] if value.strip() == "{}" else [value, *_read_block(lines[number + 1 :], len(spaces))]
        block = Block(number, "\n".join(_COMMENT.sub("", entry) for entry in below), tuple(controls))
        if _may_be_empty(block):
            yield block


def find_block_includes(chart: Chart, text: str) -> Iterator[tuple[str, ...]]:
    """Yield the conditions around each line that names a named template whose text starts with ``resources``."""
    names = [name for name, entry in _read_definitions(chart).items() if _STARTS_WITH_BLOCK.match(entry.body)]
    controls: list[str] = []
    if not any(name in text for name in names):
        return
    for line in text.split("\n"):
        if any(name in line for name in names):
            yield tuple(controls)
        update_controls(controls, line)


@functools.lru_cache(1)
def _read_definitions(chart: Chart) -> dict[str, _Definition]:
    definitions = {}
    for part, _ in chart.walk():
        for file, text in part.templates.items():
            for match in _DEFINITION.finditer(_TRIMMED_INDENT.sub(r"\1", text)):
                start = match.string.count("\n", 0, match.start(2))
                lines = match[2].split("\n")
                keys = {
                    _locate(start + number, part.location.join(file)): len(key[1])
                    for number, key in enumerate(map(_KEY.fullmatch, lines))
                    if key and not _list_parents(lines, number, len(key[1]))
                }
                definitions[match[1]] = _Definition(match[2], keys)
    return definitions


def _may_be_empty(block: Block) -> bool:
    literal = "".join(ACTION.sub("", block.value).split())
    if not _NO_QUANTITY.fullmatch(literal):
        return False
    if block.is_literal or literal == "{}":
        # A key without any text is null, which is not an empty block.
        return bool(literal)
    inner = [action for action in ACTION.findall(block.value) if get_keyword(action) in ("if", "with", "else")]
    conditions = inner + [control for control in block.controls if not control.startswith((ELSE, "range"))]
    named = {value for condition in conditions for value in _find_values(condition)}
    if any(get_keyword(condition) == "with" for condition in conditions):
        named.add(".")
    printing = [action for action in _list_printing(block.value) if ".Values." in action or not _INCLUDE.search(action)]
    return not all(_is_named(action, named) for action in printing)


def _is_named(action: str, named: set[str]) -> bool:
    """Return whether a value of an action, or a key of that value, is among some values."""
    return any(f"{name}.".startswith(f"{value}.") for value in _find_values(action) for name in named)


def _find_values(action: str) -> list[str]:
    return _VALUE.findall(action.replace(")", ""))


def _diagnose_block(block: Block, place: SourceLine) -> ScanDiagnosis:
    if block.is_literal:
        note = "this unrendered text has an empty block"
        fix = REMOVE_BLOCK
    else:
        note = "its value may be empty, and the key is then rendered with an empty block"
        fix = _suggest_guard(block.value)
    return ScanDiagnosis(
        file=place.file,
        line=place.line,
        member=place.member,
        path="resources",
        affected=None,
        reason=TEMPLATE,
        classes={},
        note=note,
        effects=BEST_EFFORT_EFFECTS,
        fixes=(fix,),
        no_help=TEMPLATE_NON_FIXES,
    )


def _suggest_guard(text: str) -> str:
    """Suggest `if` rather than `with`: it does not rebind the dot, so the body can stay unchanged."""
    rendered = {value for action in _list_printing(text) for value in _find_values(action)}
    rebinds_dot = _has_keyword([text], ("with", "range"))
    is_known = len(rendered) == 1 and not rebinds_dot and "$" not in text
    condition = f"if {rendered.pop()}" if is_known else "if …"
    go_syntax = f": {{{{- {condition} }}}} before it, {{{{- end }}}} after it" if _find_values(text) else ""
    return f"render `resources` only if it has content{go_syntax}"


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
    """Tell by the keys around a line. In a custom resource, `resources` next to `containers` may mean anything."""
    parents = _list_parents(lines, number, indent)
    is_beside = _is_next_to_containers(lines, number, indent)
    if parents[:1] != ["spec"] and not is_beside:
        return False
    document = _get_document(lines, number)
    if any("actions.summerwind." in line for line in document):
        return False
    kinds = [match[1] for match in map(_KIND.match, document) if match]
    if parents == ["spec", "template"]:
        return is_beside or any(map(_WORKLOAD.match, document))
    if parents == ["spec"] and kinds:
        return "Pod" in kinds
    # Without a kind, it is a part of a pod, unless it lies below a key of the values of a chart.
    is_outermost = not parents and "containers: []" not in document
    is_part = not kinds and (is_outermost or parents[:1] == ["podSpec"] or _has_keyword(lines[:number], ["define"]))
    return is_beside and (is_part or parents[:1] == ["spec"])


def _list_parents(lines: list[str], number: int, indent: int) -> list[str]:
    """Return the two nearest keys above a line, starting with the inner one."""
    parents: list[str] = []
    for line in reversed(lines[:number]):
        if line.startswith("---") or indent == 0 or len(parents) == 2:
            break
        depth = _measure_indent(line)
        if depth is not None and depth < indent:
            key = _PARENT.match(line)
            parents.append(key[1] if key else "")
            indent = depth
    return parents


def _get_document(lines: list[str], number: int) -> list[str]:
    separators = [index for index, line in enumerate(lines) if line.startswith("---")]
    start = max((index for index in separators if index < number), default=0)
    end = min((index for index in separators if index > number), default=len(lines))
    return lines[start:end]


def _read_block(lines: list[str], indent: int) -> list[str]:
    """Return the lines before the first that prints beside a key or further out, without the conditions of that."""
    block = []
    for line in lines:
        if _ends_block(line, indent):
            break
        block.append(line)
    while block and _is_only_control(block[-1]):
        block.pop()
    return block


def _is_only_control(line: str) -> bool:
    return _measure_indent(line) is None and not _list_printing(line)


def _ends_block(line: str, indent: int) -> bool:
    depth = _measure_indent(line)
    if depth is not None:
        # What Jinja, Terraform or ERB prints may belong to the block, whatever the indentation of the statement.
        return depth <= indent and not line.lstrip().startswith(("{%", "{#", "%{", "${", "<%"))
    if line.lstrip().startswith("#") or not _list_printing(line):
        return False
    # The indentation of an action says little about its output.
    is_indented = len(line) - len(line.lstrip()) > indent
    added = INDENT.search(line)
    if added and ("nindent" in line or not is_indented):
        return int(added[1]) <= indent
    return not is_indented and "indent" not in line


def _has_keyword(lines: list[str], keywords: Sequence[str]) -> bool:
    return any(get_keyword(action) in keywords for action in ACTION.findall("\n".join(lines)))


def _list_printing(text: str) -> list[str]:
    return [action for action in ACTION.findall(text) if not is_silent(action)]
