"""Collect every object of the input, and what may have objects but cannot be read."""

from __future__ import annotations

import functools
import os
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from lab.core.model import JSON, UsageError
from lab.core.texts import UnreadableText, read_text
from lab.experiment.secrets import SECRET_FIELDS
from lab.manifest.podspecs import search
from lab.manifest.read import Item, Problem, RenderedText, read
from lab.manifest.workloads import Workload, get_mapping, get_namespace
from lab.report.subjects import Subject
from lab.tools.common import fragments
from lab.tools.common.unevaluated import UnevaluatedReason
from lab.tools.inputs.listing import is_manifest, is_text_file
from lab.tools.inputs.walk import Source, Walker
from lab.tools.kustomize.kustomizations import NAMES

_HEADER = re.compile(r"""^[\s"'{-]*apiVersion["']?\s*[:=]""", re.MULTILINE)
_KIND = re.compile(r"""\bkind["']?\s*[:=]""")
_LISTING_KEYS = {"apiVersion", "kind", "metadata", "namespace", "resources", "bases"}
_TEMPLATE_SUFFIXES = (".gotmpl", ".j2", ".jinja", ".jinja2", ".template", ".tftpl", ".tmpl", ".tpl")
_TOP_HEADER = re.compile(r"""^(apiVersion:|[\s{]*"apiVersion")""", re.MULTILINE)
_ELSEWHERE = {
    UnevaluatedReason.UNNAMED: "the path is read only if it is an argument",
    UnevaluatedReason.ARCHIVE: "the archive is not unpacked",
    UnevaluatedReason.RELEASE: "the chart of a Helm release is not rendered",
    UnevaluatedReason.REPOSITORY: "the objects of another repository are not read",
    UnevaluatedReason.OVERRIDES: "the settings of Argo CD or Flux are not applied",
}
"""Where more objects may be. Nearly every repository has such parts, so they fail nothing."""
_CUSTOMIZATIONS = "kustomize.config.k8s.io/"


@dataclass(frozen=True, slots=True, kw_only=True)
class InputObject:
    """An object as it is written. ``key`` is the same in the renderings of a chart for all versions.

    ``minors`` are the versions that have it like this, unless all do.
    """

    key: str
    item: Item
    namespace: str
    """Where it is installed if its kind has a namespace."""
    minors: tuple[int, ...] = ()

    @property
    def value(self) -> JSON:
        """Its content."""
        return dict(self.item.value)

    @property
    def kind(self) -> str:
        """Such as ``Deployment``."""
        return str(self.item.value["kind"])

    @property
    def name(self) -> str:
        """Its name, or the prefix of the one that the API server generates."""
        metadata = get_mapping(self.item.value, "metadata")
        return str(metadata.get("name") or metadata.get("generateName") or "without a name")

    @property
    def subject(self) -> Subject:
        """How a list of changes names it. That of a Secret quotes none of its values."""
        title = f"{self.kind} {self.name}"
        item = self.item
        manifest = hide_secret(self.value)
        return Subject(
            name=title,
            noun="object",
            file=item.file,
            line=item.first_line,
            manifest=manifest,
            locate=item.line,
            key=self.key,
        )

    def is_for(self, minor: int) -> bool:
        """Return whether a version has it."""
        return not self.minors or minor in self.minors


@dataclass(frozen=True, slots=True, kw_only=True)
class Unjudged:
    """A part of the input that no API server has judged. ``is_failure`` makes ``--strict`` fail."""

    subject: Subject
    reason: str
    """It continues the sentence "Not judged, because"."""
    is_failure: bool = True
    detail: str = field(default="", compare=False)


def hide_secret(obj: JSON) -> JSON:
    """Return an object without the values of a Secret. Its annotations may repeat them."""
    if obj.get("kind") != "Secret":
        return obj
    metadata = {key: value for key, value in get_mapping(obj, "metadata").items() if key != "annotations"}
    hidden = {name: dict.fromkeys(get_mapping(obj, name), "***") for name in SECRET_FIELDS if name in obj}
    return {**obj, **hidden, "metadata": metadata}


