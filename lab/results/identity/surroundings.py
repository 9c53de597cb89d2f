"""Find the attempts in which a policy acted on a pod that it was not meant for."""

from __future__ import annotations

from lab.experiment.model import Experiment
from lab.manifest.workloads import get_mapping
from lab.results.identity import recorded
from lab.results.store import Attempt
from lab.stages import by_name
from lab.stages.common import helper_pods, policies

LIMIT_RANGER = "kubernetes.io/limit-ranger"
"""The annotation of a pod that has got defaults from a LimitRange."""
UNSTARTABLE = "raw/unstartable.txt"


def has_foreign_policy(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether a policy is now left out, moved or refused."""
    stage = by_name[attempt.stage]
    return bool(policies.find_moves(stage, experiment) or policies.explain_conflict(stage, experiment))


def had_policy_on_helper(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether a helper pod was rejected, or the lab's neighbour got limits."""
    if UNSTARTABLE in attempt.files:
        names = (attempt.path / UNSTARTABLE).read_text(encoding="utf-8").split()
        return any(name in helper_pods.NAMES for name in names)
    if "manifest/neighbour" not in attempt.stamp.inputs:
        return False
    listing = next((name for name in attempt.files if name.startswith("raw/pods-")), "")
    for pod in recorded.read_json(attempt, listing).get("items", ()):
        if pod["metadata"]["name"] == "neighbour" and LIMIT_RANGER in get_mapping(pod["metadata"], "annotations"):
            return "cpu" in pod["spec"]["containers"][0]["resources"].get("limits", ())
    return False
