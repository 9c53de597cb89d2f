"""Scan charts with each of the values files that `lab check` finds for them."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from lab.core.texts import printable
from lab.manifest.podspecs import list_workloads
from lab.manifest.read import quote_argument
from lab.manifest.workloads import Workload
from labtools.helm import versions as helm
from labtools.helm.chart_output import ChartOutput
from labtools.reader.chart_parts import make_source
from labtools.reader.charts import Variant
from labtools.reader.parts import Fit, ObjectPart, Role
from labtools.reader.rendering import ChartRendering
from labtools.reader.sources import Source
from labtools.reader.walk import InputSelection
from labtools.scan.diagnosis import ScanDiagnosis
from labtools.scan.other_values import diagnose_if_suspect, place_finding
from labtools.scan.unapplied import mark_possible
from labtools.unjudged.gaps import Gap


@dataclass(frozen=True, slots=True, kw_only=True)
class ValuesScan:
    """What the chart in ``folder`` renders with one values ``file``."""

    folder: str
    file: str
    specs: int
    findings: Sequence[ScanDiagnosis]


def scan_values_files(renderings: Iterable[ChartRendering], selection: InputSelection) -> list[ValuesScan]:
    """Return a result for each rendering that helm has accepted."""
    return [_scan(rendering, selection) for rendering in renderings if not rendering.error]


def _scan(rendering: ChartRendering, selection: InputSelection) -> ValuesScan:
    chart, variant, *_ = rendering.job
    texts = list(helm.merge_versions({(): rendering.output}))
    output = ChartOutput(chart.chart, rendering.call, texts, selection.listing.exclusions)
    findings = []
    specs = 0
    for name, text in texts:
        template = output.templates.get(name)
        if template is None:
            continue
        for workload in _list_workloads(make_source(rendering.job, name, [text], selection)):
            specs += 1
            if finding := diagnose_if_suspect(workload):
                placed = place_finding(finding, template, output)
                findings.append(_qualify(placed, variant, chart.folder, chart.is_subchart))
    return ValuesScan(folder=chart.folder, file=variant.name, specs=specs, findings=findings)


def _list_workloads(source: Source) -> Iterator[Workload]:
    for part in source.list_parts():
        if isinstance(part, ObjectPart) and part.gap is not Gap.OTHER_NAMESPACE:
            yield from list_workloads(part.item)


def _qualify(finding: ScanDiagnosis, variant: Variant, folder: str, is_subchart: bool) -> ScanDiagnosis:
    """Only a file in the chart is certainly meant for it, and a file in ``ci`` only tries it out."""
    note = printable(f"helm renders it with {variant.name}")
    if not finding.affected:
        return mark_possible(finding, f"{note}, and any request then makes it affected", None)
    if variant.fit is Fit.CERTAIN and variant.role is Role.DEPLOYED and not is_subchart:
        return replace(finding, note=note)
    command = f"lab scan --helm {quote_argument(folder)} -f VALUES.yaml"
    return replace(finding, affected=None, note=printable(f"{note}; for a definite answer: {command}"))
