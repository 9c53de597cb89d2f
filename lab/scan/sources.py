"""Find the lines that a finding in rendered output comes from."""

from __future__ import annotations

import fnmatch
import os
import re
from collections.abc import Sequence
from dataclasses import replace

from lab.core.formatting import group_pairs
from lab.core.texts import UnreadableText, format_file_name, read_text
from lab.manifest.kustomize import Patch, PatchTarget
from lab.manifest.lineage import Contribution
from lab.manifest.read import Item, read
from lab.manifest.render import Rendering, Unit
from lab.manifest.templates.coverage import ChartTemplates
from lab.manifest.templates.documents import Document, split_documents
from lab.manifest.templates.expansion import Line
from lab.scan.diagnosis import RUNNER_CONFIG, ScanDiagnosis, SourceLine
from lab.scan.facts import EMPTY_BLOCK
from lab.scan.templates import diagnose_expanded

_NAME = re.compile(r"[\w.-]+")
_WILDCARDS = re.compile(r"[\w.*-]+")


def locate_in_chart(finding: ScanDiagnosis, templates: ChartTemplates) -> ScanDiagnosis:
    """Add the blocks that may render empty in the document that it comes from, if only one document can be that."""
    template = templates.by_source.get(finding.template)
    if template is None or finding.reason != EMPTY_BLOCK:
        return finding
    origins = _find_documents(finding, [templates.expand(template)])
    origins = origins or _find_documents(finding, templates.expand_read_files(template))
    if len(origins) != 1:
        return finding
    [(lines, document)] = origins
    blocks = [diagnosis.location for diagnosis, position in diagnose_expanded(lines) if document.has_line(position)]
    return replace(finding, sources=tuple(dict.fromkeys(blocks)))


def _find_documents(finding: ScanDiagnosis, texts: Sequence[list[Line]]) -> list[tuple[list[Line], Document]]:
    origins = []
    for lines in texts:
        documents = split_documents(lines)
        origins += [(lines, entry) for entry in documents if entry.may_render(finding.kind or "", finding.name or "")]
    return origins


class BuildSources:
    """Matches the objects that kustomizations have built with those that a scan without rendering has read."""

    def __init__(self, written: Sequence[ScanDiagnosis], rendering: Rendering) -> None:
        self._written = group_pairs((os.path.realpath(entry.file), entry) for entry in written)
        self._rendering = rendering
        self._contributions: dict[str, list[Contribution]] = {}

    def locate(self, finding: ScanDiagnosis, unit: Unit) -> ScanDiagnosis:
        """Add the lines of the resources and patches that give its object the block."""
        if finding.inside or finding.reason == RUNNER_CONFIG:
            lines = self._find_embedded(finding, unit)
        else:
            lines = self._find_exact(finding, unit) or self._find_selected(finding, unit)
            lines = lines or self._find_operations(finding, unit)
        return replace(finding, sources=tuple(dict.fromkeys(lines)), overlay=unit.root)

    def _find_embedded(self, finding: ScanDiagnosis, unit: Unit) -> list[SourceLine]:
        """Kustomize renames nothing in a string."""
        identity = (finding.kind, finding.name, finding.reason)
        lines = []
        for file, entries in self._written.items():
            if unit in self._rendering.list_builds(file):
                lines += [entry.location for entry in entries if (entry.kind, entry.name, entry.reason) == identity]
        return lines

    def _find_exact(self, finding: ScanDiagnosis, unit: Unit) -> list[SourceLine]:
        lines = []
        for contribution, entry in self._list_candidates(finding, unit):
            if contribution.patch is None:
                is_same = _is_same_object(finding, entry, contribution)
            else:
                is_same = _is_patched(finding, entry, contribution, contribution.patch) is True
            if is_same:
                lines.append(entry.location)
        return lines

    def _find_selected(self, finding: ScanDiagnosis, unit: Unit) -> list[SourceLine]:
        """Return the patches that may select the object, by labels or by a pattern that the lab does not evaluate."""
        lines = []
        for contribution, entry in self._list_candidates(finding, unit):
            if contribution.patch and _is_patched(finding, entry, contribution, contribution.patch) is None:
                lines.append(entry.location)
        return lines

    def _find_operations(self, finding: ScanDiagnosis, unit: Unit) -> list[SourceLine]:
        """Return the lines of JSON patch files that write its block. Without the target, that may be any object's."""
        lines = []
        for contribution in self._trace(unit):
            patch = contribution.patch
            if patch is None or patch.target is None or patch.is_inline:
                continue
            if _is_patched(finding, finding, contribution, patch) is not False:
                file = patch.file if os.path.isabs(unit.root) else os.path.relpath(patch.file)
                lines += _list_operations(file, finding.path)
        return lines

    def _trace(self, unit: Unit) -> list[Contribution]:
        if unit.root not in self._contributions:
            self._contributions[unit.root] = self._rendering.trace(unit)
        return self._contributions[unit.root]

    def _list_candidates(self, finding: ScanDiagnosis, unit: Unit) -> list[tuple[Contribution, ScanDiagnosis]]:
        candidates = []
        for contribution in self._trace(unit):
            for entry in self._written.get(contribution.file, ()):
                if entry.reason == finding.reason and _is_part_of(entry, contribution.patch):
                    candidates.append((contribution, entry))
        return candidates


def _list_operations(file: str, spec_path: str) -> list[SourceLine]:
    """Return the operations of a JSON patch that give the pod spec at a path an empty block."""
    pointer = "/".join(["", *re.findall(r"[^.\[\]]+", spec_path), "resources"])
    try:
        items = [entry for entry in read(read_text(file), file) if isinstance(entry, Item)]
    except UnreadableText:
        return []
    lines = []
    for item in items:
        value = item.value.get("value")
        is_empty = isinstance(value, dict) and not any(value.values())
        if is_empty and item.value.get("op") in ("add", "replace") and item.value.get("path") == pointer:
            lines.append(SourceLine(format_file_name(file), item.line(("value",))))
    return lines


def _is_same_object(finding: ScanDiagnosis, written: ScanDiagnosis, contribution: Contribution) -> bool:
    namespace = contribution.namespace or written.namespace
    identity = (written.kind, contribution.rename(written.name or ""), namespace, written.path)
    return identity == (finding.kind, finding.name or "", finding.namespace, finding.path)


def _is_part_of(written: ScanDiagnosis, patch: Patch | None) -> bool:
    """A kustomization can have several inline patches. A JSON patch is read under the name of its target."""
    if patch is None or not patch.is_inline:
        return True
    targets = [patch.target, *patch.own]
    return any(target and _has_kind(written, target) and target.name == (written.name or "") for target in targets)


def _is_patched(
    finding: ScanDiagnosis, written: ScanDiagnosis, contribution: Contribution, patch: Patch
) -> bool | None:
    """Return whether a patch selects an object, or None if that is unknown."""
    target = patch.target or PatchTarget(written.kind or "", written.name or "")
    if not _has_kind(finding, target):
        return False
    patterns = [pattern.replace(".*", "*") or "*" for pattern in target.name.split("|")]
    if not all(map(_WILDCARDS.fullmatch, patterns)):
        return None
    if not any(fnmatch.fnmatchcase(finding.name or "", contribution.rename(pattern)) for pattern in patterns):
        return False
    return None if patch.has_selector else True


def _has_kind(diagnosis: ScanDiagnosis, target: PatchTarget) -> bool:
    return target.kind == diagnosis.kind or not _NAME.fullmatch(target.kind)
