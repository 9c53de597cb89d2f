"""Build kustomizations, and let Kustomize say which file each object comes from.

A kustomization that includes another one repeats its objects. Such builds run through a temporary kustomization
that turns on the origin annotations, so that a repeated object can be dropped. The annotations go no further.
"""

from __future__ import annotations

import functools
import json
import os
import re
import tempfile
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from lab.core.signals import interrupt_on_signal
from lab.manifest.podspecs import list_workloads
from lab.manifest.read import Item, read
from lab.manifest.workloads import ACCOUNT, CLUSTER_KINDS, NAMESPACED_KINDS, PROGRAM_KINDS
from lab.tools.common import programs
from lab.tools.kustomize.kustomizations import NAMES

_SEPARATOR = re.compile(r"^---\n", re.MULTILINE)
_KIND = re.compile(r"^kind: (.*)", re.MULTILINE)
_METADATA = re.compile(r"^metadata:\n(?:(?: .*)?\n)*", re.MULTILINE)
_ORIGIN = re.compile(r"^    config\.kubernetes\.io/origin:.*\n(?:      .*\n)*", re.MULTILINE)
_NO_ANNOTATIONS = re.compile(r"^  annotations:\n(?!    )", re.MULTILINE)
_NAME = re.compile(r'^  name: "?([^"\n]*)', re.MULTILINE)
_NAMESPACE = re.compile(r'^  namespace: "?([^"\n]*)', re.MULTILINE)
_CONTEXT_KINDS = ("Namespace", ACCOUNT, *NAMESPACED_KINDS, *CLUSTER_KINDS, *PROGRAM_KINDS)


@dataclass(frozen=True)
class BuiltObject:
    """A document of the output. ``origin`` is equal for the objects of one file, and empty if it is not known."""

    text: str
    origin: str
    kind: str
    name: str
    namespace: str

    @functools.cached_property
    def content(self) -> list[object]:
        """Its pod specs, or else everything but its metadata."""
        content: list[object] = []
        for item in read(self.text, ""):
            if not isinstance(item, Item):
                return [self.text]
            content += [workload.spec for workload in list_workloads(item)]
            content = content or [{**item.value, "metadata": None}]
        return content

    def is_repeated_by(self, outer: BuiltObject) -> bool:
        """Return whether an object of the same origin only adds a namespace, labels or a part of the name."""
        if self.text == outer.text:
            return True
        is_same = self.kind == outer.kind and self.name in outer.name and self.namespace in ("", outer.namespace)
        return is_same and bool(self.origin) and self.content == outer.content


def format_command(root: str) -> list[str]:
    """Return the command that builds a directory. A relative path such as github.com/a/b would be cloned."""
    return ["kubectl", "kustomize", os.path.realpath(root)]


def build_all(roots: Sequence[str], nested: Collection[str]) -> dict[str, programs.ToolResult]:
    """Build kustomizations. Those that are ``nested`` get origin annotations, which :func:`split_objects` removes."""
    if not roots:
        return {}
    with interrupt_on_signal(), tempfile.TemporaryDirectory(prefix="lab-render-") as folder:
        wrappers = {root: _wrap(root, Path(folder, str(index))) for index, root in enumerate(nested)}
        commands = [format_command(wrappers.get(root, root)) for root in roots]
        results = dict(zip(roots, programs.run_all(commands), strict=True))
    # An error has to be about the user's directory, and not about the wrapper.
    failed = [root for root in wrappers if results[root].error and results[root].has_run]
    results.update(zip(failed, programs.run_all(list(map(format_command, failed))), strict=True))
    return results


def _wrap(root: str, folder: Path) -> str:
    folder.mkdir()
    # Kustomize takes no absolute directory, and on Windows another drive has no relative path.
    with suppress(ValueError):
        base = os.path.relpath(os.path.realpath(root), folder.resolve())
        wrapper = {"resources": [base], "buildMetadata": ["originAnnotations"]}
        (folder / NAMES[0]).write_text(json.dumps(wrapper, ensure_ascii=False), "utf-8", "replace")
        return str(folder)
    return root


def split_objects(output: str) -> list[BuiltObject]:
    """Return the objects of a build without their origin annotations. Kustomize always prints the same layout."""
    objects = []
    for document in _SEPARATOR.split(output):
        metadata = _find(_METADATA, document, 0)
        origin = _find(_ORIGIN, metadata, 0)
        text = document
        if origin:
            text = document.replace(metadata, _NO_ANNOTATIONS.sub("", metadata.replace(origin, "")), 1)
        kind = _find(_KIND, document)
        objects.append(BuiltObject(text, origin, kind, _find(_NAME, metadata), _find(_NAMESPACE, metadata)))
    return objects


def _find(pattern: re.Pattern[str], text: str, group: int = 1) -> str:
    match = pattern.search(text)
    return match[group] if match else ""


def drop_repeated(inner: Sequence[BuiltObject], outer: Sequence[BuiltObject]) -> list[BuiltObject]:
    """Return the objects of a build that a build around it does not repeat, and the objects that they may need."""
    by_origin: dict[str, list[BuiltObject]] = {}
    for obj in outer:
        by_origin.setdefault(obj.origin, []).append(obj)
    own = {obj for obj in inner if not any(map(obj.is_repeated_by, by_origin.get(obj.origin, ())))}
    if any(obj.kind == "LimitRange" for obj in own):
        # The same pod gets other defaults here.
        return list(inner)
    return [obj for obj in inner if obj in own or obj.kind in _CONTEXT_KINDS] if own else []
