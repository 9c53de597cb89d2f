"""The version of GitLab Runner, by whatever names it: images of its pods and the versions of its Helm chart."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import yaml

from lab.core.texts import UnreadableText, read_text

_IMAGE = re.compile(r"gitlab-runner(?:-helper)?:[^\s\"']*?v(\d+\.\d+\.\d+)", re.ASCII)
_CHART = re.compile(r"(?:~> *(?=0\.\d+\.)|[~=v ]*)0\.(\d+)(?:\.(\d+))?(?:[.+-].*)?", re.ASCII)


def version_around(text: str, objects: Sequence[Any]) -> str | None:
    """By the helper image in a configuration, else by the images and then the charts of the objects around it."""
    helper = _IMAGE.search(text)
    return helper[1] if helper else next(_image_versions(objects), None) or next(_chart_versions(objects), None)


def versions_in_pod(spec: Mapping[str, Any]) -> Iterator[str]:
    """Versions of GitLab Runner by the images of a pod."""
    for key in ("containers", "initContainers"):
        items = spec.get(key)
        for item in items if isinstance(items, list) else ():
            if isinstance(item, Mapping) and (match := _IMAGE.search(str(item.get("image")))):
                yield match[1]


def version_of_chart(version: str) -> str | None:
    """The version of GitLab Runner that a version of its Helm chart installs: 18.0.1 for 0.77.1, 19.5.2 for 0.94.2.

    There are twelve releases a year, and the chart counts them on. Lower numbers are those of other charts.
    """
    match = _CHART.fullmatch(version)
    if match is None or int(match[1]) < 65:
        return None
    years, month = divmod(int(match[1]) - 77, 12)
    return f"{18 + years}.{month}.{match[2] or 0}"


def version_next_to(file: str) -> str | None:
    """The version by the ``Chart.yaml`` in the same folder: the runner's chart, or one that depends on it."""
    try:
        chart = yaml.safe_load(read_text(os.path.join(os.path.dirname(file), "Chart.yaml")))
    except (UnreadableText, yaml.YAMLError):
        return None
    return next(_chart_versions(chart), None)


def _image_versions(value: Any) -> Iterator[str]:
    """Versions of GitLab Runner by image tags, as pod specs and the values of its chart write them."""
    for each in _mappings(value):
        image = each.get("image")
        if isinstance(image, dict):
            name = image.get("image") or image.get("repository") or ("gitlab-runner" if "runners" in each else "")
            image = f"{name}:{image.get('tag')}"
        if match := _IMAGE.search(str(image)):
            yield match[1]


def _chart_versions(value: Any) -> Iterator[str]:
    """The same by that of the chart, as Flux, Argo CD, Helmfile and Kustomize write it."""
    for each in _mappings(value):
        if any(str(each.get(key)).split("/")[-1] == "gitlab-runner" for key in ("chart", "name")):
            version = version_of_chart(str(each.get("version") or each.get("targetRevision")))
            if version is not None:
                yield version


def _mappings(value: Any) -> Iterator[Mapping[str, Any]]:
    """A mapping, and all that are inside it."""
    if isinstance(value, dict):
        yield value
    for each in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from _mappings(each)
