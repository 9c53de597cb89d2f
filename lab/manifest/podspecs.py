"""Find pod specs by their structure in objects of any kind."""

import functools
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from lab.core.model import UsageError
from lab.manifest.read import Item, KeyPath, Problem
from lab.manifest.workloads import Object, Workload, get_mapping
from lab.manifest.yaml_values import MAX_DEPTH

_KSERVE_KEYS = ("worker", "workerspec", "predictor", "transformer", "explainer")
"""Keys under which KServe puts a pod spec without a surrounding ``spec`` or template, as Buildkite does in podSpec."""
_SKIPPED_KEYS = ("metadata", "status", "openAPIV3Schema")
"""Annotations can contain the last applied configuration, and a schema has only examples and defaults."""


def search(item: Item) -> Iterator[Workload | tuple[KeyPath, str]]:
    """Yield an object's workloads, and the path and value of strings that may embed more. UsageError if too deep."""
    yield from _search_patch(item, item.value, (), _find_patch_target(item))
    keys = [step for step in item.parent_path if isinstance(step, str)]
    name = keys[-1] if keys else ""
    outer = item
    while outer.parent is not None and "kind" not in outer.value:
        outer = outer.parent
    kind = outer.value.get("kind") if outer is not item else item.kind
    yield from _search(item, item.value, (), outer.value, kind, _normalize_key(name))


def list_workloads(item: Item | Problem) -> list[Workload]:
    """Return the workloads of an object; none if it cannot be read or is too deep."""
    with suppress(UsageError):
        return [match for match in search(item) if isinstance(match, Workload)] if isinstance(item, Item) else []
    return []


def _find_patch_target(item: Item) -> Object:
    """Return the Kustomize ``target`` next to the string that an object is embedded in."""
    owner: Any = item.parent.value if item.parent else None
    for step in item.parent_path[:-1]:
        owner = owner[step]
    return get_mapping(owner, "target") if isinstance(owner, dict) else {}


def _search(item: Item, node: Any, path: KeyPath, owner: Object, kind: str | None, name: str) -> Iterator[Any]:
    """Search recursively. ``name`` is the last mapping key on the path to ``node``."""
    if isinstance(node, str):
        if "\n" in node or "resources" in node or "containers" in node:
            yield path, node
    elif len(path) > MAX_DEPTH:
        raise UsageError(f"nested deeper than {MAX_DEPTH} levels")
    elif isinstance(node, list):
        for index, child in enumerate(node):
            if isinstance(child, str | dict | list):
                yield from _search(item, child, (*path, index), owner, kind, name)
    elif isinstance(node, dict) and not ("properties" in node and node.get("type") == "object"):
        if isinstance(node.get("kind"), str) and "apiVersion" in node:
            # A template can itself be an object.
            owner = node
            kind = node["kind"]
            name = ""
        spec = node.get("spec")
        is_pod = node is owner and _is_pod(node, kind)
        if isinstance(spec, dict) and (is_pod or ("template" in name and _is_pod_spec(spec, owner, name))):
            yield Workload(item, (*path, "spec"), spec, get_mapping(node, "metadata"), owner, kind)
        elif "containers" in node and _is_pod_key(name, owner) and _has_containers(node, named=name != "podspec"):
            yield Workload(item, path, node, get_mapping(node, "metadata"), owner, kind)
        elif name == "podspecpatch" and "resources" in node:
            # Argo Workflows and Buildkite apply this patch to containers defined elsewhere.
            yield Workload(item, path, {"resources": node["resources"]}, {}, owner, kind)
        elif name == "podresource" and path[-3:-2] == ("resource-classes",):
            # Part of a Buildkite resource class.
            yield Workload(item, path, {"resources": node}, {}, owner, kind)
        else:
            if isinstance(node.get("patch"), list):
                target = get_mapping(node, "target")
                for index, operation in enumerate(node["patch"]):
                    yield from _search_patch(item, operation, (*path, "patch", index), target)
            for key, child in node.items():
                if key in _SKIPPED_KEYS or not isinstance(child, (str, dict, list)):
                    continue
                # Most values are short strings; recursing into them would take a third of the run time.
                if not isinstance(child, str) or "\n" in child or "resources" in child or "containers" in child:
                    yield from _search(item, child, (*path, key), owner, kind, _normalize_key(key))


@functools.lru_cache(10_000)
def _normalize_key(key: str) -> str:
    return key.lower().replace("-", "").replace("_", "")


def _search_patch(item: Item, operation: Any, path: KeyPath, target: Mapping[str, Any]) -> Iterator[Workload]:
    """Yield the pod specs that a JSON patch operation writes into its Kustomize target."""
    if not isinstance(operation, dict) or operation.get("op") not in ("add", "replace"):
        return
    value: Any = operation.get("value")
    steps = str(operation.get("path")).strip("/").split("/")
    for step in reversed(steps):
        value = {step: value}
    metadata = {key: target[key] for key in ("name", "namespace") if key in target}
    kind = str(target.get("kind") or "JSON patch")
    patched = {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, **value}
    for match in _search(item, patched, (), patched, kind, ""):
        # A path that points into `containers` produces a mapping, not a list.
        if isinstance(match, Workload) and isinstance(match.spec.get("containers", []), list):
            yield replace(match, path=(*path, "value"))


def _is_pod_key(name: str, owner: Object) -> bool:
    """In the values of a chart, the `resources` below such a key are usually those of a container."""
    is_resource = owner.get("kind") not in (None, "HelmRelease")
    return name == "podspec" or (is_resource and ("template" in name or name in _KSERVE_KEYS))


def _is_pod(obj: Object, kind: str | None) -> bool:
    if kind == "Pod":
        return True
    # No other v1 kind has containers, so this also matches a misspelt kind such as POD.
    return obj.get("apiVersion") == "v1" and _has_containers(get_mapping(obj, "spec"))


def _is_pod_spec(spec: Mapping[str, Any], owner: Object, name: str) -> bool:
    """Accept specs without containers in workload patches and in the pod templates of operators."""
    api_version = str(owner.get("apiVersion"))
    makes_pods = api_version.startswith(("apps/", "batch/")) or owner.get("kind") == "Rollout"
    if name == "template" and makes_pods:
        return True
    # In a RunnerDeployment, `resources` next to `containers` belongs to one container.
    if _has_containers(spec) and not api_version.startswith("actions.summerwind."):
        return True
    return name == "podtemplate" and "resources" in spec and "containers" not in spec


def _has_containers(spec: Mapping[str, Any], *, named: bool = True) -> bool:
    containers = spec.get("containers")
    if not isinstance(containers, list) or not containers:
        return False
    for entry in containers:
        if not isinstance(entry, dict):
            return False
        if named and not isinstance(entry.get("name"), str):
            return False
    return True
