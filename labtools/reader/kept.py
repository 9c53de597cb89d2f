"""Keep the objects of an input for the API servers, with the parts that may hide further ones."""

import os
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from lab.core.model import UsageError
from labtools.gitops.helmfiles import HELMFILE, is_helmfile
from labtools.helm.chart import Chart
from labtools.kustomize.kustomizations import NAMES, Kustomizations
from labtools.reader.charts import ChartInput
from labtools.reader.listing import is_manifest
from labtools.reader.objects import has_object, is_meant_as_manifest, mentions_object
from labtools.reader.parts import ObjectPart, Part, Role
from labtools.reader.sources import Source
from labtools.reader.stream import InputPart, Renderable
from labtools.reader.values import VAULT, may_be_values, resembles_values
from labtools.reader.walk import STDIN, InputReader, InputSelection
from labtools.unjudged.gaps import VALUES_FILE, Gap, Unjudged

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


def keep_parts(reader: InputReader, stream: Iterable[InputPart]) -> InputParts:
    """Return the objects of the files, those of the builds, and the gaps."""
    known = [entry.chart for entry in reader.charts.inputs]
    charts: Sequence[ChartInput] = ()
    written: list[Part] = []
    built: list[Part] = []
    for part in stream:
        match part:
            case Renderable():
                charts = part.charts
                built += [entry for source in part.builds for entry in source.list_parts()]
            case Source() if part.role is not Role.UNRENDERED:
                written += _list_file_parts(part, known)
            case Unjudged():
                built.append(part)
    copies = {(part.item.file, part.line): part.key for part in built if isinstance(part, ObjectPart)}
    for index, entry in enumerate(written):
        if isinstance(entry, ObjectPart) and copies:
            written[index] = replace(entry, original=copies.get((entry.item.file, entry.line), ""))
    parts = [*written, *built]
    return InputParts(selection=reader.selection, parts=parts, charts=charts, kustomizations=reader.kustomizations)


def _list_file_parts(source: Source, charts: Sequence[Chart]) -> list[Part]:
    unjudged = source.unjudged
    if source.role is Role.DATA:
        is_applicable = unjudged is None and is_manifest(source.file) and has_object(source.text)
        parts = replace(source, role=Role.BASE).list_parts() if is_applicable else ()
        return [replace(part, gap=Gap.NO_OBJECT) if isinstance(part, Unjudged) else part for part in parts]
    if unjudged and not source.excerpts:
        if source.file == STDIN:
            raise UsageError(f"{source.file}: {unjudged.error}")
        return [unjudged] if source.named or is_manifest(source.file) or unjudged.gap is Gap.OTHER_FORMAT else []
    found = _name_other_text(source, unjudged) if unjudged else _read_manifest(source, charts)
    if all(part.gap is Gap.NO_OBJECT for part in found) and is_helmfile(source.path, source.text):
        return [Unjudged(Gap.RELEASE, source.file, HELMFILE)]
    return found


def _name_other_text(source: Source, unjudged: Unjudged) -> list[Part]:
    """Return a part for a template or the source of a generator, if it may yield objects. Programs only quote them."""
    if unjudged.gap is Gap.TEMPLATE and has_object(source.text):
        return [unjudged]
    is_generator = unjudged.gap in (Gap.TEMPLATE, Gap.OTHER_FORMAT) and mentions_object(source.text)
    if is_generator or source.named or source.file.lower().endswith(".jsonnet"):
        return [replace(unjudged, gap=Gap.OTHER_FORMAT)]
    return []


def _read_manifest(source: Source, charts: Sequence[Chart]) -> list[Part]:
    text, file = source.text, source.file
    unused = Unjudged(Gap.VALUES_UNUSED, file, VALUES_FILE)
    if text.startswith(VAULT):
        return [Unjudged(Gap.ENCRYPTED, file)]
    if file.lower().endswith(".json") and not (source.named or "apiVersion" in text or "kind" in text):
        return [unused] if may_be_values(source.path, charts) else []
    parts = list(source.list_parts())
    errors = [part for part in parts if isinstance(part, Unjudged)]
    if errors and not _must_parse(source, charts):
        objects = [part for part in parts if isinstance(part, ObjectPart)]
        named = unused if may_be_values(source.path, charts) else replace(errors[0], gap=Gap.NO_OBJECT)
        return [replace(named, error="not YAML"), *objects]
    if parts:
        return parts
    if may_be_values(source.path, charts):
        return [unused]
    # A failed download or a pointer of Git LFS is valid YAML.
    is_stray_text = _CONTENT.search(text) and not _KEY.search(text)
    return [Unjudged(Gap.NO_OBJECT, file)] if is_stray_text else []


def _must_parse(source: Source, charts: Sequence[Chart]) -> bool:
    """Return whether a syntax error fails the check. One in a workflow, for example, is only named."""
    is_values = "{{" not in source.text and any(resembles_values(source.path, chart) for chart in charts)
    return source.named or os.path.basename(source.file) in NAMES or is_meant_as_manifest(source.text) or is_values
