"""Keep the findings of a scan without ``--render`` that the rendered output neither repeats nor refutes.

A chart has other values, and a base can be applied without its overlays. Only a kustomization has one possible output.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.manifest.render import Rendering
from lab.scan.diagnosis import RUNNER_CONFIG, TEMPLATE, ScanDiagnosis
from lab.scan.unapplied import doubt, is_finding, lacks_only_requests

_OWN_VALUES = "for a definite answer: lab scan --helm {chart} -f VALUES.yaml"


def doubt_defaults(diagnosis: ScanDiagnosis, rendering: Rendering, minor: int | None) -> ScanDiagnosis:
    """Make an empty block in a chart's output a possible finding if it is harmless only for lack of requests."""
    unit = rendering.find_origin(diagnosis.file)
    if unit is None or not unit.is_chart or not lacks_only_requests(diagnosis):
        return diagnosis
    note = f"the default values request nothing, but any that do make it affected; {_OWN_VALUES}"
    return doubt(diagnosis, note.format(chart=unit.argument), minor)


def carry_over(
    plain: Sequence[ScanDiagnosis], rendered: Sequence[ScanDiagnosis], rendering: Rendering
) -> Iterator[ScanDiagnosis]:
    """Yield the findings of the plain scan that have to stay, as possible ones."""
    findings = [diagnosis for diagnosis in rendered if is_finding(diagnosis)]
    places = {(finding.location, finding.path) for finding in findings}
    sources = {source for finding in findings for source in finding.sources}
    remaining = [item for item in plain if is_finding(item) and (item.location, item.path) not in places]
    remaining = [item for item in remaining if item.location not in sources]
    written = Counter(diagnosis.file for diagnosis in remaining)
    for diagnosis in remaining:
        if chart := rendering.find_chart_unit(diagnosis.file):
            own = [finding for finding in findings if finding.file in chart.outputs and not finding.sources]
            note = _explain_in_chart(
                diagnosis, own, written[diagnosis.file], has_output=diagnosis.file in chart.outputs
            )
            note = note and f"{note}; {_OWN_VALUES.format(chart=chart.argument)}"
        else:
            note = _explain_elsewhere(diagnosis, rendering)
        if note:
            is_current = diagnosis.affected is not False
            yield replace(diagnosis, affected=None if is_current else False, depends=not is_current, note=note)


def _explain_in_chart(
    diagnosis: ScanDiagnosis, findings: Sequence[ScanDiagnosis], written: int, *, has_output: bool
) -> str:
    """Return what a finding depends on, or nothing if the chart's output repeats it. Its file has ``written`` ones."""
    repeated = sum(finding.file == diagnosis.file for finding in findings)
    is_repeated_runner = diagnosis.reason == RUNNER_CONFIG and any(item.reason == RUNNER_CONFIG for item in findings)
    if repeated >= written or is_repeated_runner:
        return ""
    if repeated:
        return "the default values render only some of the empty blocks of this template"
    if has_output:
        return "it is not affected with the default values, but other values may change that"
    if diagnosis.reason == TEMPLATE:
        return "this file has no output of its own with the default values, but other values or templates may use it"
    return "whether the chart deploys this depends on its values"


def _explain_elsewhere(diagnosis: ScanDiagnosis, rendering: Rendering) -> str:
    """Return what a finding depends on, or nothing if all possible builds refute it."""
    if not rendering.list_builds(diagnosis.file):
        return "it is affected only together with objects that --render has replaced; check it without that flag"
    if base := rendering.find_unbuilt_base(diagnosis.file):
        return f"it is affected if you apply {base} without an overlay"
    if rendering.is_generator_input(diagnosis.file):
        return "a kustomization stores this file in a Secret or ConfigMap, and something may apply it from there"
    return ""
