"""Find what a kustomization refers to, before kubectl could fetch it.

kubectl has no offline mode. Kustomize downloads any file whose name is an HTTP URL, and clones any
base that looks like a Git repository (``api/internal/loader/fileloader.go`` and ``api/internal/git/repospec.go``).
"""

import functools
import os
import re
from collections.abc import Iterator
from typing import NamedTuple

import yaml

from lab.core.texts import UnreadableText, read_text
from lab.manifest.read import Item, read
from lab.manifest.workloads import Object, get_mapping, list_mappings
from lab.manifest.yaml_values import read_values
from labtools.external.redaction import hide_credentials
from labtools.kustomize.kustomizations import NAMES, REMOTE_BASE
from labtools.links import LinkRule

_URL = re.compile(r"\s*https?:", re.IGNORECASE)
_BASE_KEYS = ("resources", "bases", "components")
_PLUGIN_KEYS = ("generators", "transformers", "validators")
_FILE_KEYS = (
    "configurations",
    "crds",
    "env",
    "envs",
    "files",
    "patches",
    "patchesstrategicmerge",
    "path",
    "paths",
    "targetfilepath",
)
_DATA_KEYS = ("env", "envs", "files")
_FREE_TEXT_KEYS = ("metadata", "annotations", "commonannotations", "helmcharts")
_PLAIN_KEYS = ("apiversion", "kind", "namespace", "nameprefix", "namesuffix", "resources", "bases")
"""A kustomization with only these cannot write a URL into the plugin configurations that it lists."""


class InflatedChart(NamedTuple):
    """An entry of ``helmCharts``, with the ``helmGlobals``, in the kustomization of ``folder``."""

    folder: str
    settings: Object