class ObjectWalker(Walker):
    """A walker that also keeps the objects that have nothing to do with pods. Read them after :meth:`stream`."""

    renders_crds = True

    def __init__(self, paths: Sequence[str], namespace: str | None, *args: Any, **options: Any) -> None:
        super().__init__(paths, "try", namespace, *args, **options)
        self._namespace = namespace
        self._items: list[Item] = []
        self._unjudged: dict[Unjudged, None] = {}

    def split(self, item: Item, minors: tuple[int, ...] = ()) -> Iterator[Workload]:
        """Keep the object, unless it is a patch or a template, or :meth:`list_objects` takes it from its chart."""
        workloads = list(super().split(item, minors))
        origin = self._find_origin(item.file)
        if origin:
            if not origin.is_chart:
                self._items.append(item)
        elif folder := self._kustomizations.find_owner(item.file):
            self._skip_customization(item, folder)
        elif _is_patch(item):
            self._skip_item(item, "a patch", "it is only a part of an object")
        elif get_mapping(item.value, "sops"):
            self._skip_item(item, "an object", "it is encrypted with SOPS")
        elif not self.is_chart_template(item.file):
            self._items.append(item)
        yield from workloads

    def _skip_item(self, item: Item, name: str, reason: str, *, is_failure: bool = False) -> None:
        subject = Subject(name=name, noun="object", file=item.file, line=item.first_line)
        self._unjudged[Unjudged(subject=subject, reason=reason, is_failure=is_failure)] = None

    def _skip_customization(self, item: Item, folder: str) -> None:
        """Only a build shows what a kustomization makes of its objects, unless it merely lists them."""
        if os.path.basename(item.file) in NAMES and item.value.keys() - _LISTING_KEYS:
            for root in self._kustomizations.list_roots(folder):
                self.recorder.add_kustomization(root)

    def may_matter(self, file: str) -> bool:
        """Any object does."""
        if super().may_matter(file):
            return True
        with suppress(UnreadableText):
            return is_manifest(file) and is_text_file(file) and _has_header(read_text(file))
        return False

    def skip_text(self, text: str, file: str) -> bool:
        """Also record a template or a file with another extension that has objects."""
        is_for_people = fragments.is_documentation(file) or fragments.is_test(file)
        if not is_for_people and not fragments.is_source_code(file, text):
            self._skip_objects(text, file)
        return super().skip_text(text, file)

    def skip_template_text(self, text: str, file: str) -> None:
        """Also record a template of any other object."""
        self._skip_objects(text, file)
        super().skip_template_text(text, file)

    def add_error(self, problem: Problem, source: Source) -> None:
        """Also record an object with a syntax error."""
        self._skip_objects(problem.source.text if problem.source else source.text, source.file, str(problem))
        super().add_error(problem, source)

    def _skip_objects(self, text: str, file: str, error: str = "") -> None:
        """A backup, an example or a values file with nested objects is not applied as it is, and fails nothing."""
        if not _has_header(text) or self.is_chart_template(file):
            return
        is_meant = is_manifest(file) or file.lower().endswith(_TEMPLATE_SUFFIXES)
        reason = "the file cannot be parsed" if error else "the file is a template"
        if not is_meant:
            reason = _ELSEWHERE[UnevaluatedReason.UNNAMED]
        is_failure = is_meant and _TOP_HEADER.search(text) is not None
        subject = Subject(name=file, noun="file")
        self._unjudged[Unjudged(subject=subject, reason=reason, is_failure=is_failure, detail=error)] = None

    def list_objects(self) -> list[InputObject]:
        """Return the objects of the selected namespace, in the order of the input."""
        objects = self._select(self._items, ())
        # The files in a chart's crds/ are no templates, so they have been read as they are, with their lines.
        definitions = [obj.value for obj in objects if obj.kind == "CustomResourceDefinition"]
        charts = self.rendering.list_charts() if self.rendering else ()
        for unit in charts:
            is_universal = len(unit.documents) == 1 and not unit.error
            for minors, documents in unit.documents.items():
                items = [item for file, text in documents for item in _read_rendered(text, file)]
                items = [item for item in items if item.value not in definitions]
                objects += self._select(items, () if is_universal else minors)
        return objects

    def _select(self, items: Sequence[Item], minors: tuple[int, ...]) -> list[InputObject]:
        objects = []
        occurrences: Counter[str] = Counter()
        for item in items:
            own = get_namespace(item.value)
            if not self.scopes.is_selected(item.file, own) or not self._is_object(item):
                continue
            inherited = self._kustomizations.find_inclusions(item.file)[0].namespace
            namespace = own or inherited or self._namespace or "default"
            name = get_mapping(item.value, "metadata").get("name")
            identity = f"{item.file}: {item.value['kind']} {own or ''}/{name}"
            occurrences[identity] += 1
            key = f"{identity} {occurrences[identity]}"
            objects.append(InputObject(key=key, item=item, namespace=str(namespace), minors=minors))
        return objects

    def _is_object(self, item: Item) -> bool:
        """Values files and the configuration of other tools have no header. Record an object that has half of one."""
        header = [isinstance(item.value.get(key), str) for key in ("apiVersion", "kind")]
        if all(header):
            is_kubeconfig = (item.value["apiVersion"], item.value["kind"]) == ("v1", "Config")
            return not is_kubeconfig and not item.value["apiVersion"].startswith(_CUSTOMIZATIONS)
        if (any(header) or item.kind) and "name" in get_mapping(item.value, "metadata"):
            self._skip_item(item, "an object", "it lacks its apiVersion or kind", is_failure=True)
        return False

    def list_unjudged(self) -> list[Unjudged]:
        """Return the charts, kustomizations and files whose objects are unknown. Call :meth:`list_objects` first."""
        unjudged = []
        for entry in self.unevaluated:
            if entry.reason in (UnevaluatedReason.CHART, UnevaluatedReason.KUSTOMIZE):
                state = "is not rendered without --render" if entry.is_renderable else "could not be rendered"
                subject = Subject(name=entry.file, noun=entry.reason.noun)
                unjudged.append(Unjudged(subject=subject, reason=f"the {subject.noun} {state}", detail=entry.error))
            elif entry.reason in _ELSEWHERE:
                subject = Subject(name=str(entry), noun=entry.reason.noun)
                unjudged.append(Unjudged(subject=subject, reason=_ELSEWHERE[entry.reason], is_failure=False))
        for template in self._list_gated_templates():
            reason = "the template asks for the API versions of a cluster, and rendered nothing without them"
            unjudged.append(Unjudged(subject=Subject(name=template, noun="template"), reason=reason, is_failure=False))
        by_name = {part.subject.cite(): part for part in (*unjudged, *self._unjudged)}
        return list(by_name.values())

    def _list_gated_templates(self) -> Iterator[str]:
        charts = self.rendering.list_charts() if self.rendering else ()
        for unit in charts:
            rendered = {os.path.normpath(file) for documents in unit.documents.values() for file, _ in documents}
            for path in sorted(Path(unit.root).glob("**/templates/**/*.y*ml")):
                with suppress(UnreadableText):
                    if str(path) not in rendered and ".Capabilities.APIVersions" in read_text(str(path)):
                        yield str(path)


def _has_header(text: str) -> bool:
    return bool(_HEADER.search(text) and _KIND.search(text))


def _is_patch(item: Item) -> bool:
    """No kustomization refers to the patches of kubeadm and `kubectl patch`."""
    if not fragments.is_patch_file(item.file):
        return False
    with suppress(UsageError):
        return any(isinstance(match, Workload) and fragments.is_patch(match) for match in search(item))
    return False


@functools.cache
def _read_rendered(text: str, file: str) -> list[Item]:
    """Most documents are the same for all versions, and a CustomResourceDefinition can have a megabyte."""
    return [item for item in read(RenderedText(text), file) if isinstance(item, Item)]
