"""Render the charts and kustomizations of an input for ``--render``, and track which files the output replaces."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path

from lab.core.formatting import group_pairs
from lab.core.texts import UnreadableText, format_file_name, read_text
from lab.manifest.read import MANIFEST_SUFFIXES, RenderedText, format_argument, identify_file
from lab.manifest.workloads import get_namespace
from lab.tools.common import programs
from lab.tools.common.fragments import has_sign_of_pods
from lab.tools.helm import charts, copies
from lab.tools.helm import command as helm
from lab.tools.helm import errors as helm_errors
from lab.tools.helm.known_charts import Charts
from lab.tools.helm.schemas import may_fetch_schema
from lab.tools.inputs.scope import Located, Placement
from lab.tools.kustomize import builds
from lab.tools.kustomize.errors import explain_error
from lab.tools.kustomize.kustomizations import NAMES, Kustomizations, find_file_name
from lab.tools.kustomize.references import References


@dataclass
class Unit:
    """A chart, an outermost kustomization or an overlay. ``error`` says why it was not rendered, for some version."""

    root: str
    is_chart: bool
    commands: dict[helm.Minors, list[str]] = field(default_factory=dict)
    """By the versions that they render for. A kustomization has one, for no version. A chart keeps those that work."""
    error: str = ""
    has_failed: bool = False
    """Whether the error is that of the tool, so that the same command would fail again."""
    lacks_program: bool = False
    """Whether the tool is missing, cannot be started or is too old."""
    sources: set[object] = field(default_factory=set)
    """The identities of the files that a kustomization reads."""
    workload_files: set[str] = field(default_factory=set)
    """Those of them that define pods. Kustomizations that share one are alternatives."""
    outputs: dict[str, list[RenderedText]] = field(default_factory=dict)
    """The rendered objects, by the file that they are attributed to."""
    by_source: dict[str, list[RenderedText]] = field(default_factory=dict)
    """The output of a chart, by the name that helm gives to its template."""
    namespaces: set[str] = field(default_factory=set)
    """The namespaces in the output of a kustomization."""

    @property
    def argument(self) -> str:
        """The directory, for a command line."""
        return shlex.quote(format_argument(self.root))


class Rendering:
    """The result of rendering all charts and kustomizations among some files.

    It builds each kustomization that no other one includes. It also builds an included one that is an overlay, because
    that may be deployed by itself: with ``all`` -> ``prod`` -> ``base``, where ``base`` only lists manifests, it builds
    ``all`` and ``prod``.
    """

    def __init__(
        self,
        files: Sequence[str],
        kustomizations: Kustomizations,
        known_charts: Charts,
        namespace: str | None,
        minors: helm.Minors,
        releases: Mapping[int, str] | None = None,
    ) -> None:
        self._kustomizations = kustomizations
        self._known_charts = known_charts
        self._namespace = namespace
        files = [os.path.normpath(file) for file in files if file != "-"]
        selected = _select_charts(files, known_charts)
        flags = [f"--namespace={namespace}"] if namespace else []
        minors = minors or helm.AFFECTED_MINORS
        self.units = [_plan_chart(chart, flags, minors, releases or {}, known_charts) for chart in selected]
        self.units += [_plan_kustomization(root, kustomizations) for root in _select_roots(files, kustomizations)]
        included = {folder: _plan_kustomization(folder, kustomizations) for folder in kustomizations.list_included()}
        overlays = [unit for folder, unit in included.items() if kustomizations.is_overlay(folder)]
        _render([unit for unit in self.units if unit.commands and unit.is_chart], known_charts)
        _build([unit for unit in self.units + overlays if unit.commands and not unit.is_chart])
        # An included overlay need not be complete. If it is not, it is only a base of the others.
        self.units += [unit for unit in overlays if unit.outputs]
        self._bases = [unit for unit in included.values() if not unit.outputs]
        self._by_folder = {(unit.is_chart, os.path.realpath(unit.root)): unit for unit in self.units}
        self._by_root = {unit.root: unit for unit in self.units if not unit.is_chart}
        self._by_output: dict[str, Unit] = {}
        for unit in self.units:
            self._by_output |= dict.fromkeys(unit.outputs, unit)
        rendered = [unit for unit in self.units if unit.outputs]
        self._charts = {os.path.abspath(unit.root): unit for unit in rendered if unit.is_chart}
        self._output_files = set(map(identify_file, self._by_output))
        self._replaced = self._identify_replaced_files()
        rendered_roots = {root for root, unit in self._by_root.items() if unit.outputs}
        root_by_output = {file: unit.root for file, unit in self._by_output.items()}
        kustomizations.replace_roots(rendered_roots, root_by_output)

    def _identify_replaced_files(self) -> set[object]:
        used: set[object] = set()
        still_needed: set[object] = set()
        for unit in self.units:
            if unit.outputs:
                used |= unit.sources
            else:
                still_needed |= unit.sources - self._identify_built_parts(unit)
        return used - still_needed

    def _identify_built_parts(self, failed: Unit) -> set[object]:
        """Return the files of a failed kustomization that one inside it has built for the same namespace."""
        built: set[object] = set()
        for unit in self.units:
            if not (unit.outputs and unit.sources < failed.sources):
                continue
            inclusions = chain.from_iterable(map(self._kustomizations.find_inclusions, unit.workload_files))
            if all(entry.namespace in (None, *unit.namespaces) for entry in inclusions if entry.root == failed.root):
                built |= unit.sources
        return built

    def find_unit(self, root: str, *, is_chart: bool) -> Unit | None:
        """Return the chart or kustomization in a directory, if it is one of those to render."""
        return self._by_folder.get((is_chart, os.path.realpath(root)))

    def find_origin(self, file: str) -> Unit | None:
        """Return the unit whose output is attributed to a file."""
        return self._by_output.get(file)

    def find_chart_unit(self, path: str) -> Unit | None:
        """Return the rendered chart that a file or directory is a part of."""
        for parent in _list_parents(path):
            unit = self._charts.get(parent)
            if unit and self._known_charts.is_part(path, unit.root):
                return unit
        return None

    def list_charts(self) -> list[Unit]:
        """Return the charts that were rendered."""
        return list(self._charts.values())

    def list_builds(self, file: str) -> list[Unit]:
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

        A plain manifest is still evaluated as it is written if the command line names it, or if it lies in a chart but
        outside of ``templates``, as ``files/job.yaml`` does.
        """
        key = identify_file(path)
        if key in self._output_files:
            return True
        if key in self._replaced:
            return not (is_named and _is_plain_workload(path) and not self._kustomizations.find_owner(path))
        chart = self.find_chart_unit(path)
        if chart is None:
            return False
        is_data = "templates" not in Path(os.path.relpath(path, chart.root)).parts
        return not ((is_named or is_data) and _is_plain_workload(path))

    def restrict(self, file: str, placement: Placement) -> Placement:
        """Remove the objects that share the namespace of a file's pods but are not deployed with them."""
        removed_ids = {id(obj) for obj in placement.context if self._is_separate(obj, file)}
        context = tuple(obj for obj in placement.context if id(obj) not in removed_ids)
        warnings = tuple(warning for warning in placement.warnings if warning.object_id not in removed_ids)
        return placement._replace(context=context, warnings=warnings)

    def _is_separate(self, obj: Located, file: str) -> bool:
        own_roots = self._list_roots(file)
        other_roots = self._list_roots(obj.file)
        if own_roots & other_roots:
            return False
        origin = self.find_origin(obj.file)
        if origin and origin.is_chart:
            # Without -n, `default` only stands for the unknown namespace of the release.
            return self._namespace is None and get_namespace(obj) == "default"
        return not self._list_workload_files(own_roots).isdisjoint(self._list_workload_files(other_roots))

    def _list_roots(self, file: str) -> set[str]:
        return {inclusion.root for inclusion in self._kustomizations.find_inclusions(file)}

    def _list_workload_files(self, roots: Iterable[str]) -> set[str]:
        files: set[str] = set()
        for root in roots:
            if root in self._by_root:
                files |= self._by_root[root].workload_files
        return files


