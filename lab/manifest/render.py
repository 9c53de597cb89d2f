"""Render the charts and kustomizations of an input for ``--render``, and track which files the output replaces."""

from __future__ import annotations

import functools
import os
import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.texts import UnreadableText, format_file_name, read_text
from lab.manifest import charts, tools
from lab.manifest.fragments import CREATES_PODS
from lab.manifest.kustomize import NAMES, Kustomizations, find_file_name
from lab.manifest.read import MANIFEST_SUFFIXES, RenderedText, identify_file
from lab.manifest.references import References, may_fetch_schema
from lab.manifest.scope import Located, Placement, cite
from lab.manifest.workloads import get_namespace

_HELM_DOCUMENT = re.compile(r"^(?=---\n# Source: )", re.MULTILINE)
_HELM_SOURCE = re.compile(r"---\n# Source: [^/\n]+/(.+)")


@dataclass
class Unit:
    """A chart or an outermost kustomization. ``error`` says why it was not rendered."""

    root: str
    is_chart: bool
    command: list[str] = field(default_factory=list)
    error: str = ""
    sources: set[object] = field(default_factory=set)
    """The identities of the files that a kustomization reads."""
    workload_files: set[str] = field(default_factory=set)
    """Those of them that define pods. Kustomizations that share one are alternatives."""
    outputs: dict[str, RenderedText] = field(default_factory=dict)
    """The rendered objects, by the file that they are attributed to."""


class Rendering:
    """The result of rendering all charts and kustomizations among some files."""

    def __init__(
        self, files: Sequence[str], kustomizations: Kustomizations, namespace: str | None, minor: int | None
    ) -> None:
        self._kustomizations = kustomizations
        self._namespace = namespace
        files = [os.path.normpath(file) for file in files if file != "-"]
        self.units = [_plan_chart(chart, namespace, minor) for chart in _select_charts(files)]
        self.units += [_plan_kustomization(root, kustomizations) for root in _select_roots(files, kustomizations)]
        _render([unit for unit in self.units if unit.command])
        self._by_folder = {(unit.is_chart, os.path.realpath(unit.root)): unit for unit in self.units}
        self._by_root = {unit.root: unit for unit in self.units if not unit.is_chart}
        self._by_output: dict[str, Unit] = {}
        for unit in self.units:
            for file in unit.outputs:
                self._by_output[file] = unit
        rendered = [unit for unit in self.units if unit.outputs]
        self._charts = {Path(unit.root).absolute() for unit in rendered if unit.is_chart}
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
                still_needed |= unit.sources
        outputs = {identify_file(file) for file in self._by_output}
        return (used - still_needed) | outputs

    def find_unit(self, root: str, *, is_chart: bool) -> Unit | None:
        """Return the chart or kustomization in a directory, if it is one of those to render."""
        return self._by_folder.get((is_chart, os.path.realpath(root)))

    def find_origin(self, file: str) -> Unit | None:
        """Return the unit whose output is attributed to a file."""
        return self._by_output.get(file)

    def is_replaced(self, path: str) -> bool:
        """Return whether rendered output stands for a file or directory of the input."""
        if identify_file(path) in self._replaced:
            return True
        absolute = Path(os.path.normpath(path)).absolute()
        parents = self._charts.intersection(absolute.parents)
        return any(charts.is_part(path, str(chart)) for chart in parents)

    def restrict(self, file: str, placement: Placement) -> Placement:
        """Remove the objects that share the namespace of a file's pods but are not deployed with them."""
        removed = [obj for obj in placement.context if self._is_separate(obj, file)]
        if not removed:
            return placement
        context = [obj for obj in placement.context if not self._is_separate(obj, file)]
        warnings = placement.warnings
        for obj in removed:
            warnings = tuple(text for text in warnings if cite(obj) not in text)
        return placement._replace(context=tuple(context), warnings=warnings)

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


