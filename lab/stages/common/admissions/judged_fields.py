"""Hash what only the API server's dry runs see: the workload around a pod, and the fields that the lab replaces."""

from lab.core.model import sha256_json
from lab.experiment.model import Experiment
from lab.stages.common.admissions.exemptions import has_admission_rules
from lab.stages.common.pod_use import StagePods

STAMP_KEY = "workloads"


def hash_judged_fields(stage: StagePods, experiment: Experiment) -> dict[str, str]:
    """Return the entry of a stamp that changes if, for example, a Deployment gets the label that a policy demands.

    Without a policy or a webhook, the rendered pod already has all that matters of the pod's spec.
    """
    if not experiment.places_pods:
        return {}
    cases = {name: experiment.cases[name] for name in stage.list_used_pods(experiment)}
    judged: dict[str, object]
    if has_admission_rules(experiment):
        judged = {
            name: [case.owner, case.controller, case.metadata, case.spec] for name, case in cases.items() if case.spec
        }
    else:
        judged = {name: _remove_pod_spec(case.owner) for name, case in cases.items() if case.owner}
    return {STAMP_KEY: sha256_json(judged)} if judged else {}


def _remove_pod_spec(value: object) -> object:
    if not isinstance(value, dict):
        return value
    return None if "containers" in value else {key: _remove_pod_spec(child) for key, child in value.items()}
