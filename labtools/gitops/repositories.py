"""Tell whether a source of Argo CD or Flux is a directory of the input, and is deployed as it is written.

Its path alone proves nothing, because every repository has ``.``, and many have ``deploy``. So its URL must also be
a remote of the input's clone. Its revision is not compared, its target namespace and release name are not applied, and
a patch of one Flux Kustomization is not followed into the directory of another.
"""

import functools
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from lab.core.texts import UnreadableText, read_text
from lab.manifest.workloads import Object, get_group, get_mapping, get_namespace, is_built_in
from labtools.fragments import walk_mappings
from labtools.gitops import neutral_keys
from labtools.kustomize.references import References
from labtools.links import LinkRule

_REMOTE = re.compile(r'^\[remote [^\]]*\](?:\n(?!\[).*)*?\n\s*url\s*=\s*"?([^"\n]+)', re.MULTILINE)
_NOT_DIRECTORIES = ("chart", "ref", "directories", "files")
"""With these keys and no path, a repository provides a chart, values or the parameters of a generator."""
_VARIABLE = re.compile(r"\{\{|\$\{")
_OTHER_SOURCE = re.compile(r"^\$[\w-]+/")
_ADDRESS = re.compile(r"(?:[\w+]+://)?(?:[^/]*@)?([^:/]+)(?::\d+/|[:/])(.+)")


class GitSource(NamedTuple):
    """A directory of a repository. Argo CD names its ``url``, and Flux the ``reference`` to an object that has one."""

    path: str
    url: str = ""
    reference: tuple[str, str, str | None] | None = None
    settings: frozenset[str] = frozenset()
    """Its keys that may change the objects, such as ``patches``."""
    values_files: tuple[str, ...] = ()
    """Its ``valueFiles``, from the root of their repository."""


class Repositories:
    """Knows the directories of an input, and the Git repositories of Flux that it defines."""

    def __init__(self, paths: Sequence[str]) -> None:
        self._roots = [Path(path).resolve() for path in paths if os.path.isdir(path)]
        self._urls: dict[tuple[str, str], list[tuple[str | None, str]]] = {}
        self._sources: list[tuple[GitSource, str]] = []
        self._list_deployed = functools.cache(functools.partial(_list_deployed, LinkRule(paths)))

    def add(self, obj: Object) -> None:
        """Record a GitRepository. One that includes other repositories is not known to be any clone."""
        key = (str(obj.get("kind")), str(get_mapping(obj, "metadata").get("name")))
        spec = get_mapping(obj, "spec")
        url = "" if neutral_keys.find_others(spec, neutral_keys.GIT_REPOSITORY) else str(spec.get("url"))
        self._urls.setdefault(key, []).append((get_namespace(obj), url))

    def add_sources(self, obj: Object, file: str) -> list[GitSource]:
        """Record and return the directories that an object deploys."""
        sources = list(_list_sources(obj))
        self._sources += [(source, file) for source in sources]
        return sources

    def find_customizer(self, file: str) -> str | None:
        """Return the file of a source that may deploy a file with further requests.

        The URL is not compared, because the input may be a fork or an export of that repository.
        """
        path = Path(file).resolve()
        for source, origin in self._sources:
            # Variables only fill in the requests that a pod already has.
            if not _is_customized(source._replace(settings=source.settings - {"postBuild"}), origin):
                continue
            if _VARIABLE.search(source.path):
                return origin
            for folder in self._list_folders(source, origin):
                if path.is_relative_to(folder) or str(path) in self._list_deployed(folder):
                    return origin
        return None

    def names(self, file: str) -> bool:
        """Return whether a source may have a file as its values."""
        return any(Path(file).resolve().match(name) for source, _ in self._sources for name in source.values_files)

    def _list_folders(self, source: GitSource, file: str) -> list[Path]:
        """Return what a path may mean. Without a clone of its source, any directory above the file may be the root."""
        clone = _find_clone(file)
        roots = [clone] if clone else [*Path(file).resolve().parents, *self._roots]
        return [_find_folder(source, root) for root in roots]

    def is_shown(self, sources: Sequence[GitSource], file: str) -> bool:
        """Return whether the input shows what some sources deploy. Add every GitRepository first."""
        return all(self._is_in_input(source, file) and not _is_customized(source, file) for source in sources)

    def _is_in_input(self, source: GitSource, file: str) -> bool:
        """Return whether a source that ``file`` names is a directory of the input, in the clone that has the file."""
        clone = _find_clone(file)
        urls = set(map(_normalize, self._list_urls(source)))
        if clone is None or not urls or not urls.issubset(map(_normalize, _list_remotes(clone))):
            return False
        folder = _find_folder(source, clone)
        return os.path.isdir(folder) and any(folder.is_relative_to(root) for root in self._roots)

    def _list_urls(self, source: GitSource) -> list[str]:
        if source.reference is None:
            return [source.url]
        kind, name, namespace = source.reference
        defined = self._urls.get((kind, name), [])
        return [url for other, url in defined if None in (namespace, other) or other == namespace]


