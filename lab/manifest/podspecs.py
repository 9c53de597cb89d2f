"""What an object holds: pod specs, known by their shape in objects of any kind, and texts that may hold more."""

from __future__ import annotations

import functools
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.core.model import UsageError
from lab.manifest.read import Item, KeyPath
from lab.manifest.yaml_values import MAX_DEPTH

_POD_KEYS = ("worker", "workerspec", "predictor", "transformer", "explainer", "podspec")
"""Keys under which KServe and Buildkite have a pod spec that no ``spec`` and no template is around."""


@dataclass(frozen=True, slots=True)
class PodSpec:
    """A pod spec in an object. ``path`` leads to it, ``metadata`` is that of the pod or template.

    ``holder`` is the object that the spec belongs to: the innermost one, if an object stands inside another.
    """

    path: KeyPath
    spec: Mapping[str, Any]
    metadata: Mapping[str, Any]
    holder: Mapping[str, Any]
    kind: str | None


def search(item: Item) -> Iterator[PodSpec | tuple[KeyPath, str]]:
    """Pod specs of an object, and its texts that may hold more with their path, in order.

    UsageError if it is nested too deeply.
    """
    if not isinstance(item.value, dict):
        return
    holder: Any = item.around.value if item.around else None
    for step in item.around_path[:-1]:
        holder = holder[step]
    yield from _patch(item.value, (), mapping_in(holder, "target") if isinstance(holder, dict) else {})
    name = next((step for step in reversed(item.around_path) if isinstance(step, str)), "")
    outer = item
    while outer.around is not None and "kind" not in outer.value:
        outer = outer.around
    kind = outer.value.get("kind") if outer is not item else item.kind
    yield from _search(item.value, (), outer.value, kind, _plain(name))


def _search(at: Any, path: KeyPath, holder: Mapping[str, Any], kind: str | None, name: str) -> Iterator[Any]:
    """``name`` is the last key on the way to ``at``, also for an element of a list."""
    if isinstance(at, str):
        if "\n" in at or "resources" in at or "containers" in at:
            yield path, at
    elif len(path) > MAX_DEPTH:
        raise UsageError(f"nested deeper than {MAX_DEPTH} levels")
    elif isinstance(at, list):
        for index, each in enumerate(at):
            if isinstance(each, str | dict | list):
                yield from _search(each, (*path, index), holder, kind, name)
    elif isinstance(at, dict):
        if isinstance(at.get("kind"), str) and "apiVersion" in at:
            # The template of an object may be another object.
            holder, kind, name = at, at["kind"], ""
        spec = at.get("spec")
        # Nothing else of v1 has containers: then the kind is misspelt, as in POD.
        is_pod = at is holder and (
            kind == "Pod" or (at.get("apiVersion") == "v1" and _has_containers(mapping_in(at, "spec")))
        )
        if isinstance(spec, dict) and (is_pod or ("template" in name and _is_pod_spec(spec, holder, name))):
            yield PodSpec((*path, "spec"), spec, mapping_in(at, "metadata"), holder, kind)
        elif ("template" in name or name in _POD_KEYS) and _has_containers(at, named=name != "podspec"):
            yield PodSpec(path, at, mapping_in(at, "metadata"), holder, kind)
        elif name == "podspecpatch" and "resources" in at:
            # The patch of Argo Workflows and Buildkite is laid over containers that stand elsewhere.
            yield PodSpec(path, {"resources": at["resources"]}, {}, holder, kind)
        elif name == "podresource":
            # In a resource class of Buildkite.
            yield PodSpec(path, {"resources": at}, {}, holder, kind)
        else:
            if "patch" in at:
                for index, each in enumerate(at["patch"] if isinstance(at["patch"], list) else ()):
                    yield from _patch(each, (*path, "patch", index), mapping_in(at, "target"))
            for key, each in at.items():
                # The annotations of an object may hold its own last state.
                if key in ("metadata", "status") or not isinstance(each, (str, dict, list)):
                    continue
                # Most values are short texts: a call for each would take a third of the time.
                if not isinstance(each, str) or "\n" in each or "resources" in each or "containers" in each:
                    yield from _search(each, (*path, key), holder, kind, _plain(key))


@functools.lru_cache(10_000)
def _plain(key: str) -> str:
    """``podspecpatch`` for ``podSpecPatch`` and ``pod-spec-patch``."""
    return key.lower().replace("-", "").replace("_", "")


def _patch(operation: Any, path: KeyPath, target: Mapping[str, Any]) -> Iterator[PodSpec]:
    """Pod specs that an operation of a JSON patch writes into the object that Kustomize applies it to."""
    if not isinstance(operation, dict) or operation.get("op") not in ("add", "replace"):
        return
    value: Any = operation.get("value")
    for step in reversed(str(operation.get("path")).strip("/").split("/")):
        value = {step: value}
    metadata = {key: target[key] for key in ("name", "namespace") if key in target}
    kind = str(target.get("kind") or "JSON patch")
    patched = {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, **value}
    for found in _search(patched, (), patched, kind, ""):
        # A path into the containers gives no list of them.
        if isinstance(found, PodSpec) and isinstance(found.spec.get("containers", []), list):
            yield replace(found, path=(*path, "value"))


def mapping_in(value: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    """The mapping under a key; an empty one for anything else."""
    found = value.get(key)
    return found if isinstance(found, dict) else {}


def in_namespace(objects: Sequence[Mapping[str, Any]], namespace: Any) -> Iterator[Mapping[str, Any]]:
    """Those that a pod's namespace has; without a name they go where `kubectl apply -n` says, as does the pod."""
    names = {mapping_in(each, "metadata").get("namespace") for each in objects} - {None}
    for each in objects:
        own = mapping_in(each, "metadata").get("namespace")
        if own in (None, namespace) or (namespace is None and len(names) == 1):
            yield each


def _is_pod_spec(spec: Mapping[str, Any], holder: Mapping[str, Any], name: str) -> bool:
    """A patch of a workload has no containers: they are in what it is laid over. Operators fill in those of a pod."""
    makes_pods = str(holder.get("apiVersion")).startswith(("apps/", "batch/")) or holder.get("kind") == "Rollout"
    is_workload = name == "template" and makes_pods
    return (
        is_workload
        # Next to the containers of a RunnerDeployment are the `resources` of one of them.
        or (_has_containers(spec) and not str(holder.get("apiVersion")).startswith("actions.summerwind."))
        or (name == "podtemplate" and "resources" in spec and "containers" not in spec)
    )


def _has_containers(spec: Mapping[str, Any], *, named: bool = True) -> bool:
    """``resources`` next to ``containers`` elsewhere means another thing: in a Prometheus those of one container."""
    containers = spec.get("containers")
    return (
        isinstance(containers, list)
        and bool(containers)
        and all(isinstance(each, dict) and (not named or isinstance(each.get("name"), str)) for each in containers)
    )
