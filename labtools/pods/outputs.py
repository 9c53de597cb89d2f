"""Choose the rendered sources that are deployed with the default values, and track which files they replace."""

import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import Path

from lab.manifest.read import MANIFEST_SUFFIXES, identify_file
from labtools.helm import charts
from labtools.helm import versions as helm
from labtools.helm.chart_output import ChartOutput
from labtools.pods import repetitions
from labtools.reader.build_parts import Builds
from labtools.reader.chart_files import is_plain_workload, is_replaced_by_chart
from labtools.reader.chart_parts import make_source
from labtools.reader.listing import ListedFile
from labtools.reader.rendering import ChartRendering, RenderingJob, render_all
from labtools.reader.sources import Source
from labtools.reader.walk import InputReader
from labtools.unjudged.gaps import CHART, Gap, Unjudged

Served = Mapping[tuple[str, int], ChartRendering]
"""What charts have rendered for the API servers, by their directory and the minor version."""


@dataclass
class RenderedUnit:
    """A chart, an outermost kustomization or an overlay. It can have a ``failure`` for only some versions."""

    root: str
    is_chart: bool
    failure: Unjudged | None = None
    chart: ChartOutput | None = None
    sources: set[object] = field(default_factory=set)
    """The identities of the files that a kustomization reads."""
    workload_files: frozenset[str] = frozenset()
    """Those of them that define pods. Kustomizations that share one are alternatives."""
    outputs: dict[str, list[Source]] = field(default_factory=dict)
    """The rendered objects, by the file that they are attributed to."""
    namespaces: set[str] = field(default_factory=set)
    """The namespaces in the output of a kustomization."""


class RenderedInput:
    """The outputs of the charts with their default values, and of the kustomizations.

    An included kustomization counts if it is an overlay, because that may be deployed by itself: of ``all`` ->
    ``prod`` -> ``base``, where ``base`` only lists manifests, ``all`` and ``prod`` count.
    """

    def __init__(self, reader: InputReader, releases: Mapping[int, str], served: Served) -> None:
        self.selection = reader.selection
        self._kustomizations = reader.kustomizations
        self._known_charts = reader.known_charts
        built = list(_list_kustomizations(reader))
        roots = set(reader.kustomizations.roots)
        # An included overlay need not be complete. If it is not, it is only a base of the others.
        self._bases = [unit for unit in built if not (unit.outputs or unit.root in roots)]
        self.units = [
            *_list_charts(reader, releases, served),
            *(unit for unit in built if unit.outputs or unit.root in roots),
        ]
        self._by_folder = {(unit.is_chart, os.path.realpath(unit.root)): unit for unit in self.units}
        self._by_output: dict[str, RenderedUnit] = {}
        for unit in self.units:
            self._by_output |= dict.fromkeys(unit.outputs, unit)
        self.charts = {unit.root: unit.chart for unit in self.units if unit.chart}
        self.other_values = {path: folder for folder, paths in reader.charts.other_values.items() for path in paths}
        """The chart of each values file that was not rendered."""
        self._by_chart_path = {os.path.abspath(unit.root): unit for unit in self.units if unit.chart}
        self._output_files = set(map(identify_file, self._by_output))
        self._replaced = self._identify_replaced_files()
        reader.kustomizations.replace_roots((), {file: unit.root for file, unit in self._by_output.items()})

    def _identify_replaced_files(self) -> set[object]:
        used: set[object] = set()
        still_needed: set[object] = set()
        for unit in self.units:
            if unit.outputs:
                used |= unit.sources
            else:
                still_needed |= unit.sources - self._identify_built_parts(unit)
        return used - still_needed

    def _identify_built_parts(self, failed: RenderedUnit) -> set[object]:
        """Return the files of a failed kustomization that one inside it has built for the same namespace."""
        built: set[object] = set()
        for unit in self.units:
            if not (unit.outputs and unit.sources < failed.sources):
                continue
            inclusions = chain.from_iterable(map(self._kustomizations.find_inclusions, unit.workload_files))
            if all(entry.namespace in (None, *unit.namespaces) for entry in inclusions if entry.root == failed.root):
                built |= unit.sources
        return built

    def find_unit(self, root: str, *, is_chart: bool) -> RenderedUnit | None:
        """Return the chart or kustomization in a directory, if it is one of those to render."""
        return self._by_folder.get((is_chart, os.path.realpath(root)))

    def find_origin(self, file: str) -> RenderedUnit | None:
        """Return the unit whose output is attributed to a file."""
        return self._by_output.get(file)

    def find_chart_unit(self, path: str) -> RenderedUnit | None:
        """Return the rendered chart that a file or directory is a part of."""
        for parent in Path(os.path.abspath(path)).parents:
            unit = self._by_chart_path.get(str(parent))
            if unit and self._known_charts.is_part(path, unit.root):
                return unit
        return None

    def list_builds(self, file: str) -> list[RenderedUnit]:
        """Return the kustomizations that were built from a file."""
        key = identify_file(file)
        return [unit for unit in self.units if unit.outputs and key in unit.sources]

    def is_generator_input(self, file: str) -> bool:
        """Return whether the builds read a file neither as a resource nor as a patch."""
        is_resource = any(os.path.realpath(file) in unit.workload_files for unit in self.units)
        return not is_resource and not self._kustomizations.find_owner(file)

    def find_unbuilt_base(self, file: str) -> str | None:
        """Return a kustomization that includes a file, and was built only as a part of others."""
        key = identify_file(file)
        return next((unit.root for unit in self._bases if key in unit.sources), None)

    def is_replaced(self, path: str, *, is_named: bool = False) -> bool:
        """Return whether rendered output stands for a file or directory of the input.

        :func:`is_replaced_by_chart` decides for the files of a chart. The resource of a kustomization is still
        evaluated as it is written if the command line names it.
        """
        key = identify_file(path)
        if key in self._output_files:
            return True
        if key in self._replaced:
            return not (is_named and is_plain_workload(path) and not self._kustomizations.find_owner(path))
        listed = ListedFile(path, is_named)
        units = (self._by_chart_path.get(str(parent)) for parent in Path(os.path.abspath(path)).parents)
        return any(is_replaced_by_chart(listed, unit.root, self._known_charts) for unit in units if unit)


