"""Read from an attempt's raw output what it was asked to measure, where its stamp does not say."""

from __future__ import annotations

import json
from typing import Any

from lab.core.model import JSON
from lab.experiment import NODE, Experiment
from lab.results.store import Attempt


def read_steps(attempt: Attempt) -> list[JSON]:
    """Return the steps as they were written; none for another stage."""
    return list(_read_json(attempt, "raw/plan.json").get("steps", ()))


def list_step_pods(attempt: Attempt) -> list[JSON]:
    """Return the pods in the snapshots after all steps."""
    pods: list[JSON] = []
    for name in attempt.files:
        if name.endswith("-pods.json"):
            pods += _read_json(attempt, name).get("items", ())
    return pods


def read_kubelet_config(attempt: Attempt) -> JSON:
    """Return the configuration that the kubelet reported before the stage."""
    return dict(_read_json(attempt, "raw/configz.json").get("kubeletconfig", {}))


def recover_settings(attempt: Attempt, experiment: Experiment) -> JSON:
    """Return what raw output says about the settings of an attempt whose stamp has none."""
    if attempt.stage == "cpu":
        compare = _read_json(attempt, "raw/plan.json").get("compare")
        return {"stages/cpu.compare": compare} if compare else {}
    if attempt.stage == "steps":
        return _recover_static(attempt, experiment)
    return {}


def _recover_static(attempt: Attempt, experiment: Experiment) -> JSON:
    if "kubelet/staticPodPath" not in attempt.stamp.inputs:
        return {f"cases/{name}.static": False for name in experiment.pods}
    settings = {}
    for pod in list_step_pods(attempt):
        name = pod["metadata"]["name"]
        is_mirror = "kubernetes.io/config.mirror" in pod["metadata"].get("annotations", {})
        case = name.removesuffix(f"-{NODE}") if is_mirror else name
        settings[f"cases/{case}.static"] = is_mirror
    return settings


def _read_json(attempt: Attempt, name: str) -> dict[str, Any]:
    """Return an empty object for a file that is absent or malformed. The stage's parser reports that."""
    if name not in attempt.files:
        return {}
    try:
        value = json.loads((attempt.path / name).read_bytes())
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}
