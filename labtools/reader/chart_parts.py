"""List the objects that a chart renders with each of its values."""

import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.core.formatting import group_pairs
from labtools.helm.chart import Location
from labtools.helm.chart_output import is_excluded
from labtools.helm.charts import CHART_FILE
from labtools.helm.versions import split_by_template
from labtools.reader.charts import ChartInput
from labtools.reader.parts import DeployedUnit, Fit, ObjectPart, Part, Role, digest_object
from labtools.reader.rendering import ChartRendering, RenderingJob
from labtools.reader.sources import Excerpt, Source
from labtools.reader.walk import InputSelection
from labtools.unjudged.gaps import Unjudged

_CRD = re.compile(r"(?:charts/[^/]+/)*crds/")


def add_parts(renderings: Sequence[ChartRendering], selection: InputSelection) -> list[ChartRendering]:
    """Return the renderings of one chart with their parts. The defaults come first.

    An object names the first one with the same content as its original. An object of the defaults is only a base if
    deployed values render it differently, because the defaults can be placeholders.

    If ``values-dev.yaml`` and ``values-prod.yaml`` give the same Service, both are judged. The output shows the first,
    which has the second file in ``repeated_with``.

    If the defaults give an Ingress the host ``SET_ME`` and ``values-prod.yaml`` replaces it, the first Ingress is a
    base, which need not be valid alone. It counts as deployed if ``values-dev.yaml`` renders it unchanged.
    """
    first: dict[tuple[str, bytes], ObjectPart] = {}
    changed = set()
    repeated = set()
    lists: list[list[Part]] = [list(_list_parts(rendering, selection)) for rendering in renderings]
    for parts in lists:
        for index, part in enumerate(parts):
            if isinstance(part, Unjudged):
                continue
            original = first.setdefault((part.item.file, digest_object(part.value)), part)
            if original.unit != part.unit:
                parts[index] = replace(part, original=original.key)
            if part.unit.values and part.role is Role.DEPLOYED:
                if part.unit.fit in (Fit.CERTAIN, Fit.LIKELY):
                    repeated.add(original.key)
                if original is part:
                    changed.add((part.item.file, part.group_kind))
    for index, part in enumerate(lists[0]):
        if isinstance(part, ObjectPart) and (part.item.file, part.group_kind) in changed and part.key not in repeated:
            lists[0][index] = replace(part, role=Role.BASE)
    _add_repetitions(lists)
    pairs = zip(renderings, lists, strict=True)
    return [replace(rendering, parts=parts, is_empty=not parts) for rendering, parts in pairs]


def _add_repetitions(lists: Sequence[list[Part]]) -> None:
    """Give each original the values files of its copies."""
    objects = [part for parts in lists for part in parts if isinstance(part, ObjectPart)]
    files = group_pairs((part.original, part.unit.values) for part in objects if part.original)
    for parts in lists:
        for index, part in enumerate(parts):
            if isinstance(part, ObjectPart) and part.key in files:
                parts[index] = replace(part, repeated_with=tuple(files[part.key]))


def _list_parts(rendering: ChartRendering, selection: InputSelection) -> Iterator[Part]:
    for template, texts in sorted(group_pairs(split_by_template(rendering.output)).items()):
        yield from make_source(rendering.job, template, texts, selection).list_parts()


def make_source(job: RenderingJob, template: str, texts: Sequence[str], selection: InputSelection) -> Source:
    """Return what a template has rendered. It is empty if the template is excluded, or is read as it is written."""
    chart, variant, *_ = job
    defaults = [chart.chart.location.join("values.yaml").name] if chart.chart.values else []
    unit = DeployedUnit(
        name=f"{chart.folder} with {variant.name}" if variant.files else chart.folder,
        folder=chart.folder,
        is_rendered=True,
        is_chart=True,
        workload_sources=frozenset([os.path.realpath(chart.folder)]),
        settings=(*(file.name for file in variant.files), *defaults),
        values="" if variant.files == tuple(selection.values) else variant.name,
        fit=variant.fit,
    )
    location = _locate(chart, template)
    is_read_as_written = _CRD.match(template) and not location.member and selection.listing.has(location.file)
    is_left_out = is_read_as_written or is_excluded(location, selection.listing.exclusions)
    return Source(
        file=location.name,
        excerpts=[] if is_left_out else [Excerpt(text, location.name) for text in texts],
        unit=unit,
        role=variant.role,
        selected_namespace=selection.namespace,
        key=f"{unit.name}: {template}",
    )


def _locate(chart: ChartInput, template: str) -> Location:
    """Return where a file of helm's output comes from. A subchart can have an alias, and can be an archive."""
    for part, path in sorted(chart.chart.walk(), key=lambda entry: -len(entry[1])):
        prefix = "".join(f"charts/{dependency.name}/" for dependency in path)
        if template.startswith(prefix):
            return part.location.join(template.removeprefix(prefix))
    return chart.chart.location.join(CHART_FILE)
