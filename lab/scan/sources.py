"""Find the lines that a finding in a chart's output comes from."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from lab.manifest.templates.coverage import ChartTemplates
from lab.manifest.templates.documents import Document, split_documents
from lab.manifest.templates.expansion import Line
from lab.scan.diagnosis import ScanDiagnosis
from lab.scan.facts import EMPTY_BLOCK
from lab.scan.templates import diagnose_expanded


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
    blocks = [entry.diagnosis.location for entry in diagnose_expanded(lines) if document.has_line(entry.position)]
    return replace(finding, sources=tuple(dict.fromkeys(blocks)))


def _find_documents(finding: ScanDiagnosis, texts: Sequence[list[Line]]) -> list[tuple[list[Line], Document]]:
    origins = []
    for lines in texts:
        documents = split_documents(lines)
        origins += [(lines, entry) for entry in documents if entry.may_render(finding.kind or "", finding.name or "")]
    return origins
