"""Find the charts of an input, and the values with which each of them is rendered."""

import functools
import os
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.core.model import UsageError
from lab.core.texts import format_file_name, read_if_possible
from lab.manifest.read import identify_file
from labtools.helm.chart import Chart
from labtools.helm.charts import CHART_FILE, name_in_chart
from labtools.helm.values_files import ValuesFile
from labtools.reader.chart_files import find_innermost_chart, is_replaced_by_chart
from labtools.reader.empty_blocks import may_add_block
from labtools.reader.listing import ListedFile, Listing
from labtools.reader.objects import has_top_level_object
from labtools.reader.parts import Fit, Role
from labtools.reader.values import ValuesFinder, find_values_gap, has_key_of, has_values_name, is_template
from labtools.unjudged.gaps import VALUES_FILE, Gap, Unjudged
lazy from labtools.external.programs import ToolFailure, ToolResult
lazy from labtools.helm.dependencies import ChartDownloader
lazy from labtools.reader.fits import rate_fits

_TRIAL_VALUES = re.compile(r"(?:ci|docs?|testdata)/|(?:example|test)s?(?![a-z])|.*[._-](?:example|sample)\.\w+$")
"""Values that only try a chart out, such as ``ci/a.yaml`` or ``values.example.yaml``, but not ``testnet.yaml``."""
_TRIAL_FOLDER = re.compile(r"(?<![a-z])(?:(?:doc|example|sample|test)s?|documentation|e2e|testdata)(?![a-z])")


@dataclass(frozen=True, slots=True, kw_only=True)
class Variant:
    """The values of one rendering. Without files, they are the defaults."""

    files: tuple[ValuesFile, ...] = ()
    role: Role = Role.DEPLOYED
    fit: Fit = Fit.CERTAIN
    must_render: bool = False
    """Whether a scan fails if helm cannot render this values file."""

    @property
    def name(self) -> str:
        """How an entry names them."""
        return ", ".join(file.name for file in self.files)


@dataclass(frozen=True, slots=True, kw_only=True)
class ChartInput:
    folder: str
    chart: Chart
    variants: Sequence[Variant]
    failure: ToolResult | None = None
    """That of the download of its dependencies."""
    is_subchart: bool = False
    """Whether it lies in ``charts`` of another chart of the input, whose rendering has the pods that are deployed."""
    is_parent: bool = False
    """Whether the input has only whole subcharts of it. Those get its values, but their pods need no parent."""
    is_overridden: bool = False
    """Whether it gets only the values of ``-f``."""


@dataclass
class FoundCharts:
    inputs: list[ChartInput] = field(default_factory=list)
    gaps: list[Unjudged] = field(default_factory=list)
    files: dict[object, str] = field(default_factory=dict)
    """The identities of the files for which a rendering stands, each with its chart unless it is a values file."""
    data: set[object] = field(default_factory=set)
    """The plain manifests that a template may read, and that are also read as they are written."""
    other_values: dict[str, list[str]] = field(default_factory=dict)
    """The values files of each chart, also those with which it is not rendered."""
    reserved_values: list[str] = field(default_factory=list)
    """The values files beside several charts with which only the chart of their name is rendered."""

    def add_gap(self, path: str, gap: Gap) -> None:
        """Name a values file that is not rendered. One beside several charts is named once."""
        part = Unjudged(gap, format_file_name(path), VALUES_FILE)
        self.files.setdefault(identify_file(path), "")
        if part not in self.gaps:
            self.gaps.append(part)


