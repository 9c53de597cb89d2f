"""Configuration of GitLab Runner, wherever it stands: whether its job pods go out with an empty block."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from lab.core.model import ParseError
from lab.core.texts import printable
from lab.manifest.podspecs import mapping_in
from lab.manifest.read import Problem, Text, unreadable
from lab.rules.quantities import parse_quantity
from lab.scan.advice import runner_fixes
from lab.scan.diagnosis import RUNNER_CONFIG, Diagnosis, title_of
from lab.scan.producers import POD_KEYS, RUNNER, RUNNER_FIRST, RUNNER_FIXED, Producer
from lab.scan.runner_patches import Patches, read_patches
from lab.scan.runner_version import version_around
from lab.scan.toml_templates import RENDERED, read_toml

_HEADING = re.compile(r"^\s*\[\[\s*[\"']?runners[\"']?\s*\]\]", re.MULTILINE | re.IGNORECASE)
"""What begins the configuration of a runner."""
_WORDS = re.compile(r"runner.*kubernetes|kubernetes.*runner", re.DOTALL | re.IGNORECASE)
"""What TOML has that may be meant as one, also where the heading is misspelt."""

_LINE = re.compile(r"line (\d+)")
_KUBERNETES = re.compile(r"kubernetes$|\{\{|\$\{", re.IGNORECASE)
_CONTAINER_KEYS = tuple(
    f"{part}{resource}_{amount}{overwrite}"
    for part in ("", "helper_", "service_")
    for resource in ("cpu", "memory")
    for amount in ("request", "limit")
    for overwrite in ("", "_overwrite_max_allowed")
)
_OWN_VALUES = (
    "or give the job pod values of its own in [runners.kubernetes]. They hold for all containers of the job together: "
    "raise them for each extra service."
)


@dataclass(frozen=True, slots=True)
class Runner:
    """One ``[[runners]]`` with the Kubernetes executor. ``version`` is that of its surroundings, None if not known."""

    file: str
    line: int | None
    namespace: str | None
    name: str
    settings: Mapping[str, Any]
    version: str | None
    patches: Patches
    inside: str = ""
    """The object in which the configuration stands, such as ``ConfigMap runner``."""


def may_configure_runners(text: str, file: str) -> bool:
    """Whether a text is the configuration of a runner, or was meant to be."""
    return ("[[" in text and _HEADING.search(text) is not None) or (is_toml(file) and _WORDS.search(text) is not None)


def is_toml(file: str) -> bool:
    """By its name."""
    return file.lower().endswith(".toml")


def runners_in(
    text: Text, file: str, namespace: str | None = None, objects: Sequence[Any] = ()
) -> Iterator[Runner | Problem]:
    """Runners of a ``config.toml``; ``objects`` are those in whose texts it stands, the innermost first."""
    around = objects[0] if objects else None
    try:
        settings_by_name = _with_small_names(read_toml(text.text))
    except (ValueError, RecursionError) as error:
        cause, _, place = str(error).partition(" (at ")
        at = _LINE.match(place)
        yield unreadable(text, file, int(at[1]) - 1 if at else 0, f"not TOML: {cause}")
        return
    found = settings_by_name.get("runners")
    if not isinstance(found, list):
        yield from _misspelt(settings_by_name, text, file)
        return
    runners = [each for each in found if isinstance(each, dict)]
    version = version_around(text.text, objects)
    lines = [text.text.count("\n", 0, match.end()) for match in _HEADING.finditer(text.text)]
    for runner, line in zip(runners, lines + [0] * len(runners), strict=False):
        settings = runner.get("kubernetes")
        if isinstance(settings, dict) and _KUBERNETES.match(str(runner.get("executor", "kubernetes"))):
            first = text.first + line * text.exact
            name = runner.get("name") or mapping_in(around or {}, "metadata").get("name") or ""
            patches, inside = read_patches(runner), title_of(around)
            yield Runner(file, first or None, namespace, str(name), settings, version, patches, inside)


def _with_small_names(value: Any) -> Any:
    """Settings as GitLab Runner finds them: whether a name is written small or large does not matter."""
    if isinstance(value, list):
        return [_with_small_names(each) for each in value]
    if not isinstance(value, dict):
        return value
    # The names of flags are no settings.
    return {
        name.lower(): each if name.lower() == "feature_flags" else _with_small_names(each)
        for name, each in value.items()
    }


def _misspelt(found: Mapping[str, Any], text: Text, file: str) -> Iterator[Problem]:
    """Tables that look like a runner, under a name that GitLab Runner does not read."""
    for name, value in found.items():
        tables = value if isinstance(value, list) else [value]
        # Other tools have settings of these names, too.
        if "runner" in name and any(
            isinstance(each, dict) and {"executor", "kubernetes"} & each.keys() for each in tables
        ):
            yield unreadable(text, file, 0, f"GitLab Runner reads no [{name}]: its runners stand below [[runners]]")


def diagnose_runner(runner: Runner, version: str | None) -> Diagnosis:
    """What it comes to with this version of GitLab Runner on Kubernetes 1.34 to 1.36; None if it is not known."""
    affected, note = _answer(runner, version)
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
        fixes=() if affected is False else runner_fixes(runner.patches.cure_risk, *_values_to_paste(runner.settings)),
    )


def _answer(runner: Runner, version: str | None) -> tuple[bool | None, str]:
    """Whether job pods get a wrong class on 1.34-1.36, None for possibly, and why."""
    if runner.patches.avoid_empty_block:
        others = runner.patches.others and f"; the feature flag enables {runner.patches.others}"
        return False, f"a patch in pod_spec decides about the block{others}"
    own = [key for key in POD_KEYS if runner.settings.get(key)]
    asked = [key for key in _CONTAINER_KEYS if runner.settings.get(key)]
    if own:
        # 1.37 completes a block without limits if every container has them, 1.34-1.36 do not.
        completed = not all(runner.settings.get(key) for key in POD_KEYS[2:]) and any("_limit" in key for key in asked)
        later = "; 1.37 may make them Guaranteed, as it adds the limits of the containers" if completed else ""
        return False, f"{', '.join(own)} set: job pods are not BestEffort{later}"
    if not asked and RENDERED in runner.settings:
        return None, "affected if its template adds requests, and GitLab Runner is 18.10.0 or later and below 19.5.0"
    if not asked:
        return False, "no resources for the job containers: BestEffort anyway, unless a LimitRange gives them some"
    if version is None:
        return None, "affected if GitLab Runner is 18.10.0 or later and below 19.5.0"
    if RUNNER_FIRST <= tuple(map(int, version.split("."))) < RUNNER_FIXED:
        return True, ""
    return False, "this version sends no empty block"


def _values_to_paste(settings: Mapping[str, Any]) -> Iterator[str]:
    """The pod's own values that fit the containers of a job, if the settings tell them.

    A job has the services of the configuration, or else one of its own. Where jobs may ask for more than the settings
    say, no value fits: the API server refuses a pod that requests less than its containers.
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
        for amount, values in (("request", requests), ("limit", limits)):
            if values and all(values):
                try:
                    total = sum((parse_quantity(str(value)) for value in values), Fraction(0))
                except ParseError:
                    continue
                lines.append(f'  pod_{resource}_{amount} = "{_quantity(total, resource)}"')
    if lines:
        yield "\n".join([_OWN_VALUES, *lines])


def _quantity(amount: Fraction, resource: str) -> str:
    """As people write it: ``600m``, ``2``, ``384Mi``."""
    if resource == "cpu":
        return str(amount) if amount.denominator == 1 else f"{math.ceil(amount * 1000)}m"
    mebibytes = amount / 2**20
    return f"{mebibytes}Mi" if mebibytes.denominator == 1 else str(math.ceil(amount))
