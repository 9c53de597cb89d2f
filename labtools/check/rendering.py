"""Render the charts of an input for one cluster, and decide which failures of helm leave objects unjudged."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from lab.core.formatting import group_pairs
from labtools.check import capabilities
from labtools.check.definitions import Definition, list_definitions
from labtools.check.discovery import Discovery
from labtools.reader.chart_parts import add_parts
from labtools.reader.charts import ChartInput
from labtools.reader.file_parts import InputParts
from labtools.reader.parts import Fit, Role
from labtools.reader.rendering import ChartRendering, RenderingJob, render_all
from labtools.reader.walk import InputSelection
from labtools.unjudged.gaps import CHART, VALUES_FILE, Gap, Unjudged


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
        jobs = [RenderingJob(chart, variant, kubeconfig=kubeconfig) for chart in charts for variant in chart.variants]
        by_chart = group_pairs((rendering.job.chart.folder, rendering) for rendering in render_all(jobs, selection))
    return {folder: add_parts(chart_renderings, selection) for folder, chart_renderings in by_chart.items()}


def list_gaps(by_version: Mapping[str, Sequence[ChartRendering]]) -> Iterator[Unjudged]:
    """Yield a part for each chart that is empty, and for each rendering that failed.

    The versions are in their order, by their labels, and have the same renderings.
    """
    histories = [dict(zip(by_version, versions, strict=True)) for versions in zip(*by_version.values(), strict=True)]
    jobs = [_get_last(history).job for history in histories if _has_objects(history)]
    taken = {job.variant.name for job in jobs if job.variant.fit is not Fit.UNLIKELY}
    for variants in group_pairs((_get_last(history).job.chart.folder, history) for history in histories).values():
        kept = [history for history in variants if not _is_wrong_guess(history, variants[0], taken)]
        is_subchart = _get_last(variants[0]).job.chart.is_subchart
        yield from _list_subchart_gaps(kept) if is_subchart else _list_chart_gaps(kept)


def _has_objects(history: Mapping[str, ChartRendering]) -> bool:
    return all(rendering.parts and not rendering.error for rendering in history.values())


def _is_wrong_guess(
    history: Mapping[str, ChartRendering], defaults: Mapping[str, ChartRendering], taken: set[str]
) -> bool:
    """Return whether a chart fails with values that seem to be another's.

    They are unlikely for it. Or another chart has ``taken`` them, and this one fails just as it does without them.
    """
    last = _get_last(history)
    variant = last.job.variant
    failure = _describe_variant(history)
    if variant.fit is Fit.CERTAIN or not failure or failure.gap is not Gap.VALUES_FAILED:
        return False
    return variant.fit is Fit.UNLIKELY or (variant.name in taken and last.error == _get_last(defaults).error)


def _list_chart_gaps(variants: Sequence[Mapping[str, ChartRendering]]) -> list[Unjudged]:
    """Return the failures of a chart. Its defaults need not render if deployed values do."""
    first = _get_last(variants[0]).job
    if not any(rendering.parts or rendering.error for history in variants for rendering in history.values()):
        return [Unjudged(Gap.EMPTY, first.chart.folder, CHART)]
    failures = list(filter(None, map(_describe_variant, variants)))
    rendered = [_get_last(history).job.variant for history in variants if _has_objects(history)]
    if any(variant.role is Role.DEPLOYED and variant.fit is not Fit.UNLIKELY for variant in rendered):
        return [part for part in failures if (part.gap, part.noun) != (Gap.VALUES_FAILED, CHART)]
    if len(failures) == len(variants) and len({part.gap for part in failures}) == 1:
        # All values have failed for one reason, which is thus the chart's.
        failures = failures[:1]
    if all(_get_last(history).error for history in variants) and failures[0].gap is Gap.VALUES_FAILED:
        gap = Gap.CHART_FAILED if first.variant.role is Role.DEPLOYED else Gap.INCOMPLETE_BASE
        failures[0] = Unjudged(gap, first.chart.folder, CHART, failures[0].error)
    return failures


def _list_subchart_gaps(variants: Sequence[Mapping[str, ChartRendering]]) -> Iterator[Unjudged]:
    """Yield the failures of a subchart alone. Its defaults need not render, because its parent completes them."""
    defaults, *others = map(_describe_variant, variants)
    # Helm ignores the kubeVersion of a subchart, and the dependencies of a disabled one.
    is_tool_fault = defaults and defaults.gap in (Gap.TOOL_MISSING, Gap.TOOL_FAILED)
    if defaults and (is_tool_fault or defaults in others):
        yield defaults
    yield from (failure for failure in others if failure and failure != defaults)


def _get_last(history: Mapping[str, ChartRendering]) -> ChartRendering:
    *_, last = history.values()
    return last


def _describe_variant(history: Mapping[str, ChartRendering]) -> Unjudged | None:
    """Return the part for values with which a chart does not render on some version."""
    errors = {label: rendering.error for label, rendering in history.items() if rendering.error}
    if not errors:
        return None
    # The last error names its version, unless every version has one.
    *_, label = errors
    error = errors[label] if len(errors) == len(history) else f"for {label}: {errors[label]}"
    is_new = any(new.error and not old.error for old, new in pairwise(history.values()))
    causes = (rendering.gap for rendering in history.values() if rendering.gap)
    gap = next(causes, Gap.NO_LONGER_RENDERS if is_new else Gap.VALUES_FAILED)
    last = _get_last(history).job
    if last.variant.files and gap not in (Gap.CHART_FAILED, Gap.REMOTE_DEPENDENCY):
        return Unjudged(gap, last.variant.name, VALUES_FILE, error)
    return Unjudged(gap, last.chart.folder, CHART, error)
