"""Read the runners with the Kubernetes executor from a GitLab Runner configuration."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.manifest.read import Problem, SourceText, describe_error
from lab.manifest.workloads import get_mapping
from labtools.scan.diagnosis import format_title
from labtools.scan.gitlab.toml_templates import read_toml
from labtools.scan.runner_version import infer_versions

_HEADER = re.compile(r"^\s*\[\[\s*[\"']?runners[\"']?\s*\]\]", re.MULTILINE | re.IGNORECASE)
_KEYWORDS = re.compile(r"runner.*kubernetes|kubernetes.*runner", re.DOTALL | re.IGNORECASE)
"""Matches a likely runner configuration, even if its table header is misspelt."""

_LINE = re.compile(r"line (\d+)")
_KUBERNETES = re.compile(r"kubernetes$|1?$|\{\{|\$", re.IGNORECASE)
"""Matches the executor, none (the Helm chart sets it), or a placeholder."""
_MISSPELT = re.compile(r"\W*k", re.IGNORECASE)
_OTHER_EXECUTOR = re.compile(r"docker.*|shell|ssh|parallels|virtualbox|instance|custom")
_NAMESPACE = re.compile(r"[a-z0-9-]+")
_VARIABLE = re.compile(r"(?:--)?kubernetes[_-](?:[a-z]+[_-])?(?:cpu|memory)[_-](?:request|limit)[\w-]*", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Release:
    """A Flux HelmRelease of the runner's own chart. Only its job pods can be affected, so it need not be rendered.

    ``may_set_image`` means that values from elsewhere may pin the version.
    """

    may_set_image: bool


@dataclass(frozen=True, slots=True)
class Runner:
    """One ``[[runners]]`` with the Kubernetes executor. ``versions`` are inferred from nearby images or charts."""

    file: str
    line: int | None
    namespace: str | None
    name: str
    table: Mapping[str, Any]
    versions: tuple[str, ...]
    variables: tuple[str, ...]
    """The environment variables and flags with which ``gitlab-runner register`` sets resources."""
    inside: str
    """The object that embeds the configuration, such as ``ConfigMap runner``."""
    release: Release | None = None
    environment_known: bool = False

    @property
    def settings(self) -> Mapping[str, Any]:
        """The table ``[runners.kubernetes]``."""
        return get_mapping(self.table, "kubernetes")

    @property
    def job_namespace(self) -> str | None:
        """The namespace of its job pods. The Helm chart defaults it to the runner's own."""
        name = self.settings.get("namespace")
        return name if isinstance(name, str) and _NAMESPACE.fullmatch(name) else self.namespace


def find_variables(value: Any) -> tuple[str, ...]:
    """Return the names such as ``KUBERNETES_CPU_REQUEST`` that occur in a value, except in comments."""
    if not isinstance(value, dict | list | tuple):
        without_comments = re.sub(r"#.*", "", str(value))
        return tuple(_VARIABLE.findall(without_comments))
    children = value.items() if isinstance(value, dict) else value
    names: set[str] = set()
    for child in children:
        names.update(find_variables(child))
    return tuple(sorted(names))


def may_configure_runners(text: str, file: str) -> bool:
    if "[[" in text and _HEADER.search(text):
        return True
    return is_toml(file) and _KEYWORDS.search(text) is not None


def is_toml(file: str) -> bool:
    return file.lower().endswith(".toml")


def read_runners(
    text: SourceText, file: str, namespace: str | None = None, objects: Sequence[Any] = ()
) -> Iterator[Runner | Problem]:
    """Yield the runners of a ``config.toml``. ``objects`` are those that embed it, innermost first."""
    parent = objects[0] if objects else None
    try:
        config = _lower_keys(read_toml(text.text))
    except (ValueError, RecursionError) as error:
        cause, _, place = str(error).partition(" (at ")
        position = _LINE.match(place)
        line = int(position[1]) - 1 if position else 0
        yield describe_error(text, file, line, f"not TOML: {cause}")
        return
    tables = config.get("runners")
    if not isinstance(tables, list):
        yield from _find_misspelt_tables(config, text, file)
        return
    runners = [table for table in tables if isinstance(table, dict)]
    versions = infer_versions(objects)
    variables = find_variables(objects)
    release = _find_release(objects)
    header_lines = [text.text.count("\n", 0, match.end()) for match in _HEADER.finditer(text.text)]
    for index, runner in enumerate(runners):
        line = header_lines[index] if index < len(header_lines) else 0
        executor = str(runner.get("executor", ""))
        has_table = isinstance(runner.get("kubernetes"), dict)
        if executor == "kubernetes" or (has_table and _KUBERNETES.match(executor)):
            parent_name = get_mapping(parent or {}, "metadata").get("name")
            yield Runner(
                file=file,
                line=text.line(line) or None,
                namespace=namespace,
                name=str(runner.get("name") or parent_name or ""),
                table=runner,
                versions=versions,
                variables=variables,
                inside=format_title(parent),
                release=release,
            )
        elif _MISSPELT.match(executor) or (has_table and not _OTHER_EXECUTOR.fullmatch(executor)):
            yield describe_error(text, file, line, f'unknown executor "{executor}": did you mean "kubernetes"?')


def _find_release(objects: Sequence[Any]) -> Release | None:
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


def _lower_keys(value: Any) -> Any:
    """Lowercase all keys, because GitLab Runner's settings are case-insensitive."""
    if isinstance(value, list):
        return [_lower_keys(child) for child in value]
    if not isinstance(value, dict):
        return value
    lowered = {}
    for key, child in value.items():
        name = key.lower()
        # Feature flag names are case-sensitive.
        lowered[name] = child if name == "feature_flags" else _lower_keys(child)
    return lowered


def _find_misspelt_tables(config: Mapping[str, Any], text: SourceText, file: str) -> Iterator[Problem]:
    for name, value in config.items():
        tables = value if isinstance(value, list) else [value]
        # Other tools also have tables with "runner" in their name.
        if "runner" in name and any(map(_has_runner_settings, tables)):
            yield describe_error(text, file, 0, f"GitLab Runner ignores [{name}]: runners belong under [[runners]]")


def _has_runner_settings(table: Any) -> bool:
    return isinstance(table, dict) and ("executor" in table or "kubernetes" in table)
