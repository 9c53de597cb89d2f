"""Predict, before a node boots, how the kubelet will rank the eviction stage's pods at the sizes in cases.toml."""

import os
import re
from collections.abc import Iterable, Sequence

from lab.core.formatting import MIB
from lab.core.model import JSON, Cell, UsageError
from lab.experiment.model import Experiment
from lab.rules import ranking
from lab.rules.pods import NODE_CRITICAL
from lab.rules.qos import classify, select_behaviour
from lab.rules.ranking import Model, RankedPod
from lab.stages.eviction import working_sets
from lab.stages.eviction.repetition import LEAST_DISTANCE_MIB, compute_request_bytes

OVERHEAD_MIB = 1
"""The memory that a pod uses beyond what it is told to allocate, for its shell, ``sleep`` and page tables."""
CRITICAL_CLASSES = (NODE_CRITICAL, "system-cluster-critical")


def compute_usage_mib(experiment: Experiment, case: str) -> int:
    """Return the working set that a pod is expected to have."""
    return experiment.cases[case].allocated_mib + OVERHEAD_MIB


def reads_models(expressions: Iterable[str]) -> bool:
    """Return whether any of these expressions of CLAIM.md asks which ranking models fit the eviction order."""
    return any(re.search(r"\bmodels\b", text) for text in expressions)


def render_evictable(experiment: Experiment, names: Sequence[str]) -> dict[str, JSON]:
    """Return the specs of the pods that the kubelet may evict, which are those without a system priority class."""
    specs = {name: experiment.render_spec(name) for name in names}
    return {name: spec for name, spec in specs.items() if spec.get("priorityClassName") not in CRITICAL_CLASSES}


def list_pods(experiment: Experiment, names: Sequence[str], cell: Cell) -> list[RankedPod]:
    """Return the evictable pods with their planned usage, or an empty list if the files do not decide their ranks."""
    behaviour = select_behaviour(cell.minor, cell.select_gates("apiserver"))
    pods = []
    for name, spec in render_evictable(experiment, names).items():
        priority = _find_priority(experiment, spec)
        # Only the node can tell how much of a file counts as usage.
        if priority is None or working_sets.compute_file_mib(experiment.cases[name]):
            return []
        pod = RankedPod(
            name=name,
            qos=classify(spec, behaviour),
            memory_request_bytes=compute_request_bytes(spec),
            usage_bytes=compute_usage_mib(experiment, name) * MIB,
            priority=priority,
        )
        pods.append(pod)
    return pods


def _find_priority(experiment: Experiment, spec: JSON) -> int | None:
    """Return the value of a pod's PriorityClass, 0 if it names none, or None if the experiment does not give it."""
    name = spec.get("priorityClassName")
    if not name:
        return 0
    value = experiment.index_objects().get(("PriorityClass", name), {}).get("value")
    return value if isinstance(value, int) else None


def check_ties(stage: str, experiment: Experiment, pods: Sequence[RankedPod]) -> None:
    """Raise UsageError if a pod's usage is too close to its request, or if chance decides the order of two pods."""
    files = name_files(experiment, pods)
    tolerance_bytes = LEAST_DISTANCE_MIB * MIB
    try:
        ranking.check_distance_from_requests(pods, tolerance_bytes)
    except UsageError as error:
        raise UsageError(f"{files}: in the {stage} stage, {error}") from error
    try:
        ranking.check_ties(pods, tolerance_bytes)
    except UsageError as error:
        raise UsageError(f"{files}: chance would decide the order in the {stage} stage, because {error}") from error


def find_inseparable(pods: Sequence[RankedPod]) -> tuple[Model, Model] | None:
    """Return two ranking models that some eviction order of these pods would both fit, or None if there are none."""
    names = ranking.find_inseparable(pods)
    if names is None:
        return None
    one, other = names
    return ranking.MODELS[one], ranking.MODELS[other]


def name_files(experiment: Experiment, pods: Sequence[RankedPod]) -> str:
    """Name the files that set these pods' usage and requests, as in ``manifests/cases.toml or manifests/web.yaml``."""
    files = ["manifests/cases.toml"]
    for pod in pods:
        if location := experiment.cases[pod.name].location:
            files.append(os.path.relpath(location[0], experiment.folder))
    return " or ".join(dict.fromkeys(files))
