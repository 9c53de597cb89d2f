"""Infer the GitLab Runner version from image tags and Helm chart versions."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import yaml

from lab.core.texts import UnreadableText
from lab.manifest.workloads import list_mappings
from lab.manifest.yaml_values import load_limited
from labtools.fragments import walk_mappings
from labtools.links import LinkRule

_IMAGE = re.compile(r"gitlab-runner:(?:[^\s\"']*?v)?(\d+\.\d+\.\d+)", re.ASCII)
"""Without a `v`, a version must start the tag: in `alpine3.21.0` it is not the runner's."""
_VERSION = re.compile(r"\d+\.\d+\.\d+", re.ASCII)
_CHART = re.compile(r"(?:~> *(?=0\.\d+\.)|[~=v ]*)0\.(\d+)(?:\.(\d+))?(?:[.+-].*)?", re.ASCII)


def infer_versions(objects: Sequence[Any]) -> tuple[str, ...]:
    """Infer the versions from runner images, or else from charts. A helper image can be pinned to any version."""
    versions = set(_search_images(objects)) or set(_search_charts(objects))
    return tuple(sorted(versions))


def find_runner_containers(spec: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    containers = list_mappings(spec, "containers")
    return [container for container in containers if "gitlab-runner:" in str(container.get("image"))]


def find_job_version(spec: Mapping[str, Any]) -> str:
    for container in list_mappings(spec, "containers"):
        for variable in list_mappings(container, "env"):
            if variable.get("name") == "CI_RUNNER_VERSION":
                match = _VERSION.match(str(variable.get("value")))
                return match[0] if match else ""
    return ""


def convert_chart_version(version: str) -> str | None:
    """Convert a chart version to the runner version: 0.77.1 installs 18.0.1, and 0.94.2 installs 19.5.2.

    Each major version has twelve minor releases. Versions below 0.65 are assumed to belong to other charts.
    """
    match = _CHART.fullmatch(version)
    if match is None or int(match[1]) < 65:
        return None
    years, month = divmod(int(match[1]) - 77, 12)
    return f"{18 + years}.{month}.{match[2] or 0}"


def read_chart_versions(file: str) -> set[str]:
    """Infer the version from a sibling ``Chart.yaml``: the runner's chart, or one that depends on it."""
    path = os.path.join(os.path.dirname(file), "Chart.yaml")
    try:
        chart = load_limited(LinkRule().read_text(path))
    except UnreadableText, yaml.YAMLError, ValueError:
        return set()
    return set(_search_charts(chart))


def _search_images(value: Any) -> Iterator[str]:
    for node in walk_mappings(value):
        image = node.get("image")
        if isinstance(image, dict):
            default = "gitlab-runner" if "runners" in node else ""
            name = image.get("image") or image.get("repository") or default
            image = f"{name}:{image.get('tag')}"
        if match := _IMAGE.search(str(image)):
            yield match[1]


def _search_charts(value: Any) -> Iterator[str]:
    """Yield versions from the chart references of Flux, Argo CD, Helmfile and Kustomize."""
    for node in walk_mappings(value):
        names = [str(node.get(key)).split("/")[-1] for key in ("chart", "name")]
        if "gitlab-runner" not in names:
            continue
        chart_version = node.get("version") or node.get("targetRevision")
        version = convert_chart_version(str(chart_version))
        if version is not None:
            yield version
