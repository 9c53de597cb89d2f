"""Render the charts of an input for one cluster, and decide which failures of helm leave objects unjudged."""

from __future__ import annotations

import functools
import os
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path

from lab.core.formatting import group_pairs
from lab.core.texts import format_file_name
from lab.manifest.read import Item, Problem, RenderedText, identify_file, read
from lab.tools.check import capabilities, secrets
from lab.tools.check.charts import ChartInput, Variant
from lab.tools.check.definitions import Definition, list_definitions
from lab.tools.check.discovery import Discovery
from lab.tools.check.objects import Origin, list_parts
from lab.tools.check.parts import Gap, Part, Role, Unit, describe_gap
from lab.tools.check.reading import Input, Selection
from lab.tools.common import programs
from lab.tools.common.unevaluated import INSTALLATIONS, UnevaluatedReason
from lab.tools.helm import copies
from lab.tools.helm.accounting import is_excluded
from lab.tools.helm.chart import Location
from lab.tools.helm.charts import CHART_FILE
from lab.tools.helm.command import split_by_template
from lab.tools.helm.schemas import may_fetch_schema

_MISSING_DEPENDENCY = "missing in charts/"


@dataclass(frozen=True, slots=True, kw_only=True)
class Rendering:
    """The objects of a chart with some values, or else helm's ``error``."""

    chart: str
    variant: Variant
    parts: Sequence[Part] = ()
    error: str = ""


def render_charts(source: Input, discovery: Discovery) -> list[Rendering]:
    """Render each chart with each of its values. The cluster has the CustomResourceDefinitions of the input.

    Those in the templates of a chart are known only afterwards. So a chart that may ask for them is rendered again.
    """
    written = list_definitions(source.parts)
    by_chart = _render(source.charts, source.selection, discovery, written)
    rendered = [(folder, list_definitions(own[0].parts)) for folder, own in by_chart.items()]
    for chart in source.charts:
        foreign = [entry for folder, own in rendered if folder != chart.folder for entry in own]
        if foreign and _may_ask_for(chart, foreign):
            by_chart |= _render([chart], source.selection, discovery, [*written, *foreign])
    return [rendering for own in by_chart.values() for rendering in _relate_variants(own)]


def _may_ask_for(chart: ChartInput, definitions: Sequence[Definition]) -> bool:
    texts = [text for part, _ in chart.chart.walk() for text in part.templates.values() if "APIVersions" in text]
    return any(definition.group in text for definition in definitions for text in texts)


def _render(
    charts: Sequence[ChartInput], selection: Selection, discovery: Discovery, definitions: Sequence[Definition]
) -> dict[str, list[Rendering]]:
    if not charts:
        return {}
    renderings = []
    with ExitStack() as stack:
        kubeconfig = stack.enter_context(capabilities.serve(discovery, definitions))
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="lab-charts-")))
        jobs: list[tuple[ChartInput, Variant, Path]] = []
        commands = []
        for chart in charts:
            path = stack.enter_context(copies.complete(chart.chart)) or os.path.abspath(chart.folder)
            command = _format_command(chart, path, kubeconfig, selection.namespace)
            for variant in chart.variants:
                output = root / str(len(jobs))
                jobs.append((chart, variant, output))
                values = [f"--values={os.path.abspath(file.path)}" for file in variant.files]
                commands.append([*command, *values, f"--output-dir={output}"])
        for (chart, variant, output), result in zip(jobs, programs.run_all(commands), strict=True):
            if result.error:
                renderings.append(Rendering(chart=chart.folder, variant=variant, error=_explain(result, variant)))
            else:
                parts = list(_read_output(output, chart, variant, selection))
                renderings.append(Rendering(chart=chart.folder, variant=variant, parts=parts))
    return group_pairs((rendering.chart, rendering) for rendering in renderings)


def _format_command(chart: ChartInput, path: str, kubeconfig: Path, namespace: str | None) -> list[str]:
    """``--validate`` makes helm ask the cluster. With ``--output-dir``, helm does not go on to judge the objects."""
    command = ["helm", "template", path, "--validate", f"--kubeconfig={kubeconfig}", "--include-crds"]
    command.append(f"--namespace={namespace or 'default'}")
    if may_fetch_schema(chart.chart):
        command.append("--skip-schema-validation")
    return command


def _explain(result: programs.ToolResult, variant: Variant) -> str:
    if not result.has_run:
        return f"{result.error}; {INSTALLATIONS[UnevaluatedReason.CHART]}"
    error = secrets.hide_quotations(result.error)
    for file in variant.files:
        error = error.replace(file.path, file.name)
    return f"{error}; run helm dependency build" if _MISSING_DEPENDENCY in error else error


