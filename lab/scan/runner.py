"""Determine whether a GitLab Runner configuration creates job pods with an empty ``spec.resources``."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from lab.core.model import ParseError
from lab.core.texts import printable
from lab.manifest.read import Problem, Text, describe_error
from lab.manifest.workloads import get_mapping
from lab.rules.quantities import parse_quantity
from lab.scan.advice import advise_runner
from lab.scan.diagnosis import RUNNER_CONFIG, Diagnosis, format_title
from lab.scan.producers import POD_KEYS, RUNNER, RUNNER_FIRST, RUNNER_FIXED, Producer
from lab.scan.runner_patches import Patches, read_patches
from lab.scan.runner_version import infer_version
from lab.scan.toml_templates import RENDERED, read_toml

_HEADER = re.compile(r"^\s*\[\[\s*[\"']?runners[\"']?\s*\]\]", re.MULTILINE | re.IGNORECASE)
_KEYWORDS = re.compile(r"runner.*kubernetes|kubernetes.*runner", re.DOTALL | re.IGNORECASE)
"""Matches a likely runner configuration, even if its table header is misspelt."""

_LINE = re.compile(r"line (\d+)")
_KUBERNETES = re.compile(r"kubernetes$|\{\{|\$\{", re.IGNORECASE)
_CONTAINER_KEYS = tuple(
    f"{part}{resource}_{kind}{overwrite}"
    for part in ("", "helper_", "service_")
    for resource in ("cpu", "memory")
    for kind in ("request", "limit")
    for overwrite in ("", "_overwrite_max_allowed")
)
_POD_VALUES_FIX = (
    "or give the job pod values of its own in [runners.kubernetes]. They hold for all containers of the job together: "
    "raise them for each extra service."
)


@dataclass(frozen=True, slots=True)
class Runner:
    """One ``[[runners]]`` with the Kubernetes executor. ``version`` is inferred from nearby images or charts."""

    file: str
    line: int | None
    namespace: str | None
    name: str
    settings: Mapping[str, Any]
    version: str | None
    patches: Patches
    inside: str = ""
    """The object that embeds the configuration, such as ``ConfigMap runner``."""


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
    version = infer_version(text.text, objects)
    lines = [text.text.count("\n", 0, match.end()) for match in _HEADER.finditer(text.text)]
    for runner, line in zip(runners, lines + [0] * len(runners), strict=False):
        settings = runner.get("kubernetes")
        if isinstance(settings, dict) and _KUBERNETES.match(str(runner.get("executor", "kubernetes"))):
            first = text.line(line)
            name = runner.get("name") or get_mapping(parent or {}, "metadata").get("name") or ""
            patches, inside = read_patches(runner), format_title(parent)
            yield Runner(file, first or None, namespace, str(name), settings, version, patches, inside)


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
            yield describe_error(text, file, 0, f"GitLab Runner reads no [{name}]: its runners stand below [[runners]]")


def diagnose_runner(runner: Runner, version: str | None) -> Diagnosis:
    """Diagnose a runner on Kubernetes 1.34 to 1.36. ``version`` is GitLab Runner's, if known."""
    affected, note = _assess(runner, version)
    return Diagnosis(
        file=runner.file,
        line=runner.line,
        kind="runner",
        namespace=runner.namespace,
        name=printable(runner.name) or None,
        path="runners.kubernetes",
        affected=affected,
        reason=RUNNER_CONFIG,
        note=note,
        warning=runner.patches.warning,
        classes={},
        inside=runner.inside,
        producer=Producer(RUNNER, version or ""),
        fixes=() if affected is False else advise_runner(runner.patches.cure_risk, *_suggest_values(runner.settings)),
    )


def _assess(runner: Runner, version: str | None) -> tuple[bool | None, str]:
    """Return whether job pods are affected (None for possibly), and why."""
    if runner.patches.avoid_empty_block:
        others = runner.patches.others and f"; the feature flag enables {runner.patches.others}"
        return False, f"a patch in pod_spec decides about the block{others}"
    pod_keys = [key for key in POD_KEYS if runner.settings.get(key)]
    keys = [key for key in _CONTAINER_KEYS if runner.settings.get(key)]
    if pod_keys:
        # Unlike 1.34-1.36, 1.37 defaults the pod-level limits if every container has limits.
        defaulted = not all(runner.settings.get(key) for key in POD_KEYS[2:]) and any("_limit" in key for key in keys)
        later = "; 1.37 may make them Guaranteed, as it adds the limits of the containers" if defaulted else ""
        return False, f"{', '.join(pod_keys)} set: job pods are not BestEffort{later}"
    if not keys and RENDERED in runner.settings:
        return None, "affected if its template adds requests, and GitLab Runner is 18.10.0 or later and below 19.5.0"
    if not keys:
        return False, "no resources for the job containers: BestEffort anyway, unless a LimitRange gives them some"
    if version is None:
        return None, "affected if GitLab Runner is 18.10.0 or later and below 19.5.0"
    if RUNNER_FIRST <= tuple(map(int, version.split("."))) < RUNNER_FIXED:
        return True, ""
    return False, "this version sends no empty block"


def _suggest_values(settings: Mapping[str, Any]) -> Iterator[str]:
    """Suggest pod-level settings that cover a job's containers, assuming at least one service.

    No value is safe if jobs can override their resources: a pod that requests less than its containers is rejected.
    """
    if any(key.endswith("_overwrite_max_allowed") and settings[key] for key in settings):
        return
    services = settings.get("services")
    count = max(1, len(services) if isinstance(services, list) else 0)
    lines = []
    for resource in ("cpu", "memory"):
        build, helper, service = (
            (settings.get(f"{part}{resource}_request"), settings.get(f"{part}{resource}_limit"))
            for part in ("", "helper_", "service_")
        )
        requests = [request or limit for request, limit in (build, helper, *[service] * count) if request or limit]
        # Without a limit of its own a container would get that of the pod.
        limits = [limit for _, limit in (build, helper, *([service] * count if any(service) else []))]
        for kind, values in (("request", requests), ("limit", limits)):
            if values and all(values):
                try:
                    total = sum((parse_quantity(str(value)) for value in values), Fraction(0))
                except ParseError:
                    continue
                lines.append(f'  pod_{resource}_{kind} = "{_format_quantity(total, resource)}"')
    if lines:
        yield "\n".join([_POD_VALUES_FIX, *lines])


def _format_quantity(quantity: Fraction, resource: str) -> str:
    if resource == "cpu":
        return str(quantity) if quantity.denominator == 1 else f"{math.ceil(quantity * 1000)}m"
    mebibytes = quantity / 2**20
    return f"{mebibytes}Mi" if mebibytes.denominator == 1 else str(math.ceil(quantity))
