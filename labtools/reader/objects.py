"""Tell whether a text or a document is meant as a Kubernetes object."""

import re

from lab.manifest.read import Item, Problem, read
from lab.manifest.workloads import Object

_HEADER = re.compile(r"""^[\s"'{-]*apiVersion["']?\s*[:=]\s*["']?(?:[\w./-]*v\d|[{$])""", re.MULTILINE)
_KIND = re.compile(r"""\bkind["']?\s*[:=]""")
_TOP_HEADER = re.compile(r"""^(apiVersion:|[\s{]*"apiVersion")""", re.MULTILINE)
_MARGIN_KEY = re.compile(r"^(apiVersion|kind):", re.MULTILINE)
_HEADER_KEY = re.compile(r"""(apiVersion|kind|metadata)(?:["'\s]|\x1b\[[\d;]*m)*:""")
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
    return any(isinstance(item, Problem) or has_header(item.value) or is_meant_as_object(item) for item in documents)


def is_meant_as_manifest(text: str) -> bool:
    """Return whether a text that does not parse has two keys of a header, however it is indented, cut or coloured.

    A template needs a header at its top level, because the values of helmfile can have nested objects.
    """
    return has_object(text) or ("{{" not in text and len(set(_HEADER_KEY.findall(text))) > 1)


def has_header(obj: Object) -> bool:
    """Return whether a mapping has an API version and a kind."""
    return all(isinstance(obj.get(key), str) for key in ("apiVersion", "kind"))


def is_meant_as_object(item: Item) -> bool:
    """Return whether a document has a header, or half of one. Values and the settings of most tools have none."""
    obj = item.value
    if not has_header(obj):
        has_half = "apiVersion" in obj or "kind" in obj or item.kind is not None
        return has_half and ("metadata" in obj or "spec" in obj)
    is_kubeconfig = (obj["apiVersion"], obj["kind"]) == ("v1", "Config")
    return not is_kubeconfig and not obj["apiVersion"].startswith(_TOOL_VERSIONS)
