"""Tell which files have the values of a chart.

A candidate is a YAML or JSON file that has no object, and is neither a helmfile nor a test of helm-unittest. A chart
*knows* the top-level keys of its defaults, the names of its dependencies, and ``global``. It *uses* the keys that its
templates mention as ``.Values.KEY``. For a chart ``shop`` whose defaults have ``image`` and ``replicas``::

    shop/values-prod.yaml    zone: a                values, by its name
    shop/prod.yaml           image: a, zone: a      values, because one known key suffices in the chart
    prod.yaml                image: a, replicas: 2  values, because most of its keys are known
    compose.yaml             image: a, zone: a      no values: beside the chart, half of the keys are too few
    values-blog.yaml         theme: dark            not tried, because it has none of the chart's keys
    envs/prod/values.yaml    image: a               not tried, because it is neither in the chart nor beside it

The check names the last two as unused, unless they fit another chart; see :mod:`.fits`. A file beside several charts
that has the name of one is only for that chart; see :class:`ValuesFinder`. The scan also tries some files that lie
elsewhere; see :mod:`labtools.scan.outside_values`.
"""

import functools
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import combinations
from pathlib import Path

from lab.core.formatting import group_pairs
from lab.core.texts import read_if_possible
from lab.manifest.read import MANIFEST_SUFFIXES, identify_file
from labtools.fragments import is_chart_test
from labtools.gitops.helmfiles import has_helmfile_name
from labtools.helm.chart import Chart, parse_mapping
from labtools.helm.charts import CHART_FILE, DEFAULT_FILES, name_in_chart
from labtools.helm.known_charts import Charts
from labtools.reader.listing import Listing, is_tool_directory
from labtools.reader.objects import has_top_level_object
from labtools.unjudged.gaps import Gap

VAULT = "$ANSIBLE_VAULT;"
_NO_VALUES_FOLDERS = ("templates/", "charts/", "crds/")
_TOP_KEY = re.compile(r"^([\w-]+):", re.MULTILINE)
"""The keys of a file that does not parse."""
_HIDDEN = re.compile(r"(?:^|/)\.[^./]")
_ALL_VALUES = re.compile(r"\.Values(?![.\w])")
_SELECTED_NAME = re.compile(r'[."]([\w-]+)')
_VALUES_PATH = re.compile(r"(?:values|\bvalues/(?:[^/]+/)?)[^/]*\.ya?ml$")
"""Such as ``values-prod.yaml``, ``helm-values/nginx.yaml`` or ``values/prod/nginx.yaml``."""
_MOST_KEYS = 0.5
_WORD = re.compile("[a-z0-9]+")
Words = tuple[str, ...]


class ValuesFinder:
    """Finds the values files of charts. It sorts out the files of a directory once, for all the charts in it.

    Beside the charts ``web``, ``web-api`` and ``db``::

        values-web.yaml              only for web
        values/web-api-prod.yaml     only for web-api, which is the longest name in it
        values-prod.yaml             for each chart of which it has a key
    """

    def __init__(self, known: Charts) -> None:
        self._known = known
        self._beside: dict[str, dict[str, list[str]]] = {}
        self.reserved: set[str] = set()
        """The real paths of the files that other charts do not get because of their names."""

    def list_files(self, folder: str, chart: Chart, links: Sequence[str] = ()) -> list[str]:
        """Return the values files in a chart, beside it and beside the ``links`` to it, without its defaults."""
        target = os.path.realpath(folder) if Path(folder).is_symlink() else folder
        paths = _list_inside(folder, chart)
        for name in dict.fromkeys([folder, *links, target]):
            known = set(map(identify_file, paths))
            paths += [path for path in self._list_beside(name, chart) if identify_file(path) not in known]
        defaults = {identify_file(os.path.join(folder, name)) for name in DEFAULT_FILES}
        return [os.path.normpath(path) for path in paths if identify_file(path) not in defaults]

    def _list_beside(self, folder: str, chart: Chart) -> list[str]:
        """Return the values files in the directory above a chart, and in ``values`` there."""
        parent = os.path.normpath(os.path.join(folder, os.pardir))
        if parent not in self._beside:
            self._beside[parent] = self._assign_files(Path(parent))
        by_chart = self._beside[parent]
        shared = [path for path in by_chart.get("", ()) if _is_values_beside(path, chart)]
        return sorted([*by_chart.get(os.path.realpath(folder), ()), *shared], key=Path)

    def _assign_files(self, parent: Path) -> dict[str, list[str]]:
        """Return the files by the real path of the chart whose name they have. The others have an empty key."""
        entries = [*parent.glob("[!.]*"), *parent.glob("values/*")]
        files = [str(entry) for entry in entries if entry.name != CHART_FILE and entry.name.endswith(MANIFEST_SUFFIXES)]
        files = [file for file in files if not self._known.link_rule.find_leaving_link(file)]
        folders = [path.parent for path in parent.glob(f"*/{CHART_FILE}")] if files else []
        charts = [chart for folder in folders if not (chart := self._known.open(str(folder))).is_library]
        by_name = group_pairs((name, chart) for chart in charts for name in _list_names(chart))
        pairs = []
        for file in files:
            owners = _find_owners(file, Path(file).stem, by_name) if len(charts) > 1 else set()
            pairs += [(owner, file) for owner in owners or [""]]
            if owners:
                self.reserved.add(os.path.realpath(file))
        return group_pairs(pairs)


