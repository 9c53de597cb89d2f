"""Find misspelt and misindented fields around a pod spec. :mod:`lab.rules.validation` checks the spec itself."""

import functools
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import Any

from lab.manifest.read import KeyPath, format_path
from lab.manifest.workloads import Object, is_built_in

Schema = Mapping[str, Any]
"""The fields that decide an answer, each with the schema of its value or of its items. Others may exist."""

_METADATA: Schema = {"namespace": {}}
_POD_SPEC: Schema = {"containers": {}}
_CONTROLLER: Schema = {
    "template": {"metadata": _METADATA, "spec": _POD_SPEC},
    "replicas": {},
    "parallelism": {},
    "completions": {},
    "completionMode": {},
}
_CONTROLLERS = ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController", "Job")
_LIMIT: Schema = {name: {} for name in ("type", "default", "defaultRequest", "min", "max", "maxLimitRequestRatio")}
_SPECS: Mapping[str, Schema] = {
    "Pod": _POD_SPEC,
    **dict.fromkeys(_CONTROLLERS, _CONTROLLER),
    "CronJob": {"jobTemplate": {"metadata": _METADATA, "spec": _CONTROLLER}},
    "LimitRange": {"limits": _LIMIT},
    "ResourceQuota": {"hard": {}, "scopes": {}, "scopeSelector": {}},
}
_SCHEMAS: Mapping[str, Schema] = {
    **{kind: {"metadata": _METADATA, "spec": spec} for kind, spec in _SPECS.items()},
    "Namespace": {"metadata": {"labels": {}, "namespace": {}}, "spec": {}},
}
_DECIDING = {
    "resources", "requests", "limits", "cpu", "memory", "containers", "initContainers", "namespace", "spec", "template",
    "replicas", "hard", *_LIMIT.keys() - {"type"},
}  # fmt: skip
"""Fields that are misindented wherever a schema lacks them."""
_COMMON = {"apiVersion", "kind", "name", "labels", "annotations", "selector", "status"}
_CONTEXT_KINDS = ("LimitRange", "ResourceQuota", "Namespace")


def find_unknown_fields(obj: Object, kind: str | None) -> Iterator[tuple[KeyPath, str]]:
    """Yield the path of each such field in a built-in object, and what is wrong with it."""
    if not kind or not is_built_in(obj):
        return
    # Helm values can have a `kind` too.
    if "apiVersion" not in obj and "metadata" not in obj:
        return
    if kind in _SCHEMAS:
        deciding = {"labels"} if kind == "Namespace" else set()
        yield from _check(obj, _SCHEMAS[kind], (), deciding)
    elif not kind.endswith("List") and (correct := _correct(kind, _CONTEXT_KINDS)):
        yield ("kind",), f"unknown kind `{kind}` (did you mean `{correct}`?)"


def _check(node: Any, schema: Schema, path: KeyPath, deciding: set[str]) -> Iterator[tuple[KeyPath, str]]:
    if isinstance(node, list) and schema is _LIMIT:
        for index, child in enumerate(node):
            yield from _check(child, schema, (*path, index), deciding)
    if not isinstance(node, dict) or (schema is _POD_SPEC and "containers" in node):
        return
    names = tuple(schema)
    for key, child in node.items():
        if key in _COMMON and key not in deciding:
            continue
        if key in schema:
            if schema[key]:
                yield from _check(child, schema[key], (*path, key), deciding)
        elif schema is not _POD_SPEC and (key in _DECIDING or key in deciding):
            where = f"in `{format_path(path)}`" if path and "spec" not in node else "next to `spec`"
            yield (*path, key), f"`{key}` {where} is an unknown field: check its indentation"
        elif key != "initContainers" and (correct := _correct(str(key), names)):
            yield (*path, key), f"unknown field `{key}` (did you mean `{correct}`?)"


@functools.lru_cache(4096)
def _correct(text: str, names: tuple[str, ...]) -> str:
    by_lowercase = {name.lower(): name for name in names}
    matches = get_close_matches(text.lower(), by_lowercase, n=1, cutoff=0.75)
    return by_lowercase[matches[0]] if matches else ""
