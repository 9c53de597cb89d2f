"""Turn the documents of a file, a build or a template into parts."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from lab.manifest.read import Item, Problem
from lab.manifest.workloads import Object, get_mapping
from lab.tools.check.parts import Gap, Part, Role, Unit, get_name

_HEADER = re.compile(r"""^[\s"'{-]*apiVersion["']?\s*[:=]\s*["']?(?:[\w./-]*v\d|[{$])""", re.MULTILINE)
_KIND = re.compile(r"""\bkind["']?\s*[:=]""")
_TOP_HEADER = re.compile(r"""^(apiVersion:|[\s{]*"apiVersion")""", re.MULTILINE)
_SECRET = re.compile(r"""\bkind["']?\s*:\s*["']?secret\b""", re.IGNORECASE)
_TOOL_VERSIONS = ("kustomize.config.k8s.io/", "builtin", "skaffold/")
"""These configure Kustomize and Skaffold, and are never sent to a cluster."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Origin:
    """What the documents of one text have in common. ``name`` tells it from every other text of the input."""

    name: str
    file: str
    excludable: str
    unit: Unit
    role: Role = Role.DEPLOYED
    values: str = ""
    forced_namespace: str | None = None
    """That of a kustomization which was not built. It overrides the one of an object."""


def mentions_object(text: str) -> bool:
    """Return whether a text in any language has the header of an object, at any depth."""
    return "apiVersion" in text and bool(_HEADER.search(text) and _KIND.search(text))


def has_object(text: str) -> bool:
    """Return whether a text has the header of an object at its top level, as a values file never does."""
    return "apiVersion" in text and bool(_TOP_HEADER.search(text) and _KIND.search(text))


def list_parts(documents: Iterable[Item | Problem], origin: Origin, namespace: str | None) -> Iterator[Part]:
    """Yield a part for each object and for the first error. ``namespace`` is that of ``-n``.

    An object is identified by its kind and its position, because a chart can generate a random name.
    """
    occurrences: Counter[str] = Counter()
    has_error = False
    for document in documents:
        if isinstance(document, Problem):
            if not has_error:
                yield _describe_error(document, origin)
            has_error = True
        elif _is_meant_as_object(document):
            kind = str(document.value.get("kind") or document.kind or "An object")
            occurrences[kind] += 1
            yield _describe_object(document, f"{origin.name}: {kind} {occurrences[kind]}", kind, origin, namespace)


def _describe_error(problem: Problem, origin: Origin) -> Part:
    """The parser can quote the text that it stumbles over."""
    is_secret = problem.source is not None and _SECRET.search(problem.source.text) is not None
    detail = "not YAML" if is_secret else problem.text
    if problem.is_template and not origin.unit.is_rendered:
        gap = Gap.TEMPLATE
        detail = ""
    else:
        gap = Gap.UNREADABLE
    return Part(
        key=f"{origin.name}: error",
        noun="file",
        file=origin.file,
        line=problem.line,
        excludable=origin.excludable,
        gap=gap,
        detail=detail,
    )


def _has_header(obj: Object) -> bool:
    return all(isinstance(obj.get(key), str) for key in ("apiVersion", "kind"))


def _is_meant_as_object(item: Item) -> bool:
    """Values files and the settings of most other tools have no header. An object with a name may have half of one."""
    obj = item.value
    if not _has_header(obj):
        has_half = "apiVersion" in obj or "kind" in obj or item.kind is not None
        return has_half and "name" in get_mapping(obj, "metadata")
    is_kubeconfig = (obj["apiVersion"], obj["kind"]) == ("v1", "Config")
    return not is_kubeconfig and not obj["apiVersion"].startswith(_TOOL_VERSIONS)


def _describe_object(item: Item, key: str, kind: str, origin: Origin, selected: str | None) -> Part:
    written = origin.forced_namespace or _get_namespace(item.value)
    part = Part(
        key=key,
        noun="object",
        file=origin.file,
        line=item.first_line,
        title=f"{kind} {get_name(item.value) or 'without a name'}",
        values=origin.values,
        excludable=origin.excludable,
        item=item,
        unit=origin.unit,
        namespace=written or selected,
        names_namespace=written is not None and not origin.unit.is_chart,
        role=origin.role,
    )
    return replace(part, gap=_find_gap(part, selected))


def _get_namespace(obj: Object) -> str | None:
    """Return the namespace that an object belongs to. For a Namespace, that is itself."""
    if (obj.get("apiVersion"), obj.get("kind")) == ("v1", "Namespace"):
        return get_name(obj) or None
    namespace = get_mapping(obj, "metadata").get("namespace")
    return namespace if isinstance(namespace, str) and namespace else None


def _find_gap(part: Part, selected: str | None) -> Gap | None:
    if selected is not None and part.namespace != selected:
        return Gap.OTHER_NAMESPACE
    if get_mapping(part.value, "sops"):
        return Gap.ENCRYPTED
    if not _has_header(part.value):
        return Gap.NO_HEADER if part.role is Role.DEPLOYED else Gap.PATCH
    return None