def _list_kustomizations(reader: InputReader) -> Iterator[RenderedUnit]:
    """Yield each kustomization. An object that nested ones repeat stays only in the output of the outermost."""
    known = reader.kustomizations
    builds = Builds(reader)
    counted = [build for build in builds.built if build.folder in known.roots or known.is_overlay(build.folder)]
    sources = {build.folder: builds.make_source(build).attribute_to(build.file) for build in counted}
    objects = {folder: repetitions.list_objects(source.excerpts) for folder, source in sources.items()}
    for build in reader.builds:
        unit = RenderedUnit(build.folder, is_chart=False, failure=build.failure)
        unit.sources = set(map(identify_file, build.references.files))
        unit.workload_files = reader.list_workload_files(build)
        if (built := objects.get(build.folder)) is not None:
            unit.namespaces = {obj.namespace for obj in built}
            for outer in counted:
                if outer.includes(build):
                    built = repetitions.drop_repeated(built, objects[outer.folder])
            source = replace(sources[build.folder], excerpts=[obj.excerpt for obj in built])
            unit.outputs = {build.file: [source] if built else []}
        yield unit


def _list_charts(reader: InputReader, releases: Mapping[int, str], served: Served) -> Iterator[RenderedUnit]:
    """Yield each chart. It is rendered for those of the releases for which no server has had it rendered."""
    deployed = [entry for entry in reader.charts.inputs if not entry.is_subchart]
    groups = {entry.folder: helm.group_minors(entry.chart, tuple(releases)) for entry in deployed}
    jobs = {}
    for chart in deployed:
        for *_, minor in groups[chart.folder]:
            if (chart.folder, minor) not in served:
                jobs[chart.folder, minor] = RenderingJob(chart, chart.variants[0], releases[minor])
    renderings = {**served, **dict(zip(jobs, render_all(list(jobs.values()), reader.selection), strict=True))}
    for folder, minor_groups in groups.items():
        yield _merge_chart(folder, {group: renderings[folder, group[-1]] for group in minor_groups}, reader)


def _merge_chart(folder: str, by_minors: Mapping[helm.Minors, ChartRendering], reader: InputReader) -> RenderedUnit:
    errors = {minors: rendering.error for minors, rendering in by_minors.items() if rendering.error}
    outputs = {minors: rendering.output for minors, rendering in by_minors.items() if not rendering.error}
    unit = RenderedUnit(folder, is_chart=True)
    if merged := list(helm.merge_versions(outputs, is_partial=bool(errors))):
        chart = reader.known_charts.open(folder)
        newest = by_minors[max(outputs)]
        unit.chart = ChartOutput(chart, newest.call, merged, reader.listing.exclusions)
        for template, text in merged:
            file = _attribute(template, unit.chart)
            source = make_source(newest.job, template, [text], reader.selection).attribute_to(file)
            sources = unit.outputs.setdefault(file, [])
            if source.excerpts:
                sources.append(replace(source, minors=text.minors))
    if errors:
        gap = by_minors[min(errors)].gap or Gap.CHART_FAILED
        unit.failure = Unjudged(gap, folder, CHART, helm.describe_failure(errors, len(by_minors)))
    elif not unit.outputs:
        unit.failure = Unjudged(Gap.EMPTY, folder, CHART, "helm rendered no object")
    return unit


def _attribute(name: str, output: ChartOutput) -> str:
    """Return the file of a template, or Chart.yaml if that is no YAML file, as in an archive."""
    template = output.templates.get(name)
    if template and template.is_in_chart and name.endswith(MANIFEST_SUFFIXES):
        return template.location.name
    return output.chart.location.join(charts.CHART_FILE).name
