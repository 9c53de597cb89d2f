"""Count a workload once if a kustomization around it only repeats it. The API servers still judge every copy."""

import functools
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from lab.core.formatting import group_pairs
from lab.manifest.podspecs import list_workloads
from lab.manifest.read import Item, read
from lab.manifest.workloads import ACCOUNT, CLUSTER_KINDS, NAMESPACED_KINDS, PROGRAM_KINDS
from labtools.kustomize.program import METADATA
from labtools.reader.sources import Excerpt

_KIND = re.compile(r"^kind: (.*)", re.MULTILINE)
_NAME = re.compile(r'^  name: "?([^"\n]*)', re.MULTILINE)
_NAMESPACE = re.compile(r'^  namespace: "?([^"\n]*)', re.MULTILINE)
_CONTEXT_KINDS = ("Namespace", ACCOUNT, *NAMESPACED_KINDS, *CLUSTER_KINDS, *PROGRAM_KINDS)


@dataclass(frozen=True)
class BuiltObject:
    excerpt: Excerpt
    kind: str
    name: str
    namespace: str

    @functools.cached_property
    def content(self) -> list[object]:
        """Its pod specs, or else everything but its metadata."""
        content: list[object] = []
        for item in read(self.excerpt.text, ""):
            if not isinstance(item, Item):
                return [self.excerpt.text]
            content += [workload.spec for workload in list_workloads(item)]
            content = content or [{**item.value, "metadata": None}]
        return content

    def is_repeated_by(self, outer: BuiltObject) -> bool:
        """Return whether another object only adds a namespace, labels or a part of the name."""
        if self.excerpt.text == outer.excerpt.text:
            return True
        is_same = self.kind == outer.kind and self.name in outer.name and self.namespace in ("", outer.namespace)
        return is_same and self.content == outer.content


def list_objects(excerpts: Iterable[Excerpt]) -> list[BuiltObject]:
    """Return the objects of a build. Kustomize always prints the same layout."""
    objects = []
    for excerpt in excerpts:
        metadata = _find(METADATA, excerpt.text, 0)
        kind = _find(_KIND, excerpt.text)
        objects.append(BuiltObject(excerpt, kind, _find(_NAME, metadata), _find(_NAMESPACE, metadata)))
    return objects


def _find(pattern: re.Pattern[str], text: str, group: int = 1) -> str:
    match = pattern.search(text)
    return match[group] if match else ""


def drop_repeated(inner: Sequence[BuiltObject], outer: Sequence[BuiltObject]) -> list[BuiltObject]:
    """Return the objects of a build that a build around it does not repeat, and the objects that they may need.

    If ``all`` includes ``prod`` and only adds a label, the Deployment of ``prod`` is reported once, for ``all``.
    If ``all`` changes its pod spec, its namespace or a LimitRange, the two answers can differ, and both are kept.
    """
    by_kind = group_pairs((obj.kind, obj) for obj in outer)
    unrepeated = {obj for obj in inner if not any(map(obj.is_repeated_by, by_kind.get(obj.kind, ())))}
    if any(obj.kind == "LimitRange" for obj in unrepeated):
        # The same pod gets other defaults here.
        return list(inner)
    return [obj for obj in inner if obj in unrepeated or obj.kind in _CONTEXT_KINDS] if unrepeated else []
