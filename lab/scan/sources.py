"""Find the lines that a finding in rendered output comes from."""

from __future__ import annotations

import fnmatch
import functools
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain

from lab.core.formatting import group_pairs
from lab.core.texts import UnreadableText, format_file_name, read_text
from lab.manifest.kustomize import Patch, PatchTarget
from lab.manifest.lineage import Contribution
from lab.manifest.read import Item, read
from lab.manifest.render import Rendering, Unit
from lab.manifest.workloads import Object, get_mapping, get_namespace
from lab.scan.diagnosis import RUNNER_CONFIG, ScanDiagnosis, SourceLine

_NAME = re.compile(r"[\w.-]+")
_WILDCARDS = re.compile(r"[\w.*-]+")
_EQUALITY = re.compile(r"\s*([\w./-]+)\s*(!=|==?)\s*([\w.-]*)\s*")

_Match = tuple[SourceLine, bool | None]
"""A line, and whether it applies to an object. None means that this is unknown."""
_Index = dict[tuple[object, object, object], Object]
"""Metadata, by the kind, name and namespace that its object has in the output."""


class BuildSources:
    """Matches the objects that kustomizations have built with those that a scan without rendering has read."""

    def __init__(self, written: Sequence[ScanDiagnosis], rendering: Rendering) -> None:
        self._written = group_pairs((os.path.realpath(entry.file), entry) for entry in written)
        self._rendering = rendering
        self._contributions: dict[str, list[Contribution]] = {}
        self._read_items = functools.cache(_read_items)
        self._metadata: dict[str, tuple[_Index, _Index]] = {}

    def locate(self, finding: ScanDiagnosis, unit: Unit) -> ScanDiagnosis:
        """Add the lines of the resources and patches that give its object the block."""
        if finding.inside or finding.reason == RUNNER_CONFIG:
            lines = self._find_embedded(finding, unit)
        else:
            lines = _select_lines(self._match_written(finding, unit))
            lines = lines or _select_lines(self._match_operations(finding, unit))
        return replace(finding, sources=tuple(dict.fromkeys(lines)), overlay=unit.root)

    def _find_embedded(self, finding: ScanDiagnosis, unit: Unit) -> list[SourceLine]:
        """Kustomize renames nothing in a string."""
        identity = (finding.kind, finding.name, finding.reason)
        lines = []
        for file, entries in self._written.items():
            if unit in self._rendering.list_builds(file):
                lines += [entry.location for entry in entries if (entry.kind, entry.name, entry.reason) == identity]
        return lines

    def _match_written(self, finding: ScanDiagnosis, unit: Unit) -> Iterator[_Match]:
        for contribution, entry in self._list_candidates(finding, unit):
            if contribution.patch is None:
                yield entry.location, _is_same_object(finding, entry, contribution)
            else:
                yield entry.location, self._is_patched(finding, entry, contribution, unit)

    def _match_operations(self, finding: ScanDiagnosis, unit: Unit) -> Iterator[_Match]:
        """Match the JSON patch files. Without its target, `/spec/resources` may be the field of any object."""
        for contribution in self._trace(unit):
            patch = contribution.patch
            if patch is None or patch.target is None or patch.is_inline:
                continue
            is_patched = self._is_patched(finding, finding, contribution, unit)
            if is_patched is not False:
                file = patch.file if os.path.isabs(unit.root) else os.path.relpath(patch.file)
                yield from ((line, is_patched) for line in _list_operations(file, finding.path))

    def _is_patched(
        self, finding: ScanDiagnosis, written: ScanDiagnosis, contribution: Contribution, unit: Unit
    ) -> bool | None:
        """Return whether a patch selects an object, or None if that is unknown."""
        patch = contribution.patch
        assert patch is not None
        target = patch.target or PatchTarget(written.kind or "", written.name or "")
        answers = [_has_kind(finding, target), _has_name(finding, target, contribution)]
        namespace = patch.namespace if patch.target else written.namespace
        if namespace or patch.selectors:
            before, after = self._find_metadata(finding, unit)
            answers += _match_metadata(namespace, patch, before, after) if before and after else [None]
        if False in answers:
            return False
        return None if None in answers else True

    def _find_metadata(self, finding: ScanDiagnosis, unit: Unit) -> tuple[Object | None, Object | None]:
        """Return the metadata of an object in its file and in the output, as far as they can be found."""
        if unit.root not in self._metadata:
            resources = [entry for entry in self._trace(unit) if entry.patch is None]
            written = [(item, entry) for entry in resources for item in self._read_items(entry.file)]
            outputs = [read(text, "") for text in chain.from_iterable(unit.outputs.values())]
            built = [(item, Contribution("")) for item in chain.from_iterable(outputs) if isinstance(item, Item)]
            self._metadata[unit.root] = (_index_metadata(written), _index_metadata(built))
        identity = (finding.kind, finding.name, finding.namespace)
        before, after = self._metadata[unit.root]
        return before.get(identity), after.get(identity)

    def _trace(self, unit: Unit) -> list[Contribution]:
        if unit.root not in self._contributions:
            self._contributions[unit.root] = self._rendering.trace(unit)
        return self._contributions[unit.root]

    def _list_candidates(self, finding: ScanDiagnosis, unit: Unit) -> list[tuple[Contribution, ScanDiagnosis]]:
        candidates = []
        for contribution in self._trace(unit):
            for entry in self._written.get(contribution.file, ()):
                if entry.reason == finding.reason and self._is_part_of(entry, contribution.patch):
                    candidates.append((contribution, entry))
        return candidates

    def _is_part_of(self, written: ScanDiagnosis, patch: Patch | None) -> bool:
        """A kustomization can have several inline patches. A JSON patch is read under the name of its target."""
        if patch is None or not patch.is_inline:
            return True
        targets = [target for target in (patch.target, *patch.own) if target]
        if not any(_has_kind(written, target) and target.name == (written.name or "") for target in targets):
            return False
        return any(_has_line(item, patch.entry_path, written.line) for item in self._read_items(patch.file))


