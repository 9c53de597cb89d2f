"""Once all replicas of `lab try` exist, read the quotas and submit the surge of one Deployment after another."""

import json
from collections.abc import Sequence

from lab.core.model import JSON, CommandError, ParseError, WaitTimeout
from lab.experiment.cases import Case
from lab.experiment.model import Experiment
from lab.experiment.namespaces import set_namespace
from lab.experiment.schema import NAMESPACE
from lab.experiment.substitution.edited import IMAGE
from lab.kubernetes.client.kubectl import Kubectl, parse_object
from lab.nodes.host import Deadline, wait_until
from lab.preparation.submission import admission
from lab.preparation.submission.quota_usage import RELEASE_S, read_usage, wait_for_release
from lab.rules.rollout import compute_bounds
from lab.stages.common.admissions.requests import format_rejection, list_quotas

_ERRORS = (CommandError, ParseError, WaitTimeout)
"""These leave the question of a rollout open, but do not keep the pods from being measured."""


def find_empty_namespaces(kubectl: Kubectl, cases: Sequence[Case]) -> list[str]:
    """Return the quota namespaces of these cases in which no earlier stage has created the replicas."""
    quota_namespaces = dict.fromkeys(case.quota_namespace for case in cases if case.quota_namespace)
    return [quota_namespace for quota_namespace in quota_namespaces if not _list_pods(kubectl, quota_namespace)]


def sort_by_turn(names: Sequence[str], experiment: Experiment) -> list[str]:
    """Return the cases in the order in which their pods meet a quota. Within a turn, that is the input's order."""
    return sorted(names, key=lambda name: _get_turn(experiment.cases[name]))


def _get_turn(case: Case) -> int:
    if not case.quota_namespace:
        return 0
    if case.helm_hook == "pre-install":
        return -1
    is_scheduled = case.owner is not None and case.owner["kind"] == "CronJob"
    return 1 if case.helm_hook or is_scheduled else 0


def try_namespace(kubectl: Kubectl, experiment: Experiment, quota_namespace: str) -> str:
    """Return the record of a namespace's quotas and rollouts."""
    cases = {name: case for name, case in experiment.cases.items() if case.quota_namespace == quota_namespace}
    record: JSON = {"namespace": quota_namespace, "pods": list(cases), "quotas": [], "rollouts": {}, "error": ""}
    try:
        record["quotas"] = list_quotas(kubectl, quota_namespace)
        residents = _list_pods(kubectl, quota_namespace)
    except _ERRORS as error:
        record["error"] = str(error)
        residents = set()
    obstacle = record["error"] or _explain_cap(list(cases.values()), residents)
    deployments = [name for name, case in cases.items() if case.rollout is not None]
    for name in deployments:
        if not obstacle:
            try:
                record["rollouts"][name] = _try_rollout(kubectl, experiment, name, residents)
            except _ERRORS as error:
                # Its surge may still hold the quota, which would mislead the next trial.
                obstacle = str(error)
        if obstacle:
            record["rollouts"][name] = {"error": obstacle}
    return json.dumps(record, indent=1) + "\n"


def _list_pods(kubectl: Kubectl, quota_namespace: str) -> set[str]:
    return {pod["metadata"]["name"] for pod in kubectl.get("pods", "-n", quota_namespace)["items"]}


def _count_replicas(case: Case, residents: set[str]) -> int:
    names = admission.name_copies(case.name, case.replicas)
    return len(residents.intersection(names))


def _explain_cap(cases: Sequence[Case], residents: set[str]) -> str:
    for case in cases:
        if case.replicas > admission.MAX_REPLICAS and _count_replicas(case, residents) == admission.MAX_REPLICAS:
            return f"only {admission.MAX_REPLICAS} replicas of {case.origin} were tried"
    return ""


def _try_rollout(kubectl: Kubectl, experiment: Experiment, name: str, residents: set[str]) -> JSON:
    case = experiment.cases[name]
    response = admission.dry_run(kubectl, _build_deployment(case), "/apis/apps/v1", "deployments")
    if response.exit_status:
        return {"rejection": format_rejection(response.stderr)}
    spec = parse_object(response.stdout)["spec"]
    trial = {
        "replicas": spec["replicas"],
        "strategy": spec["strategy"],
        "existing": _count_replicas(case, residents),
    }
    surge = compute_bounds(spec["replicas"], spec["strategy"]).surge
    pod = experiment.substitute(name)
    if pod and surge and trial["existing"] == spec["replicas"]:
        trial["surge"] = _try_surge(kubectl, set_namespace(pod.original, case.quota_namespace), surge)
    return trial


def _build_deployment(case: Case) -> JSON:
    """Return a Deployment in which the API server defaults and validates only the replicas and the strategy."""
    labels = {"lab": "rollout"}
    template = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "main", "image": IMAGE}]},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": case.name, "namespace": NAMESPACE},
        "spec": {**(case.rollout or {}), "selector": {"matchLabels": labels}, "template": template},
    }


def _try_surge(kubectl: Kubectl, pod: JSON, wanted: int) -> JSON:
    """Create the surge pods and release them. Return how many were admitted."""
    quota_namespace = pod["metadata"]["namespace"]
    names = admission.name_copies(f"{pod['metadata']['name']}-surge", wanted)
    usage = read_usage(kubectl, quota_namespace)

    def probe() -> tuple[JSON | None, str]:
        result = admission.create_copies(kubectl, pod, names)
        # The admission plugin sees released quota later than the API does, so a rejection has to be confirmed.
        is_outdated = result["rejection"] and _admits(kubectl, pod)
        if result["admitted"]:
            kubectl.request_deletion(quota_namespace, names)
            wait_for_release(kubectl, quota_namespace, usage)
        if is_outdated:
            return None, "the API server rejected a pod and then admitted it"
        return result, ""

    return wait_until("a consistent answer of the quotas", probe, Deadline.after(RELEASE_S), interval_s=0.2)


def _admits(kubectl: Kubectl, pod: JSON) -> bool:
    # The pod's own name may be that of another workload's replica.
    metadata = {**pod["metadata"], "name": f"{pod['metadata']['name']}-next"}
    return admission.dry_run(kubectl, {**pod, "metadata": metadata}).exit_status == 0
