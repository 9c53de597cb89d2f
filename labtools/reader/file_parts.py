"""List all parts. Every file has some, belongs to a chart or a kustomization, or has no sign of an object."""

import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from lab.core.model import UsageError
from lab.manifest.read import identify_file
from labtools import fragments
from labtools.gitops.helmfiles import HELMFILE, is_helmfile
from labtools.kustomize.kustomizations import NAMES, Kustomizations
from labtools.links import read_if_possible
from labtools.reader.build_parts import Builds
from labtools.reader.chart_files import is_plain_workload
from labtools.reader.charts import ChartInput
from labtools.reader.listing import ListedFile, is_manifest
from labtools.reader.objects import has_object, is_meant_as_manifest, mentions_object
from labtools.reader.parts import ObjectPart, Part, Role
from labtools.reader.sources import Source
from labtools.reader.values import VAULT, may_be_values, resembles_values
from labtools.reader.walk import InputReader, InputSelection
from labtools.unjudged.gaps import CHART, VALUES_FILE, Gap, Unjudged

_TEMPLATE_SUFFIXES = (".gotmpl", ".j2", ".jinja", ".jinja2", ".template", ".tftpl", ".tmpl", ".tpl")
_CONTENT = re.compile(r"^\s*\w", re.MULTILINE)
_KEY = re.compile(r"""[A-Za-z]\S*\s*:(?:\s|$)""")


@dataclass(frozen=True, slots=True, kw_only=True)
class InputParts:
    """The parts that are the same for every version, and the charts, which are rendered for each."""

    selection: InputSelection
    parts: Sequence[Part]
    charts: Sequence[ChartInput]
    kustomizations: Kustomizations

    @property
    def has_objects(self) -> bool:
        """Whether there may be anything to send to a server."""
        return bool(self.charts) or any(part.gap is None for part in self.parts)


def read_parts(reader: InputReader) -> InputParts:
    """Return the parts of an exhaustive reading."""
    builds = Builds(reader)
    built = list(builds.list_parts())
    copies = {(part.item.file, part.line): part.key for part in built if isinstance(part, ObjectPart)}
    parts: list[Part] = []
    for part in _Files(reader, builds).list_parts():
        if isinstance(part, ObjectPart) and copies:
            part = replace(part, original=copies.get((part.item.file, part.line), ""))
        parts.append(part)
    parts += [*built, *reader.charts.gaps, *reader.list_unentered(_has_manifest), *reader.listing.unreadable]
    charts = reader.charts.inputs
    if not reader.selection.renders:
        parts += [Unjudged(Gap.NOT_RENDERED, entry.folder, CHART) for entry in charts]
        charts = []
    return InputParts(selection=reader.selection, parts=parts, charts=charts, kustomizations=reader.kustomizations)


def _has_manifest(file: str) -> bool:
    return is_manifest(file) and has_object(read_if_possible(file))


