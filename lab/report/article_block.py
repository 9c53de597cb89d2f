"""Keep the article's headlines from results whose pods were submitted without ``resources: {}``.

For example, a user gives ``emp-guaranteed`` pod-level requests, as the article's workaround does. The pod is then
Guaranteed on 1.34, but that says nothing about an empty block.

The manifest decides, and not the stored Pod: the API server can drop the block, and a quota can refuse the pod.
"""

from collections.abc import Sequence

from lab.core.formatting import join_with_and
from lab.experiment.model import Experiment
from lab.report import article_claims as article
from lab.report import article_values
from lab.results.store import Attempt
from lab.results.tables import StageTable

PODS = ("emp-burstable", "emp-guaranteed", "cpu-emp", "evict-emp", "evict-gua-emp")
"""The pods that have the empty block in the bundled experiment."""
STAGES = tuple(finding.stage for finding in article.FINDINGS)


def explain_absence(attempt: Attempt, experiment: Experiment) -> str:
    """Say which pods lack the block, as in ``cpu-emp has no resources: {}``, or return an empty string.

    An attempt has only the hashes of its manifests, so it must have been measured with the files of ``experiment``.
    """
    if attempt.stage not in STAGES:
        return ""
    submitted = [name for name in experiment.pods if f"manifest/{name}" in attempt.stamp.inputs]
    lacking = [name for name in submitted if experiment.render_spec(name).get("resources") != {}]
    if names := [f"`{name}`" for name in lacking if name in PODS]:
        return f"{join_with_and(names)} {'has' if len(names) == 1 else 'have'} no `resources: {{}}`"
    return "No pod has `resources: {}`" if lacking == submitted else ""


def describe(absence: str, stages: Sequence[str]) -> str:
    """Return the sentence for a result of :func:`explain_absence`, without its full stop."""
    return f"{absence}, so the article's conclusions do not apply to {join_with_and(stages)}"


def was_submitted(table: StageTable, experiment: Experiment) -> bool:
    """Return whether the pods of a stage are known to have had the block wherever the article's pods have it."""
    if table.stage not in STAGES or article_values.has_measured_same_pods(table):
        return True
    return knows_manifests(table) and not explain_absence(table.attempts[0], experiment)


def knows_manifests(table: StageTable) -> bool:
    """Return whether today's files still give the manifests that a stage submitted."""
    return not table.experiment_error and not article_values.has_edited_pods(table)