@dataclass(frozen=True, slots=True, kw_only=True)
class ChartFinder:
    """Finds the charts of which a listing has a part.

    A chart has a variant for its defaults and for each file that :mod:`.values` finds for it. A subchart can also be
    rendered alone, as the base of a kustomization is built alone.

    The ``values`` of ``-f`` replace all those renderings, and the other values files are named as unused. But if they
    have keys of the chart ``agent`` and none of ``shop``, then ``shop`` is still rendered with its values files.
    """

    listing: Listing
    values: Sequence[ValuesFile]
    downloader: ChartDownloader | None
    renders: bool

    def find(self) -> FoundCharts:
        found = FoundCharts()
        chart_files = [path for path, _ in self.listing.files.values() if os.path.basename(path) == CHART_FILE]
        whole = [str(Path(os.path.normpath(path)).parent) for path in chart_files]
        nested = [folder for folder in whole if self._is_in_parent(Path(folder))]
        outermost = [folder for folder in whole if not self._is_in_parent(Path(folder))]
        folders, parents = self._list_folders(outermost, found)
        charts = self._open([*folders, *parents] if self.renders else folders)
        _require_values(self.values, has_chart=bool(charts))
        if not self.renders:
            found.inputs = [ChartInput(folder=folder, chart=chart, variants=()) for folder, chart in charts.items()]
            return found
        subcharts = self._open(nested)
        values_finder = ValuesFinder(self.listing.charts)
        included = {os.path.realpath(folder) for folder in subcharts}
        for chart in charts.values():
            included.update(os.path.realpath(part.location.file) for part, path in chart.walk() if path)
        overridden = self._list_overridden(charts)
        for folder, chart in (charts | subcharts).items():
            is_subchart = folder not in charts
            role = Role.BASE if os.path.realpath(folder) in included else Role.DEPLOYED
            variants = [Variant(files=() if is_subchart else tuple(self.values), role=role)]
            deployed_with = self.listing.charts.find(folder) if is_subchart else folder
            links = self.listing.folder_links.get(Path(folder).resolve(), ())
            paths = self._select_values(values_finder.list_files(folder, chart, links))
            found.other_values[folder] = paths
            if deployed_with in overridden:
                for path in filter(self.listing.has, paths):
                    found.add_gap(path, Gap.VALUES_UNUSED)
                if is_subchart:
                    continue
            else:
                variants += self._list_variants(folder, chart, paths, found)
            for file in (file for variant in variants for file in variant.files):
                found.files.setdefault(identify_file(file.path), "")
            failure = download_dependencies(chart, self.downloader)
            entry = ChartInput(
                folder=folder,
                chart=chart,
                variants=variants,
                failure=failure,
                is_subchart=is_subchart,
                is_parent=folder in parents,
                is_overridden=deployed_with in overridden,
            )
            found.inputs.append(entry)
        found.inputs = _rate_guesses(found.inputs, values_finder.reserved)
        self._account_for_values(found)
        used = dict.fromkeys(variant.name for entry in found.inputs for variant in entry.variants[1:])
        found.reserved_values = [file for file in used if os.path.realpath(file) in values_finder.reserved]
        return found

    def _is_in_parent(self, folder: Path) -> bool:
        """Return whether a chart lies in ``charts`` of another one in the input, even if that is excluded."""
        parent = folder.parent.parent
        return (
            folder.parent.name == "charts" and (parent / CHART_FILE).is_file() and self.listing.has_folder(str(parent))
        )

    def _account_for_values(self, found: FoundCharts) -> None:
        """Name the values files of the input that are likely for no chart, and no others."""
        variants = [variant for entry in found.inputs for variant in entry.variants]
        for variant in variants:
            if variant.fit is Fit.UNLIKELY and self.listing.has(variant.files[0].path):
                found.add_gap(variant.files[0].path, Gap.VALUES_UNUSED)
        used = {variant.name for variant in variants if variant.fit is not Fit.UNLIKELY}
        found.gaps = [part for part in found.gaps if part.file not in used]

    def _open(self, folders: Sequence[str]) -> dict[str, Chart]:
        """Return the charts in some directories, without libraries, excluded ones and those with a leaving link."""
        charts = {}
        for folder in folders:
            chart = self.listing.charts.open(folder)
            is_excluded = self.listing.exclusions.exclude(os.path.join(folder, CHART_FILE))
            if not (chart.is_library or is_excluded or self.listing.charts.find_link(folder)):
                charts[folder] = chart
        return charts

    def _list_folders(self, outermost: Sequence[str], found: FoundCharts) -> tuple[list[str], list[str]]:
        """Return the charts of which the input has a part, and the parents of which it has only whole subcharts.

        Add their files to ``found``.
        """
        resolve = functools.cache(os.path.realpath)
        folders = {resolve(folder): folder for folder in outermost}
        whole = set(folders)
        parents: dict[str, str] = {}
        for key, listed in self.listing.files.items():
            folder = self.listing.charts.find(os.path.dirname(listed.path)) if listed.path != "-" else None
            if folder is None:
                continue
            owner = resolve(folder)
            if owner not in whole:
                above = Path(resolve(os.path.dirname(listed.path)), CHART_FILE).parents
                owner = next((str(path) for path in above if str(path) in whole and path.is_relative_to(owner)), owner)
            if is_replaced_by_chart(listed, folder, self.listing.charts):
                found.files[key] = owner
            elif self._is_data(listed, folder):
                found.data.add(key)
            elif has_values_name(listed.path) and not has_top_level_object(read_if_possible(listed.path)):
                if not self.renders:
                    found.files[key] = ""
            elif not self.listing.charts.is_part(listed.path, folder):
                continue
            (folders if owner == resolve(folder) else parents).setdefault(resolve(folder), os.path.normpath(folder))
        return list(folders.values()), [folder for path, folder in parents.items() if path not in folders]

    def _is_data(self, listed: ListedFile, folder: str) -> bool:
        folder = find_innermost_chart(listed.path, folder)
        name = name_in_chart(listed.path, folder)
        return not (listed.named or name.startswith("crds/")) and self.listing.charts.open(folder).may_read(name)

    def _list_overridden(self, charts: Mapping[str, Chart]) -> list[str]:
        """Return the charts that get only the values of ``-f``: those with one of their keys, or else all."""
        if not self.values:
            return []
        matching = [name for name, chart in charts.items() if any(has_key_of(file.path, chart) for file in self.values)]
        return matching or list(charts)

    def _select_values(self, paths: Sequence[str]) -> list[str]:
        """Return the values files that are neither excluded nor passed with ``-f``."""
        passed = {identify_file(file.path) for file in self.values}
        paths = [path for path in paths if identify_file(path) not in passed]
        return [path for path in paths if not self.listing.exclusions.exclude(path)]

    def _list_variants(self, folder: str, chart: Chart, paths: Sequence[str], found: FoundCharts) -> list[Variant]:
        """Return a variant for each values file with which a chart can be rendered."""
        variants = []
        for path in paths:
            name = name_in_chart(path, folder)
            if gap := find_values_gap(path, name, chart, self.listing):
                found.add_gap(path, gap)
                continue
            if not (name.startswith("../") and is_template(read_if_possible(path))):
                variants.append(make_variant(path, folder, chart, self.listing))
        return variants


