"""Find what a kustomization refers to, before kubectl could fetch it.

kubectl has no offline mode. Kustomize downloads any file whose name is an HTTP URL, and clones any
base that looks like a Git repository (``api/internal/loader/fileloader.go`` and ``api/internal/git/repospec.go``).
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator

import yaml

from lab.core.texts import UnreadableText, read_text
from lab.manifest.yaml_values import read_values
from lab.tools.kustomize.kustomizations import NAMES, REMOTE_BASE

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
_FREE_TEXT_KEYS = ("metadata", "annotations", "commonannotations", "helmcharts")
_PLAIN_KEYS = ("apiversion", "kind", "namespace", "nameprefix", "namesuffix", "resources", "bases")
"""A kustomization with only these cannot write a URL into the plugin configurations that it lists."""


class References:
    """What the build of a kustomization reads, through all nested ones.

    ``files`` are the local files, and ``resources`` those of them with objects. ``obstacles`` say why a build might
    use the network.
    """

    def __init__(self, root: str) -> None:
        self.files: set[str] = set()
        self.resources: set[str] = set()
        self.obstacles: list[str] = []
        self._pending = [(os.path.realpath(root), False)]
        visited = set()
        while self._pending:
            state = self._pending.pop()
            if state not in visited:
                visited.add(state)
                self._visit(*state)

    def _visit(self, folder: str, lists_plugins: bool) -> None:
        for name in NAMES:
            file = os.path.join(folder, name)
            for key, value in self._read_scalars(file):
                if lists_plugins and key not in _PLAIN_KEYS:
                    self.obstacles.append(f"{file} changes the configuration of a plugin, which may then fetch files")
                if key in _BASE_KEYS or key in _PLUGIN_KEYS:
                    self._add_base(folder, value, is_plugin=lists_plugins or key in _PLUGIN_KEYS)
                elif key in _FILE_KEYS:
                    self._add_file(folder, key, value)

    def _add_base(self, folder: str, value: str, *, is_plugin: bool) -> None:
        path = _resolve(folder, value)
        if REMOTE_BASE.match(value):
            self._add_remote(value)
        elif os.path.isdir(path):
            self._pending.append((path, is_plugin))
        elif is_plugin:
            self._add_plugin(folder, self._read_scalars(path))
        elif os.path.isfile(path):
            self.files.add(path)
            self.resources.add(path)
        if is_plugin and ":" in value:
            self._add_plugin(folder, self._parse_scalars(value, f"a plugin configuration in {folder}"))

    def _add_plugin(self, folder: str, scalars: list[tuple[str, str]]) -> None:
        for key, value in scalars:
            if key in _FILE_KEYS:
                self._add_file(folder, key, value)

    def _add_file(self, folder: str, key: str, value: str) -> None:
        # Only the files of a generator can be KEY=FILE (``api/kv/kv.go``).
        names = (value, value.partition("=")[2]) if key == "files" else (value,)
        for name in names:
            path = _resolve(folder, name)
            if _URL.match(name):
                self._add_remote(name)
            elif os.path.isfile(path):
                self.files.add(path)

    def _add_remote(self, address: str) -> None:
        without_password = re.sub(r"(?<=://)[^/]*@", "", address.strip())
        self.obstacles.append(f"the lab does not fetch {without_password}")

    def _read_scalars(self, file: str) -> list[tuple[str, str]]:
        if not os.path.exists(file):
            return []
        if not os.path.isfile(file):
            self.obstacles.append(f"{file} is not a regular file")
            return []
        self.files.add(file)
        try:
            return self._parse_scalars(read_text(file), file)
        except UnreadableText as error:
            self.obstacles.append(f"{file}: {error.cause}")
            return []

    def _parse_scalars(self, text: str, name: str) -> list[tuple[str, str]]:
        try:
            # This reader limits nesting and aliases.
            list(read_values(text))
            documents = list(yaml.compose_all(text, Loader=yaml.CSafeLoader))
            scalars: list[tuple[str, str]] = []
            for document in documents:
                scalars += _list_scalars(document, "")
            return scalars
        except (yaml.YAMLError, RecursionError, ValueError) as error:
            cause = getattr(error, "problem", None) or error
            self.obstacles.append(f"{name} cannot be checked for remote files: {cause}")
            return []


def _resolve(folder: str, name: str) -> str:
    """Resolve a name as Kustomize does: ``..`` first, then links."""
    path = os.path.normpath(os.path.join(folder, name.replace("\0", "")))
    return os.path.realpath(path)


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