class References:
    """What the build of a kustomization reads, through all nested ones.

    ``files`` are the local files: ``resources`` have objects, ``data`` go into ConfigMaps and Secrets, and the others
    are kustomizations, patches and settings. ``obstacles`` say why a build might use the network.
    """

    def __init__(self, root: str, link_rule: LinkRule | None = None) -> None:
        self.link_rule = link_rule or LinkRule()
        self.files: set[str] = set()
        self.folders: set[str] = set()
        self.resources: set[str] = set()
        self.data: set[str] = set()
        self.obstacles: list[str] = []
        self.remotes: list[str] = []
        self.charts: list[InflatedChart] = []
        self.missing: list[tuple[str, str]] = []
        """The directory and the text of each entry that names no file. An inline patch is among them."""
        self.links: dict[str, str] = {}
        """The target of each path that leads through a symbolic link."""
        self.leaving_link: str | None = None
        """One of those that leads out of the input, or a path in ``.git``. Nothing is read through it."""
        self._pending = [(self.link_rule.find_real_path(root), False)]
        visited = set()
        while self._pending:
            state = self._pending.pop()
            if state not in visited:
                visited.add(state)
                self._visit(*state)

    def _visit(self, folder: str, lists_plugins: bool) -> None:
        self.folders.add(folder)
        for name in NAMES:
            file = os.path.join(folder, name)
            for key, value in self._read_scalars(file, folder):
                if lists_plugins and key not in _PLAIN_KEYS:
                    self.obstacles.append(f"{file} changes the configuration of a plugin, which may then fetch files")
                if key in _BASE_KEYS or key in _PLUGIN_KEYS:
                    self._add_base(folder, value, is_plugin=lists_plugins or key in _PLUGIN_KEYS)
                elif key in _FILE_KEYS:
                    self._add_file(folder, key, value)

    def _add_base(self, folder: str, value: str, *, is_plugin: bool) -> None:
        path = self._resolve(folder, value)
        if REMOTE_BASE.match(value):
            self._add_remote(value)
        elif os.path.isdir(path):
            self._pending.append((path, is_plugin))
        elif is_plugin:
            self._add_plugin(folder, self._read_scalars(path, folder))
        elif os.path.isfile(path):
            self.files.add(path)
            self.resources.add(path)
        else:
            self.missing.append((folder, value))
        if is_plugin and ":" in value:
            self._add_plugin(folder, self._parse_scalars(value, f"a plugin configuration in {folder}", folder))

    def _add_plugin(self, folder: str, scalars: list[tuple[str, str]]) -> None:
        for key, value in scalars:
            if key in _FILE_KEYS:
                self._add_file(folder, key, value)

    def _add_file(self, folder: str, key: str, value: str) -> None:
        # Only the files of a generator can be KEY=FILE (``api/kv/kv.go``).
        name = value.split("=", 1)[-1] if key == "files" and not _URL.match(value) else value
        path = self._resolve(folder, name)
        if _URL.match(name):
            self._add_remote(name)
        elif not os.path.isfile(path):
            self.missing.append((folder, value))
        else:
            self.files.add(path)
            if key in _DATA_KEYS:
                self.data.add(path)

    def _add_charts(self, folder: str, obj: Object) -> None:
        charts = [*list_mappings(obj, "helmCharts"), *list_mappings(obj, "helmChartInflationGenerator")]
        if obj.get("kind") == "HelmChartInflationGenerator":
            charts.append(dict(obj))
        for chart in charts:
            self.charts.append(InflatedChart(folder, {**get_mapping(obj, "helmGlobals"), **chart}))
            home = os.path.join(folder, str(self.charts[-1].settings.get("chartHome") or "charts"))
            self.leaving_link = self.leaving_link or self.link_rule.search_folder(home)
            names = [chart.get("valuesFile"), chart.get("values")]
            if isinstance(further := chart.get("additionalValuesFiles"), list):
                names += further
            for name in filter(None, names):
                self._add_file(folder, "path", str(name))

    def _resolve(self, folder: str, name: str) -> str:
        """Return the path of a name. As in Kustomize, ``..`` is resolved before links."""
        path = os.path.normpath(os.path.join(folder, name.replace("\0", "")))
        if link := self.link_rule.find_leaving_link(path) or self.link_rule.find_git_path(path):
            self.leaving_link = link
            return ""
        target = self.link_rule.find_real_path(path)
        if target != path:
            self.links[path] = target
        return target

    def _add_remote(self, address: str) -> None:
        self.remotes.append(address.strip())
        self.obstacles.append(f"the lab does not fetch {hide_credentials(address.strip())}")

    def _read_scalars(self, file: str, folder: str) -> list[tuple[str, str]]:
        if not os.path.exists(file):
            return []
        if link := self.link_rule.find_leaving_link(file):
            self.leaving_link = link
            return []
        if not os.path.isfile(file):
            self.obstacles.append(f"{file} is not a regular file")
            return []
        self.files.add(file)
        try:
            return self._parse_scalars(read_text(file), file, folder)
        except UnreadableText as error:
            self.obstacles.append(f"{file}: {error.cause}")
            return []

    def _parse_scalars(self, text: str, name: str, folder: str) -> list[tuple[str, str]]:
        if "helmchart" in text.lower():
            for item in read(text, name):
                if isinstance(item, Item):
                    self._add_charts(folder, item.value)
        try:
            return _compose_scalars(text)
        except (yaml.YAMLError, RecursionError, ValueError) as error:
            cause = getattr(error, "problem", None) or error
            self.obstacles.append(f"{name} cannot be checked for remote files: {cause}")
            return []


@functools.cache
def _compose_scalars(text: str) -> list[tuple[str, str]]:
    """Return the scalars of a text with their keys. Every overlay asks for those of its base."""
    # This reader limits nesting and aliases.
    list(read_values(text))
    documents = yaml.compose_all(text, Loader=yaml.CSafeLoader)
    return [scalar for document in documents for scalar in _list_scalars(document, "")]


def _list_scalars(node: yaml.Node, key: str) -> Iterator[tuple[str, str]]:
    """Yield each scalar with its nearest key, also for repeated keys. Kustomize ignores the case of keys."""
    if isinstance(node, yaml.ScalarNode):
        yield key, _get_text(node)
    elif isinstance(node, yaml.SequenceNode):
        for child in node.value:
            yield from _list_scalars(child, key)
    else:
        for key_node, child in node.value:
            name = _get_text(key_node).casefold()
            if name not in _FREE_TEXT_KEYS:
                yield from _list_scalars(child, name)


def _get_text(node: yaml.Node) -> str:
    if node.tag.endswith(":binary"):
        raise ValueError("it has a !!binary value")
    return str(node.value)
