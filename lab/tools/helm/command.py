"""Render a chart for several Kubernetes versions, and keep only the outputs that differ in what the lab reads."""

from __future__ import annotations

import os
import re
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

from lab.core.formatting import group_pairs
from lab.core.model import UsageError
from lab.core.signals import interrupt_on_signal
from lab.core.texts import UnreadableText, read_text
from lab.manifest.read import Item, RenderedText, read
from lab.tools.common import programs
from lab.tools.common.unevaluated import INSTALLATIONS, UnevaluatedReason
from lab.tools.helm.chart import Chart
from lab.tools.helm.errors import explain_error
from lab.tools.helm.values_files import ValuesFile

AFFECTED_MINORS = (34, 35, 36)
Minors = tuple[int, ...]

_DOCUMENT = re.compile(r"\n(?=---\n# Source: )")
_SOURCE = re.compile(r"---\n# Source: [^/\n]+/(.+)")
_POD_KEYS = ("containers", "initContainers")
_DECIDING_KEYS = ("kind", "namespace", "resources", "limits", "hard", "overhead", "runtimeClassName")


def group_minors(chart: str, minors: Minors) -> list[Minors]:
    """Return the versions that need a rendering of their own. The last one of each group stands for it."""
    if len(minors) > 1 and _may_depend_on_version(chart):
        return [(minor,) for minor in minors]
    return [minors]


def _may_depend_on_version(chart: str) -> bool:
    if not os.path.isdir(chart):
        return True
    for folder, subfolders, names in os.walk(chart):
        paths = [os.path.join(folder, name) for name in names]
        if any(os.path.islink(os.path.join(folder, name)) for name in subfolders):
            return True
        if any(path.endswith(".tgz") or _mentions_version(path) for path in paths):
            return True
    return False


def _mentions_version(path: str) -> bool:
    try:
        text = read_text(path) if os.path.isfile(path) else ""
    except UnreadableText:
        return False
    return "Capabilities" in text or "\nkubeVersion" in f"\n{text}"


def format_version_flag(minors: Minors, release: str | None = None) -> str:
    """Return helm's flag for a group of versions, or for the exact release of the last one."""
    return f"--kube-version={release or f'1.{minors[-1]}.0'}"


def describe_failure(errors: Mapping[Minors, str], groups: int) -> str:
    """Return the first error, with its versions unless all have failed."""
    minors = [minor for group in errors for minor in group]
    first = next(iter(errors.values()))
    if len(errors) == groups:
        return first
    return f"for Kubernetes {', '.join(f'1.{minor}' for minor in minors)}: {first}"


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
    for document in _split_output(output):
        if document.strip():
            match = _SOURCE.match(document)
            yield match[1] if match else "", document


def _split_output(output: str) -> list[str]:
    starts = [match.end() for match in _DOCUMENT.finditer(output)]
    return [output[start:end] for start, end in pairwise([0, *starts, len(output)])]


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


class NamedOutput(NamedTuple):
    """The texts of each template of a chart. ``refusal`` is helm's reason if ``kubeVersion`` excludes a version."""

    by_source: dict[str, list[RenderedText]]
    refusal: str
    minors: Minors
    """The newest versions that helm has rendered for."""


def render_named(
    chart: str, values: Sequence[ValuesFile], minors: Minors, namespace: str | None, copy: str | None = None
) -> NamedOutput:
    """Render a chart or its ``copy`` for ``--helm``, with the user's plugins and repositories, or raise UsageError."""
    path = copy or chart
    groups = group_minors(path, minors)
    # Helm or a plugin may fetch a file that is not on this machine.
    if any(not os.path.exists(file.path) or _mentions_version(file.path) for file in values):
        groups = [(minor,) for minor in minors]
    flags = [f"--values={file.path}" for file in values]
    if namespace:
        flags.append(f"--namespace={namespace}")
    commands = [["helm", "template", *flags, format_version_flag(group), "--", "release", path] for group in groups]
    results = dict(zip(groups, programs.run_all(commands, access=programs.Access.EVERYTHING), strict=True))
    files = Chart.open(chart) if os.path.exists(chart) else None
    errors = {group: explain_error(result.error, files, values) for group, result in results.items() if result.error}
    outputs = {group: result.output for group, result in results.items() if not result.error}
    if not outputs or not all("kubeVersion" in error for error in errors.values()):
        message = f"helm cannot render {chart}: {describe_failure(errors, len(groups))}"
        if not any(result.has_run for result in results.values()):
            installation = INSTALLATIONS[UnevaluatedReason.CHART]
            message += f"; render it elsewhere (helm template CHART | lab scan -), or {installation}"
        elif len(minors) > 1 and (len(errors) < len(groups) or "kubeVersion" in message):
            message += "; name your version with --cluster-version"
        raise UsageError(message)
    refusal = describe_failure(errors, len(groups)) if errors else ""
    return NamedOutput(group_pairs(merge_versions(outputs)), refusal, max(outputs))


def pull(chart: str) -> bytes:
    """Return the archive of a chart in a repository, or nothing if helm cannot download it."""
    with interrupt_on_signal(), tempfile.TemporaryDirectory(prefix="lab-chart-") as folder:
        [result] = programs.run_all(
            [["helm", "pull", f"--destination={folder}", "--", chart]], access=programs.Access.EVERYTHING
        )
        archives = list(Path(folder).iterdir())
        return archives[0].read_bytes() if len(archives) == 1 and not result.error else b""
