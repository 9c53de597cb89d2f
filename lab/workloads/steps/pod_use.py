"""The pods that the steps create, and those whose survival the hog decides."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence

from lab.core.model import JSON, Raw
from lab.experiment import NODE, Experiment
from lab.experiment.schema import to_tuple
from lab.experiment.substitution import decisions
from lab.manifest.workloads import get_mapping
from lab.stages.common.pod_use import Addition, PodUse
from lab.workloads.steps.observation import StepResults

FIRST_EVICTION = ("evicted 1", "evicting 1")
"""A ``press`` that waits for this ends before the hog takes any memory back."""


def list_applied(steps: Sequence[JSON]) -> list[str]:
    """Return the cases that steps apply, each once and in order."""
    names: list[str] = []
    for step in steps:
        names += to_tuple(step.get("apply"))
    return list(dict.fromkeys(names))


def select_pods(experiment: Experiment) -> tuple[str, ...]:
    """Return the pods that a step applies."""
    applied = list_applied(experiment.step_tables)
    return tuple(name for name, case in experiment.cases.items() if name in applied and case.is_pod)


def _name_pods(steps: Sequence[JSON]) -> list[str] | None:
    """Any case may be a static pod. A command on the node can create pods of any name."""
    if any(get_mapping(step, "exec").get("node") for step in steps):
        return None
    applied = list_applied(steps)
    return [*applied, *(f"{name}-{NODE}" for name in applied)]


def _read_steps(raw: Raw) -> list[JSON]:
    return list(json.loads(raw["plan.json"])["steps"])


def _list_hogs(steps: Sequence[JSON], pods: Collection[str]) -> list[Addition]:
    additions = []
    for position, step in enumerate(steps):
        press = get_mapping(step, "press")
        if not press or press.get("once"):
            continue
        pressed = [] if step.get("until") in FIRST_EVICTION else [step["name"]]
        for later in steps[position + 1 :]:
            if later.get("press") or (later.get("release") and not pressed):
                break
            pressed.append(later["name"])
        if pressed:
            running = [name for name in list_applied(steps[:position]) if name in pods]
            additions.append(Addition(decision=decisions.PRESS, pods=running, steps=pressed))
    return additions


def _read_hogs(raw: Raw, results: StepResults) -> list[Addition]:
    snapshots = [step.snapshot for step in results.steps.values() if step.snapshot]
    if not any(snapshot.ranking for snapshot in snapshots):
        # The kubelet evicted nothing, so there was nothing to take back.
        return []
    return _list_hogs(_read_steps(raw), {name for snapshot in snapshots for name in snapshot.pods})


USE = PodUse(
    pod_list="the `apply` of a step",
    name_pods=lambda experiment: _name_pods(experiment.step_tables),
    read_pods=lambda raw, view: _name_pods(_read_steps(raw)),
    plan_additions=lambda experiment: _list_hogs(experiment.step_tables, experiment.pods),
    read_additions=_read_hogs,
)
