"""Recognize a Flux HelmRelease of the runner's own chart. Its job pods are all that can be affected in it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from lab.manifest.workloads import get_mapping


@dataclass(frozen=True, slots=True)
class Release:
    """A release that need not be rendered. ``may_set_image`` means that values from elsewhere may pin the version."""

    may_set_image: bool


def find_release(objects: Sequence[Any]) -> Release | None:
    """Return the release that directly embeds a configuration, unless it can add or patch other pods."""
    if len(objects) != 1 or objects[0].get("kind") != "HelmRelease":
        return None
    spec = get_mapping(objects[0], "spec")
    chart = get_mapping(get_mapping(spec, "chart"), "spec")
    values = get_mapping(spec, "values")
    if chart.get("chart") != "gitlab-runner" or spec.get("postRenderers") or values.get("extraObjects"):
        return None
    has_tag = bool(get_mapping(values, "image").get("tag"))
    return Release(may_set_image=bool(spec.get("valuesFrom")) and not has_tag)
