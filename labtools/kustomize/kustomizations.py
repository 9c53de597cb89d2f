"""Read kustomizations for what they include, the namespace that they set, and what they may patch.

Nothing is built here: wherever a build could change an answer, the answer names the command that builds it.
"""

import os
import re
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from lab.manifest.read import Item, format_argument, identify_file, read
from lab.manifest.workloads import Object, get_mapping, list_mappings
from labtools.fragments import walk_mappings
from labtools.links import LinkRule

NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
REMOTE_BASE = re.compile(
    r"\s*(?:git::|gh:|https?:|[a-z][\w+.-]*://|[\w-]+@[^:/\s]+[:/]|github\.com[:/])", re.IGNORECASE
)
"""Kustomize fetches a resource that starts like this, even if a directory has that name."""
_DECIDING = {"resources", "overhead", "runtimeClassName", "limits", "hard", "$patch"}
_CONTAINERS = {"containers", "initContainers"}
_PARENTS = {"", "spec", "template", "jobTemplate", "namespace", *_CONTAINERS}
_HARMLESS_TRANSFORMER = re.compile(r"(?:Annotations|ImageTag|Label|Prefix|Suffix|PrefixSuffix)Transformer")


class PatchTarget(NamedTuple):
    """The target of a patch that may change resources. An empty pattern matches everything."""

    kind: str = ""
    name: str = ""

    def matches(self, kind: str | None, name: str) -> bool:
        """Return whether the patch may apply. A base may have added a prefix or suffix to the name."""
        if not _matches(self.kind, kind or ""):
            return False
        return name in self.name or _matches(self.name, name)


class Inclusion(NamedTuple):
    """How a file ends up in ``root``: an outermost kustomization, or else the file itself."""

    root: str
    namespace: str | None = None
    patches: frozenset[PatchTarget] = frozenset()


class Kustomization:
    """A kustomization. ``parts`` are its own file, its patches and the other files that only make sense with it."""

    def __init__(self, folder: str, file: str, value: Object, link_rule: LinkRule) -> None:
        self._link_rule = link_rule
        self._folder = folder
        self._value = value
        self.namespace = str(value["namespace"]) if value.get("namespace") else None
        self.is_component = value.get("kind") == "Component"
        self.parts = {link_rule.find_real_path(file)}
        self.patches: set[PatchTarget] = set()
        """The targets of the patches that may change resources."""
        self.flags: set[str] = set()
        """The flags of ``kubectl kustomize`` without which the build fails."""
        self.has_generators = False
        self.resources = self._resolve_list("resources") + self._resolve_list("bases")
        self.components = self._resolve_list("components")
        for key in ("patches", "patchesStrategicMerge", "patchesJson6902"):
            for patch in _get_list(value, key):
                self._add_patch(patch if isinstance(patch, dict) else {"patch": patch})
        for source in list_mappings(value, "replacements"):
            replacements = self._expand(source["path"]) if "path" in source else [source]
            self.patches.update(_find_replaced(replacements))
        for obj in self._expand_list("transformers"):
            if not _HARMLESS_TRANSFORMER.fullmatch(str(obj.get("kind"))):
                self.patches.add(PatchTarget())
        self._add_generators()

    def _add_patch(self, patch: Object) -> None:
        for obj in self._expand(patch.get("path") or patch.get("patch")):
            if _is_deciding(obj):
                default_target = {**get_mapping(obj, "metadata"), "kind": obj.get("kind")}
                self.patches.add(_read_target(get_mapping(patch, "target") or default_target))

    def _add_generators(self) -> None:
        charts = list_mappings(self._value, "helmCharts")
        charts += list_mappings(self._value, "helmChartInflationGenerator")
        self.parts.update(self._resolve(chart["valuesFile"]) for chart in charts if "valuesFile" in chart)
        generators = self._expand_list("generators")
        if charts or any(obj.get("kind") == "HelmChartInflationGenerator" for obj in generators):
            self.flags.add("--enable-helm")
        if any(obj.get("apiVersion") != "builtin" for obj in generators):
            self.flags.add("--enable-alpha-plugins")
        self.has_generators = bool(charts or generators)

    def _resolve_list(self, key: str) -> list[str]:
        return [self._resolve(path) for path in _get_list(self._value, key)]

    def _resolve(self, path: object) -> str:
        name = str(path).replace("\0", "")
        resolved = self._link_rule.resolve(os.path.join(self._folder, name))
        is_inside = resolved.startswith(os.path.join(self._folder, ""))
        if os.path.isfile(resolved) and not is_inside:
            self.flags.add("--load-restrictor=LoadRestrictionsNone")
        return resolved

    def _expand_list(self, key: str) -> list[Object]:
        return [obj for source in _get_list(self._value, key) for obj in self._expand(source)]

    def _expand(self, source: object) -> list[Object]:
        """Return the objects of a file name or of inline YAML. An unreadable one may change anything."""
        path = self._resolve(source)
        if os.path.isfile(path):
            self.parts.add(path)
            objects = _parse_objects(self._link_rule.read_if_possible(path))
        else:
            objects = _parse_objects(str(source))
        return objects or [{"$patch": None}]


