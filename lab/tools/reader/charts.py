"""Find the charts of an input, and the values with which each of them is rendered."""

from __future__ import annotations

import functools
import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.model import UsageError
from lab.core.texts import format_file_name, read_if_possible
from lab.manifest.read import MANIFEST_SUFFIXES, identify_file
from lab.tools.external.programs import ToolFailure, ToolResult
from lab.tools.fragments import is_chart_test
from lab.tools.helm.chart import Chart, parse_mapping
from lab.tools.helm.charts import CHART_FILE, DEFAULT_FILES, name_in_chart
from lab.tools.helm.dependencies import ChartDownloader
from lab.tools.helm.known_charts import Charts
from lab.tools.helm.values_files import ValuesFile
from lab.tools.reader.listing import ListedFile, Listing, is_tool_directory
from lab.tools.reader.objects import has_object
from lab.tools.reader.parts import Role
from lab.tools.reader.walk import InputSelection
from lab.tools.unjudged.gaps import Gap, Unjudged

VAULT = "$ANSIBLE_VAULT;"
_RENDERED_FOLDERS = ("templates/", "charts/")
_NO_VALUES_FOLDERS = (*_RENDERED_FOLDERS, "crds/")
_TOP_KEY = re.compile(r"^([\w-]+):", re.MULTILINE)
"""The keys of a file that does not parse."""
_HIDDEN = re.compile(r"(?:^|/)\.[^./]")
_MOST_KEYS = 0.5
_TRIAL_FOLDERS = ("ci/", "example", "test")
"""The values in these directories of a chart only try it out."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Variant:
    """The values of one rendering. Without files, they are the defaults."""

    files: tuple[ValuesFile, ...] = ()
    role: Role = Role.DEPLOYED

    @property
    def name(self) -> str:
        """How an entry names them."""
        return ", ".join(file.name for file in self.files)


@dataclass(frozen=True, slots=True, kw_only=True)
class ChartInput:
    """A chart, and its renderings."""

    folder: str
    chart: Chart
    variants: Sequence[Variant]
    failure: ToolResult | None = None
    """That of the download of its dependencies."""


@dataclass
class FoundCharts:
    """The charts of an input, and the files that belong to them."""

    inputs: list[ChartInput] = field(default_factory=list)
    gaps: list[Unjudged] = field(default_factory=list)
    files: set[object] = field(default_factory=set)

    def covers(self, path: str) -> bool:
        """Return whether the rendering of a chart stands for a file."""
        return identify_file(path) in self.files

    def may_be_values(self, path: str) -> bool:
        """Return whether a file looks like the values of one of the charts."""
        return any(_rate_values(path, entry.chart) > _MOST_KEYS for entry in self.inputs)


def find_charts(selection: InputSelection, known: Charts) -> FoundCharts:
    """Return the charts of which the input has a part. With ``values``, each is rendered with those alone."""
    found = FoundCharts()
    opened = {folder: known.open(folder).chart for folder in _list_folders(selection, known, found)}
    _require_values(selection.values, has_chart=bool(opened))
    subcharts = [part for chart in opened.values() for part, path in chart.walk() if path]
    included = {os.path.realpath(part.location.file) for part in subcharts}
    for folder, chart in opened.items():
        role = Role.BASE if os.path.realpath(folder) in included else Role.DEPLOYED
        variants = [Variant(files=tuple(selection.values), role=role)]
        if selection.is_exhaustive and not selection.values:
            variants += _list_variants(folder, chart, selection.listing, found)
        found.files.update(identify_file(file.path) for variant in variants for file in variant.files)
        failure = download_dependencies(chart, selection.downloader)
        found.inputs.append(ChartInput(folder=folder, chart=chart, variants=variants, failure=failure))
    return found


def _list_folders(selection: InputSelection, known: Charts, found: FoundCharts) -> list[str]:
    """Return the charts to render, and add their files to ``found``.

    If the input is only a subchart, an exhaustive reading also renders its parent, whose values it gets.
    """
    listing = selection.listing
    paths = [os.path.normpath(path) for path, _ in listing.files.values() if os.path.basename(path) == CHART_FILE]
    whole = [Path(path).parent for path in paths]
    folders = {
        os.path.realpath(own): str(own)
        for own in whole
        if own.parent.name != "charts" or own.parent.parent not in whole
    }
    prefixes = tuple(os.path.abspath(folder) + os.sep for folder in whole)
    for key, listed in listing.files.items():
        folder = known.find(os.path.dirname(listed.path)) if listed.path != "-" else None
        if folder is None:
            continue
        if _is_rendered(listed, folder, known, is_exhaustive=selection.is_exhaustive):
            found.files.add(key)
        elif not known.is_part(listed.path, folder):
            continue
        if selection.is_exhaustive or not os.path.abspath(listed.path).startswith(prefixes):
            folders.setdefault(os.path.realpath(folder), os.path.normpath(folder))
    applications = [folder for folder in folders.values() if not known.open(folder).chart.is_library]
    return [folder for folder in applications if not listing.exclusions.exclude(os.path.join(folder, CHART_FILE))]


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


def _is_rendered(listed: ListedFile, folder: str, known: Charts, *, is_exhaustive: bool) -> bool:
    """Return whether helm reads a file. A manifest beside the templates, as in ``crds``, is judged as it is written."""
    name = name_in_chart(listed.path, folder)
    if name in DEFAULT_FILES or name.startswith(_RENDERED_FOLDERS):
        return True
    if name.startswith("crds/"):
        return False
    if listed.named and is_exhaustive:
        text = read_if_possible(listed.path)
        return (_has_values_name(listed.path) and not has_object(text)) or (
            "{{" in text and known.is_part(listed.path, folder)
        )
    return known.open(folder).chart.may_read(name)


def _list_variants(folder: str, chart: Chart, listing: Listing, found: FoundCharts) -> Iterator[Variant]:
    """Yield the values that are deployed, and then those that only try the chart out."""
    variants = []
    for path in list_values_files(folder, chart):
        name = format_file_name(path)
        if listing.exclusions.exclude(path):
            continue
        own_name = name_in_chart(path, folder)
        if gap := _find_gap(path, own_name, chart, listing):
            found.files.add(identify_file(path))
            found.gaps.append(Unjudged(gap, name, "values file"))
            continue
        role = Role.BASE if own_name.startswith(_TRIAL_FOLDERS) else Role.DEPLOYED
        variants.append(Variant(files=(ValuesFile(name, path),), role=role))
    yield from sorted(variants, key=lambda variant: variant.role is Role.BASE)


def _find_gap(path: str, name: str, chart: Chart, listing: Listing) -> Gap | None:
    """Return why a chart is not rendered with a file that may have its values."""
    if _HIDDEN.search(name) and not listing.has(path):
        return Gap.NOT_ENTERED
    text = read_if_possible(path)
    if text.startswith(VAULT) or "sops" in parse_mapping(text):
        return Gap.ENCRYPTED
    may_be_data = not name.startswith("../") and chart.names_file(name) and not _has_values_name(path)
    return Gap.VALUES_UNUSED if may_be_data else None


def list_values_files(folder: str, chart: Chart) -> list[str]:
    """Return those in a chart, and those next to it if it has no sibling."""
    paths = []
    for directory, folders, names in os.walk(folder):
        own = [name for name in folders if not Path(directory, name, CHART_FILE).exists()]
        folders[:] = sorted(name for name in own if not is_tool_directory(os.path.join(directory, name)))
        inside = [os.path.join(directory, name) for name in sorted(names) if not name.startswith((".#", "._"))]
        paths += [path for path in inside if _has_own_values(path, name_in_chart(path, folder), chart)]
    parent = Path(os.path.realpath(folder) if Path(folder).is_symlink() else folder, os.pardir)
    if len(list(parent.glob(f"*/{CHART_FILE}"))) == 1 and not (parent / CHART_FILE).exists():
        around = sorted([*parent.glob("[!.]*"), *parent.glob("values/*")])
        paths += [path for path in map(str, around) if _rate_values(path, chart) > _MOST_KEYS]
    own_files = {identify_file(os.path.join(folder, name)) for name in DEFAULT_FILES}
    return [os.path.normpath(path) for path in paths if identify_file(path) not in own_files]


def _has_own_values(path: str, name: str, chart: Chart) -> bool:
    """Return whether a file in a chart may have values. One known key suffices, unless it is hidden or may be data."""
    if name.startswith(_NO_VALUES_FOLDERS) or not (share := _rate_values(path, chart)):
        return False
    text = read_if_possible(path)
    has_known_key = _rate_keys(_read_keys(text), chart) > 0
    if _HIDDEN.search(name):
        return share == 1 and (has_known_key or "values" in name)
    if chart.names_file(name):
        is_template = "{{" in text and not parse_mapping(text)
        return share > _MOST_KEYS and has_known_key and not is_template
    return share > _MOST_KEYS or not chart.may_read(name)


def _has_values_name(file: str) -> bool:
    """Return whether a file is YAML with a usual name for values. chart-testing reads those in ``ci``."""
    path = Path(file)
    return path.suffix in (".yaml", ".yml") and ("values" in path.name or path.parent.name in ("ci", "values"))


def _rate_values(path: str, chart: Chart) -> float:
    """Return the share of a file's keys that a chart knows, or 1 if it has the name of a values file."""
    if not path.endswith(MANIFEST_SUFFIXES) or path.endswith(".schema.json"):
        return 0
    keys = _read_keys(read_if_possible(path))
    has_name = _has_values_name(path) or "values" in os.path.basename(path)
    return 1 if has_name and keys is not None else _rate_keys(keys, chart)


def _rate_keys(keys: frozenset[str] | None, chart: Chart) -> float:
    """Return the share of keys that a chart knows. Those without a default, as ``name``, count only in a majority."""
    if not keys:
        return 0
    declared = [entry.get("alias") or entry.get("name") for entry in chart.declared]
    known = {"global", *chart.values, *map(str, declared), *(entry.name for entry in chart.dependencies)}
    share = len(keys & (known | chart.used_keys)) / len(keys)
    return share if keys & known or share > _MOST_KEYS else 0


@functools.lru_cache(1)
def _read_keys(text: str) -> frozenset[str] | None:
    """Return the keys of a text, or None if it has objects or the tests of a chart. Each chart asks in turn."""
    if has_object(text):
        return None
    content = parse_mapping(text)
    if content.keys() >= {"apiVersion", "kind", "metadata"}:
        return None
    return None if is_chart_test(content) else frozenset(content or _TOP_KEY.findall(text))
