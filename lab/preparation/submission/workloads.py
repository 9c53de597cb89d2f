"""Send the dry runs with which a cluster would judge a workload: the workload itself, and what its controller creates.

For a Deployment, those are the Deployment as the administrator, its ReplicaSet as the Deployment controller, and the
pod as the ReplicaSet controller. The lab then creates one pod without an owner.
"""

import json
from dataclasses import dataclass, replace
from http import HTTPStatus

from lab.core.model import JSON
from lab.experiment.cases import Case
from lab.experiment.namespaces import set_namespace
from lab.kubernetes.client.kubectl import EXEMPT, Kubectl, parse_object
from lab.kubernetes.client.responses import WARNING_PREFIX, list_warnings
from lab.manifest.controller_requests import add_owner, build_child, name_controller
from lab.manifest.controllers import add_revision, build_claims
from lab.manifest.pods import build_pod, select_metadata
from lab.manifest.podspecs import list_workloads
from lab.manifest.read import Item
from lab.manifest.workloads import Object, get_mapping
from lab.nodes.host import Completed
from lab.preparation.submission.admission import dry_run, post_dry_run


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadAnswer:
    """The API server's ``refusal`` of a workload, or else its ``warnings`` and the object that creates the pod."""

    refusal: Completed | None = None
    warnings: tuple[str, ...] = ()
    creator: JSON | None = None
    """For a Deployment, its ReplicaSet as it would be stored. None if the workload was not submitted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Controllers:
    """Acts for the controllers of one ``case``. Only a policy or a webhook can tell who sends a request."""

    kubectl: Kubectl
    case: Case
    namespace: str
    impersonates: bool

    def submit_workload(self, field_manager: str = "") -> WorkloadAnswer:
        """Submit the workload, and then the ReplicaSet or Job that it creates. A Pod has neither."""
        obj = self.case.owner
        sender = self.kubectl
        creator = None
        warnings: list[str] = []
        while obj is not None:
            response = _submit(sender, set_namespace(obj, self.namespace), field_manager)
            if response.exit_status:
                return WorkloadAnswer(refusal=response)
            # kubectl does not see the warnings that a controller gets.
            warnings += [] if creator else list_warnings(response.stderr)
            creator = parse_object(response.stdout)
            sender = self._act_for(creator)
            obj = build_child(creator)
        return WorkloadAnswer(warnings=tuple(warnings), creator=creator)

    def find_mutations(self, answer: WorkloadAnswer) -> JSON:
        """Return the ``spec`` and ``metadata`` of the pod if a mutating policy has changed the workload's template."""
        unchanged = self.submit_workload(EXEMPT).creator if answer.creator else None
        if answer.creator is None or unchanged is None:
            return {}
        mutated = _read_pod(answer.creator)
        return {} if mutated == _read_pod(unchanged) else mutated

    def submit_original(self, answer: WorkloadAnswer, pod: JSON) -> Completed:
        """Return the refusal of the workload or of a claim of a StatefulSet, or else the response to the pod."""
        if answer.refusal:
            return answer.refusal
        first = pod | {"metadata": pod["metadata"] | {"name": pod["spec"].get("hostname")}}
        for claim in build_claims(first, answer.creator).values():
            response = dry_run(self._act_for(self.case.controller), claim, resource="persistentvolumeclaims")
            # The controller uses a claim that exists.
            if response.exit_status and response.status != HTTPStatus.CONFLICT:
                return response
        result = self.submit_pod(_add_controller_labels(pod, answer.creator))
        if result.exit_status:
            return result
        warnings = "".join(f"{WARNING_PREFIX}{text}\n" for text in answer.warnings)
        return replace(result, stderr=warnings + result.stderr)

    def submit_pod(self, pod: JSON, field_manager: str = "") -> Completed:
        """Submit a pod with the owner, and as the user, that its controller would have."""
        owner = self.case.controller
        return dry_run(self._act_for(owner), add_owner(pod, owner), field_manager=field_manager)

    def _act_for(self, owner: Object | None) -> Kubectl:
        """Return a client that impersonates the controller of an owner. The client for HTTP cannot do that."""
        user = name_controller(owner) if owner and self.impersonates else ""
        return replace(self.kubectl, argv=(*self.kubectl.argv, f"--as={user}"), api=None) if user else self.kubectl


def _submit(kubectl: Kubectl, workload: JSON, field_manager: str) -> Completed:
    version = str(workload["apiVersion"])
    api = f"/apis/{version}" if "/" in version else f"/api/{version}"
    response = post_dry_run(kubectl, workload, api, f"{workload['kind'].lower()}s", field_manager)
    if response.status != HTTPStatus.NOT_FOUND:
        return response.require_verdict()
    # kubectl says whether the API version or the namespace is missing.
    refusal = kubectl.create(json.dumps(workload), dry_run=True, check=False)
    return refusal if refusal.exit_status else response.require_verdict()


def _add_controller_labels(pod: JSON, creator: JSON | None) -> JSON:
    """Add the labels that only the stored workload has, such as ``pod-template-hash``."""
    if creator is None:
        return pod
    template = get_mapping(creator["spec"]["template"], "metadata")
    labels = {**get_mapping(template, "labels"), **get_mapping(pod["metadata"], "labels")}
    return add_revision(pod | {"metadata": pod["metadata"] | {"labels": labels}}, creator)


def _read_pod(creator: JSON) -> JSON:
    """Return the fields of a case for the pod of a stored workload. The UID of a Job differs in each dry run."""
    pod = build_pod(list_workloads(Item(value=creator, file=""))[0])
    labels = get_mapping(pod["metadata"], "labels")
    pod["metadata"]["labels"] = {key: value for key, value in labels.items() if not key.endswith("controller-uid")}
    return {"spec": pod["spec"], "metadata": select_metadata(pod)}
