"""Tell whether a source of Argo CD or Flux is a directory of the input.

Its path alone proves nothing, because every repository has ``.``, and many have ``deploy``.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from lab.core.texts import UnreadableText, read_text
from lab.manifest.workloads import Object, get_mapping, get_namespace, is_built_in

_REMOTE = re.compile(r'^\[remote [^\]]*\](?:\n(?!\[).*)*?\n\s*url\s*=\s*"?([^"\n]+)', re.MULTILINE)
_NOT_DIRECTORIES = ("chart", "ref", "directories", "files")
"""With these keys and no path, a repository provides a chart, values or the parameters of a generator."""
_OVERRIDES = {
    "helm": ("values", "valuesObject", "valueFiles", "parameters", "fileParameters"),
    "kustomize": ("patches", "components"),
}
_ADDRESS = re.compile(r"(?:[\w+]+://)?(?:[^/]*@)?([^:/]+)(?::\d+/|[:/])(.+)")


class GitSource(NamedTuple):
    """A directory of a repository. Argo CD names its ``url``, and Flux the ``reference`` to an object that has one."""

    path: str
    url: str = ""
    reference: tuple[str, str, str | None] | None = None
    has_overrides: bool = False
    """Whether Argo CD renders it with values, patches or a plugin of its own."""


class Repositories:
    """Knows the directories of an input, and the Git repositories of Flux that it defines."""

    def __init__(self, paths: Sequence[str]) -> None:
        self._roots = [Path(path).resolve() for path in paths if os.path.isdir(path)]
        self._urls: dict[tuple[str, str], list[tuple[str | None, str]]] = {}

    def add(self, obj: Object) -> None:
        """Record a GitRepository."""
        key = (str(obj.get("kind")), str(get_mapping(obj, "metadata").get("name")))
        self._urls.setdefault(key, []).append((get_namespace(obj), str(get_mapping(obj, "spec").get("url"))))

    def is_in_input(self, source: GitSource, file: str) -> bool:
        """Return whether a source that ``file`` names is a directory of the input, in the clone that has the file."""
        clone = _find_clone(file)
        urls = self._list_urls(source)
        if clone is None or not urls:
            return False
        remotes = set(map(_normalize, _list_remotes(clone)))
        if not remotes.issuperset(map(_normalize, urls)):
            return False
        folder = _find_folder(source, clone)
        return os.path.isdir(folder) and any(folder.is_relative_to(root) for root in self._roots)

    def _list_urls(self, source: GitSource) -> list[str]:
        if source.reference is None:
            return [source.url]
        kind, name, namespace = source.reference
        defined = self._urls.get((kind, name), [])
        return [url for other, url in defined if None in (namespace, other) or other == namespace]


def list_sources(obj: Object) -> Iterator[GitSource]:
    """Yield the directories that an object deploys."""
    if is_built_in(obj):
        return
    spec = get_mapping(obj, "spec")
    # Flux deploys the root of the repository by default.
    pending: list[Any] = [{"path": ".", **spec} if obj.get("kind") == "Kustomization" else spec]
    while pending:
        node = pending.pop()
        if isinstance(node, list):
            pending += node
        elif isinstance(node, dict):
            if "repoURL" in node and ("path" in node or node.keys().isdisjoint(_NOT_DIRECTORIES)):
                yield GitSource(
                    str(node.get("path", ".")), url=str(node["repoURL"]), has_overrides=_has_overrides(node)
                )
            elif "path" in node and "sourceRef" in node:
                yield GitSource(str(node["path"]), reference=_read_reference(node, obj))
            pending += node.values()


def is_customized(source: GitSource, file: str) -> bool:
    """Return whether Argo CD has its own settings for a source, in the ``file`` that names it or in its directory."""
    clone = _find_clone(file)
    if source.has_overrides or source.reference or clone is None:
        return source.has_overrides
    return any(_find_folder(source, clone).glob(".argocd-source*.yaml"))


def _find_folder(source: GitSource, clone: Path) -> Path:
    return Path(os.path.normpath(clone / source.path.lstrip("/")))


def _has_overrides(source: Object) -> bool:
    settings = [get_mapping(source, tool).get(key) for tool, keys in _OVERRIDES.items() for key in keys]
    has_plugin = source.get("plugin") is not None
    return has_plugin or any(setting and setting not in (["values.yaml"], ["./values.yaml"]) for setting in settings)


def _read_reference(node: Object, obj: Object) -> tuple[str, str, str | None]:
    reference = get_mapping(node, "sourceRef")
    namespace = get_namespace({"metadata": reference}) or get_namespace(obj)
    return str(reference.get("kind")), str(reference.get("name")), namespace


def _find_clone(file: str) -> Path | None:
    if not os.path.isfile(file):
        return None
    return next((parent for parent in Path(file).resolve().parents if os.path.exists(parent / ".git")), None)


def _list_remotes(clone: Path) -> list[str]:
    """Read the configuration directly: a CI image may have no git, and git refuses a clone of another user."""
    folder = clone / ".git"
    with suppress(UnreadableText):
        if folder.is_file():
            # A submodule or a further working tree.
            folder = clone / read_text(folder).removeprefix("gitdir:").strip()
        if (folder / "commondir").is_file():
            folder /= read_text(folder / "commondir").strip()
        return _REMOTE.findall(read_text(folder / "config"))
    return []


def _normalize(url: str) -> str:
    """Return the same text for the HTTPS and the SSH address of a repository."""
    address = url.strip().lower().rstrip("/").removesuffix(".git")
    match = _ADDRESS.fullmatch(address)
    return f"{match[1]}/{match[2].lstrip('/')}" if match else address
