"""Read the runners with the Kubernetes executor from a GitLab Runner configuration."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.manifest.read import Problem, Text, describe_error
from lab.manifest.workloads import get_mapping
from lab.scan.diagnosis import format_title
from lab.scan.gitlab.releases import Release, find_release
from lab.scan.gitlab.toml_templates import read_toml
from lab.scan.gitlab.version import infer_versions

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
    if isinstance(value, dict | list | tuple):
        children = value.items() if isinstance(value, dict) else value
        return tuple(sorted({name for child in children for name in find_variables(child)}))
    return tuple(_VARIABLE.findall(re.sub(r"#.*", "", str(value))))


def may_configure_runners(text: str, file: str) -> bool:
    """Return whether a text looks like a runner configuration."""
    return ("[[" in text and _HEADER.search(text) is not None) or (is_toml(file) and _KEYWORDS.search(text) is not None)


def is_toml(file: str) -> bool:
    """Return whether a file has the TOML extension."""
    return file.lower().endswith(".toml")


def read_runners(
    text: Text, file: str, namespace: str | None = None, objects: Sequence[Any] = ()
) -> Iterator[Runner | Problem]:
    """Yield the runners of a ``config.toml``. ``objects`` are those that embed it, innermost first."""
    parent = objects[0] if objects else None
    try:
        config = _lower_keys(read_toml(text.text))
    except (ValueError, RecursionError) as error:
        cause, _, place = str(error).partition(" (at ")
        position = _LINE.match(place)
        yield describe_error(text, file, int(position[1]) - 1 if position else 0, f"not TOML: {cause}")
        return
    tables = config.get("runners")
    if not isinstance(tables, list):
        yield from _find_misspelt_tables(config, text, file)
        return
    runners = [table for table in tables if isinstance(table, dict)]
    versions, variables = infer_versions(objects), find_variables(objects)
    release = find_release(objects)
    lines = [text.text.count("\n", 0, match.end()) for match in _HEADER.finditer(text.text)]
    for runner, line in zip(runners, lines + [0] * len(runners), strict=False):
        executor, has_table = str(runner.get("executor", "")), isinstance(runner.get("kubernetes"), dict)
        if executor == "kubernetes" or (has_table and _KUBERNETES.match(executor)):
            name = str(runner.get("name") or get_mapping(parent or {}, "metadata").get("name") or "")
            first = text.line(line) or None
            yield Runner(file, first, namespace, name, runner, versions, variables, format_title(parent), release)
        elif _MISSPELT.match(executor) or (has_table and not _OTHER_EXECUTOR.fullmatch(executor)):
            yield describe_error(text, file, line, f'unknown executor "{executor}": did you mean "kubernetes"?')


def _lower_keys(value: Any) -> Any:
    """Lowercase all keys, because GitLab Runner's settings are case-insensitive."""
    if isinstance(value, list):
        return [_lower_keys(child) for child in value]
    if not isinstance(value, dict):
        return value
    # Feature flag names are case-sensitive.
    return {
        key.lower(): child if key.lower() == "feature_flags" else _lower_keys(child) for key, child in value.items()
    }


def _find_misspelt_tables(config: Mapping[str, Any], text: Text, file: str) -> Iterator[Problem]:
    for name, value in config.items():
        tables = value if isinstance(value, list) else [value]
        # Other tools also have tables with "runner" in their name.
        if "runner" in name and any(
            isinstance(table, dict) and {"executor", "kubernetes"} & table.keys() for table in tables
        ):
            yield describe_error(text, file, 0, f"GitLab Runner ignores [{name}]: runners belong under [[runners]]")