def _list_names(chart: Chart) -> set[Words]:
    return {_split_words(chart.name), _split_words(os.path.basename(chart.location.file))}


def _split_words(name: str) -> Words:
    return tuple(_WORD.findall(name.lower()))


def select_charts(file: str, charts: Mapping[str, Chart]) -> list[str]:
    """Return the directories of the charts for which a file outside of them may have values.

    A path such as ``envs/web/prod.yaml`` is only for the chart that it names. A name that several charts have, such as
    that of their directory ``helm``, tells nothing.
    """
    root = os.path.commonpath(map(os.path.abspath, [file, *charts]))
    by_name = group_pairs((name, chart) for chart in charts.values() for name in _list_names(chart))
    unique = {name: named for name, named in by_name.items() if len(named) == 1}
    if owners := _find_owners(file, os.path.relpath(file, root), unique):
        return [folder for folder in charts if os.path.realpath(folder) in owners]
    return [folder for folder, chart in charts.items() if _is_values_beside(file, chart)]


def _find_owners(file: str, label: str, by_name: Mapping[Words, Sequence[Chart]]) -> set[str]:
    """Return the real paths of the charts with the longest name in a file's ``label``, among those that can use it."""
    words = _split_words(label)
    names = [words[start:stop] for start, stop in combinations(range(len(words) + 1), 2)]
    matches = [(len("-".join(name)), chart) for name in names for chart in by_name.get(name, ())]
    by_length = group_pairs(match for match in matches if _is_values_beside(file, match[1]))
    return {os.path.realpath(chart.location.file) for chart in by_length[max(by_length)]} if by_length else set()


def _is_values_beside(path: str, chart: Chart) -> bool:
    """A file needs one of the chart's keys. Otherwise, every chart of a collection would be rendered with it."""
    return resembles_values(path, chart) and has_key_of(path, chart)


def _list_inside(folder: str, chart: Chart) -> list[str]:
    """Return the values files at any depth of a chart, except in the charts that it contains."""
    paths = []
    for directory, folders, names in chart.link_rule.walk(folder):
        plain_folders = [name for name in folders if not Path(directory, name, CHART_FILE).exists()]
        folders[:] = sorted(name for name in plain_folders if not is_tool_directory(os.path.join(directory, name)))
        files = [os.path.join(directory, name) for name in sorted(names) if not name.startswith((".#", "._"))]
        paths += [path for path in files if _is_values_inside(path, name_in_chart(path, folder), chart)]
    return paths


def _is_values_inside(path: str, name: str, chart: Chart) -> bool:
    """Return whether a file with this ``name`` in a chart may have values.

    The name of a values file or one known key suffices. Three kinds of files need more:

    * A hidden file needs ``values`` in its path or a known key. Without such a name, no key may be foreign.
    * A file that a template passes to ``.Files`` must resemble values, have a known key, and not be a template.
    * A file that only matches a wide pattern of ``.Files``, such as ``%s/%s``, must resemble values.

    For example, a chart's defaults have ``image``, and a template reads ``config.yaml`` with ``.Files.Get``::

        prod.yaml      image: a, zone: a   True: one key is known
        .prod.yaml     image: a            True: hidden, but all keys are known
        .ci.yaml       image: a, jobs: a   False: hidden, and one key is foreign
        config.yaml    image: a, port: 1   False: a template reads it, and only half of its keys are known
    """
    if name.startswith(_NO_VALUES_FOLDERS) or (os.path.islink(path) and chart.link_rule.find_leaving_link(path)):
        return False
    if not (share := _rate_values(path, chart)):
        return False
    text = read_if_possible(path)
    has_known_key = _rate_keys(_read_keys(text), chart) > 0
    if _HIDDEN.search(name):
        return share == 1 and (has_known_key or "values" in name)
    if chart.names_file(name):
        return share > _MOST_KEYS and has_known_key and not is_template(text)
    return share > _MOST_KEYS or not chart.may_read(name)


