"""Render the charts of an input for one cluster."""

from collections.abc import Sequence

from lab.core.formatting import group_pairs
from labtools.check import capabilities
from labtools.check.definitions import Definition, list_definitions
from labtools.check.discovery import Discovery
from labtools.reader.chart_parts import add_parts
from labtools.reader.charts import ChartInput
from labtools.reader.kept import InputParts
from labtools.reader.rendering import ChartRendering, RenderingJob, render_all
from labtools.reader.walk import InputSelection


def render_charts(source: InputParts, discovery: Discovery) -> list[ChartRendering]:
    """Return each chart's rendering with each of its values, for a cluster with the CRDs of the input.

    Those in the templates of a chart are known only afterwards. So a chart that may ask for them is rendered again.
    """
    written = list_definitions(source.parts)
    by_chart = _render(source.charts, source.selection, discovery, written)
    rendered = [(folder, list_definitions(chart_renderings[0].parts)) for folder, chart_renderings in by_chart.items()]
    for chart in source.charts:
        foreign = [
            entry for folder, chart_definitions in rendered if folder != chart.folder for entry in chart_definitions
        ]
        if foreign and _may_ask_for(chart, foreign):
            by_chart |= _render([chart], source.selection, discovery, [*written, *foreign])
    return [rendering for chart_renderings in by_chart.values() for rendering in chart_renderings]


def _may_ask_for(chart: ChartInput, definitions: Sequence[Definition]) -> bool:
    texts = [text for part, _ in chart.chart.walk() for text in part.templates.values() if "APIVersions" in text]
    return any(definition.group in text for definition in definitions for text in texts)


def _render(
    charts: Sequence[ChartInput], selection: InputSelection, discovery: Discovery, definitions: Sequence[Definition]
) -> dict[str, list[ChartRendering]]:
    if not charts:
        return {}
    with capabilities.serve(discovery, definitions) as kubeconfig:
        version = discovery.documents["/version"]["gitVersion"].removeprefix("v")
        jobs = [RenderingJob(chart, variant, version, kubeconfig) for chart in charts for variant in chart.variants]
        by_chart = group_pairs((rendering.job.chart.folder, rendering) for rendering in render_all(jobs, selection))
    return {folder: add_parts(chart_renderings, selection) for folder, chart_renderings in by_chart.items()}