def _select_lines(matches: Iterable[_Match]) -> list[SourceLine]:
    """Return the lines that apply, or else those that may."""
    lines = group_pairs((applies, line) for line, applies in matches)
    return lines.get(True) or lines.get(None) or []


def _index_metadata(items: Iterable[tuple[Item, Contribution]]) -> _Index:
    index: _Index = {}
    for item, contribution in items:
        metadata = get_mapping(item.value, "metadata")
        name = contribution.rename(str(metadata.get("name")))
        index[str(item.value.get("kind")), name, contribution.namespace or get_namespace(item.value)] = metadata
    return index


def _match_metadata(namespace: str | None, patch: Patch, before: Object, after: Object) -> Iterator[bool | None]:
    """Yield whether each requirement is met. A value that the build changes is unknown at the time of the patch."""
    namespaces = {str(metadata.get("namespace") or "default") for metadata in (before, after)}
    if namespace and namespace not in namespaces:
        yield False if len(namespaces) == 1 else None
    for field, selector in patch.selectors:
        for requirement in selector.split(","):
            yield _match_requirement(requirement, get_mapping(before, field), get_mapping(after, field))


def _match_requirement(requirement: str, before: Object, after: Object) -> bool | None:
    """Only requirements of equality are evaluated."""
    match = _EQUALITY.fullmatch(requirement)
    if match is None:
        return None
    key, operator, value = match.groups()
    if before.get(key) != after.get(key):
        return None
    is_equal: bool = after.get(key) == value
    return not is_equal if operator == "!=" else is_equal


def _read_items(file: str) -> list[Item]:
    try:
        return [entry for entry in read(read_text(file), file) if isinstance(entry, Item)]
    except UnreadableText:
        return []


def _has_line(item: Item, entry_path: tuple[str, int], line: int | None) -> bool:
    """Return whether a line may be one of an inline patch."""
    key, index = entry_path
    entries = item.value.get(key)
    entry = entries[index] if isinstance(entries, list) and index < len(entries) else None
    path, text = ((*entry_path, "patch"), entry.get("patch")) if isinstance(entry, dict) else (entry_path, entry)
    if not line or not isinstance(text, str):
        return True
    source = item.extract(path, text)
    return source.first <= line <= source.line(text.rstrip().count("\n"))


def _list_operations(file: str, spec_path: str) -> list[SourceLine]:
    """Return the operations of a JSON patch that give the pod spec at a path an empty block."""
    pointer = "/".join(["", *re.findall(r"[^.\[\]]+", spec_path), "resources"])
    lines = []
    for item in _read_items(file):
        value = item.value.get("value")
        is_empty = isinstance(value, dict) and not any(value.values())
        if is_empty and item.value.get("op") in ("add", "replace") and item.value.get("path") == pointer:
            lines.append(SourceLine(format_file_name(file), item.line(("value",))))
    return lines


def _is_same_object(finding: ScanDiagnosis, written: ScanDiagnosis, contribution: Contribution) -> bool:
    namespace = contribution.namespace or written.namespace
    identity = (written.kind, contribution.rename(written.name or ""), namespace, written.path)
    return identity == (finding.kind, finding.name or "", finding.namespace, finding.path)


def _has_name(finding: ScanDiagnosis, target: PatchTarget, contribution: Contribution) -> bool | None:
    """Return None for a regular expression that the lab does not evaluate."""
    patterns = [pattern.replace(".*", "*") or "*" for pattern in target.name.split("|")]
    if not all(map(_WILDCARDS.fullmatch, patterns)):
        return None
    return any(fnmatch.fnmatchcase(finding.name or "", contribution.rename(pattern)) for pattern in patterns)


def _has_kind(diagnosis: ScanDiagnosis, target: PatchTarget) -> bool:
    return target.kind == diagnosis.kind or not _NAME.fullmatch(target.kind)