def find_values_gap(path: str, name: str, chart: Chart, listing: Listing) -> Gap | None:
    """Return why a chart is not rendered with one of its values files.

    The file is hidden and not in the input, or it is encrypted. Or it may be data: a template passes it to
    ``.Files``, and it does not have the name of a values file.
    """
    if _HIDDEN.search(name) and not listing.has(path):
        return Gap.NOT_ENTERED
    if is_encrypted(read_if_possible(path)):
        return Gap.ENCRYPTED
    may_be_data = not name.startswith("../") and chart.names_file(name) and not has_values_name(path)
    return Gap.VALUES_UNUSED if may_be_data else None


def is_encrypted(text: str) -> bool:
    return text.startswith(VAULT) or "sops" in parse_mapping(text)


def resembles_values(path: str, chart: Chart) -> bool:
    """Return whether a file has the name of a values file, or a chart knows or uses more than half of its keys."""
    return _rate_values(path, chart) > _MOST_KEYS


def has_key_of(path: str, chart: Chart) -> bool:
    return not list_chart_keys(chart).isdisjoint(_read_keys(read_if_possible(path)) or ())


def list_chart_keys(chart: Chart) -> set[str]:
    """Return the top-level keys that a chart knows or uses, also through a library chart."""
    return {*chart.values, *chart.used_keys, *list_passed_keys(chart)}


def list_passed_keys(chart: Chart) -> set[str]:
    """Return the keys that a chart passes to its dependencies, or uses without a path such as ``.Values.zone``.

    ``global`` counts only if the chart has a dependency to pass it to. A template that takes
    ``.Values`` as a whole, as in ``with .Values`` or ``index .Values "zone"``, may use every name that it selects.
    """
    keys = _list_dependency_names(chart)
    keys.update(key for part, _ in chart.walk() if part.is_library for key in part.used_keys)
    if chart.declared or chart.dependencies:
        keys.add("global")
    for text in chart.templates.values():
        if _ALL_VALUES.search(text):
            keys.update(_SELECTED_NAME.findall(text))
    return keys


def may_be_values(path: str, charts: Iterable[Chart]) -> bool:
    """Return whether a file has values by its name, even for a chart from a registry, or by the keys of a chart."""
    if _VALUES_PATH.search(path):
        return bool(_read_candidate_keys(path))
    return any(resembles_values(path, chart) and has_key_of(path, chart) for chart in charts)


def is_template(text: str) -> bool:
    """Return whether a text is YAML only after its placeholders are filled in."""
    return "{{" in text and not parse_mapping(text)


def has_values_name(file: str) -> bool:
    """Return whether a file is YAML with a usual name for values. chart-testing reads those in ``ci``."""
    path = Path(file)
    return path.suffix in (".yaml", ".yml") and ("values" in path.name or path.parent.name in ("ci", "values"))


def _rate_values(path: str, chart: Chart) -> float:
    """Return the share of a file's keys that a chart knows, or 1 if it has the name of a values file."""
    keys = _read_candidate_keys(path)
    has_name = has_values_name(path) or "values" in os.path.basename(path)
    return 1 if has_name and keys is not None else _rate_keys(keys, chart)


def _read_candidate_keys(path: str) -> frozenset[str] | None:
    if not path.endswith(MANIFEST_SUFFIXES) or path.endswith(".schema.json") or has_helmfile_name(path):
        return None
    return _read_keys(read_if_possible(path))


def _rate_keys(keys: frozenset[str] | None, chart: Chart) -> float:
    """Return the share of keys that a chart knows or uses. Without a known key, it is 0 unless it is a majority."""
    if not keys:
        return 0
    known = {"global", *chart.values, *_list_dependency_names(chart)}
    share = len(keys & (known | chart.used_keys)) / len(keys)
    return share if keys & known or share > _MOST_KEYS else 0


def _list_dependency_names(chart: Chart) -> set[str]:
    declared = [entry.get("alias") or entry.get("name") for entry in chart.declared]
    return {*map(str, declared), *(entry.name for entry in chart.dependencies)}


@functools.lru_cache(512)
def _read_keys(text: str) -> frozenset[str] | None:
    """Return the keys of a text, or None if it has objects or the tests of a chart. Each chart asks in turn."""
    if has_top_level_object(text):
        return None
    content = parse_mapping(text)
    if content.keys() >= {"apiVersion", "kind", "metadata"}:
        return None
    return None if is_chart_test(content) else frozenset(content or _TOP_KEY.findall(text))
