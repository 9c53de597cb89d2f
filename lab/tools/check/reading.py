"""Walk the input. Every file becomes parts, belongs to a chart or a kustomization, or has no sign of an object."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from lab.core.model import UsageError
from lab.core.texts import UnreadableText, format_file_name, read_if_possible, read_text
from lab.manifest.read import MANIFEST_SUFFIXES, Item, Problem, find_files, identify_file, is_special_file, read
from lab.tools.check import builds, charts
from lab.tools.check.objects import Origin, has_object, is_meant_as_manifest, list_parts, mentions_object
from lab.tools.check.parts import Gap, Part, Role, Unit, describe_gap
from lab.tools.common import fragments
from lab.tools.helm.dependencies import Downloader
from lab.tools.helm.values_files import ValuesFile
from lab.tools.inputs.listing import ARCHIVES, ListedFile, Listing, is_manifest, is_text_file
from lab.tools.kustomize.kustomizations import NAMES, Kustomizations, find_file_name
from lab.tools.kustomize.program import Kustomize, KustomizeBuild
from lab.tools.kustomize.references import References

_STDIN = "<stdin>"
_TEMPLATE_SUFFIXES = (".gotmpl", ".j2", ".jinja", ".jinja2", ".template", ".tftpl", ".tmpl", ".tpl")
_LISTING_KEYS = {"apiVersion", "kind", "metadata", "namespace", "resources", "bases"}
_CONTENT = re.compile(r"^\s*\w", re.MULTILINE)
_KEY = re.compile(r"""[A-Za-z]\S*\s*:(?:\s|$)""")


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """What the user has asked to check."""

    listing: Listing
    namespace: str | None = None
    values: Sequence[ValuesFile] = ()
    renders: bool = True
    downloader: Downloader | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Input:
    """The parts that are the same for every version, and the charts, which are rendered for each."""

    selection: Selection
    parts: Sequence[Part]
    charts: Sequence[charts.ChartInput]
    kustomizations: Kustomizations

    @property
    def has_objects(self) -> bool:
        """Whether there may be anything to send to a server."""
        return bool(self.charts) or any(part.gap is None for part in self.parts)


def require_paths(paths: Sequence[str]) -> None:
    """Raise UsageError for an argument that does not exist."""
    for path in paths:
        if path != "-" and not os.path.lexists(path):
            raise UsageError(f"{format_file_name(path)}: there is no such file or directory")


def require_namespace(name: str | None) -> None:
    """Raise UsageError unless the value of ``-n`` can be the name of a namespace."""
    if name is not None and not re.fullmatch("(?!-)[a-z0-9-]{1,63}(?<!-)", name):
        raise UsageError(f"-n {name!r} cannot be a namespace: pass one name of a-z, 0-9 and inner hyphens, or omit -n")


def read_input(selection: Selection, find_kubectl: Callable[[], str]) -> Input:
    """Read the files, and build the kustomizations."""
    listing = selection.listing
    found_charts = charts.find_charts(listing, selection.values, selection.downloader)
    files = [listed for listed in listing.files.values() if not found_charts.covers(listed)]
    kustomizations = Kustomizations(listed.path for listed in files)
    folders = _list_kustomizations(files, kustomizations, listing)
    buildable = [folder for folder in folders if selection.renders and not kustomizations.is_component(folder)]
    unbuilt = [KustomizeBuild(folder=own, references=References(own)) for own in folders if own not in buildable]
    built = builds.Builds(_build(buildable, selection, find_kubectl), unbuilt, listing)
    kustomizations.replace_roots({build.folder for build in built.built}, {})
    if selection.renders:
        unused = [component for component in unbuilt if not built.is_included(component)]
        unrendered = [describe_gap(Gap.COMPONENT, "component", component.folder) for component in unused]
    else:
        unrendered = [*_list_unbuilt(folders, kustomizations), *found_charts.list_unrendered()]
    reader = _FileReader(selection, kustomizations, built, folders, found_charts)
    parts = [part for listed in files for part in reader.read(listed)]
    outputs = list(built.list_parts(selection.namespace))
    copies = {(part.file, part.line): part.key for part in outputs if part.line}
    parts = [replace(part, original=copies.get((part.file, part.line or 0), "")) for part in parts]
    parts += [*outputs, *unrendered, *found_charts.gaps, *_list_unentered(listing)]
    parts += [describe_gap(Gap.UNREADABLE, "folder", entry.file, entry.text) for entry in listing.problems]
    return Input(
        selection=selection,
        parts=parts,
        charts=found_charts.inputs if selection.renders else (),
        kustomizations=kustomizations,
    )


def _build(folders: Sequence[str], selection: Selection, find_kubectl: Callable[[], str]) -> list[KustomizeBuild]:
    if not folders:
        return []
    may_read = selection.listing.contains
    program = Kustomize(kubectl=find_kubectl(), may_read=may_read, downloader=selection.downloader, traces_origins=True)
    return program.build_all(folders)


def _list_kustomizations(files: Sequence[ListedFile], kustomizations: Kustomizations, listing: Listing) -> list[str]:
    """Return the directories of the kustomizations in the input, and of those of which it has only a patch."""
    folders = {}
    for path, _ in files:
        folder = kustomizations.find_owner(path) if path != "-" else None
        if folder and not listing.exclusions.exclude(os.path.join(folder, find_file_name(folder) or NAMES[0])):
            folders[os.path.realpath(folder)] = os.path.normpath(folder)
    return list(folders.values())


def _list_unbuilt(folders: Sequence[str], kustomizations: Kustomizations) -> Iterator[Part]:
    """Only a build shows what a kustomization makes of its objects, unless it merely lists them."""
    roots = dict.fromkeys(kustomizations.incomplete)
    for folder in folders:
        file = os.path.join(folder, find_file_name(folder) or NAMES[0])
        items = [item for item in read(read_text(file), file) if isinstance(item, Item)]
        if any(item.value.keys() - _LISTING_KEYS for item in items):
            roots |= dict.fromkeys(kustomizations.list_roots(folder))
    for root in roots:
        if kustomizations.is_component(root):
            yield describe_gap(Gap.COMPONENT, "component", root)
        else:
            yield describe_gap(Gap.NOT_RENDERED, "kustomization", root)


def _list_unentered(listing: Listing) -> Iterator[Part]:
    """Name each hidden or linked directory that has a manifest which the input does not have by another path."""

    def is_unread(file: str) -> bool:
        if identify_file(file) in listing.files or not is_text_file(file) or listing.exclusions.exclude(file):
            return False
        with suppress(UnreadableText):
            return has_object(read_text(file))
        return False

    for folder in listing.unentered:
        if any(map(is_unread, find_files(folder, lambda error: None, MANIFEST_SUFFIXES))):
            yield describe_gap(Gap.NOT_ENTERED, "folder", format_file_name(os.path.normpath(folder)))


class _FileReader:
    """Reads the files that no chart covers."""

    def __init__(
        self,
        selection: Selection,
        kustomizations: Kustomizations,
        built: builds.Builds,
        folders: Sequence[str],
        found_charts: charts.FoundCharts,
    ) -> None:
        self._selection = selection
        self._kustomizations = kustomizations
        self._built = built
        self._folders = {os.path.abspath(folder) for folder in folders}
        self._charts = found_charts

    def read(self, listed: ListedFile) -> list[Part]:
        """Return the parts of a file, unless a kustomization stands for it."""
        path = listed.path
        file = _STDIN if path == "-" else format_file_name(os.path.normpath(path))
        key = identify_file(path)
        built = self._built
        if key in built.data:
            parts = [part for part in self._read_file(listed, file) if has_object(read_if_possible(path))]
            return [part if part.is_object else replace(part, gap=Gap.NO_OBJECT) for part in parts]
        if key in built.used and key not in built.shared:
            return []
        is_owned = path != "-" and self._kustomizations.find_owner(path)
        if is_owned and (key not in built.patches or os.path.basename(path) in NAMES) and key not in built.resources:
            return []
        parts = self._read_file(listed, file)
        if key in built.patches:
            return [replace(part, gap=Gap.PATCH) if part.is_object else part for part in parts]
        return parts

    def _read_file(self, listed: ListedFile, file: str) -> list[Part]:
        path, is_named = listed
        if not is_named and not is_manifest(file) and identify_file(path) not in self._built.resources:
            return _describe_other_file(path, file)
        if not is_named and is_special_file(path):
            return [describe_gap(Gap.UNREADABLE, "file", file, "not a regular file; name it as an argument to read it")]
        try:
            text = self._selection.listing.read(path)
        except UnreadableText as error:
            return [describe_gap(Gap.UNREADABLE, "file", file, error.cause)]
        if path == "-" and not text.strip():
            raise UsageError(f"{_STDIN}: it is empty; did the previous command fail?")
        return self._read_text(text, listed, file)

    def _read_text(self, text: str, listed: ListedFile, file: str) -> list[Part]:
        if text.startswith(charts.VAULT):
            return [describe_gap(Gap.ENCRYPTED, "file", file)]
        if file.lower().endswith((".jsonnet", ".libsonnet", ".tf")):
            return [describe_gap(Gap.OTHER_FORMAT, "file", file)]
        if file.lower().endswith(".json") and not (listed.named or "apiVersion" in text or "kind" in text):
            return []
        documents = list(read(text, file))
        has_error = any(isinstance(document, Problem) for document in documents)
        if has_error and not self._must_parse(text, listed):
            documents = [replace(own, harmless=True) if isinstance(own, Problem) else own for own in documents]
        if parts := list(list_parts(documents, self._build_origin(listed, file), self._selection.namespace)):
            return parts
        if self._may_be_values(listed):
            return [describe_gap(Gap.VALUES_UNUSED, "values file", file)]
        # A failed download or a pointer of Git LFS is valid YAML.
        is_stray_text = _CONTENT.search(text) and not _KEY.search(text)
        return [describe_gap(Gap.NO_OBJECT, "file", file)] if is_stray_text else []

    def _must_parse(self, text: str, listed: ListedFile) -> bool:
        """Return whether a syntax error fails the check. One in a workflow, for example, is only named."""
        is_values = "{{" not in text and self._may_be_values(listed)
        return listed.named or os.path.basename(listed.path) in NAMES or is_meant_as_manifest(text) or is_values

    def _may_be_values(self, listed: ListedFile) -> bool:
        return not self._selection.values and self._charts.may_be_values(listed.path)

    def _build_origin(self, listed: ListedFile, file: str) -> Origin:
        inclusions = self._kustomizations.find_inclusions(listed.path)
        namespaces = [inclusion.namespace for inclusion in inclusions]
        selected = self._selection.namespace
        return Origin(
            name=file,
            file=file,
            unit=Unit(name=file, folder=os.path.dirname(file) or "."),
            role=self._choose_role(listed),
            forced_namespace=selected if selected in namespaces else namespaces[0],
        )

    def _choose_role(self, listed: ListedFile) -> Role:
        key = identify_file(listed.path)
        if key in self._built.data or key in self._built.used:
            return Role.BASE
        if listed.named:
            return Role.DEPLOYED
        if key in self._built.resources:
            return Role.BASE if self._selection.renders else Role.DEPLOYED
        if self._is_near_kustomization(listed.path) or fragments.is_patch_file(listed.path):
            return Role.MAYBE_PATCH
        return Role.DEPLOYED

    def _is_near_kustomization(self, path: str) -> bool:
        """Return whether a file lies in the directory of a kustomization, or below it."""
        folder = os.path.abspath(path)
        while (parent := os.path.dirname(folder)) != folder:
            if parent in self._folders:
                return True
            folder = parent
        return False


def _describe_other_file(path: str, file: str) -> list[Part]:
    """Name a file with another extension if it may yield objects. Documentation and programs only mention them."""
    if file.lower().endswith((*ARCHIVES, ".jsonnet")):
        return [describe_gap(Gap.OTHER_FORMAT, "file", file)]
    if fragments.is_documentation(file) or fragments.is_test(file) or not is_text_file(path):
        return []
    with suppress(UnreadableText):
        text = read_text(path)
        if file.lower().endswith(_TEMPLATE_SUFFIXES) and has_object(text):
            return [describe_gap(Gap.TEMPLATE, "file", file)]
        if mentions_object(text) and not fragments.is_source_code(file, text):
            return [describe_gap(Gap.OTHER_FORMAT, "file", file)]
    return []
