"""List the objects of every kustomization of an input, and tell which files their builds stand for."""

from __future__ import annotations

import functools
import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from lab.core.formatting import group_pairs
from lab.core.texts import format_file_name, read_if_possible
from lab.manifest.read import Item, identify_file, read
from lab.manifest.workloads import Object, get_namespace
from lab.tools.check.objects import Origin, list_parts, read_rendered
from lab.tools.check.parts import Gap, Part, Role, Unit, describe_gap, get_name
from lab.tools.common.fragments import has_sign_of_pods
from lab.tools.inputs.listing import Listing
from lab.tools.kustomize.kustomizations import NAMES
from lab.tools.kustomize.program import KustomizeBuild


class Builds:
    """The builds of an input. ``unbuilt`` are the components, and all kustomizations if nothing is rendered.

    The sets have the identities of files. A resource in another directory than its kustomization is ``shared``: like
    a base, it can be applied without that overlay.
    """

    def __init__(self, builds: Sequence[KustomizeBuild], unbuilt: Sequence[KustomizeBuild], listing: Listing) -> None:
        self._builds = builds
        self._all = [*builds, *unbuilt]
        self._listing = listing
        self._read_objects = functools.cache(_read_objects)
        self._has_pods = functools.cache(lambda file: has_sign_of_pods(read_if_possible(file)))
        self.built = [build for build in builds if not build.error]
        self.resources = _identify(build.references.resources for build in self._all)
        self.data = _identify(build.references.data for build in self._all) - self.resources
        self.patches = _identify(build.references.files for build in self._all) - self.resources - self.data
        self.used = _identify(build.references.files for build in self.built)
        self.shared = self.resources - _identify(map(_list_own_resources, self.built))

    def is_included(self, build: KustomizeBuild) -> bool:
        """Return whether another kustomization of the input builds on one."""
        return any(other.includes(build) for other in self._all)

    def list_parts(self, namespace: str | None) -> Iterator[Part]:
        """Yield the objects of each build, also of one that another includes, or else why it has none."""
        for build in self._builds:
            if build.error:
                yield describe_gap(self._classify(build), "kustomization", build.folder, build.error)
            elif not build.documents and not self.is_included(build):
                yield describe_gap(Gap.EMPTY, "kustomization", build.folder)
            else:
                yield from self._list_objects(build, namespace)

    def _classify(self, build: KustomizeBuild) -> Gap:
        if build.fault:
            return Gap.from_fault(build.fault)
        if build.needs_download:
            return Gap.REMOTE_BASE
        return Gap.INCOMPLETE_BASE if any(other.includes(build) for other in self._builds) else Gap.BUILD_FAILED

    def _list_objects(self, build: KustomizeBuild, namespace: str | None) -> Iterator[Part]:
        references = build.references
        unit = Unit(
            name=build.folder,
            folder=build.folder,
            is_rendered=True,
            workload_sources=frozenset(filter(self._has_pods, references.resources)),
            settings=tuple(self._name(file, build) for file in sorted(references.files - references.resources)),
        )
        role = Role.BASE if any(other.includes(build) for other in self.built) else Role.DEPLOYED
        origins = [(own.origin or self._search_origin(own.text, build), own.text) for own in build.documents]
        for path, texts in group_pairs(origins).items():
            file = self._name(path, build) if path else build.file
            if self._is_excluded(file, build):
                continue
            documents = [document for text in texts for document in read_rendered(text, file)]
            for part in list_parts(documents, Origin(name=build.file, file=file, unit=unit, role=role), namespace):
                written = _find_written(part, self._read_objects(path))
                yield replace(part, written=written, line=written.first_line if written else None)

    def _search_origin(self, text: str, build: KustomizeBuild) -> str:
        """Return the only resource with an object of this kind and name. A patch can replace all annotations."""
        if build.references.remotes:
            return ""
        built = [item.value for item in read_rendered(text, build.file) if isinstance(item, Item)]
        written = [item for path in build.references.resources for item in self._read_objects(path)]
        matches = {item.file for obj in built for item in _list_namesakes(obj, written)}
        return matches.pop() if len(matches) == 1 else ""

    def _is_excluded(self, file: str, build: KustomizeBuild) -> bool:
        """Return whether the objects of a file are left out. Excluding a whole base leaves its overlays complete."""
        exclude = self._listing.exclusions.exclude
        if not exclude(file):
            return False
        bases = [path for path in build.references.files if os.path.basename(path) in NAMES]
        around = [path for path in bases if os.path.realpath(file).startswith(os.path.dirname(path) + os.sep)]
        return not any(exclude(self._name(path, build)) for path in around)

    def _name(self, path: str, build: KustomizeBuild) -> str:
        """Return the name of a file as the arguments lead to it."""
        if listed := self._listing.files.get(identify_file(path)):
            return format_file_name(os.path.normpath(listed.path))
        return format_file_name(path if os.path.isabs(build.folder) else os.path.relpath(path))


def _identify(groups: Iterable[Iterable[str]]) -> set[object]:
    return set(map(identify_file, {file for files in groups for file in files}))


def _list_own_resources(build: KustomizeBuild) -> list[str]:
    folder = os.path.realpath(build.folder)
    return [file for file in build.references.resources if os.path.dirname(file) == folder]


def _read_objects(path: str) -> list[Item]:
    return [item for item in read(read_if_possible(path), path) if isinstance(item, Item)]


def _find_written(part: Part, objects: Sequence[Item]) -> Item | None:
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
