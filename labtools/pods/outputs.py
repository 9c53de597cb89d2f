"""Render the charts of an input for some versions, and choose the output that has the deployed pods."""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.manifest.read import MANIFEST_SUFFIXES
from labtools.helm import charts
from labtools.helm import versions as helm
from labtools.helm.chart_output import ChartOutput
from labtools.pods import repetitions
from labtools.reader import chart_gaps
from labtools.reader.build_parts import BuiltSource
from labtools.reader.chart_parts import make_source
from labtools.reader.charts import ChartInput, Variant
from labtools.reader.rendering import ChartRendering, RenderingJob, render_all
from labtools.reader.sources import Source
from labtools.reader.stream import Renderable
from labtools.reader.walk import InputReader
from labtools.unjudged.gaps import Gap, Unjudged

Served = Mapping[tuple[str, int], ChartRendering]
"""What charts have rendered for the API servers, by their directory and the minor version."""
ByMinors = Mapping[helm.Minors, ChartRendering]
"""The renderings of a chart with the same values. One stands for all versions that cannot differ."""
ChartValues = tuple[ChartInput, Variant]


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderingPlan:
    """The ``releases`` to render for, such as ``{36: "1.36.0"}``, unless an API server was ``served`` that version.

    Only a plan that ``tries_values`` renders each values file, besides the values of ``-f`` or the defaults.
    """

    releases: Mapping[int, str] = field(default_factory=dict)
    served: Served | None = None
    tries_values: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderedUnit:
    """A chart or an overlay that has ``outputs``, by the file that they are attributed to."""

    root: str
    outputs: Mapping[str, Sequence[Source]]
    chart: ChartOutput | None = None
    workload_files: frozenset[str] = frozenset()
    """The resources of a kustomization that define pods. Kustomizations that share one are alternatives."""


class RenderedInput:
    """The ``units`` with the deployed pods, the ``gaps`` of the charts, and their ``other_renderings``."""

    def __init__(self, reader: InputReader, renderable: Renderable, plan: RenderingPlan) -> None:
        self._reader = reader
        self._plan = plan
        histories = _render(_list_variants(renderable.charts, plan), plan, reader)
        self.units: list[RenderedUnit] = []
        self.other_renderings: list[ChartRendering] = []
        self._defaults: dict[str, chart_gaps.History] = {}
        for job, history in histories:
            if job.variant is not job.chart.variants[0]:
                self.other_renderings += history.values()
                continue
            self._defaults[job.chart.folder] = _label(history)
            if unit := self._merge_chart(history):
                self.units.append(unit)
        self.builds = [source for source in renderable.builds if not source.is_replaced]
        self.units += _list_overlays(self.builds)
        labelled = [_label(history) for job, history in histories if not job.chart.is_subchart]
        passed = Variant(files=tuple(reader.selection.values))
        self.gaps = [_excuse_values(gap, passed) for gap in chart_gaps.list_gaps(labelled, keeps_values=True)]
        self.charts = {unit.root: unit.chart for unit in self.units if unit.chart}
        self._by_chart = {os.path.realpath(unit.root): unit for unit in self.units if unit.chart}
        self._by_output = {file: unit for unit in self.units for file in unit.outputs}
        reader.kustomizations.replace_roots((), {file: unit.root for file, unit in self._by_output.items()})

    def try_values(self, trials: Iterable[ChartValues]) -> list[Unjudged]:
        """Render charts with further values files, for ``other_renderings``. Return the failures."""
        histories = [history for _, history in _render(trials, self._plan, self._reader)]
        self.other_renderings += [rendering for history in histories for rendering in history.values()]
        gaps = chart_gaps.list_trial_gaps(list(map(_label, histories)), self._defaults)
        return [_excuse_values(gap, Variant()) for gap in gaps]

    def has_chart(self, real_path: str) -> bool:
        return real_path in self._by_chart

    def find_origin(self, file: str) -> RenderedUnit | None:
        return self._by_output.get(file)

    def find_chart_unit(self, path: str) -> RenderedUnit | None:
        for parent in Path(os.path.abspath(path)).parents:
            unit = self._by_chart.get(os.path.realpath(parent))
            if unit and self._reader.known_charts.is_part(path, unit.root):
                return unit
        return None

    def _merge_chart(self, history: ByMinors) -> RenderedUnit | None:
        texts = {minors: rendering.output for minors, rendering in history.items() if not rendering.error}
        merged = list(helm.merge_versions(texts, is_partial=len(texts) < len(history)))
        if not merged:
            return None
        newest = history[max(texts)]
        chart = ChartOutput(newest.job.chart.chart, newest.call, merged, self._reader.listing.exclusions)
        outputs: dict[str, list[Source]] = {}
        for template, text in merged:
            file = _attribute(template, chart)
            source = make_source(newest.job, template, [text], self._reader.selection).attribute_to(file)
            sources = outputs.setdefault(file, [])
            if source.excerpts:
                sources.append(replace(source, minors=text.minors))
        return RenderedUnit(root=newest.job.chart.folder, outputs=outputs, chart=chart)


