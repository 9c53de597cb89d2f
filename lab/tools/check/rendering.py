"""Render the charts of an input for one cluster, and decide which failures of helm leave objects unjudged."""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path

from lab.core.files import write_atomically
from lab.core.formatting import group_pairs
from lab.core.texts import format_file_name
from lab.manifest.read import identify_file
from lab.tools.check import capabilities
from lab.tools.check.charts import ChartInput, Variant
from lab.tools.check.definitions import Definition, list_definitions
from lab.tools.check.discovery import Discovery
from lab.tools.check.objects import Origin, list_parts, read_rendered
from lab.tools.check.parts import Gap, Part, Role, Unit, describe_gap
from lab.tools.check.reading import Input, Selection
from lab.tools.common import programs
from lab.tools.common.programs import ToolFailure, ToolResult
from lab.tools.helm import copies
from lab.tools.helm.accounting import is_excluded
from lab.tools.helm.chart import Chart, Location
from lab.tools.helm.charts import CHART_FILE
from lab.tools.helm.command import split_by_template
from lab.tools.helm.errors import explain_error
from lab.tools.helm.schemas import may_fetch_schema

_EMPTY_CHART = "apiVersion: v2\nname: empty\nversion: 1.0.0\n"
_PLACEHOLDER = "release-name"
_MAX_RELEASE_NAME = 53
_PREFIX = re.compile(r"name: *\"?\{\{[- $]*\.Release\.Name[ -]*\}\}-")
_SHARED_NAME = re.compile(r"contains \S+ \S*[Rr]elease\.?Name")
"""The rule of `helm create`: the name of the release stands alone if it contains that of the chart."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Rendering:
    """The objects of a chart with some values, or else helm's ``error``."""

    chart: str
    variant: Variant
    parts: Sequence[Part] = ()
    error: str = ""
    gap: Gap | None = None
    """The cause of that error, unless it is a template or the schema of the values."""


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
    renderings = {}
    with capabilities.serve(discovery, definitions) as kubeconfig:
        for chart in charts:
            failure = chart.failure
            try:
                if failure is None:
                    renderings[chart.folder] = _render_chart(chart, selection, kubeconfig)
            except ToolFailure as error:
                failure = error.result
            except OSError as error:
                failure = ToolResult.from_os_error(error)
            if failure:
                gap = Gap.from_fault(failure.fault) if failure.fault else Gap.CHART_FAILED
                renderings[chart.folder] = _fail_all(chart, failure.error, gap)
    return renderings


def _fail_all(chart: ChartInput, error: str, gap: Gap) -> list[Rendering]:
    return [Rendering(chart=chart.folder, variant=variant, error=error, gap=gap) for variant in chart.variants]


def _render_chart(chart: ChartInput, selection: Selection, kubeconfig: Path) -> list[Rendering]:
    if missing := chart.chart.list_missing():
        return _fail_all(chart, f"missing in charts/ directory: {', '.join(missing)}", Gap.REMOTE_DEPENDENCY)
    with copies.complete(chart.chart) as copy, tempfile.TemporaryDirectory(prefix="lab-charts-") as folder:
        command = _format_command(chart, copy or os.path.abspath(chart.folder), kubeconfig, selection.namespace)
        outputs = {Path(folder, str(number)): variant for number, variant in enumerate(chart.variants)}
        commands = [[*command, *_format_values(own), f"--output-dir={output}"] for output, own in outputs.items()]
        renderings = []
        for (output, variant), result in zip(outputs.items(), programs.run_all(commands), strict=True):
            if result.error:
                error = explain_error(result.error, chart.chart, variant.files)
                gap = _classify(result, variant, Path(folder, "empty"))
                renderings.append(Rendering(chart=chart.folder, variant=variant, error=error, gap=gap))
            else:
                parts = list(_read_output(output, chart, variant, selection))
                renderings.append(Rendering(chart=chart.folder, variant=variant, parts=parts))
    return renderings


def _format_values(variant: Variant) -> list[str]:
    return [f"--values={os.path.abspath(file.path)}" for file in variant.files]


def name_release(chart: Chart) -> str:
    """Return the name of the chart, or its first word if that gives shorter names. Helm's placeholder is long."""
    name = re.sub("[^a-z0-9]+", "-", chart.name.lower()).lstrip("-0123456789")
    text = "".join(text for part, _ in chart.walk() for text in part.templates.values())
    has_subcharts = any(entry.chart.list_manifests() for entry in chart.dependencies)
    stands_alone = _SHARED_NAME.search(text) and not (has_subcharts or _PREFIX.search(text))
    if len(name) > (_MAX_RELEASE_NAME if stands_alone else len(_PLACEHOLDER)):
        name = name.partition("-")[0][: len(_PLACEHOLDER)]
    return name.rstrip("-") or "release"


