"""Read kustomizations for what they include, the namespace that they set, and what they may patch.

Nothing is built here: wherever a build could change an answer, the answer names the command that builds it.
"""

from __future__ import annotations

import functools
import os
import re
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from lab.core.texts import UnreadableText, read_text
from lab.manifest.read import Item, format_argument, identify_file, is_special_file, read
from lab.manifest.workloads import Object, get_mapping, list_mappings

NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
REMOTE_BASE = re.compile(
    r"\s*(?:git::|gh:|https?:|[a-z][\w+.-]*://|[\w-]+@[^:/\s]+[:/]|github\.com[:/])", re.IGNORECASE
)
"""Kustomize fetches a resource that starts like this, even if a directory has that name."""
_DECIDING = {"resources", "overhead", "runtimeClassName", "limits", "hard", "$patch"}
_CONTAINERS = {"containers", "initContainers"}
_PARENTS = {"", "spec", "template", "jobTemplate", "namespace", *_CONTAINERS}
_HARMLESS_TRANSFORMER = re.compile(r"(?:Annotations|ImageTag|Label|Prefix|Suffix|PrefixSuffix)Transformer")


class Patch(NamedTuple):
    """The target of a patch that may change resources. An empty pattern matches everything."""

    kind: str = ""
    name: str = ""

    def matches(self, kind: str | None, name: str) -> bool:
        """Return whether the patch may apply. A base may have added a prefix or suffix to the name."""
        return _matches(self.kind, kind or "") and (name in self.name or _matches(self.name, name))


class Inclusion(NamedTuple):
    """How a file ends up in ``root``: an outermost kustomization, or else the file itself."""

    root: str
    namespace: str | None = None
    patches: frozenset[Patch] = frozenset()


@dataclass
class Kustomization:
    """A kustomization. ``parts`` are its own file, its patches and the other files that only make sense with it."""

    namespace: str | None = None
    resources: list[str] = field(default_factory=list)
    components: list[str] = field(default_factory=list)
    parts: set[str] = field(default_factory=set)
    patches: set[Patch] = field(default_factory=set)
    flags: set[str] = field(default_factory=set)
    """The flags of ``kubectl kustomize`` without which the build fails."""
    has_generators: bool = False
    is_component: bool = False


