"""``manifests/cases.toml``: pods as tables, what plain pods do, and the settings of stages, steps, kubelet and node."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from lab.core.model import UsageError
from lab.core.texts import read_text
from lab.experiment import legacy as earlier
from lab.experiment.files import Written, problem_with, problem_with_amounts
from lab.experiment.loads import LOAD

# The template of every pod that has no manifest of its own.
POD = "pod.yaml.j2"
# Where the pods are.
NAMESPACE = "lab"
DEFAULTS: dict[str, Any] = {
    "template": POD,
    "namespace": NAMESPACE,
    "scheduled": True,
    "pod_resources": None,
    "requests": None,
    "limits": None,
    "priority_class": None,
    "busy": 0,
    "memory_mib": 0,
    "lives_s": 0,
    "file_mib": 0,
    "bound": False,
    "static": False,
}
"""``busy``, ``memory_mib``, ``lives_s``, ``file_mib``: the load of the first container (:mod:`lab.experiment.loads`);
one that ends is started again. ``bound``: the pod goes to the node past the scheduler; ``static``: the kubelet reads it
from a file (``staticPodPath``), and no API server classifies it."""
KNOWN = (*DEFAULTS, "name", "value", "label", "load")
"""Every parameter that a case may have: a misspelt one must not be taken for its default."""
OF_A_PLAIN_POD = ("label", "load", *LOAD, "scheduled", "bound", "static")
"""What the table of a pod may say that has a manifest of its own."""

HELPERS: dict[str, dict[str, Any]] = {
    "namespace": {"template": "namespace.yaml.j2"},
    # Stands in for CoreDNS: a critical pod that requests 100m, as nodes have one.
    "critical": {
        "namespace": "kube-system",
        "requests": {"cpu": "100m", "memory": "70Mi"},
        "priority_class": "system-cluster-critical",
    },
    # Proves that the node takes pods again.
    "probe": {},
    # Keeps both CPUs busy next to the pod that is measured, unless the experiment names a neighbour of its own.
    "neighbour": {"requests": {"cpu": "1"}, "busy": 2},
    "quota-namespace": {"template": "namespace.yaml.j2", "namespace": "lab-quota"},
    "quota": {"template": "quota.yaml.j2", "namespace": "lab-quota"},
}
"""What the lab itself brings to every experiment."""

TABLES = ("stages", "kubelet", "node", "cases", "steps", "presets")
NODE_COUNTS = ("cpus", "memory_mib", "swap_mib")
STAGE_SETTINGS = ("pods", "objects", "compare", "neighbour", "files")

Case = Mapping[str, Any]


def read_tables(path: Path) -> dict[str, Any]:
    """The file, with nothing in it that would be passed over; empty when there is none."""
    try:
        data = tomllib.loads(read_text(path)) if path.exists() else {}
    except tomllib.TOMLDecodeError as error:
        raise UsageError(f"{path}: {error}") from error
    if problem := _problem_of_form(data):
        raise UsageError(f"{path}: {problem}")
    tables = (*TABLES, *(["defaults"] if earlier.is_earlier(data) else []))
    parts = [("the file", data, tables), ("[node]", data.get("node"), (*NODE_COUNTS, "program"))]
    parts += [(f"stage {stage}", settings, STAGE_SETTINGS) for stage, settings in data.get("stages", {}).items()]
    parts += [(name, case, KNOWN) for name, case in data.get("cases", {}).items()]
    for where, table, known in parts:
        if problem := problem_with(table, known):
            raise UsageError(f"{path}: {where}: {problem}")
    for key, value in data.get("node", {}).items():
        if key in NODE_COUNTS and not _is_count(value):
            raise UsageError(f"{path}: [node]: {key} must be a whole number, not {value!r}")
    for stage, settings in data.get("stages", {}).items():
        for key in set(settings) & {"pods", "objects", "compare", "files"}:
            if not are_names(settings[key]):
                raise UsageError(f"{path}: stage {stage}: {key} must be a list of names, not {settings[key]!r}")
            settings[key] = as_list(settings[key])
    return earlier.as_today(data) if earlier.is_earlier(data) else data


def own_cases(path: Path, written: Written, tables: Mapping[str, Case]) -> dict[str, Case]:
    """The experiment's pods and objects by name: those with a manifest, and those of the tables."""
    found: dict[str, Case] = {name: {"spec": spec} for name, spec in written.pods.items()}
    found |= {name: {"template": "", "objects": documents} for name, documents in written.objects.items()}
    for name, case in tables.items():
        manifest = found.get(name, {})
        if problem := next(_problems(case, manifest), ""):
            raise UsageError(f"{path}: {name}: {problem}")
        # The table's own load is that of the first container; `load` keeps those of the others.
        first, *_ = containers_of(manifest)
        loads = dict(case.get("load", {}))
        found[name] = {**manifest, **case, **loads.pop(first, {}), **({"load": loads} if "load" in case else {})}
    return found