def _read_output(output: Path, chart: ChartInput, variant: Variant, selection: Selection) -> Iterator[Part]:
    name = f"{chart.folder} with {variant.name}" if variant.files else chart.folder
    sources = frozenset([os.path.realpath(chart.folder)])
    unit = Unit(name=name, folder=chart.folder, is_rendered=True, is_chart=True, workload_sources=sources)
    # Without another rendering to tell it from, an entry need not repeat the values of -f.
    values = "" if selection.values else variant.name
    for path in sorted(path for path in output.rglob("*") if path.is_file()):
        _, *steps = path.relative_to(output).parts
        template = "/".join(steps)
        location = _locate(chart, template)
        is_read_as_written = template.startswith("crds/") and identify_file(location.file) in selection.listing.files
        if is_read_as_written or is_excluded(location, selection.listing.exclusions):
            continue
        file = format_file_name(location.file)
        origin = Origin(
            name=f"{name}: {template}",
            file=file,
            excludable=values or file,
            unit=unit,
            role=variant.role,
            values=values,
        )
        texts = [text for _, text in split_by_template(path.read_text(encoding="utf-8", errors="replace"))]
        documents = [document for text in texts for document in _read_document(text, file)]
        yield from list_parts(documents, origin, selection.namespace)


def _locate(chart: ChartInput, template: str) -> Location:
    """Return where a file of helm's output comes from. A subchart can have an alias, and can be an archive."""
    for part, path in sorted(chart.chart.walk(), key=lambda entry: -len(entry[1])):
        prefix = "".join(f"charts/{dependency.name}/" for dependency in path)
        if template.startswith(prefix):
            return part.location.join(template.removeprefix(prefix))
    return chart.chart.location.join(CHART_FILE)


@functools.cache
def _read_document(text: str, file: str) -> list[Item | Problem]:
    """Most documents are the same for all versions and values, and a CustomResourceDefinition can have a megabyte."""
    return list(read(RenderedText(text), file))


def _relate_variants(renderings: Sequence[Rendering]) -> list[Rendering]:
    """Relate the objects that one chart renders with different values. The defaults come first.

    An object names the first one with the same text as its original. An object of the defaults is only a base if
    deployed values render it differently, because the defaults can be placeholders.
    """
    first: dict[int, Part] = {}
    changed = set()
    related = []
    for rendering in renderings:
        parts = []
        for part in rendering.parts:
            original = first.setdefault(id(part.item or part), part)
            parts.append(part if original.unit == part.unit else replace(part, original=original.key))
            if original is part and part.values and part.role is Role.DEPLOYED:
                changed.add(_identify_slot(part))
        related.append(replace(rendering, parts=parts))
    repeated = {part.original for rendering in related for part in rendering.parts if part.role is Role.DEPLOYED}
    defaults = []
    for part in related[0].parts:
        is_base = _identify_slot(part) in changed and part.key not in repeated
        defaults.append(replace(part, role=Role.BASE, excludable="") if is_base else part)
    return [replace(related[0], parts=defaults), *related[1:]]


def _identify_slot(part: Part) -> str:
    """Return the template, the kind and the position of an object."""
    return part.key.removeprefix(part.unit.name) if part.unit else part.key


def list_gaps(by_version: Mapping[str, Sequence[Rendering]]) -> Iterator[Part]:
    """Yield a part for each chart that is empty, and for each rendering that failed.

    The versions are in their order, by their labels, and have the same renderings.
    """
    histories = [dict(zip(by_version, own, strict=True)) for own in zip(*by_version.values(), strict=True)]
    for chart, variants in group_pairs((_get_last(history).chart, history) for history in histories).items():
        renderings = [rendering for history in variants for rendering in history.values()]
        if not any(rendering.parts or rendering.error for rendering in renderings):
            yield describe_gap(Gap.EMPTY, "Helm chart", chart)
        elif all(_get_last(history).error for history in variants):
            is_deployed = renderings[0].variant.role is Role.DEPLOYED
            gap = Gap.CHART_FAILED if is_deployed else Gap.INCOMPLETE_BASE
            yield describe_gap(gap, "Helm chart", chart, _describe_error(variants[0]))
        else:
            yield from filter(None, map(_describe_variant, variants))


def _get_last(history: Mapping[str, Rendering]) -> Rendering:
    *_, last = history.values()
    return last


def _describe_error(history: Mapping[str, Rendering]) -> str:
    """Return the last error, with its version unless every version has one."""
    errors = {label: rendering.error for label, rendering in history.items() if rendering.error}
    *_, label = errors
    return errors[label] if len(errors) == len(history) else f"for {label}: {errors[label]}"


def _describe_variant(history: Mapping[str, Rendering]) -> Part | None:
    """Other values of the chart work. So a failure is harmless, unless these values worked on an earlier version."""
    if not any(rendering.error for rendering in history.values()):
        return None
    is_new = any(new.error and not old.error for old, new in pairwise(history.values()))
    gap = Gap.CHART_FAILED if is_new else Gap.VALUES_FAILED
    last = _get_last(history)
    if last.variant.files:
        return describe_gap(gap, "values file", last.variant.name, _describe_error(history))
    return describe_gap(gap, "Helm chart", last.chart, _describe_error(history))