def _list_parents(path: str) -> Iterator[str]:
    """Yield the absolute directories above a path. This runs for every file, and `Path.parents` is slow."""
    child = os.path.abspath(path)
    while (parent := os.path.dirname(child)) != child:
        yield parent
        child = parent


def _select_charts(files: Sequence[str], known_charts: Charts) -> list[str]:
    """Return the charts of the input without their subcharts, and those of which the input has only a part."""
    chart_files = [file for file in files if os.path.basename(file) == charts.CHART_FILE]
    found = [os.path.dirname(file) or "." for file in chart_files]
    folders = {Path(chart).absolute() for chart in found}
    selected = [chart for chart in found if not _is_subchart(Path(chart).absolute(), folders)]
    for file in files:
        chart = known_charts.find(os.path.dirname(file))
        if not chart:
            continue
        is_in_found_chart = not folders.isdisjoint(Path(file).absolute().parents)
        if not is_in_found_chart and known_charts.is_part(file, chart):
            selected.append(chart)
    return [chart for chart in dict.fromkeys(selected) if known_charts.list_helm_flags(chart) is not None]


def _is_subchart(chart: Path, others: set[Path]) -> bool:
    return chart.parent.name == "charts" and chart.parent.parent in others


def _select_roots(files: Sequence[str], kustomizations: Kustomizations) -> list[str]:
    """Return the outermost kustomizations of the input, and those of which the input has only a patch."""
    roots: list[str] = []
    for file in files:
        if folder := kustomizations.find_owner(file):
            roots += kustomizations.list_roots(folder)
    return list(dict.fromkeys([*kustomizations.roots, *roots]))


