"""List the objects of every kustomization of an input, and tell which files their builds stand for."""

import functools
import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from lab.manifest.read import Item, RenderedText, identify_file, read_objects
from lab.manifest.workloads import Object, get_name, get_namespace
from labtools.kustomize.kustomizations import NAMES
from labtools.kustomize.program import KustomizeBuild
from labtools.reader.parts import DeployedUnit, ObjectPart, Part, Role
from labtools.reader.sources import Excerpt, Source, parse_once
from labtools.reader.walk import InputReader
from labtools.unjudged.gaps import KUSTOMIZATION, Gap, Unjudged

_LISTING_KEYS = {"apiVersion", "kind", "metadata", "namespace", "resources", "bases"}


class Builds:
    """The builds of an input.

    The sets have the identities of files. A resource in another directory than its kustomization is ``shared``: like
    a base, it can be applied without that overlay.
    """

    def __init__(self, reader: InputReader) -> None:
        self._reader = reader
        self._all = sorted(reader.builds, key=lambda build: build.folder)
        self._read_objects = functools.cache(read_objects)
        self.built = [build for build in self._all if build.documents]
        self.resources = _identify(build.references.resources for build in self._all)
        self.data = _identify(build.references.data for build in self._all) - self.resources
        self.patches = _identify(build.references.files for build in self._all) - self.resources - self.data
        self.used = _identify(build.references.files for build in self.built)
        self.shared = self.resources - _identify(map(_list_own_resources, self.built))

    def list_parts(self) -> Iterator[Part]:
        """Yield the objects of each build, also of one that another includes, or else why it has none."""
        for build in self._all:
            if build.documents:
                yield from map(self._add_written, self.make_source(build).list_parts())
            elif build.failure:
                yield from self._describe_failure(build, build.failure)
            elif self._reader.kustomizations.is_component(build.folder):
                yield Unjudged(Gap.COMPONENT, build.folder, "component")
            elif self._needs_build(build):
                yield Unjudged(Gap.NOT_RENDERED, build.folder, KUSTOMIZATION)

    def _describe_failure(self, build: KustomizeBuild, failure: Unjudged) -> Iterator[Unjudged]:
        is_base = any(other.includes(build) for other in self._all if other.documents or other.failure)
        if is_base and failure.gap is Gap.BUILD_FAILED:
            yield replace(failure, gap=Gap.INCOMPLETE_BASE)
        elif not (is_base and failure.gap is Gap.EMPTY):
            yield failure

    def _needs_build(self, build: KustomizeBuild) -> bool:
        """Return whether an outermost kustomization does more than list the files of the input."""
        known = self._reader.kustomizations
        files = [file for file in build.references.files if os.path.basename(file) in NAMES]
        has_changes = any(item.value.keys() - _LISTING_KEYS for file in files for item in self._read_objects(file))
        return build.folder in known.incomplete or (has_changes and build.folder in known.roots)

    def make_source(self, build: KustomizeBuild) -> Source:
        """Return the output of a build, without the objects of excluded files."""
        selection = self._reader.selection
        references = build.references
        unit = DeployedUnit(
            name=build.folder,
            folder=build.folder,
            is_rendered=True,
            workload_sources=self._reader.list_workload_files(build),
            settings=tuple(build.name_file(file) for file in sorted(references.files - references.resources)),
        )
        role = Role.BASE if any(other.includes(build) for other in self.built) else Role.DEPLOYED
        excerpts = []
        for text, origin in build.documents:
            path = origin or self._search_origin(text, build)
            if not self._reader.is_excluded(path, build):
                excerpts.append(Excerpt(text, build.name_file(path) if path else build.file))
        return Source(
            file=build.file,
            excerpts=excerpts,
            unit=unit,
            role=role,
            selected_namespace=selection.namespace,
            key=selection.make_key(build.file),
        )

    def _add_written(self, part: Part) -> Part:
        if isinstance(part, Unjudged):
            return part
        return replace(part, written=_find_written(part, self._read_objects(part.item.file)))

    def _search_origin(self, text: str, build: KustomizeBuild) -> str:
        """Return the only resource with an object of this kind and name. A patch can replace all annotations."""
        if build.references.remotes or not self._reader.traces_origins:
            return ""
        built = [item.value for item in parse_once(RenderedText(text), build.file) if isinstance(item, Item)]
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