class Kustomizations:
    """The kustomizations among the files of an input. ``incomplete`` has the roots with resources outside of it."""

    def __init__(self, files: Iterable[str] = (), link_rule: LinkRule | None = None) -> None:
        self._link_rule = link_rule or LinkRule()
        self._resolve = self._link_rule.find_real_path
        self._loaded: dict[str, Kustomization | None] = {}
        self._owners: dict[str, str | None] = {}
        self._parts: dict[str, dict[str, str]] = {}
        self._inclusions: dict[object, dict[Inclusion, None]] = defaultdict(dict)
        self._roots: dict[str, dict[str, None]] = defaultdict(dict)
        self._flags: dict[str, set[str]] = defaultdict(set)
        self._outputs: dict[str, str] = {}
        self.roots: list[str] = []
        self.incomplete: dict[str, None] = {}
        files = list(files)
        loaded = self._load_listed(files)
        self._listed = list(loaded)
        self._files = set(map(identify_file, files)) if loaded else set()
        included = {path for entry in loaded.values() for path in (*entry.resources, *entry.components)}
        for folder in loaded:
            if self._resolve(folder) not in included:
                self._add_root(folder)
        # What remains includes itself.
        for folder in loaded:
            if self._resolve(folder) not in self._roots:
                self._add_root(folder)

    def _load(self, folder: str) -> Kustomization | None:
        if folder not in self._loaded:
            self._loaded[folder] = _read_kustomization(folder, self._link_rule)
        return self._loaded[folder]

    def _load_listed(self, files: Iterable[str]) -> dict[str, Kustomization]:
        folders = [os.path.dirname(os.path.normpath(file)) or "." for file in files if os.path.basename(file) in NAMES]
        return {folder: entry for folder in folders if (entry := self._load(self._resolve(folder)))}

    def find_inclusions(self, file: str) -> list[Inclusion]:
        """Return every way in which a file is deployed."""
        if file in self._outputs:
            return [Inclusion(self._outputs[file])]
        inclusions = self._inclusions.get(identify_file(file)) if self._inclusions else None
        return list(inclusions) if inclusions else [Inclusion(file)]

    def find_unapplied(self, file: str, kind: str | None, name: str) -> str | None:
        """Return a root that includes a file, was not built, and may add requests to an object in it."""
        if file in self._outputs:
            return None
        for inclusion in self.find_inclusions(file):
            is_patched = any(patch.matches(kind, name) or patch.kind == "LimitRange" for patch in inclusion.patches)
            if is_patched or (inclusion.root in self.incomplete and not self.is_component(inclusion.root)):
                return inclusion.root
        return None

    def list_roots(self, folder: str) -> list[str]:
        """Return the outermost kustomizations that include the one in a directory, or else that one."""
        if self._resolve(folder) not in self._roots:
            self._add_root(folder)
        return list(self._roots[self._resolve(folder)])

    def list_included(self) -> list[str]:
        """Return the kustomizations of the input that another one includes, except components."""
        roots = set(map(self._resolve, self.roots))
        return [
            folder for folder in self._listed if self._resolve(folder) not in roots and not self.is_component(folder)
        ]

    def is_deployable(self, folder: str) -> bool:
        """Return whether a kustomization is outermost, or does more than list manifests for another one.

        Of ``all`` -> ``prod`` -> ``base``, where ``base`` only lists manifests, ``all`` and ``prod`` may be deployed.
        """
        entry = self._load(self._resolve(folder))
        if folder in self.roots or entry is None:
            return folder in self.roots
        return bool(entry.namespace or entry.patches or entry.components) or any(map(os.path.isdir, entry.resources))

    def format_build(self, root: str) -> str:
        folder = f"./{root}" if REMOTE_BASE.match(root) else format_argument(root)
        return shlex.join(["kubectl", "kustomize", *sorted(self._flags[root]), folder])

    def needs_flags(self, root: str) -> bool:
        """Return whether a root cannot be built without flags, which ``--render`` does not pass."""
        return bool(self._flags[root])

    def needs_build(self, folder: str) -> bool:
        """Return whether a patch, a generator or a file outside the input may decide the resources of its pods."""
        roots = self.list_roots(folder)
        is_patched = any(inclusion.patches for root in roots for _, inclusion in self._visit_root(root))
        return is_patched or any(root in self.incomplete for root in roots)

    def is_component(self, folder: str) -> bool:
        """Return whether a directory has a Component, which cannot be built alone."""
        entry = self._load(self._resolve(folder))
        return entry is not None and entry.is_component

    def replace_roots(self, roots: Collection[str], outputs: Mapping[str, str]) -> None:
        """Let rendered output stand for what some roots include. ``outputs`` has the root or chart of each file."""
        self._outputs.update(outputs)
        for key, inclusions in self._inclusions.items():
            self._inclusions[key] = {inclusion: None for inclusion in inclusions if inclusion.root not in roots}

    def find_owner(self, file: str) -> str | None:
        """Return the directory of the kustomization that a file is a part of, even if that is not in the input."""
        if file not in self._owners:
            parts = self._list_parts(os.path.abspath(os.path.dirname(file)))
            folder = parts.get(self._resolve(file)) if parts else None
            self._owners[file] = folder if folder is None or os.path.isabs(file) else os.path.relpath(folder)
        return self._owners[file]

    def _list_parts(self, folder: str) -> dict[str, str]:
        if folder not in self._parts:
            parent = os.path.dirname(folder)
            entry = self._load(self._resolve(folder))
            inherited = {} if parent == folder else self._list_parts(parent)
            self._parts[folder] = inherited | dict.fromkeys(entry.parts if entry else (), folder)
        return self._parts[folder]

    def _add_root(self, root: str) -> None:
        self.roots.append(root)
        leaves = self._visit_root(root)
        outside = [path for path, _ in leaves if identify_file(path) not in self._files]
        if outside:
            self.incomplete[root] = None
        # A local file that was not read may be a LimitRange.
        unknown = {PatchTarget()} if any(map(os.path.exists, outside)) else set()
        is_component = self.is_component(root)
        for path, inclusion in leaves:
            patches = inclusion.patches | unknown
            if is_component and patches:
                # There is no build that an answer could name, so the component is listed instead.
                self.incomplete[root] = None
                patches = frozenset()
            if (key := identify_file(path)) in self._files:
                self._inclusions[key][inclusion._replace(patches=patches)] = None

    def _visit_root(self, root: str) -> list[tuple[str, Inclusion]]:
        """Record the kustomizations that a root includes, and return the other paths that it includes."""
        leaves: list[tuple[str, Inclusion]] = []
        pending = [(self._resolve(root), Inclusion(root))]
        visited = set()
        while pending:
            state = pending.pop()
            if state in visited:
                continue
            visited.add(state)
            path, outer = state
            members = self._merge_components(path)
            if not members:
                leaves.append(state)
                continue
            inner = _extend_inclusion(outer, members.values())
            for folder, entry in members.items():
                self._roots[folder][root] = None
                self._flags[root] |= entry.flags
                if entry.has_generators:
                    self.incomplete[root] = None
                pending += [(resource, inner) for resource in entry.resources]
                leaves += [(component, inner) for component in entry.components if component not in members]
        return leaves

    def _merge_components(self, folder: str) -> dict[str, Kustomization]:
        members = {}
        pending = [folder]
        while pending:
            path = pending.pop()
            if path not in members and (entry := self._load(path)):
                members[path] = entry
                pending += entry.components
        return members