def _list_variants(inputs: Sequence[ChartInput], plan: RenderingPlan) -> Iterator[ChartValues]:
    """Yield each chart with each of the planned values. The parent of a subchart has the pods of its defaults."""
    for chart in inputs:
        variants = chart.variants if plan.tries_values else chart.variants[:1]
        if not chart.is_parent:
            yield from ((chart, variant) for variant in (variants[1:] if chart.is_subchart else variants))


def _render(
    variants: Iterable[ChartValues], plan: RenderingPlan, reader: InputReader
) -> list[tuple[RenderingJob, ByMinors]]:
    served = plan.served or {}
    planned = [_plan_jobs(chart, variant, plan) for chart, variant in variants]
    missing = [job for jobs in planned for minors, job in jobs.items() if (job.chart.folder, minors[-1]) not in served]
    rendered = iter(render_all(missing, reader.selection))
    histories: list[tuple[RenderingJob, ByMinors]] = []
    for jobs in planned:
        history = {minors: served.get((job.chart.folder, minors[-1])) or next(rendered) for minors, job in jobs.items()}
        histories.append((jobs[max(jobs)], history))
    return histories


def _plan_jobs(chart: ChartInput, variant: Variant, plan: RenderingPlan) -> dict[helm.Minors, RenderingJob]:
    groups = helm.group_minors(chart.chart, tuple(plan.releases), [file.path for file in variant.files])
    is_named = plan.served is not None
    return {group: RenderingJob(chart, variant, plan.releases[group[-1]], is_named=is_named) for group in groups}


def _label(history: ByMinors) -> chart_gaps.History:
    return {helm.format_minors(minors): history[minors] for minors in sorted(history)}


def _excuse_values(gap: Unjudged, passed: Variant) -> Unjudged:
    """A values file that helm cannot parse is a failed rendering. One that is ``passed`` with ``-f`` stays an error."""
    if gap.gap is Gap.UNREADABLE and gap.file == passed.name:
        return replace(gap, chart="", is_deployed=False)
    return replace(gap, gap=Gap.VALUES_FAILED) if gap.is_deployed and gap.gap is Gap.UNREADABLE else gap


def _list_overlays(sources: Sequence[BuiltSource]) -> Iterator[RenderedUnit]:
    """Yield each kustomization. An object that nested ones repeat stays only in the output of the outermost."""
    objects = {source.file: repetitions.list_objects(source.attribute_to(source.file).excerpts) for source in sources}
    for source in sources:
        built = objects[source.file]
        for outer in sources:
            if outer.build.includes(source.build):
                built = repetitions.drop_repeated(built, objects[outer.file])
        kept = [replace(source, excerpts=[obj.excerpt for obj in built])] if built else []
        unit = source.unit
        yield RenderedUnit(root=unit.folder, outputs={source.file: kept}, workload_files=unit.workload_sources)


def _attribute(name: str, output: ChartOutput) -> str:
    """Return the file of a template, or Chart.yaml if that is no YAML file, as in an archive."""
    template = output.templates.get(name)
    if template and template.is_in_chart and name.endswith(MANIFEST_SUFFIXES):
        return template.location.name
    return output.chart.location.join(charts.CHART_FILE).name
