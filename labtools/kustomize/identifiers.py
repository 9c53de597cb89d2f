"""Tell the names and paths in a kustomization, a patch or a manifest from what may be the value of a Secret."""

import re
from collections.abc import Iterator

import yaml

from lab.manifest.yaml_values import read_values

_IDENTIFYING_PATH = re.compile(
    r"""/(?: apiVersion | kind | metadata/name(?:space)? | name(?:space|Prefix|Suffix)
    | (?:resources|bases|components|patchesStrategicMerge)/-
    | (?:images|replicas|replacements|vars)/-/.+
    | (?:configMap|secret)Generator/-/(?:name|namespace|behavior|type)
    | patches(?:Json6902)?/-/(?:path|target/\w+)
    | helmCharts/-/(?:name|version|releaseName|namespace|valuesFile)
    | -/(?:op|path|from)
    | (?:-/)?(?:source|targets/-)/(?:select/)?(?:kind|name|fieldPath|fieldPaths/-)
    )""",
    re.VERBOSE,
)
_PATCH_PATH = re.compile(r"/patches(?:Json6902)?/-/patch|/patchesStrategicMerge/-")
_IDENTIFIER = re.compile(r"(?:[\w./~*-]|\[[\w./=-]+\])+")
"""A misplaced ``KEY=VALUE`` is none."""


def split_identifiers(text: str) -> tuple[list[str], str]:
    """Return the identifiers of a text, and the rest. A malformed text has none, and an alias can take one anywhere."""
    try:
        # This reader limits nesting and aliases.
        list(read_values(text))
        if any(isinstance(event, yaml.AliasEvent) for event in yaml.parse(text, yaml.CSafeLoader)):
            return [], text
        documents = yaml.compose_all(text, yaml.CSafeLoader)
        scalars = [scalar for document in documents for scalar in _list_scalars(document, "")]
    except yaml.YAMLError, RecursionError, ValueError:
        return [], text
    identifiers = []
    for path, node in reversed(scalars):
        if _IDENTIFYING_PATH.fullmatch(path) and _IDENTIFIER.fullmatch(node.value):
            found = [node.value]
            rest = ""
        elif _PATCH_PATH.fullmatch(path):
            found, rest = split_identifiers(node.value)
        else:
            continue
        identifiers += found
        text = "\n".join([text[: node.start_mark.index], rest, text[node.end_mark.index :]])
    return identifiers, text


def _list_scalars(node: yaml.Node, path: str) -> Iterator[tuple[str, yaml.ScalarNode]]:
    """Yield each scalar after a path such as ``/replicas/-/name``."""
    if isinstance(node, yaml.ScalarNode):
        yield path, node
    elif isinstance(node, yaml.SequenceNode):
        for child in node.value:
            yield from _list_scalars(child, f"{path}/-")
    else:
        for key, child in node.value:
            yield from _list_scalars(child, f"{path}/{key.value}")