def make_variant(path: str, folder: str, chart: Chart, listing: Listing) -> Variant:
    """Return the variant of a values file. Outside the chart it is a guess, which may fail unless it adds a block."""
    name = name_in_chart(path, folder)
    files = (ValuesFile(format_file_name(path), path),)
    role = Role.BASE if _TRIAL_VALUES.match(name) else Role.DEPLOYED
    if not name.startswith("../"):
        return Variant(files=files, role=role, must_render=role is Role.DEPLOYED)
    must_render = role is Role.DEPLOYED and may_add_block(path, chart) and not _is_in_trial_folder(path, listing)
    return Variant(files=files, role=role, fit=Fit.LIKELY, must_render=must_render)


def _is_in_trial_folder(path: str, listing: Listing) -> bool:
    """Return whether a folder of tests, examples or documentation lies between an argument and a file."""
    folder = Path(os.path.abspath(path)).parent
    roots = [root for root in map(os.path.abspath, listing.paths) if folder.is_relative_to(root)]
    return bool(roots) and all(_TRIAL_FOLDER.search(str(folder.relative_to(root)).lower()) for root in roots)


def _rate_guesses(inputs: Sequence[ChartInput], reserved: Collection[str]) -> list[ChartInput]:
    """Return the charts with the fit of each guess. A file that is ``reserved`` for a chart stays likely for it.

    Of equal objects, the first is shown. So the defaults are followed by the deployed values, the most certain first.
    """
    candidates: dict[ValuesFile, dict[str, Chart]] = {}
    for entry in inputs:
        for variant in entry.variants[1:]:
            candidates.setdefault(variant.files[0], {})[entry.folder] = entry.chart
    rate = functools.cache(lambda file: rate_fits(file.path, candidates[file]))
    rated = []
    for entry in inputs:
        first, *others = entry.variants
        for index, variant in enumerate(others):
            if variant.fit is not Fit.CERTAIN and os.path.realpath(variant.files[0].path) not in reserved:
                others[index] = replace(variant, fit=rate(variant.files[0])[entry.folder])
        others.sort(key=lambda variant: (variant.role is Role.BASE, variant.fit.value))
        rated.append(replace(entry, variants=[first, *others]))
    return rated


def download_dependencies(chart: Chart, downloader: ChartDownloader | None) -> ToolResult | None:
    """Return None once a chart has the dependencies that it lacked, or else the failure of their download."""
    try:
        if downloader:
            downloader.complete(chart)
    except ToolFailure as failure:
        return failure.result
    return None


def _require_values(values: Sequence[ValuesFile], *, has_chart: bool) -> None:
    if values and not has_chart:
        raise UsageError("-f has the values of a chart, but the input has no chart; pass a manifest without -f")
    for file in values:
        if not os.path.exists(file.path):
            raise UsageError(f"-f {format_file_name(file.name)}: there is no such file")
