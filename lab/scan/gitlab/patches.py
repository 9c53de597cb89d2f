"""Read and apply GitLab Runner's ``pod_spec`` patches, as far as they concern resources."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import yaml

from lab.core.texts import printable
from lab.manifest.workloads import get_mapping
from lab.scan.cure import PATCH_FLAG

_TRUE = ("1", "t", "T", "true", "True", "TRUE")
"""The values that Go's strconv.ParseBool reads as true."""
_LISTS = ("containers", "initContainers")
_BLOCK_PATH = re.compile(r"(/resources(/.*)?)?")
_CONTAINER_PATH = re.compile(r"/(containers|initContainers)(/[^/]*(/resources.*)?)?")


@dataclass(frozen=True, slots=True)
class Patch:
    """One ``[[runners.kubernetes.pod_spec]]`` as a strategic merge patch; ``content`` is None if it is unknown."""

    title: str
    content: Mapping[str, Any] | None
    hides_containers: bool = False
    """Whether it changes containers in a way that ``content`` does not show."""

    @property
    def deletes(self) -> bool:
        """Whether it deletes ``spec.resources``."""
        return self.content is not None and self.content.get("resources", {}) is None


def read_patches(runner: Mapping[str, Any]) -> list[Patch]:
    """Read the patches of one ``[[runners]]``, active or not."""
    tables = enumerate(as_list(get_mapping(runner, "kubernetes").get("pod_spec")), 1)
    return [_read_patch(table, number) for number, table in tables if isinstance(table, dict)]


def are_enabled(runner: Mapping[str, Any]) -> bool:
    """Return whether patches are active. ``feature_flags`` takes precedence over ``environment``."""
    variables = dict(str(entry).partition("=")[::2] for entry in as_list(runner.get("environment")))
    return get_mapping(runner, "feature_flags").get(PATCH_FLAG, variables.get(PATCH_FLAG) in _TRUE) is True


def list_value_sources(patches: Sequence[Patch]) -> list[str]:
    """Return the titles of the patches that set pod-level values, or may do so."""
    return [
        patch.title + " (if it sets any: its content was not read)" * (patch.content is None)
        for patch in patches
        if patch.content is None or any(get_mapping(patch.content, "resources").values())
    ]


def merge(base: Any, patch: Any, depth: int = 4) -> Any:
    """Apply a patch to a spec whose containers are keyed by name. ``depth`` reaches the containers' quantities."""
    if not isinstance(patch, dict) or depth < 0:
        return patch
    base = base if isinstance(base, dict) else {}
    merged = base | {key: merge(base.get(key), value, depth - 1) for key, value in patch.items()}
    return {key: value for key, value in merged.items() if value is not None}


def as_list(value: Any) -> list[Any]:
    """Return the value if it is a list, otherwise an empty one."""
    return value if isinstance(value, list) else []


def _read_patch(table: Mapping[str, Any], number: int) -> Patch:
    title, text = f'pod_spec patch "{printable(str(table.get("name", number)))}"', str(table.get("patch", ""))
    try:
        patch = yaml.safe_load(text)
    except (yaml.YAMLError, RecursionError, ValueError):
        patch = None
    if isinstance(patch, list) and all(isinstance(operation, dict) for operation in patch):
        verbs = [(op.get("op"), op["path"]) for op in patch if _BLOCK_PATH.fullmatch(str(op.get("path")))]
        content = {} if not verbs else {"resources": None} if verbs[-1] == ("remove", "/resources") else None
        return Patch(title, content, any(_CONTAINER_PATH.fullmatch(str(op.get("path"))) for op in patch))
    if not isinstance(patch, dict) or "$patch" in patch or "$patch" in get_mapping(patch, "resources"):
        return Patch(title + " in patch_path" * bool(table.get("patch_path")), None)
    block = {"resources": patch["resources"]} if "resources" in patch else {}
    if table.get("patch_type") == "merge" or "$patch" in text:
        return Patch(title, block, any(key in patch for key in _LISTS))
    for key in _LISTS:
        block[key] = {str(entry.get("name")): entry for entry in as_list(patch.get(key)) if isinstance(entry, dict)}
    return Patch(title, block)