class Kustomizations:
    """The kustomizations among the files of an input. ``incomplete`` has the roots with resources outside of it."""

    def __init__(self, files: Iterable[str] = ()) -> None:
        self._load = functools.cache(_load)
        self.find_owner = functools.lru_cache(1)(self._find_owner)
        self._make_absolute = functools.cache(os.path.abspath)
        self._parts: dict[str, dict[str, str]] = {}
        self._inclusions: dict[object, dict[Inclusion, None]] = defaultdict(dict)
        self._roots: dict[str, dict[str, None]] = defaultdict(dict)
        self._flags: dict[str, set[str]] = defaultdict(set)
        self._outputs: dict[str, str] = {}
        self.roots: list[str] = []
        self.incomplete: dict[str, None] = {}
        files = list(files)
        folders = [os.path.dirname(os.path.normpath(file)) or "." for file in files if os.path.basename(file) in NAMES]
        loaded = {folder: entry for folder in folders if (entry := self._load(os.path.realpath(folder)))}
        self._files = set(map(identify_file, files)) if loaded else set()
        included = {path for entry in loaded.values() for path in (*entry.resources, *entry.components)}
        for folder in loaded:
            if os.path.realpath(folder) not in included:
                self._add_root(folder)
        # What remains includes itself.
        for folder in loaded:
            if os.path.realpath(folder) not in self._roots:
                self._add_root(folder)

    def find_inclusions(self, file: str) -> list[Inclusion]:
        """Return every way in which a file is deployed."""
        if file in self._outputs:
            return [Inclusion(self._outputs[file])]
        inclusions = self._inclusions.get(identify_file(file)) if self._inclusions else None
        return list(inclusions) if inclusions else [Inclusion(file)]

    def list_roots(self, folder: str) -> list[str]:
        """Return the outermost kustomizations that include the one in a directory, or else that one."""
        if os.path.realpath(folder) not in self._roots:
            self._add_root(folder)
        return list(self._roots[os.path.realpath(folder)])

    def format_build(self, root: str) -> str:
        """Return the command that builds a root."""
        folder = f"./{root}" if REMOTE_BASE.match(root) else format_argument(root)
        return shlex.join(["kubectl", "kustomize", *sorted(self._flags[root]), folder])

    def is_component(self, folder: str) -> bool:
        """Return whether a directory has a Component, which cannot be built alone."""
        entry = self._load(os.path.realpath(folder))
        return entry is not None and entry.is_component

    def replace_roots(self, roots: Collection[str], outputs: Mapping[str, str]) -> None:
        """Let rendered output stand for what some roots include. ``outputs`` has the root or chart of each file."""
        self._outputs.update(outputs)
        for key, inclusions in self._inclusions.items():
            self._inclusions[key] = {inclusion: None for inclusion in inclusions if inclusion.root not in roots}

    def _find_owner(self, file: str) -> str | None:
        """Return the directory of the kustomization that a file is a part of, even if that is not in the input."""
        if (parts := self._list_parts(self._make_absolute(os.path.dirname(file)))) and os.path.realpath(file) in parts:
            folder = parts[os.path.realpath(file)]
            return folder if os.path.isabs(file) else os.path.relpath(folder)
        return None

    def _list_parts(self, folder: str) -> dict[str, str]:
        if folder not in self._parts:
            parent, entry = os.path.dirname(folder), self._load(os.path.realpath(folder))
            inherited = {} if parent == folder else self._list_parts(parent)
            self._parts[folder] = inherited | dict.fromkeys(entry.parts if entry else (), folder)
        return self._parts[folder]

    def _add_root(self, root: str) -> None:
        self.roots.append(root)
        leaves: list[tuple[str, Inclusion]] = []
        pending, visited = [(os.path.realpath(root), Inclusion(root))], set()
        while pending:
            path, outer = state = pending.pop()
            if state in visited:
                continue
            visited.add(state)
            if not (members := self._merge_components(path)):
                leaves.append(state)
                continue
            # The outermost namespace wins, and a component changes the resources of whatever includes it.
            namespace = outer.namespace or next(
                (entry.namespace for entry in members.values() if entry.namespace), None
            )
            inner = Inclusion(root, namespace, outer.patches.union(*(entry.patches for entry in members.values())))
            for folder, entry in members.items():
                self._roots[folder][root] = None
                self._flags[root] |= entry.flags
                if entry.has_generators:
                    self.incomplete[root] = None
                pending += [(resource, inner) for resource in entry.resources]
                leaves += [(folder, inner) for folder in entry.components if folder not in members]
        outside = [path for path, _ in leaves if identify_file(path) not in self._files]
        if outside:
            self.incomplete[root] = None
        # A local file that was not read may be a LimitRange.
        unknown = {Patch()} if any(map(os.path.exists, outside)) else set()
        is_component = self.is_component(root)
        for path, inclusion in leaves:
            patches = inclusion.patches | unknown
            if is_component and patches:
                # There is no build that an answer could name, so the component is listed instead.
                self.incomplete[root] = None
                patches = frozenset()
            if (key := identify_file(path)) in self._files:
                self._inclusions[key][inclusion._replace(patches=patches)] = None

    def _merge_components(self, folder: str) -> dict[str, Kustomization]:
        members, pending = {}, [folder]
        while pending:
            if (path := pending.pop()) not in members and (entry := self._load(path)):
                members[path] = entry
                pending += entry.components
        return members


