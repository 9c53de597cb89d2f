"""Keep the findings of a scan without ``--render`` that the rendered output neither repeats nor refutes.

A chart has other values, and a base can be applied without its overlays. Only a kustomization has one possible output.
"""

import os
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.manifest.read import quote_argument
from labtools.pods.outputs import RenderedInput
from labtools.reader.walk import InputReader
from labtools.scan.diagnosis import RUNNER_CONFIG, ScanDiagnosis
from labtools.scan.unapplied import is_finding, lacks_only_requests, mark_possible

_OTHER_VALUES = "the default values do not render this finding, but other values may"
_OWN_VALUES = "for a definite answer: lab scan --helm {chart} -f VALUES.yaml"


def mark_possible_by_defaults(diagnosis: ScanDiagnosis, rendering: RenderedInput, minor: int | None) -> ScanDiagnosis:
    """Make an empty block in a chart's output a possible finding if it is harmless only for lack of requests."""
    unit = rendering.find_origin(diagnosis.file)
    if unit is None or unit.chart is None or not lacks_only_requests(diagnosis):
        return diagnosis
    note = f"the default values request nothing, but any that do make it affected; {_OWN_VALUES}"
    return mark_possible(diagnosis, note.format(chart=quote_argument(unit.root)), minor)


def carry_over(
    plain: Sequence[ScanDiagnosis], rendered: Sequence[ScanDiagnosis], rendering: RenderedInput, reader: InputReader
) -> Iterator[ScanDiagnosis]:
    """Yield the findings of the plain scan that have to stay, as possible ones."""
    findings = [diagnosis for diagnosis in rendered if is_finding(diagnosis)]
    places = {(finding.location, finding.path) for finding in findings}
    sources = {source for finding in findings for source in finding.sources}
    remaining = [item for item in plain if is_finding(item) and (item.location, item.path) not in places]
    remaining = [item for item in remaining if item.location not in sources]
    for diagnosis in remaining:
        if chart := rendering.find_chart_unit(diagnosis.file):
            chart_findings = [finding for finding in findings if finding.file in chart.outputs and not finding.sources]
            is_repeated = any(_may_repeat(finding, diagnosis) for finding in chart_findings)
            note = "" if is_repeated else f"{_OTHER_VALUES}; {_OWN_VALUES.format(chart=quote_argument(chart.root))}"
        else:
            note = _explain_elsewhere(diagnosis.file, rendering, reader)
        if note:
            is_current = diagnosis.affected is not False
            yield replace(diagnosis, affected=None if is_current else False, depends=not is_current, note=note)


def _may_repeat(rendered: ScanDiagnosis, written: ScanDiagnosis) -> bool:
    return rendered.file == written.file or rendered.reason == written.reason == RUNNER_CONFIG


def _explain_elsewhere(file: str, rendering: RenderedInput, reader: InputReader) -> str:
    """Return what a finding in a file depends on, or nothing if all possible builds refute it."""
    path = os.path.realpath(file)
    known = reader.kustomizations
    builds = [build for build in reader.planned_builds if path in build.references.files]
    unbuilt = [build.folder for build in builds if not rendering.find_origin(build.file)]
    if len(unbuilt) == len(builds):
        return "it is affected only together with objects that --render has replaced; check it without that flag"
    if base := next((folder for folder in unbuilt if folder not in known.roots), None):
        return f"it is affected if you apply {base} without an overlay"
    if not (known.find_owner(file) or any(path in build.references.resources for build in builds)):
        return "a kustomization stores this file in a Secret or ConfigMap, and something may apply it from there"
    return ""
