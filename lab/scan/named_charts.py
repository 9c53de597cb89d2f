"""Account for the templates of a chart that ``--helm`` has rendered."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from lab.core.texts import UnreadableText, read_text
from lab.manifest import helm
from lab.manifest.exclusions import Exclusions
from lab.manifest.read import format_argument
from lab.manifest.templates import accounting
from lab.manifest.templates.chart import Chart, Location, parse_mapping
from lab.manifest.templates.coverage import ChartTemplates
from lab.manifest.templates.documents import split_documents
from lab.manifest.templates.expansion import Line
from lab.manifest.templates.switches import Switches
from lab.manifest.unevaluated import Unevaluated
from lab.manifest.values_files import ValuesFile
from lab.manifest.workloads import Object
from lab.scan.diagnosis import ScanDiagnosis
from lab.scan.templates import Suspect, diagnose_expanded

_CHAINED_CONDITION = re.compile(r"\{\{-?\s*else\s+(?:if|with)\b")


class NamedChart:
    """The output of a chart without its excluded templates, and what that output does not show."""

    def __init__(
        self, chart: str, output: helm.NamedOutput, values: Sequence[ValuesFile], exclusions: Exclusions
    ) -> None:
        self.templates = _open_templates(chart)
        self._has_values = bool(values)
        self._exclusions = exclusions
        excluded = accounting.list_excluded(self.templates, exclusions)
        self._included = [template for source, template in self.templates.by_source.items() if source not in excluded]
        texts = [text for source, texts in output.by_source.items() if source not in excluded for text in texts]
        self.manifests = "".join(texts)
        disabled = self.templates.list_disabled(output.by_source, [_read_values(file) for file in values])
        self._disabled = [entry for entry in disabled if entry.template.source not in excluded]
        self._command = shlex.join(["lab", "scan", f"--helm={format_argument(chart)}", "--values=VALUES.yaml"])

    def list_unevaluated(self) -> list[Unevaluated]:
        """Return the templates whose pods were not rendered."""
        return list(accounting.describe(self.templates, self._disabled, self._command))

    def list_suspects(self) -> list[ScanDiagnosis]:
        """Return the blocks that may render empty, and that the output does not show."""
        diagnoses = {}
        if not self._has_values:
            for diagnosis in self._list_conditional_blocks():
                note = f"{diagnosis.note}, but the default values may skip it; for a definite answer, pass -f FILE"
                diagnoses[diagnosis.location] = replace(diagnosis, note=note)
        for entry in self._disabled:
            advice = f"set {' and '.join(entry.switches)}" if entry.switches else "switch it on"
            for diagnosis, position, *_ in diagnose_expanded(self.templates.expand(entry.template)):
                if any(document.has_line(position) for document in entry.documents):
                    note = f"{diagnosis.note}, but these values do not render it; for a definite answer, {advice}"
                    diagnoses[diagnosis.location] = replace(diagnosis, note=note)
        return list(diagnoses.values())

    def _list_conditional_blocks(self) -> Iterator[ScanDiagnosis]:
        """Yield the blocks that the default values may not have rendered, although their template has output."""
        included = set()
        for template in self._included:
            lines = self.templates.expand(template)
            switches = Switches(lambda: [self.templates.chart.values], template.path)
            for suspect in diagnose_expanded(lines):
                included.add(suspect.diagnosis.location)
                if not _was_rendered(suspect, lines, switches):
                    yield suspect.diagnosis
        for template in {template.chart: template for template in self._included}.values():
            for lines in self.templates.expand_read_files(template):
                for diagnosis, *_ in diagnose_expanded(lines):
                    if diagnosis.location not in included and not self._exclusions.exclude(diagnosis.file):
                        yield diagnosis


def _was_rendered(suspect: Suspect, lines: Sequence[Line], switches: Switches) -> bool:
    """Return whether all of a block is in the output of its document, for certain."""
    is_repeated = any(scope.startswith("range") for scope in suspect.scopes)
    if suspect.has_branches or is_repeated:
        return False
    document = next(document for document in split_documents(lines) if document.has_line(suspect.position))
    if suspect.scopes == document.scopes:
        return True
    # The scope of an `else if` does not have the conditions before it.
    is_chained = any(_CHAINED_CONDITION.search(line.text) for line in lines[: suspect.position + 1])
    return not is_chained and switches.evaluate(suspect.scopes) is True


def _open_templates(chart: str) -> ChartTemplates:
    """Return the templates of a chart. If one of a repository cannot be downloaded, it counts as unreadable."""
    if os.path.exists(chart):
        return ChartTemplates(Chart.open(chart))
    return ChartTemplates(Chart.unpack(Location(chart), helm.pull(chart)))


def _read_values(file: ValuesFile) -> Object:
    """Return the values of a file. Helm can also read those that a plugin or a server provides."""
    with suppress(UnreadableText):
        return parse_mapping(read_text(file.path))
    return {}
