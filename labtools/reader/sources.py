"""Parse a file, the output of a kustomization or that of a template. All commands get their objects from here."""

import functools
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from lab.manifest.read import Item, Problem, RenderedText, read
from lab.manifest.workloads import Object, ObjectKeys, get_mapping, get_name
from labtools.reader.objects import has_header, is_meant_as_object
from labtools.reader.parts import DeployedUnit, ObjectPart, Part, Role
from labtools.unjudged.gaps import Gap, Unjudged

_SECRET = re.compile(r"""\bkind["']?\s*:\s*["']?secret\b""", re.IGNORECASE)

Document = ObjectPart | Item | Problem
"""An object, a mapping that is no object, such as values or a JSON patch, or a syntax error."""


class Excerpt(NamedTuple):
    """Some documents, and the file that they come from."""

    text: str
    file: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Source:
    """A file as it is written, or what helm or Kustomize has rendered from it."""

    file: str
    path: str = ""
    """From where a file was read. ``file`` is fit to print."""
    excerpts: Sequence[Excerpt]
    unit: DeployedUnit
    role: Role = Role.DEPLOYED
    named: bool = True
    """Whether an argument names it. Its errors then count, whatever it looks like."""
    selected_namespace: str | None = None
    """That of ``-n``."""
    forced_namespace: str | None = None
    """That of a kustomization which includes the file, and was not built."""
    key: str = ""
    """What the keys of its objects start with."""
    minors: tuple[int, ...] = ()
    """The Kubernetes versions for which a chart renders it like this, unless that is all of them."""
    unjudged: Unjudged | None = None
    """Why it is no manifest. An archive or an unreadable file has no text either."""
    is_replaced: bool = False
    """Whether the output of an overlay has its objects as they are deployed."""
    chart: str = ""
    """The real path of the chart whose rendering stands for it."""

    @classmethod
    def from_file(cls, text: str, file: str, *, named: bool = True) -> Source:
        return cls(file=file, excerpts=[Excerpt(text, file)], unit=DeployedUnit.from_file(file), named=named)

    @property
    def text(self) -> str:
        return "---\n".join(excerpt.text for excerpt in self.excerpts)

    def attribute_to(self, file: str) -> Source:
        """Return the same objects, as those of one file."""
        return replace(self, file=file, excerpts=[Excerpt(excerpt.text, file) for excerpt in self.excerpts])

    def read(self) -> Iterator[Document]:
        """Yield its documents one at a time, because an export can have a gigabyte."""
        keys = ObjectKeys()
        for excerpt in self.excerpts:
            for document in self._parse(excerpt):
                if self.key and isinstance(document, Item):
                    document = replace(document, key=keys.make(self.key, document.value))
                yield self.classify(document)

    def _parse(self, excerpt: Excerpt) -> Iterable[Item | Problem]:
        return parse_rendered(*excerpt) if self.unit.is_rendered else read(*excerpt)

    def classify(self, document: Item | Problem) -> Document:
        """Return the part for a document that is meant as an object, and any other document as it is."""
        if isinstance(document, Problem) or not is_meant_as_object(document):
            return document
        kind = document.value.get("kind") or document.kind or "An object"
        written_namespace = self.forced_namespace or _get_namespace(document.value)
        namespace = written_namespace or self.selected_namespace
        is_selected = self.selected_namespace in (None, namespace)
        return ObjectPart(
            item=document,
            written=document,
            title=f"{kind} {get_name(document.value) or 'without a name'}",
            unit=self.unit,
            namespace=namespace,
            names_namespace=written_namespace is not None and not self.unit.is_chart,
            role=self.role,
            gap=_find_gap(document.value, self.role) if is_selected else Gap.OTHER_NAMESPACE,
        )

    def list_parts(self) -> Iterator[Part]:
        """Yield a part for each object and each error. A template gets one."""
        has_error = False
        for document in self.read():
            if isinstance(document, ObjectPart):
                yield document
            elif isinstance(document, Problem):
                if not (has_error and document.is_template):
                    yield _describe_error(document, self.unit)
                has_error = True


def get_item(document: ObjectPart | Item) -> Item:
    return document.item if isinstance(document, ObjectPart) else document


@functools.lru_cache(1024)
def parse_rendered(text: str, file: str) -> list[Item | Problem]:
    """Return the documents of some output of helm or Kustomize. Most of it is the same for all values and overlays."""
    return list(read(RenderedText(text), file))


def _describe_error(problem: Problem, unit: DeployedUnit) -> Unjudged:
    """Return the part for an error. The parser can quote a Secret or a password that it stumbles over."""
    if problem.is_template and not unit.is_rendered:
        return Unjudged(Gap.TEMPLATE, problem.file, line=problem.line)
    is_secret = problem.source is not None and _SECRET.search(problem.source.text) is not None
    return Unjudged(Gap.UNREADABLE, problem.file, error="not YAML" if is_secret else problem.text, line=problem.line)


def _get_namespace(obj: Object) -> str | None:
    """Return the namespace that an object belongs to. For a Namespace, that is itself."""
    if (obj.get("apiVersion"), obj.get("kind")) == ("v1", "Namespace"):
        return get_name(obj) or None
    namespace = get_mapping(obj, "metadata").get("namespace")
    return namespace if isinstance(namespace, str) and namespace else None


def _find_gap(obj: Object, role: Role) -> Gap | None:
    if role is Role.PATCH:
        return Gap.PATCH
    if get_mapping(obj, "sops"):
        return Gap.ENCRYPTED
    if "$patch" in obj and role is Role.MAYBE_PATCH:
        return Gap.PATCH
    if not has_header(obj):
        if get_mapping(obj, "metadata").keys().isdisjoint(("name", "generateName")):
            return Gap.NO_OBJECT
        return Gap.NO_HEADER if role is Role.DEPLOYED else Gap.PATCH
    return None
