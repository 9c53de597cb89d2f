"""Tell for which Kubernetes versions a chart must be rendered, and keep only the outputs whose pods differ."""

import os
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from lab.core.texts import read_if_possible
from lab.manifest.read import Item, RenderedText, read
from labtools.helm.chart import Chart
from labtools.links import LinkRule

Minors = tuple[int, ...]

_DOCUMENT = re.compile(r"(?<=\n)(?=---\n# Source: )")
_SOURCE = re.compile(r"---\n# Source: [^/\n]+/(.+)")
_POD_KEYS = ("containers", "initContainers")
_DECIDING_KEYS = ("kind", "namespace", "resources", "limits", "hard", "overhead", "runtimeClassName")


def group_minors(chart: Chart | str, minors: Minors, values: Sequence[str] = ()) -> list[Minors]:
    """Return the versions that need a rendering of their own. The last one of each group stands for it."""
    separate: list[Minors] = [(minor,) for minor in minors]
    if isinstance(chart, str) or len(minors) == 1 or any(part.downloads for part, _ in chart.walk()):
        return separate
    folders = [part.location.file for part, path in chart.walk() if part.is_linked or not path]
    # Helm or a plugin may fetch a file that is not on this machine.
    is_in_values = any(not os.path.exists(file) or _mentions_version(read_if_possible(file)) for file in values)
    may_differ = is_in_values or any(_may_depend_on_version(folder, chart.link_rule) for folder in folders)
    return separate if may_differ else [minors]


def _may_depend_on_version(chart: str, link_rule: LinkRule) -> bool:
    if not os.path.isdir(chart):
        return True
    for folder, subfolders, names in os.walk(chart):
        paths = [os.path.join(folder, name) for name in names]
        if any(os.path.islink(os.path.join(folder, name)) for name in subfolders):
            return True
        if any(path.endswith(".tgz") or _mentions_version(link_rule.read_if_possible(path)) for path in paths):
            return True
    return False


def _mentions_version(text: str) -> bool:
    return "Capabilities" in text or "\nkubeVersion" in f"\n{text}"


def describe_failure(errors: Mapping[Minors, str], groups: int) -> str:
    minors = [minor for group in errors for minor in group]
    first = next(iter(errors.values()))
    if len(errors) == groups:
        return first
    return f"for {format_minors(minors)}: {first}"


def format_minors(minors: Iterable[int]) -> str:
    """Return a text such as ``Kubernetes 1.34, 1.35``."""
    return f"Kubernetes {', '.join(f'1.{minor}' for minor in minors)}"


def merge_versions(outputs: Mapping[Minors, str], *, is_partial: bool = False) -> Iterator[tuple[str, RenderedText]]:
    """Yield each distinct output of each template, after the template's path in its chart.

    An output has its versions unless all have it. ``is_partial`` means that helm has failed for further ones.
    Outputs that differ in nothing that decides a pod count as one, and the newest version's text stands for them.
    So a ConfigMap, a Secret or a Service usually comes from the newest version.
    """
    texts: dict[str, dict[Minors, str]] = defaultdict(lambda: defaultdict(str))
    for minors, output in outputs.items():
        for template, document in split_by_template(output):
            texts[template][minors] += document
    for template, by_minors in texts.items():
        is_uniform = len(set(by_minors.values())) == 1
        variants: dict[str, tuple[Minors, str]] = {}
        for minors, text in by_minors.items():
            # Generated passwords and their checksums differ in every rendering.
            key = "" if is_uniform else _summarize(text)
            earlier, _ = variants.get(key, ((), ""))
            variants[key] = (earlier + minors, text)
        is_universal = len(variants) == 1 and len(by_minors) == len(outputs) and not is_partial
        for minors, text in variants.values():
            yield template, RenderedText(text, () if is_universal else minors)


def split_by_template(output: str) -> Iterator[tuple[str, str]]:
    """Yield each document of helm's output, after the path of its template in the chart."""
    for document in _DOCUMENT.split(output):
        if document.strip():
            match = _SOURCE.match(document)
            yield match[1] if match else "", document


def _summarize(text: str) -> str:
    """Return the pod specs of a text, and what else decides the class and the cgroups of its pods."""
    values: list[Any] = []
    pending: list[Any] = [entry.value if isinstance(entry, Item) else entry.text for entry in read(text, "")]
    while pending:
        node = pending.pop()
        if isinstance(node, dict) and any(key in node for key in _POD_KEYS):
            values.append(node)
        elif isinstance(node, dict):
            values += [(key, node[key]) for key in _DECIDING_KEYS if key in node]
            pending += node.values()
        elif isinstance(node, list):
            pending += node
        elif isinstance(node, str) and ("resources" in node or "runners" in node):
            values.append(node)
    return repr(values)