def _list_sources(obj: Object) -> Iterator[GitSource]:
    if is_built_in(obj) or obj.get("kind") == "CustomResourceDefinition":
        return
    spec = get_mapping(obj, "spec")
    is_argo = get_group(obj) == "argoproj.io"
    shared = neutral_keys.find_in_application(spec, obj.get("kind")) if is_argo else frozenset()
    has_repository = False
    # Flux deploys the root of the repository by default.
    root = {"path": ".", **spec} if obj.get("kind") == "Kustomization" else spec
    for node in walk_mappings(root):
        if "repoURL" in node and ("path" in node or node.keys().isdisjoint(_NOT_DIRECTORIES)):
            has_repository = True
            settings = shared | neutral_keys.find_in_source(node)
            path = str(node.get("path", "."))
            names = get_mapping(node, "helm").get("valueFiles")
            files = [_OTHER_SOURCE.sub("/", str(name)) for name in names] if isinstance(names, list) else []
            patterns = tuple(os.path.normpath(os.path.join("/", path, file)).lstrip("/") or "*" for file in files)
            yield GitSource(path, str(node["repoURL"]), None, settings, patterns)
        elif "path" in node and "sourceRef" in node:
            settings = neutral_keys.find_others(node, neutral_keys.FLUX_KUSTOMIZATION)
            yield GitSource(str(node["path"]), "", _read_reference(node, obj), settings)
    if "templatePatch" in shared and not has_repository:
        yield GitSource(".", settings=shared)


def _list_deployed(link_rule: LinkRule, folder: Path) -> set[str]:
    """Return the files that the kustomization in a directory includes."""
    return References(str(folder), link_rule).files if os.path.isdir(folder) else set()


def _is_customized(source: GitSource, file: str) -> bool:
    """Return whether a source has settings of its own, in the ``file`` that names it or in its directory."""
    clone = _find_clone(file)
    if source.settings or source.reference or clone is None:
        return bool(source.settings)
    return any(_find_folder(source, clone).glob(".argocd-source*.yaml"))


def _find_folder(source: GitSource, clone: Path) -> Path:
    return Path(os.path.normpath(clone / source.path.lstrip("/")))


def _read_reference(node: Object, obj: Object) -> tuple[str, str, str | None]:
    reference = get_mapping(node, "sourceRef")
    namespace = get_namespace({"metadata": reference}) or get_namespace(obj)
    return str(reference.get("kind")), str(reference.get("name")), namespace


def _find_clone(file: str) -> Path | None:
    if not os.path.isfile(file):
        return None
    return next((parent for parent in Path(file).resolve().parents if os.path.exists(parent / ".git")), None)


def _list_remotes(clone: Path) -> list[str]:
    """Return the URLs in the configuration. A CI image may have no git, and git refuses a clone of another user."""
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
