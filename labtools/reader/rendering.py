"""Render the charts of an input, and tell why one does not render."""

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from lab.core.signals import scratch_directory
from labtools.external.programs import ToolResult
from labtools.helm.chart import Chart
from labtools.helm.charts import CHART_FILE
from labtools.helm.errors import explain_error
from labtools.helm.schemas import may_fetch_schema
from labtools.helm.template import TemplateCall, run_templates
from labtools.reader.charts import ChartInput, Variant
from labtools.reader.parts import Part
from labtools.reader.walk import InputSelection
from labtools.unjudged.gaps import Gap

_EMPTY_CHART = "apiVersion: v2\nname: empty\nversion: 1.0.0\n"
_PLACEHOLDER = "release-name"
_MAX_RELEASE_NAME = 53
_PREFIX = re.compile(r"name: *\"?\{\{[- $]*\.Release\.Name[ -]*\}\}-")
_SHARED_NAME = re.compile(r"contains \S+ \S*[Rr]elease\.?Name")
"""The rule of `helm create`: the name of the release stands alone if it contains that of the chart."""


class RenderingJob(NamedTuple):
    """A chart with some values, for a ``version``. With a ``kubeconfig``, helm asks the server of that version.

    A release for a server is named after its chart, and so is one that ``is_named``. Any other keeps helm's
    placeholder, which is a part of the fingerprints of a scan.
    """

    chart: ChartInput
    variant: Variant
    version: str = ""
    kubeconfig: Path | None = None
    is_named: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ChartRendering:
    """What helm has printed for a job, or else its ``error``."""

    job: RenderingJob
    call: TemplateCall
    output: str
    error: str
    gap: Gap | None
    """The cause of that error, unless it is a template or the schema of the values."""
    is_empty: bool
    parts: Sequence[Part] = ()
    """See :mod:`labtools.reader.chart_parts`."""


def render_all(jobs: Sequence[RenderingJob], selection: InputSelection) -> list[ChartRendering]:
    """Return the rendering of each job."""
    calls = [_plan(job, selection) for job in jobs]
    renderings = []
    for job, call, result in zip(jobs, calls, run_templates(calls), strict=True):
        error = result.error
        gap = _classify(result, job, call) if error else None
        if failure := job.chart.failure:
            error = failure.error
            gap = failure.fault.gap if failure.fault else Gap.CHART_FAILED
        elif gap is Gap.REMOTE_DEPENDENCY:
            names = ", ".join(job.chart.chart.list_missing())
            error = f"found in Chart.yaml, but missing in charts/ directory: {names}"
        elif error:
            error = explain_error(error, call, job.variant.files)
        output = result.output
        renderings.append(
            ChartRendering(job=job, call=call, output=output, error=error, gap=gap, is_empty=not output.strip())
        )
    return renderings


def _plan(job: RenderingJob, selection: InputSelection) -> TemplateCall:
    chart = job.chart.chart
    return TemplateCall(
        chart=chart,
        version=job.version,
        kubeconfig=job.kubeconfig,
        release=_name_release(chart) if job.kubeconfig or job.is_named else "",
        namespace=selection.namespace,
        values=tuple(os.path.abspath(file.path) for file in job.variant.files),
        skips_schema=may_fetch_schema(chart),
    )


def _name_release(chart: Chart) -> str:
    """Return the name of the chart, or its first word if that gives shorter names. Helm's placeholder is long."""
    name = re.sub("[^a-z0-9]+", "-", chart.name.lower()).lstrip("-0123456789")
    text = "".join(text for part, _ in chart.walk() for text in part.templates.values())
    has_subcharts = any(entry.chart.list_manifests() for entry in chart.dependencies)
    stands_alone = _SHARED_NAME.search(text) and not (has_subcharts or _PREFIX.search(text))
    if len(name) > (_MAX_RELEASE_NAME if stands_alone else len(_PLACEHOLDER)):
        name = name.partition("-")[0][: len(_PLACEHOLDER)]
    return name.rstrip("-") or "release"


def _classify(result: ToolResult, job: RenderingJob, call: TemplateCall) -> Gap | None:
    """Return the cause of an error. Values are unreadable if helm refuses them for a chart without templates too."""
    if not result.fault and job.chart.chart.list_missing():
        return Gap.REMOTE_DEPENDENCY
    if call.values and not result.fault:
        with scratch_directory("lab-chart-") as folder:
            Path(folder, CHART_FILE).write_text(_EMPTY_CHART, encoding="utf-8")
            [result] = run_templates([TemplateCall(chart=folder, values=call.values)])
    if result.fault:
        return result.fault.gap
    return Gap.UNREADABLE if call.values and result.error else None