def _select_charts(files: Sequence[str]) -> list[str]:
    """Return the charts of the input without their subcharts, and those of which the input has only a part."""
    chart_files = [file for file in files if os.path.basename(file) == charts.CHART_FILE]
    found = [os.path.dirname(file) or "." for file in chart_files]
    folders = {Path(chart).absolute() for chart in found}
    selected = [chart for chart in found if not _is_subchart(Path(chart).absolute(), folders)]
    find_chart = functools.cache(charts.find_chart)
    for file in files:
        chart = find_chart(os.path.dirname(file))
        if not chart:
            continue
        is_in_found_chart = not folders.isdisjoint(Path(file).absolute().parents)
        if not is_in_found_chart and charts.is_part(file, chart):
            selected.append(chart)
    return [chart for chart in dict.fromkeys(selected) if charts.list_helm_flags(chart) is not None]


def _is_subchart(chart: Path, others: set[Path]) -> bool:
    return chart.parent.name == "charts" and chart.parent.parent in others


def _select_roots(files: Sequence[str], kustomizations: Kustomizations) -> list[str]:
    """Return the outermost kustomizations of the input, and those of which the input has only a patch."""
    roots: list[str] = []
    for file in files:
        if folder := kustomizations.find_owner(file):
            roots += kustomizations.list_roots(folder)
    return list(dict.fromkeys([*kustomizations.roots, *roots]))


def _plan_chart(chart: str, namespace: str | None, minor: int | None) -> Unit:
    command = ["helm", "template", os.path.abspath(chart)]
    if namespace:
        command.append(f"--namespace={namespace}")
    if minor is not None:
        command.append(f"--kube-version=1.{minor}.0")
    try:
        if may_fetch_schema(chart):
            command.append("--skip-schema-validation")
    except OSError as error:
        return Unit(chart, is_chart=True, error=f"its subcharts cannot be read: {error.strerror}")
    return Unit(chart, is_chart=True, command=command)


def _plan_kustomization(root: str, kustomizations: Kustomizations) -> Unit:
    references = References(root)
    unit = Unit(root, is_chart=False)
    unit.sources = set(map(identify_file, references.files))
    unit.workload_files = set(filter(_defines_pods, references.resources))
    if kustomizations.is_component(root):
        return unit
    if references.obstacles:
        unit.error = tools.shorten_paths(references.obstacles[0])
    else:
        # A relative path such as github.com/a/b would be cloned.
        unit.command = ["kubectl", "kustomize", os.path.realpath(root)]
    return unit


def _defines_pods(file: str) -> bool:
    with suppress(UnreadableText):
        return CREATES_PODS.search(read_text(file)) is not None
    return False


def _render(units: Sequence[Unit]) -> None:
    outcomes = tools.run_all([unit.command for unit in units])
    for unit, outcome in zip(units, outcomes, strict=True):
        if outcome.error:
            unit.error = outcome.error
        elif unit.is_chart:
            unit.outputs = _split_by_template(unit.root, outcome.output)
        else:
            name = find_file_name(unit.root) or NAMES[0]
            unit.outputs = {_name_file(unit.root, name): RenderedText(outcome.output)}


def _split_by_template(chart: str, output: str) -> dict[str, RenderedText]:
    """Attribute each document to its template, or to Chart.yaml if that is no YAML file, as in an archive."""
    documents: dict[str, list[str]] = defaultdict(list)
    for document in _HELM_DOCUMENT.split(output):
        if not document.strip():
            continue
        match = _HELM_SOURCE.match(document)
        name = match[1] if match else charts.CHART_FILE
        path = os.path.join(chart, name)
        if not name.endswith(MANIFEST_SUFFIXES) or not os.path.isfile(path):
            name = charts.CHART_FILE
        documents[_name_file(chart, name)].append(document)
    return {file: RenderedText("".join(parts)) for file, parts in documents.items()}


def _name_file(folder: str, name: str) -> str:
    return format_file_name(os.path.normpath(os.path.join(folder, name)))