def _plan_chart(
    chart: str, flags: Sequence[str], minors: helm.Minors, releases: Mapping[int, str], known_charts: Charts
) -> Unit:
    command = ["helm", "template", os.path.abspath(chart), *flags]
    files = known_charts.open(chart).chart
    if may_fetch_schema(files):
        command.append("--skip-schema-validation")
    folders = [part.location.file for part, _ in files.walk() if part.is_linked]
    groups = max((helm.group_minors(folder, minors) for folder in (chart, *folders)), key=len)
    commands = {group: [*command, helm.format_version_flag(group, releases.get(group[-1]))] for group in groups}
    return Unit(chart, is_chart=True, commands=commands)


def _plan_kustomization(root: str, kustomizations: Kustomizations) -> Unit:
    references = References(root)
    unit = Unit(root, is_chart=False)
    unit.sources = set(map(identify_file, references.files))
    unit.workload_files = set(filter(_defines_pods, references.resources))
    if kustomizations.is_component(root):
        return unit
    if references.obstacles:
        unit.error = programs.shorten_paths(references.obstacles[0])
    else:
        unit.commands = {(): builds.format_command(root)}
    return unit


def _build(units: Sequence[Unit]) -> None:
    """Build kustomizations. An object that nested ones repeat stays only in the output of the outermost."""
    outer = {unit.root: [other.root for other in units if unit.sources < other.sources] for unit in units}
    results = dict(zip(outer, programs.run_all(list(map(builds.format_command, outer))), strict=True))
    objects = {root: builds.split_objects(result.output) for root, result in results.items()}
    for unit in units:
        result = results[unit.root]
        if not result.output.strip():
            error = explain_error(result.error, References(unit.root), has_downloads=False)
            unit.error = error or "kubectl rendered no object"
            unit.has_failed = result.has_run
            unit.lacks_program = not result.has_run
            continue
        own = objects[unit.root]
        unit.namespaces = {obj.namespace for obj in own}
        for root in outer[unit.root]:
            own = builds.drop_repeated(own, objects[root])
        file = _name_file(unit.root, find_file_name(unit.root) or NAMES[0])
        unit.outputs = {file: [RenderedText("---\n".join(obj.text for obj in own))] if own else []}


def _defines_pods(file: str) -> bool:
    with suppress(UnreadableText):
        return has_sign_of_pods(read_text(file))
    return False


def _is_plain_workload(file: str) -> bool:
    """Return whether a file is a manifest with pods that can be applied as it is."""
    with suppress(UnreadableText):
        text = read_text(file) if file.lower().endswith(MANIFEST_SUFFIXES) and os.path.isfile(file) else ""
        return "apiVersion" in text and "{{" not in text and has_sign_of_pods(text)
    return False


def list_commands(unit: Unit, known_charts: Charts, stack: ExitStack) -> list[list[str]]:
    """Return the commands of a unit. They may name a temporary copy, which lasts as long as ``stack``."""
    commands = list(unit.commands.values())
    if unit.is_chart and (copy := stack.enter_context(copies.complete(known_charts.open(unit.root).chart))):
        return [[*command[:2], copy, *command[3:]] for command in commands]
    return commands


def _render(units: Sequence[Unit], known_charts: Charts) -> None:
    with ExitStack() as stack:
        commands = [command for unit in units for command in list_commands(unit, known_charts, stack)]
        results = iter(programs.run_all(commands))
    for unit in units:
        by_minors = {minors: next(results) for minors in unit.commands}
        chart = known_charts.open(unit.root).chart
        errors = {
            minors: helm_errors.explain_error(result.error, chart)
            for minors, result in by_minors.items()
            if result.error
        }
        outputs = {minors: result.output for minors, result in by_minors.items() if not result.error}
        unit.commands = {minors: unit.commands[minors] for minors in outputs}
        unit.by_source = group_pairs(helm.merge_versions(outputs, is_partial=bool(errors)))
        for source, texts in unit.by_source.items():
            unit.outputs.setdefault(_attribute(unit.root, source, known_charts), []).extend(texts)
        if errors:
            unit.error = helm.describe_failure(errors, len(by_minors))
        elif not unit.outputs:
            unit.error = "helm rendered no object"
        unit.lacks_program = not all(result.has_run for result in by_minors.values())
        unit.has_failed = bool(unit.error) and not unit.lacks_program


def _attribute(chart: str, source: str, known_charts: Charts) -> str:
    """Return the file of a template, or Chart.yaml if that is no YAML file, as in an archive."""
    template = known_charts.open(chart).by_source.get(source)
    if template and template.is_in_chart and source.endswith(MANIFEST_SUFFIXES):
        return template.location.name
    return _name_file(chart, charts.CHART_FILE)


def _name_file(folder: str, name: str) -> str:
    return format_file_name(os.path.normpath(os.path.join(folder, name)))
