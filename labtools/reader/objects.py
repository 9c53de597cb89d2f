"""Turn the documents of a file, a build or a template into parts."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from lab.manifest.read import Item, Problem, RenderedText, read
from lab.manifest.workloads import Object, get_mapping, get_name
from labtools.reader.parts import DeployedUnit, ObjectPart, Part, Role
from labtools.unjudged.gaps import Gap, Unjudged

_HEADER = re.compile(r"""^[\s"'{-]*apiVersion["']?\s*[:=]\s*["']?(?:[\w./-]*v\d|[{$])""", re.MULTILINE)
_KIND = re.compile(r"""\bkind["']?\s*[:=]""")
_TOP_HEADER = re.compile(r"""^(apiVersion:|[\s{]*"apiVersion")""", re.MULTILINE)
_MARGIN_KEY = re.compile(r"^(apiVersion|kind):", re.MULTILINE)
_HEADER_KEY = re.compile(r"""(apiVersion|kind|metadata)(?:["'\s]|\x1b\[[\d;]*m)*:""")
_SECRET = re.compile(r"""\bkind["']?\s*:\s*["']?secret\b""", re.IGNORECASE)
_TOOL_VERSIONS = ("kustomize.config.k8s.io/", "builtin", "skaffold/")
"""These configure Kustomize and Skaffold, and are never sent to a cluster."""


def mentions_object(text: str) -> bool:
    """Return whether a text in any language has the header of an object, at any depth."""
    return "apiVersion" in text and bool(_HEADER.search(text) and _KIND.search(text))


def has_object(text: str) -> bool:
    """Return whether a text seems to have the header of an object at its top level. It is not parsed."""
    return "apiVersion" in text and bool(_TOP_HEADER.search(text) and _KIND.search(text))


def has_top_level_object(text: str) -> bool:
    """Return whether a text has an object, and not only a header that is nested in values or quoted in a string.

    In JSON, the indentation does not tell the depth. So the parser decides, unless the header is at the left margin.
    """
    if not has_object(text):
        return False
    if set(_MARGIN_KEY.findall(text)) == {"apiVersion", "kind"}:
        return True
    documents = read(text, "")
    return any(isinstance(item, Problem) or _has_header(item.value) or _is_meant_as_object(item) for item in documents)


def is_meant_as_manifest(text: str) -> bool:
    """Return whether a text that does not parse has two keys of a header, however it is indented, cut or coloured.

    A template needs a header at its top level, because the values of helmfile can have nested objects.
    """
    return has_object(text) or ("{{" not in text and len(set(_HEADER_KEY.findall(text))) > 1)


def list_parts(
    documents: Iterable[Item | Problem], unit: DeployedUnit, role: Role, selected: str | None, forced: str | None = None
) -> Iterator[Part]:
    """Yield a part for each object and each error. A template gets one.

    ``selected`` is the namespace of ``-n``, and ``forced`` that of a kustomization which was not built.
    """
    has_error = False
    for document in documents:
        if isinstance(document, Problem):
            if not (has_error and document.is_template):
                yield _describe_error(document, unit)
            has_error = True
        elif _is_meant_as_object(document):
            kind = document.value.get("kind") or document.kind or "An object"
            namespace = forced or _get_namespace(document.value)
            part = ObjectPart(
                item=document,
                written=document,
                title=f"{kind} {get_name(document.value) or 'without a name'}",
                unit=unit,
                namespace=namespace or selected,
                names_namespace=namespace is not None and not unit.is_chart,
                role=role,
            )
            yield replace(part, gap=_find_gap(part, selected))


@functools.cache
def read_rendered(text: str, file: str) -> list[Item | Problem]:
    """Return the objects of a document of helm or Kustomize. Most are the same for all versions and overlays."""
    return list(read(RenderedText(text), file))


def _describe_error(problem: Problem, unit: DeployedUnit) -> Unjudged:
    """Return the part for an error. The parser can quote a Secret or a password that it stumbles over."""
    if problem.is_template and not unit.is_rendered:
        return Unjudged(Gap.TEMPLATE, problem.file, line=problem.line)
    is_secret = problem.source is not None and _SECRET.search(problem.source.text) is not None
    return Unjudged(Gap.UNREADABLE, problem.file, error="not YAML" if is_secret else problem.text, line=problem.line)


def _has_header(obj: Object) -> bool:
    return all(isinstance(obj.get(key), str) for key in ("apiVersion", "kind"))


def _is_meant_as_object(item: Item) -> bool:
    """Return whether a document has a header, or half of one. Values and the settings of most tools have none."""
    obj = item.value
    if not _has_header(obj):
        has_half = "apiVersion" in obj or "kind" in obj or item.kind is not None
        return has_half and ("metadata" in obj or "spec" in obj)
    is_kubeconfig = (obj["apiVersion"], obj["kind"]) == ("v1", "Config")
    return not is_kubeconfig and not obj["apiVersion"].startswith(_TOOL_VERSIONS)


def _get_namespace(obj: Object) -> str | None:
    """Return the namespace that an object belongs to. For a Namespace, that is itself."""
    if (obj.get("apiVersion"), obj.get("kind")) == ("v1", "Namespace"):
        return get_name(obj) or None
    namespace = get_mapping(obj, "metadata").get("namespace")
    return namespace if isinstance(namespace, str) and namespace else None


def _find_gap(part: ObjectPart, selected: str | None) -> Gap | None:
    if selected is not None and part.namespace != selected:
        return Gap.OTHER_NAMESPACE
    if get_mapping(part.value, "sops"):
        return Gap.ENCRYPTED
    if "$patch" in part.value and part.role is Role.MAYBE_PATCH:
        return Gap.PATCH
    if not _has_header(part.value):
        if get_mapping(part.value, "metadata").keys().isdisjoint(("name", "generateName")):
            return Gap.NO_OBJECT
        return Gap.NO_HEADER if part.role is Role.DEPLOYED else Gap.PATCH
    return None
