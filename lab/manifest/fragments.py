"""Recognize input that describes only part of a pod: patches, Helm values and custom resources."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.core.texts import UnreadableText, read_text
from lab.manifest.podspecs import search
from lab.manifest.read import Item, read
from lab.manifest.workloads import Workload, get_mapping, get_namespace, list_mappings

CHART = "Helm charts must be rendered: helm template CHART | lab why -"
KUSTOMIZE = "Kustomize patches are not applied: kubectl kustomize DIR | lab why -"
RELEASE = "Helm releases must be rendered: helm get manifest NAME | lab why -"
CUSTOM = "A controller creates or changes the pods: lab why --live"
UNRENDERED = "Values, patches and templates must be rendered: YOUR_TOOL | lab why -"

_KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_RELEASES = ("HelmRelease", "HelmChart", "HelmChartConfig")
_VERBATIM_GROUPS = ("", "apps", "batch", "extensions", "apps.openshift.io")
_PATCH_FILE = re.compile(r"(?<![a-z])patch(?:es/)?[^/]*$")
_POD_FIELDS = re.compile(r"[cC]ontainers(?:[\"']?\s*:|/[-\d])|/spec/(?:resources|(?:initC|c)ontainers)")


@dataclass(frozen=True, slots=True)
class Fragment:
    """Input that does not determine a pod. ``reason`` names the command that does."""

    reason: str
    file: str
    line: int | None = None
    title: str = ""
    namespace: str | None = None

    @property
    def location(self) -> str:
        """The file and line, formatted for display."""
        return f"{self.file}:{self.line}" if self.line else self.file

    def __str__(self) -> str:
        return f"{self.location} ({self.title})" if self.title else self.location


class Splitter:
    """Separates workloads from fragments, reading each directory's kustomization once."""

    def __init__(self) -> None:
        self._patches: dict[str, dict[str, str]] = {}
        self._file = self._kustomization = ""

    def split(self, item: Item) -> Iterator[Workload | Fragment]:
        """Yield an object's workloads and fragments. Raise UsageError if it is nested too deeply."""
        if item.file != self._file:
            path = os.path.abspath(item.file)
            self._file, self._kustomization = item.file, self._list_patches(os.path.dirname(path)).get(path, "")
            if os.path.basename(path) in _KUSTOMIZATIONS:
                self._kustomization = os.path.dirname(path)
        matches = [match for match in search(item) if isinstance(match, Workload)]
        kind = item.value.get("kind") or item.kind
        if self._kustomization and not _is_flux(item):
            if matches or _mentions_pods(item.value):
                folder = self._kustomization
                yield Fragment(KUSTOMIZE, folder if os.path.isabs(item.file) else os.path.relpath(folder))
            return
        whole = [match for match in matches if kind and kind not in _RELEASES and not _is_patch(match)]
        yield from whole
        if kind in _RELEASES:
            yield _describe(item, RELEASE)
        elif len(whole) < len(matches) or (not matches and _mentions_pods(item.value)):
            folders = () if "apiVersion" in item.value else Path(item.file).parents
            charts = [path for path in folders if (path / "Chart.yaml").is_file()]
            reason = UNRENDERED if _get_group(item.value) in _VERBATIM_GROUPS else CUSTOM
            yield Fragment(CHART, str(charts[0])) if charts else _describe(item, reason)

    def _list_patches(self, folder: str) -> dict[str, str]:
        """Map patch files to their kustomization's directory, which Kustomize requires to contain them."""
        if folder not in self._patches:
            parent = os.path.dirname(folder)
            inherited = {} if parent == folder else self._list_patches(parent)
            self._patches[folder] = inherited | dict.fromkeys(_read_patch_paths(folder), folder)
        return self._patches[folder]


def find_doubt(workload: Workload) -> str:
    """Return why the real pods may differ from this template, or an empty string."""
    if _get_group(workload.owner) not in _VERBATIM_GROUPS and workload.kind != "Rollout":
        return "its controller may add containers or resources; see the real pods with `lab why --live`"
    has_selector = "selector" in get_mapping(workload.owner, "spec")
    if not (workload.is_pod or has_selector) and _lacks_image(workload):
        return "a container has no image, as in a patch; render it with `kubectl kustomize DIR`"
    return ""


def _is_flux(item: Item) -> bool:
    return _get_group(item.value).endswith("fluxcd.io") and item.value.get("kind") == "Kustomization"


def _get_group(obj: Any) -> str:
    return str(obj.get("apiVersion", "v1")).rpartition("/")[0]


def _is_patch(workload: Workload) -> bool:
    if "containers" not in workload.spec or workload.kind is None or workload.path[-1:] == ("value",):
        return True
    # Nothing refers to the patch files of kubeadm and `kubectl patch`.
    return _lacks_image(workload) and bool(_PATCH_FILE.search(Path(workload.item.file).as_posix()))


def _lacks_image(workload: Workload) -> bool:
    return not all("image" in container for container in list_mappings(workload.spec, "containers"))


def _describe(item: Item, reason: str) -> Fragment:
    parts = item.value.get("kind"), get_mapping(item.value, "metadata").get("name")
    title = " ".join(str(part) for part in parts if part)
    if missing := [key for key in ("apiVersion", "kind") if "spec" in item.value and key not in item.value]:
        title = f"{title or 'an object'} has no `{missing[0]}`"
    return Fragment(reason, item.file, item.first_line, title, get_namespace(item.value))


def _mentions_pods(value: Any) -> bool:
    """Return whether a value has containers, CPU or memory resources, or a Helm chart anywhere."""
    pending = [value]
    while pending:
        node = pending.pop()
        if isinstance(node, str) and _POD_FIELDS.search(node):
            return True
        if isinstance(node, list):
            pending += node
        elif isinstance(node, dict) and node.get("kind") != "CustomResourceDefinition":
            names = {*get_mapping(node, "requests"), *get_mapping(node, "limits")}
            if names & {"cpu", "memory"} or any(map(node.get, ("containers", "initContainers", "helmCharts"))):
                return True
            pending += [child for key, child in node.items() if key not in ("metadata", "status")]
    return False


def _read_patch_paths(folder: str) -> Iterator[str]:
    for file in filter(os.path.isfile, (os.path.join(folder, name) for name in _KUSTOMIZATIONS)):
        with suppress(UnreadableText):
            for item in read(read_text(file), file):
                for key in ("patches", "patchesStrategicMerge", "patchesJson6902"):
                    entries = item.value.get(key) if isinstance(item, Item) else None
                    for entry in entries if isinstance(entries, list) else ():
                        if isinstance(path := entry.get("path") if isinstance(entry, dict) else entry, str):
                            yield os.path.normpath(os.path.join(folder, path))