def _load(folder: str) -> Kustomization | None:
    file = next(filter(os.path.isfile, (os.path.join(folder, name) for name in NAMES)), None)
    value = next(iter(_read_objects(file)), None) if file else None
    # Flux has an unrelated kind of the same name.
    if file is None or value is None or "fluxcd.io" in str(value.get("apiVersion")):
        return None
    entry = Kustomization(str(value["namespace"]) if value.get("namespace") else None, parts={os.path.realpath(file)})
    entry.is_component = value.get("kind") == "Component"

    def resolve(path: object) -> str:
        resolved = os.path.realpath(os.path.join(folder, str(path).replace("\0", "")))
        if os.path.isfile(resolved) and not resolved.startswith(os.path.join(folder, "")):
            entry.flags.add("--load-restrictor=LoadRestrictionsNone")
        return resolved

    def expand(source: object) -> list[Object]:
        """Return the objects of a file name or of inline YAML. An unreadable one may change anything."""
        if not os.path.isfile(path := resolve(source)):
            return _parse_objects(str(source)) or [{"$patch": None}]
        entry.parts.add(path)
        return _read_objects(path) or [{"$patch": None}]

    entry.resources = [resolve(path) for key in ("resources", "bases") for path in _get_list(value, key)]
    entry.components = list(map(resolve, _get_list(value, "components")))
    for key in ("patches", "patchesStrategicMerge", "patchesJson6902"):
        for patch in _get_list(value, key):
            patch = patch if isinstance(patch, dict) else {"patch": patch}
            for obj in expand(patch.get("path") or patch.get("patch")):
                target = get_mapping(patch, "target") or {**get_mapping(obj, "metadata"), "kind": obj.get("kind")}
                if _is_deciding(obj):
                    entry.patches.add(Patch(str(target.get("kind") or ""), str(target.get("name") or "")))
    for source in list_mappings(value, "replacements"):
        entry.patches.update(_find_replaced(expand(source["path"]) if "path" in source else [source]))
    for obj in (obj for source in _get_list(value, "transformers") for obj in expand(source)):
        if not _HARMLESS_TRANSFORMER.fullmatch(str(obj.get("kind"))):
            entry.patches.add(Patch())
    charts = [*list_mappings(value, "helmCharts"), *list_mappings(value, "helmChartInflationGenerator")]
    entry.parts.update(resolve(chart["valuesFile"]) for chart in charts if "valuesFile" in chart)
    generators = [obj for source in _get_list(value, "generators") for obj in expand(source)]
    if charts or any(obj.get("kind") == "HelmChartInflationGenerator" for obj in generators):
        entry.flags.add("--enable-helm")
    if any(obj.get("apiVersion") != "builtin" for obj in generators):
        entry.flags.add("--enable-alpha-plugins")
    entry.has_generators = bool(charts or generators)
    return entry


def _is_deciding(patch: Any) -> bool:
    """Return whether a strategic merge patch or a JSON patch operation may change resources or containers."""
    if isinstance(patch, dict) and "op" in patch:
        return any(_is_deciding_path(str(patch[key]).split("/")) for key in ("path", "from") if key in patch)
    pending = [patch]
    while pending:
        node = pending.pop()
        if isinstance(node, dict) and node.keys() & (_DECIDING | _CONTAINERS):
            return True
        pending += node.values() if isinstance(node, dict) else node if isinstance(node, list) else ()
    return False


def _is_deciding_path(steps: list[str]) -> bool:
    return bool(_DECIDING.intersection(steps) or steps[-1] in _PARENTS or _CONTAINERS.intersection(steps[-2:]))


def _find_replaced(replacements: Iterable[Object]) -> Iterator[Patch]:
    for replacement in replacements:
        if "$patch" in replacement:
            yield Patch()
        for target in list_mappings(replacement, "targets"):
            if any(_is_deciding_path(str(path).split(".")) for path in _get_list(target, "fieldPaths")):
                yield Patch(*(str(get_mapping(target, "select").get(key) or "") for key in ("kind", "name")))


def _read_objects(file: str) -> list[Object]:
    if is_special_file(file):
        return []
    with suppress(UnreadableText):
        return _parse_objects(read_text(file))
    return []


def _parse_objects(text: str) -> list[Object]:
    entries = list(read(text, ""))
    values = [entry.value for entry in entries if isinstance(entry, Item)]
    return values if len(values) == len(entries) else []


def _get_list(value: Mapping[str, Any], key: str) -> list[Any]:
    return entries if isinstance(entries := value.get(key), list) else []


def _matches(pattern: str, text: str) -> bool:
    """Any pattern that is more than a name may match: this does not evaluate regular expressions from the input."""
    return pattern == text or not re.fullmatch(r"[\w.-]+", pattern)
