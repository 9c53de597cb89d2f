"""The effect of GitLab Runner's ``pod_spec`` patches on pod-level resources."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import yaml

from lab.core.texts import printable
from lab.manifest.workloads import get_mapping
from lab.scan.cure import PATCH_FLAG
from lab.scan.producers import POD_KEYS

_POD_SETTINGS = (*POD_KEYS, *(f"{key}_overwrite_max_allowed" for key in POD_KEYS))
_TRUE = ("1", "t", "T", "true", "True", "TRUE")
"""The values that Go's strconv.ParseBool reads as true."""


class Effect(enum.Enum):
    """The effect of a patch on ``spec.resources``."""

    NONE = enum.auto()
    DELETES = enum.auto()
    SETS_VALUES = enum.auto()
    SETS_EMPTY = enum.auto()
    UNKNOWN = enum.auto()


@dataclass(frozen=True, slots=True)
class Patch:
    """One ``[[runners.kubernetes.pod_spec]]``."""

    title: str
    effect: Effect


@dataclass(frozen=True, slots=True)
class Patches:
    """A runner's patches in order. ``pod_settings`` names its settings that fill ``spec.resources`` before them."""

    patches: tuple[Patch, ...]
    enabled: bool
    pod_settings: tuple[str, ...]

    @property
    def avoid_empty_block(self) -> bool:
        """Whether the patched pod has pod-level values, or no ``spec.resources`` at all."""
        deleted, remaining = self._split_at_deletion()
        effects = {patch.effect for patch in remaining}
        return self.enabled and (Effect.SETS_VALUES in effects or (bool(deleted) and Effect.SETS_EMPTY not in effects))

    @property
    def warning(self) -> str:
        """A warning if an active patch deletes pod-level values, otherwise empty."""
        deleted, _ = self._split_at_deletion()
        if not (self.enabled and deleted and (sources := self._list_sources(deleted))):
            return ""
        return (
            f"{deleted[-1].title} deletes the pod-level requests and limits from {sources}. Remove it. If some jobs "
            "have no pod-level values, use GitLab Runner 19.5.0 or later, or `lab cure` on Kubernetes 1.36."
        )

    @property
    def cure_risk(self) -> str:
        """Why ``lab cure --for runner`` is not safe for this runner; empty if the configuration shows no reason."""
        risks = []
        if sources := self._list_sources(self.patches):
            risks.append(f"delete the pod-level requests and limits from {sources}")
        if not self.enabled and self.others:
            risks.append(f"enable the inactive {self.others}")
        return " and ".join(risks)

    @property
    def others(self) -> str:
        """The titles of the patches that do not delete ``spec.resources``."""
        return ", ".join(patch.title for patch in self.patches if patch.effect is not Effect.DELETES)

    def _split_at_deletion(self) -> tuple[tuple[Patch, ...], tuple[Patch, ...]]:
        """Return the patches up to and including the last deletion, and those after it."""
        end = max((index for index, patch in enumerate(self.patches, 1) if patch.effect is Effect.DELETES), default=0)
        return self.patches[:end], self.patches[end:]

    def _list_sources(self, patches: tuple[Patch, ...]) -> str:
        suffixes = {Effect.SETS_VALUES: "", Effect.UNKNOWN: " (if it sets any: its content was not read)"}
        titles = [patch.title + suffixes[patch.effect] for patch in patches if patch.effect in suffixes]
        return ", ".join([*self.pod_settings, *titles])


def read_patches(runner: Mapping[str, Any]) -> Patches:
    """Read the patches of one ``[[runners]]``."""
    settings = get_mapping(runner, "kubernetes")
    patches = tuple(
        Patch(f'pod_spec patch "{printable(str(table.get("name", number)))}"', _read_effect(table))
        for number, table in enumerate(_as_list(settings.get("pod_spec")), 1)
        if isinstance(table, dict)
    )
    return Patches(patches, _is_enabled(runner), tuple(key for key in _POD_SETTINGS if settings.get(key)))


def _is_enabled(runner: Mapping[str, Any]) -> bool:
    """``feature_flags`` takes precedence over ``environment``."""
    variables = dict(str(entry).partition("=")[::2] for entry in _as_list(runner.get("environment")))
    return get_mapping(runner, "feature_flags").get(PATCH_FLAG, variables.get(PATCH_FLAG) in _TRUE) is True


def _read_effect(table: Mapping[str, Any]) -> Effect:
    """Classify a JSON, merge or strategic merge patch. A file named by ``patch_path`` is not read."""
    try:
        patch = yaml.safe_load(str(table.get("patch", "")))
    except (yaml.YAMLError, RecursionError, ValueError):
        return Effect.UNKNOWN
    if isinstance(patch, dict):
        return _classify(patch["resources"]) if "resources" in patch else Effect.NONE
    if not isinstance(patch, list):
        return Effect.UNKNOWN
    for operation in reversed(patch):
        path = operation.get("path") if isinstance(operation, dict) else None
        if path == "/resources":
            return Effect.DELETES if operation.get("op") == "remove" else _classify(operation.get("value", {}))
        if isinstance(path, str) and path.startswith("/resources/") and operation.get("value"):
            return Effect.SETS_VALUES
    return Effect.NONE


def _classify(resources: Any) -> Effect:
    if resources is None:
        return Effect.DELETES
    if not isinstance(resources, dict) or "$patch" in resources:
        return Effect.UNKNOWN
    return Effect.SETS_VALUES if resources.get("requests") or resources.get("limits") else Effect.SETS_EMPTY


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []
