"""Build every kustomization of an input, and list the objects of each."""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from lab.core.formatting import group_pairs
from lab.core.texts import UnreadableText, format_file_name, read_text
from lab.manifest.read import Item, RenderedText, identify_file, read
from lab.manifest.workloads import Object
from lab.tools.check import secrets
from lab.tools.check.objects import Origin, list_parts
from lab.tools.check.parts import Gap, Part, Role, Unit, describe_gap, get_name, is_secret
from lab.tools.common import programs
from lab.tools.common.fragments import has_sign_of_pods
from lab.tools.inputs.listing import Listing
from lab.tools.kustomize.kustomizations import NAMES, Kustomizations, find_file_name
from lab.tools.kustomize.references import References

_ANY_FILE = "--load-restrictor=LoadRestrictionsNone"


@dataclass
class Builds:
    """The parts of all kustomizations, and the files that they stand for."""

    parts: list[Part] = field(default_factory=list)
    repeated: list[Part] = field(default_factory=list)
    """The objects of a base that an overlay has too. They are not judged again, but they reach the pods of the base."""
    built_files: set[object] = field(default_factory=set)
    unbuilt_files: set[object] = field(default_factory=set)
    """The resources of the kustomizations that failed."""
    built_roots: set[str] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class _Build:
    folder: str
    file: str
    references: References


def build_all(
    folders: Sequence[str], kustomizations: Kustomizations, listing: Listing, kubectl: str, namespace: str | None
) -> Builds:
    """Build the kustomizations in these directories, also those that another one includes: each may be deployed."""
    builds = [_plan(folder) for folder in folders]
    includers = _index_includers(builds)
    results = _run([build for build in builds if not kustomizations.is_component(build.folder)], listing, kubectl)
    found = Builds()
    objects: dict[str, list[Part]] = {}
    for build in builds:
        result = results.get(build.folder)
        role = Role.BASE if includers[build.folder] else Role.DEPLOYED
        if result is None:
            found.built_files.update(map(identify_file, build.references.files))
            if role is Role.DEPLOYED:
                found.parts.append(describe_gap(Gap.COMPONENT, "component", build.folder))
        elif result.error:
            found.unbuilt_files.update(map(identify_file, build.references.resources))
            found.parts.append(_describe_failure(build, result.error, role, builds))
        else:
            found.built_files.update(map(identify_file, build.references.files))
            found.built_roots.add(build.folder)
            objects[build.folder] = _list_objects(build, result.output, role, namespace)
    _add_objects(found, objects, includers)
    return found


def _plan(folder: str) -> _Build:
    file = os.path.normpath(os.path.join(folder, find_file_name(folder) or NAMES[0]))
    return _Build(folder, format_file_name(file), References(folder))


def _index_includers(builds: Sequence[_Build]) -> dict[str, list[str]]:
    """Return the kustomizations that include each one, directly or not."""
    by_file = {os.path.realpath(build.file): build.folder for build in builds}
    included = {
        build.folder: {by_file.get(os.path.realpath(file)) for file in build.references.files} for build in builds
    }
    includers: dict[str, list[str]] = {folder: [] for folder in included}
    for outer, folders in included.items():
        # Each has its own file. In a cycle, none is the base of another.
        for inner in filter(None, folders):
            if outer not in included[inner]:
                includers[inner].append(outer)
    return includers


def _run(builds: Sequence[_Build], listing: Listing, kubectl: str) -> dict[str, programs.ToolResult]:
    """Nothing is fetched. As with Flux, a build may read files outside of its directory, if the input has them."""
    results = {}
    commands = {}
    for build in builds:
        if obstacles := build.references.obstacles:
            results[build.folder] = programs.ToolResult(error=programs.shorten_paths(obstacles[0]))
            continue
        is_inside = all(identify_file(file) in listing.files for file in build.references.files)
        flags = [_ANY_FILE] if is_inside else []
        commands[build.folder] = [kubectl, "kustomize", *flags, os.path.realpath(build.folder)]
    return results | dict(zip(commands, programs.run_all(list(commands.values())), strict=True))


def _describe_failure(build: _Build, error: str, role: Role, builds: Sequence[_Build]) -> Part:
    """Kustomize quotes whole objects in some errors."""
    detail = secrets.mask_error(error, _list_secrets(build.references.resources))
    gap = Gap.BUILD_FAILED if role is Role.DEPLOYED else Gap.INCOMPLETE_BASE
    # Leaving out the directory must not cost the kustomizations below it.
    prefix = os.path.join(os.path.abspath(build.folder), "")
    has_others = any(os.path.abspath(other.folder).startswith(prefix) for other in builds)
    excludable = build.file if has_others else build.folder
    return describe_gap(gap, "kustomization", build.folder, detail, excludable=excludable)


def _read_texts(files: Iterable[str]) -> Iterator[tuple[str, str]]:
    for file in files:
        with suppress(UnreadableText):
            yield file, read_text(file)


def _list_secrets(files: Iterable[str]) -> list[Object]:
    documents = [document for file, text in _read_texts(files) for document in read(text, file)]
    return [document.value for document in documents if isinstance(document, Item) and is_secret(document.value)]


def _list_objects(build: _Build, output: str, role: Role, namespace: str | None) -> list[Part]:
    sources = frozenset(file for file, text in _read_texts(build.references.resources) if has_sign_of_pods(text))
    unit = Unit(name=build.folder, folder=build.folder, is_rendered=True, workload_sources=sources)
    origin = Origin(name=build.file, file=build.file, excludable=build.folder, unit=unit, role=role)
    return list(list_parts(read(RenderedText(output), build.file), origin, namespace))


def _add_objects(found: Builds, objects: dict[str, list[Part]], includers: dict[str, list[str]]) -> None:
    """Add each object, unless a kustomization around it only gives it a namespace, labels or a part of its name."""
    names = {
        folder: group_pairs((_identify(part), get_name(part.value)) for part in parts)
        for folder, parts in objects.items()
    }
    for folder, parts in objects.items():
        if not parts and not includers[folder]:
            found.parts.append(describe_gap(Gap.EMPTY, "kustomization", folder))
        outer = [names[other] for other in includers[folder] if other in names]
        for part in parts:
            body = _identify(part) if outer else ""
            is_repeated = any(get_name(part.value) in name for index in outer for name in index.get(body, ()))
            (found.repeated if is_repeated else found.parts).append(part)


def _identify(part: Part) -> str:
    return json.dumps({**part.value, "metadata": None}, default=str)