def _extend_inclusion(outer: Inclusion, members: Iterable[Kustomization]) -> Inclusion:
    """Return an inclusion with the patches of a kustomization and its components. The outermost namespace wins."""
    namespace = outer.namespace
    patches = outer.patches
    for entry in members:
        namespace = namespace or entry.namespace
        patches |= entry.patches
    return Inclusion(outer.root, namespace, patches)


def find_file_name(folder: str) -> str | None:
    return next((name for name in NAMES if os.path.isfile(os.path.join(folder, name))), None)


def _read_kustomization(folder: str, link_rule: LinkRule) -> Kustomization | None:
    name = find_file_name(folder)
    if name is None:
        return None
    file = os.path.join(folder, name)
    objects = _parse_objects(link_rule.read_if_possible(file))
    # Flux has an unrelated kind of the same name.
    if not objects or "fluxcd.io" in str(objects[0].get("apiVersion")):
        return None
    return Kustomization(folder, file, objects[0], link_rule)


def _is_deciding(patch: Any) -> bool:
    """Return whether a strategic merge patch or a JSON patch operation may change resources or containers."""
    if isinstance(patch, dict) and "op" in patch:
        return any(_is_deciding_path(str(patch[key]).split("/")) for key in ("path", "from") if key in patch)
    return any(node.keys() & (_DECIDING | _CONTAINERS) for node in walk_mappings(patch))


def _is_deciding_path(steps: list[str]) -> bool:
    return bool(_DECIDING.intersection(steps) or _CONTAINERS.intersection(steps[-2:])) or steps[-1] in _PARENTS


def _find_replaced(replacements: Iterable[Object]) -> Iterator[PatchTarget]:
    for replacement in replacements:
        if "$patch" in replacement:
            yield PatchTarget()
        for target in list_mappings(replacement, "targets"):
            paths = _get_list(target, "fieldPaths")
            if any(_is_deciding_path(str(path).split(".")) for path in paths):
                yield _read_target(get_mapping(target, "select"))


def _read_target(target: Object) -> PatchTarget:
    return PatchTarget(kind=str(target.get("kind") or ""), name=str(target.get("name") or ""))


def _parse_objects(text: str) -> list[Object]:
    entries = list(read(text, ""))
    values = [entry.value for entry in entries if isinstance(entry, Item)]
    return values if len(values) == len(entries) else []


def _get_list(value: Mapping[str, Any], key: str) -> list[Any]:
    entries = value.get(key)
    return entries if isinstance(entries, list) else []


def _matches(pattern: str, text: str) -> bool:
    """Return whether a pattern may match. Any regular expression may, because none from the input is evaluated."""
    return pattern == text or not re.fullmatch(r"[\w.-]+", pattern)
