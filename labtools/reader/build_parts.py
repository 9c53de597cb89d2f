"""Give every kustomization of an input its output or its gap, and tell which files the builds stand for."""

import functools
import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from lab.core.texts import read_if_possible
from lab.manifest.read import Item, identify_file, read_objects
from lab.manifest.workloads import Object, get_name, get_namespace
from labtools.fragments import has_sign_of_pods
from labtools.kustomize.kustomizations import NAMES
from labtools.reader.parts import DeployedUnit, ObjectPart, Part, Role
from labtools.reader.sources import Excerpt, Source, parse_rendered
from labtools.reader.walk import InputReader
from labtools.unjudged.gaps import KUSTOMIZATION, Gap, Unjudged
lazy from labtools.kustomize.program import KustomizeBuild

_LISTING_KEYS = {"apiVersion", "kind", "metadata", "namespace", "resources", "bases"}


@dataclass(frozen=True, slots=True, kw_only=True)
class BuiltSource(Source):
    build: KustomizeBuild
    read_objects: Callable[[str], Sequence[Item]]

    def list_parts(self) -> Iterator[Part]:
        """Yield its objects, each with the one in a file from which it was built."""
        for part in super().list_parts():
            if isinstance(part, ObjectPart):
                part = replace(part, written=_find_written(part, self.read_objects(part.item.file)))
            yield part


class Builds:
    """The builds of an input.

    The sets have the identities of files. A resource in another directory than its kustomization is ``shared``: like
    a base, it can be applied without that overlay. A file is ``replaced`` if all its deployed forms were built.
    """

    def __init__(self, reader: InputReader, builds: Iterable[KustomizeBuild]) -> None:
        self._reader = reader
        self._known = reader.kustomizations
        self._all = list(builds)
        self._read_objects = functools.cache(read_objects)
        self._defines_pods = functools.cache(lambda file: has_sign_of_pods(read_if_possible(file)))
        self.built = sorted((build for build in self._all if build.documents), key=lambda build: build.folder)
        self.resources = _identify(build.references.resources for build in self._all)
        self.data = _identify(build.references.data for build in self._all) - self.resources
        self.patches = _identify(build.references.files for build in self._all) - self.resources - self.data
        self.used = _identify(build.references.files for build in self.built)
        self.shared = self.resources - _identify(map(_list_own_resources, self.built))
        self.replaced = self._identify_replaced() if self.built else set()

    def _identify_replaced(self) -> set[object]:
        """An outermost kustomization that has failed still needs its files, unless an overlay in it has built them."""
        deployed = [build for build in self.built if self._known.is_deployable(build.folder)]
        replaced = _identify(build.references.files for build in deployed)
        for failed in self._all:
            if not failed.documents and failed.folder in self._known.roots:
                inner = [build.references.files for build in deployed if failed.includes(build)]
                replaced -= _identify([failed.references.files.difference(*inner)])
        return replaced

    def list_gaps(self) -> Iterator[Unjudged]:
        """Yield why each kustomization without output has none, unless the files of the input are all that it has."""
        for build in sorted(self._all, key=lambda build: build.folder):
            if build.failure:
                yield from self._describe_failure(build, build.failure)
            elif self._known.is_component(build.folder):
                yield Unjudged(Gap.COMPONENT, build.folder, "component")
            elif not build.documents and self._needs_build(build):
                yield Unjudged(Gap.NOT_RENDERED, build.folder, KUSTOMIZATION)

    def _describe_failure(self, build: KustomizeBuild, failure: Unjudged) -> Iterator[Unjudged]:
        is_base = any(other.includes(build) for other in self._all if other.documents or other.failure)
        if is_base and failure.gap is Gap.BUILD_FAILED:
            yield replace(failure, gap=Gap.INCOMPLETE_BASE)
        elif not (is_base and failure.gap is Gap.EMPTY):
            yield failure

    def _needs_build(self, build: KustomizeBuild) -> bool:
        """Return whether an outermost kustomization does more than list the files of the input."""
        if build.folder in self._known.incomplete:
            return True
        files = (file for file in build.references.files if os.path.basename(file) in NAMES)
        keys = (item.value.keys() - _LISTING_KEYS for file in files for item in self._read_objects(file))
        return build.folder in self._known.roots and any(keys)

    def make_source(self, build: KustomizeBuild) -> BuiltSource:
        """Return the output of a build, without the objects of excluded files."""
        references = build.references
        unit = DeployedUnit(
            name=build.folder,
            folder=build.folder,
            is_rendered=True,
            workload_sources=frozenset(filter(self._defines_pods, references.resources)),
            settings=tuple(build.name_file(file) for file in sorted(references.files - references.resources)),
        )
        excerpts = []
        name_file = functools.cache(build.name_file)
        for text, origin in build.documents:
            path = origin or self._search_origin(text, build)
            if not (path and self._reader.listing.exclusions.patterns and self._is_excluded(path, build)):
                excerpts.append(Excerpt(text, name_file(path) if path else build.file))
        return BuiltSource(
            file=build.file,
            excerpts=excerpts,
            unit=unit,
            role=Role.BASE if any(other.includes(build) for other in self.built) else Role.DEPLOYED,
            selected_namespace=self._reader.selection.namespace,
            key=build.file,
            is_replaced=not self._known.is_deployable(build.folder),
            build=build,
            read_objects=self._read_objects,
        )

    def _is_excluded(self, file: str, build: KustomizeBuild) -> bool:
        """Return whether a build's objects from a file are left out. Without a whole base, its overlays stay whole."""
        exclude = self._reader.listing.exclusions.exclude
        if not exclude(build.name_file(file)):
            return False
        bases = [path for path in build.references.files if os.path.basename(path) in NAMES]
        return not any(
            exclude(build.name_file(path)) for path in bases if file.startswith(os.path.dirname(path) + os.sep)
        )

    def _search_origin(self, text: str, build: KustomizeBuild) -> str:
        """Return the only resource with an object of this kind and name. A patch can replace all annotations."""
        if build.references.remotes:
            return ""
        built = [item.value for item in parse_rendered(text, build.file) if isinstance(item, Item)]
        written = [item for path in build.references.resources for item in self._read_objects(path)]
        matches = {item.file for obj in built for item in _list_namesakes(obj, written)}
        return matches.pop() if len(matches) == 1 else ""


def _identify(groups: Iterable[Iterable[str]]) -> set[object]:
    return set(map(identify_file, {file for files in groups for file in files}))


def _list_own_resources(build: KustomizeBuild) -> list[str]:
    folder = os.path.realpath(build.folder)
    return [file for file in build.references.resources if os.path.dirname(file) == folder]


def _find_written(part: ObjectPart, objects: Sequence[Item]) -> Item | None:
    """Return the object of a file from which a part was built, if that is certain."""
    same_kind = [item for item in objects if item.value.get("kind") == part.value.get("kind")]
    namesakes = _list_namesakes(part.value, objects)
    placed = [item for item in namesakes if get_namespace(item.value) == get_namespace(part.value)]
    return next((items[0] for items in (same_kind, namesakes, placed) if len(items) == 1), None)


def _list_namesakes(built: Object, objects: Sequence[Item]) -> list[Item]:
    """Return the objects of the same kind with most of its name, to which Kustomize may add a prefix or a suffix."""
    same_kind = [item for item in objects if item.value.get("kind") == built.get("kind")]
    similar = [item for item in same_kind if get_name(item.value) in get_name(built)]
    longest = max((get_name(item.value) for item in similar), key=len, default="")
    return [item for item in similar if get_name(item.value) == longest]
