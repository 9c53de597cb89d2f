"""Read and apply GitLab Runner's ``pod_spec`` patches, as far as they concern resources."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import yaml

from lab.core.texts import printable
from lab.manifest.workloads import get_mapping, list_mappings
from lab.manifest.yaml_values import load_limited
from labtools.scan.cure import PATCH_FLAG

_TRUE = ("1", "t", "T", "true", "True", "TRUE")
"""The values that Go's strconv.ParseBool reads as true."""
_LISTS = ("containers", "initContainers")
_BLOCK_PATH = re.compile(r"(/resources(/.*)?)?")
_CONTAINER_PATH = re.compile(r"/(containers|initContainers)(/[^/]*(/resources.*)?)?")


@dataclass(frozen=True, slots=True)
class PodSpecPatch:
    """One ``[[runners.kubernetes.pod_spec]]`` as a strategic merge patch; ``content`` is None if it is unknown."""

    title: str
    content: Mapping[str, Any] | None
    hides_containers: bool = False
    """Whether it changes containers in a way that ``content`` does not show."""

    @property
    def deletes(self) -> bool:
        return self.content is not None and self.content.get("resources", {}) is None


def read_patches(runner: Mapping[str, Any]) -> list[PodSpecPatch]:
    """Read the patches of one ``[[runners]]``, active or not."""
    tables = as_list(get_mapping(runner, "kubernetes").get("pod_spec"))
    patches = []
    for number, table in enumerate(tables, 1):
        if isinstance(table, dict):
            patches.append(_read_patch(table, number))
    return patches


def are_enabled(runner: Mapping[str, Any]) -> bool:
    """Return whether patches are active. ``feature_flags`` takes precedence over ``environment``."""
    flags = get_mapping(runner, "feature_flags")
    if PATCH_FLAG in flags:
        return flags[PATCH_FLAG] is True
    variables = {}
    for entry in as_list(runner.get("environment")):
        name, _, value = str(entry).partition("=")
        variables[name] = value
    return variables.get(PATCH_FLAG) in _TRUE


def list_value_sources(patches: Sequence[PodSpecPatch]) -> list[str]:
    """Return the titles of the patches that set pod-level values, or may do so."""
    titles = []
    for patch in patches:
        if patch.content is None:
            titles.append(f"{patch.title} (if it sets any: its content was not read)")
        elif any(get_mapping(patch.content, "resources").values()):
            titles.append(patch.title)
    return titles


def merge(base: Any, patch: Any, depth: int = 4) -> Any:
    """Apply a patch to a spec whose containers are keyed by name. ``depth`` reaches the containers' quantities."""
    if not isinstance(patch, dict) or depth < 0:
        return patch
    merged = dict(base) if isinstance(base, dict) else {}
    for key, value in patch.items():
        merged[key] = merge(merged.get(key), value, depth - 1)
    return {key: value for key, value in merged.items() if value is not None}


def as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []


def _read_patch(table: Mapping[str, Any], number: int) -> PodSpecPatch:
    name = printable(str(table.get("name", number)))
    title = f'pod_spec patch "{name}"'
    text = str(table.get("patch", ""))
    try:
        patch = load_limited(text)
    except yaml.YAMLError, RecursionError, ValueError:
        patch = None
    if isinstance(patch, list) and all(isinstance(operation, dict) for operation in patch):
        return _read_json_patch(title, patch)
    if not isinstance(patch, dict) or "$patch" in patch or "$patch" in get_mapping(patch, "resources"):
        if table.get("patch_path"):
            title += " in patch_path"
        return PodSpecPatch(title, None)
    block = {"resources": patch["resources"]} if "resources" in patch else {}
    if table.get("patch_type") == "merge" or "$patch" in text:
        return PodSpecPatch(title, block, any(key in patch for key in _LISTS))
    for key in _LISTS:
        block[key] = {str(container.get("name")): container for container in list_mappings(patch, key)}
    return PodSpecPatch(title, block)


def _read_json_patch(title: str, operations: Sequence[Mapping[str, Any]]) -> PodSpecPatch:
    """Read a JSON patch. Its effect on the block is known only if it leaves it alone or finally removes it."""
    content: Mapping[str, Any] | None = {}
    hides_containers = False
    for operation in operations:
        path = str(operation.get("path"))
        if path == "/resources" and operation.get("op") == "remove":
            content = {"resources": None}
        elif _BLOCK_PATH.fullmatch(path):
            content = None
        elif _CONTAINER_PATH.fullmatch(path):
            hides_containers = True
    return PodSpecPatch(title, content, hides_containers)