class _Files:
    """The files for which no chart and no build stands."""

    def __init__(self, reader: InputReader, builds: Builds) -> None:
        self._reader = reader
        self._builds = builds
        self._charts = [entry.chart for entry in reader.charts.inputs]
        listed = (path for path, _ in reader.listing.files.values() if os.path.basename(path) in NAMES)
        self._folders = tuple(os.path.dirname(os.path.abspath(path)) + os.sep for path in listed)

    def list_parts(self) -> Iterator[Part]:
        for key, listed in self._reader.listing.files.items():
            if key in self._reader.charts.files:
                continue
            if key in self._builds.data or key in self._reader.charts.data:
                parts = self._read(listed) if _has_manifest(listed.path) or is_plain_workload(listed.path) else []
                yield from (replace(part, gap=Gap.NO_OBJECT) if isinstance(part, Unjudged) else part for part in parts)
            elif not self._is_built(key, listed.path):
                is_patch = key in self._builds.patches
                for part in self._read(listed):
                    yield replace(part, gap=Gap.PATCH) if is_patch and isinstance(part, ObjectPart) else part

    def _is_built(self, key: object, path: str) -> bool:
        """Return whether the result of a kustomization, or its exclusion, stands for a file.

        Any other file is judged as it is written. For example, ``prod/kustomization.yaml`` builds with these files::

            prod/web.yaml        True: a resource in its directory
            prod/replicas.yaml   True: a patch
            shared.yaml          False: a resource elsewhere, which may also be deployed alone

        If the build fails, it stands for none of them.
        """
        if key in self._builds.used:
            return key not in self._builds.shared
        if key in self._builds.resources or (key in self._builds.patches and os.path.basename(path) not in NAMES):
            return False
        return path != "-" and self._reader.kustomizations.find_owner(path) is not None

    def _read(self, listed: ListedFile) -> list[Part]:
        opened = self._reader.open(listed)
        is_expected = listed.named or is_manifest(listed.path) or identify_file(listed.path) in self._builds.resources
        if isinstance(opened, Source):
            parts = self._read_text(opened, listed) if is_expected else _describe_other_file(opened.text, opened.file)
            if all(part.gap is Gap.NO_OBJECT for part in parts) and is_helmfile(listed.path, opened.text):
                return [Unjudged(Gap.RELEASE, opened.file, HELMFILE)]
            return parts
        if opened and opened.gap is Gap.EMPTY:
            raise UsageError(f"{opened.file}: {opened.error}")
        return [opened] if opened and (is_expected or opened.gap is Gap.OTHER_FORMAT) else []

    def _read_text(self, opened: Source, listed: ListedFile) -> list[Part]:
        text, file = opened.text, opened.file
        if text.startswith(VAULT):
            return [Unjudged(Gap.ENCRYPTED, file)]
        if file.lower().endswith((".jsonnet", ".libsonnet", ".tf")):
            return [Unjudged(Gap.OTHER_FORMAT, file)]
        if file.lower().endswith(".json") and not (listed.named or "apiVersion" in text or "kind" in text):
            return [Unjudged(Gap.VALUES_UNUSED, file, VALUES_FILE)] if may_be_values(listed.path, self._charts) else []
        selected = self._reader.selection.namespace
        namespaces = [inclusion.namespace for inclusion in self._reader.kustomizations.find_inclusions(listed.path)]
        forced = selected if selected in namespaces else namespaces[0]
        parts = list(replace(opened, role=self._choose_role(listed), forced_namespace=forced).list_parts())
        errors = [part for part in parts if isinstance(part, Unjudged)]
        if errors and not self._must_parse(text, listed):
            objects = [part for part in parts if isinstance(part, ObjectPart)]
            if may_be_values(listed.path, self._charts):
                return [Unjudged(Gap.VALUES_UNUSED, file, VALUES_FILE, "not YAML"), *objects]
            return [replace(errors[0], gap=Gap.NO_OBJECT, error="not YAML"), *objects]
        if parts:
            return parts
        if may_be_values(listed.path, self._charts):
            return [Unjudged(Gap.VALUES_UNUSED, file, VALUES_FILE)]
        # A failed download or a pointer of Git LFS is valid YAML.
        is_stray_text = _CONTENT.search(text) and not _KEY.search(text)
        return [Unjudged(Gap.NO_OBJECT, file)] if is_stray_text else []

    def _must_parse(self, text: str, listed: ListedFile) -> bool:
        """Return whether a syntax error fails the check. One in a workflow, for example, is only named."""
        is_values = "{{" not in text and any(resembles_values(listed.path, chart) for chart in self._charts)
        return listed.named or os.path.basename(listed.path) in NAMES or is_meant_as_manifest(text) or is_values

    def _choose_role(self, listed: ListedFile) -> Role:
        key = identify_file(listed.path)
        if key in self._builds.data or key in self._builds.used or key in self._reader.charts.data:
            return Role.BASE
        if listed.named:
            return Role.DEPLOYED
        if key in self._builds.resources:
            return Role.BASE if self._reader.selection.renders else Role.DEPLOYED
        is_near_kustomization = os.path.abspath(listed.path).startswith(self._folders)
        return Role.MAYBE_PATCH if is_near_kustomization or fragments.is_patch_file(listed.path) else Role.DEPLOYED


def _describe_other_file(text: str, file: str) -> list[Part]:
    r"""Return a part for a file with another extension if it may yield objects. Programs only mention them.

    A template and the source of a generator are named as not judged:

    >>> text = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: web\n"
    >>> _describe_other_file(text, "pod.yaml.j2")[0].gap.name
    'TEMPLATE'
    >>> _describe_other_file("import 'web.libsonnet'", "main.jsonnet")[0].gap.name
    'OTHER_FORMAT'

    Nothing is deployed from documentation:

    >>> _describe_other_file(text, "README.md")
    []
    """
    if fragments.is_documentation(file) or fragments.is_test(file):
        return []
    if file.lower().endswith(_TEMPLATE_SUFFIXES) and has_object(text):
        return [Unjudged(Gap.TEMPLATE, file)]
    is_generator = mentions_object(text) and not fragments.is_source_code(file, text)
    return [Unjudged(Gap.OTHER_FORMAT, file)] if is_generator or file.lower().endswith(".jsonnet") else []