def _problem_of_form(data: Mapping[str, Any]) -> str:
    """Tables where tables belong, and a list of them for the steps."""
    for name in ("stages", "cases", "presets"):
        table = data.get(name, {})
        if not isinstance(table, dict) or not all(isinstance(each, dict) for each in table.values()):
            return f"{name} must have a table for each name, such as [{name}.NAME]"
    for name in ("kubelet", "node", "defaults"):
        if not isinstance(data.get(name, {}), dict):
            return f"{name} must be a table: [{name}]"
    steps = data.get("steps", [])
    if not isinstance(steps, list) or not all(isinstance(step, dict) for step in steps):
        return "each step must be a table of its own: [[steps]]"
    return ""


def are_names(value: Any) -> bool:
    """Whether this is one name, or a list of them."""
    return isinstance(value, str) or (isinstance(value, list) and all(isinstance(name, str) for name in value))


def as_list(names: str | Sequence[str]) -> list[str]:
    """One name, or several."""
    return [names] if isinstance(names, str) else list(names)


def containers_of(case: Case) -> list[str]:
    """Names of a pod's containers, then of its init containers. A pod without a manifest has one, ``main``."""
    spec = case.get("spec", {"containers": [{"name": "main"}]})
    return [each["name"] for each in [*spec["containers"], *(spec.get("initContainers") or ())]]


def held_mib(case: Case) -> int:
    """Memory that a pod's containers hold together while it runs."""
    passing = [
        entry["name"]
        for entry in case.get("spec", {}).get("initContainers") or ()
        if entry.get("restartPolicy") != "Always"
    ]
    others = [load.get("memory_mib", 0) for name, load in case.get("load", {}).items() if name not in passing]
    return int(case["memory_mib"]) + sum(others)


def _is_count(value: Any) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and value >= 0


def _problems(case: Case, manifest: Case) -> Iterator[str]:
    """Values of the wrong kind, and what the manifest of the same name says already."""
    if "objects" in manifest:
        yield "there is a manifest of that name, which is no pod; choose another name"
    if manifest and (twice := [key for key in case if key not in OF_A_PLAIN_POD]):
        yield f"there is a manifest of that pod, where {', '.join(twice)} belongs"
    for key, value in case.items():
        if key in LOAD and not _is_count(value):
            yield f"{key} must be a whole number, not {value!r}"
        if key in ("scheduled", "bound", "static") and not isinstance(value, bool):
            yield f"{key} must be true or false, not {value!r}"
        if key in ("template", "namespace", "name", "label", "priority_class") and not isinstance(value, str):
            yield f"{key} must be text, not {value!r}"
        if key in ("requests", "limits") and (problem := problem_with_amounts(value)):
            yield f"{key}: {problem}"
    block = case.get("pod_resources")
    if problem := problem_with(block, ("requests", "limits")):
        yield f"pod_resources: {problem}"
    yield from (
        f"pod_resources: {problem}" for each in (block or {}).values() if (problem := problem_with_amounts(each))
    )
    yield from _problems_of_load(case, containers_of(manifest))


def _problems_of_load(case: Case, containers: Sequence[str]) -> Iterator[str]:
    if problem := problem_with(case.get("load"), containers):
        yield f"load: {problem}"
    for container, load in case.get("load", {}).items():
        if problem := problem_with(load, LOAD):
            yield f"load of {container}: {problem}"
        yield from (
            f"load of {container}: {key} must be a whole number, not {value!r}"
            for key, value in load.items()
            if not _is_count(value)
        )
        if container == containers[0] and (twice := [key for key in LOAD if key in case]):
            yield f"{', '.join(twice)} is the load of {container}, which has one under load already"