def _format_command(chart: ChartInput, path: str, kubeconfig: Path, namespace: str | None) -> list[str]:
    """``--validate`` makes helm ask the cluster. With ``--output-dir``, helm does not go on to judge the objects."""
    command = ["helm", "template", path, "--validate", f"--kubeconfig={kubeconfig}", "--include-crds"]
    command.append(f"--name-template={name_release(chart.chart)}")
    command.append(f"--namespace={namespace or 'default'}")
    if may_fetch_schema(chart.chart):
        command.append("--skip-schema-validation")
    return command


def _classify(result: ToolResult, variant: Variant, empty_chart: Path) -> Gap | None:
    """Return the cause of an error. Values are unreadable if helm refuses them for a chart without templates too."""
    if variant.files and not result.fault:
        write_atomically(empty_chart / CHART_FILE, _EMPTY_CHART)
        [result] = programs.run_all([["helm", "template", str(empty_chart), *_format_values(variant)]])
    if result.fault:
        return Gap.from_fault(result.fault)
    return Gap.UNREADABLE if variant.files and result.error else None


def _read_output(output: Path, chart: ChartInput, variant: Variant, selection: Selection) -> Iterator[Part]:
    name = f"{chart.folder} with {variant.name}" if variant.files else chart.folder
    sources = frozenset([os.path.realpath(chart.folder)])
    settings = (*(file.name for file in variant.files), chart.chart.location.join("values.yaml").name)
    unit = Unit(
        name=name, folder=chart.folder, is_rendered=True, is_chart=True, workload_sources=sources, settings=settings
    )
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
            unit=unit,
            role=variant.role,
            values=values,
        )
        texts = [text for _, text in split_by_template(path.read_text(encoding="utf-8", errors="replace"))]
        documents = [document for text in texts for document in read_rendered(text, file)]
        yield from list_parts(documents, origin, selection.namespace)


def _locate(chart: ChartInput, template: str) -> Location:
    """Return where a file of helm's output comes from. A subchart can have an alias, and can be an archive."""
    for part, path in sorted(chart.chart.walk(), key=lambda entry: -len(entry[1])):
        prefix = "".join(f"charts/{dependency.name}/" for dependency in path)
        if template.startswith(prefix):
            return part.location.join(template.removeprefix(prefix))
    return chart.chart.location.join(CHART_FILE)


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
        defaults.append(replace(part, role=Role.BASE) if is_base else part)
    return [replace(related[0], parts=defaults), *related[1:]]


def _identify_slot(part: Part) -> tuple[str, object]:
    """Return the template and the kind of an object. Other values can give it another name."""
    return part.source.removeprefix(part.unit.name) if part.unit else part.key, part.value.get("kind")


def list_gaps(by_version: Mapping[str, Sequence[Rendering]]) -> Iterator[Part]:
    """Yield a part for each chart that is empty, and for each rendering that failed.

    The versions are in their order, by their labels, and have the same renderings.
    """
    histories = [dict(zip(by_version, own, strict=True)) for own in zip(*by_version.values(), strict=True)]
    for chart, variants in group_pairs((_get_last(history).chart, history) for history in histories).items():
        renderings = [rendering for history in variants for rendering in history.values()]
        if not any(rendering.parts or rendering.error for rendering in renderings):
            yield describe_gap(Gap.EMPTY, "Helm chart", chart)
            continue
        failures = list(filter(None, map(_describe_variant, variants)))
        if len(failures) == len(variants) and len({part.gap for part in failures}) == 1:
            # All values have failed for one reason, which is thus the chart's.
            failures = failures[:1]
        is_deployed = renderings[0].variant.role is Role.DEPLOYED
        if all(_get_last(history).error for history in variants) and failures[0].gap is Gap.VALUES_FAILED:
            gap = Gap.CHART_FAILED if is_deployed else Gap.INCOMPLETE_BASE
            failures[0] = describe_gap(gap, "Helm chart", chart, failures[0].detail)
        yield from failures


def _get_last(history: Mapping[str, Rendering]) -> Rendering:
    *_, last = history.values()
    return last


def _describe_error(history: Mapping[str, Rendering]) -> str:
    """Return the last error, with its version unless every version has one."""
    errors = {label: rendering.error for label, rendering in history.items() if rendering.error}
    *_, label = errors
    return errors[label] if len(errors) == len(history) else f"for {label}: {errors[label]}"


def _describe_variant(history: Mapping[str, Rendering]) -> Part | None:
    """Return the part for values with which a chart does not render on some version."""
    if not any(rendering.error for rendering in history.values()):
        return None
    is_new = any(new.error and not old.error for old, new in pairwise(history.values()))
    causes = (rendering.gap for rendering in history.values() if rendering.gap)
    gap = next(causes, Gap.NO_LONGER_RENDERS if is_new else Gap.VALUES_FAILED)
    last = _get_last(history)
    if last.variant.files and gap not in (Gap.CHART_FAILED, Gap.REMOTE_DEPENDENCY):
        return describe_gap(gap, "values file", last.variant.name, _describe_error(history))
    return describe_gap(gap, "Helm chart", last.chart, _describe_error(history))
