"""Get a pod that the lab has edited past the user's policies, once those have admitted the pod as it was written.

For example, Pod Security refuses the lab's ``hostNetwork``, and a policy that lists registries refuses its image.
"""

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from copy import deepcopy
from dataclasses import replace
from functools import partial
from typing import Any

from lab.core.model import JSON
from lab.experiment.cases import Case
from lab.experiment.model import Experiment
from lab.experiment.substitution.draft import Substituted
from lab.kubernetes.client.kubectl import EXEMPT, Kubectl, parse_object
from lab.kubernetes.client.responses import list_reasons
from lab.manifest.pods import select_metadata
from lab.manifest.workloads import list_containers
from lab.nodes.host import Completed
from lab.preparation.submission.admission import dry_run
from lab.preparation.submission.workloads import Controllers
from lab.rules.messages import POD_SECURITY_REFUSAL, POLICY_REFUSAL
from lab.stages.common.admissions.exemptions import SUBSTITUTED, has_admission_rules, has_mutating_rules
from lab.stages.common.admissions.namespace_labels import lift_pod_security
from lab.stages.common.admissions.requests import ask_pod_security


class Exemption:
    """What one edited pod needs in order to be created. A lowered Pod Security level lasts until ``stack`` closes."""

    def __init__(
        self, controllers: Controllers, experiment: Experiment, name: str, changes: Mapping[str, Any], stack: ExitStack
    ) -> None:
        self._controllers = controllers
        self._kubectl = controllers.kubectl
        self._experiment = experiment
        self._name = name
        self._changes = changes
        self._stack = stack
        has_rules = has_admission_rules(experiment)
        self.has_policies = has_rules or "Namespace" in experiment.object_kinds or bool(experiment.placement.namespaces)
        """Whether the API server's warnings about the edited pod can differ from those about the original."""
        self.field_manager = SUBSTITUTED if has_rules else ""
        self.repaired: Substituted | None = None
        """The pod to create instead of the rendered one, if a mutating policy has undone one of the lab's edits."""

    def submit(self, pod: Substituted) -> tuple[Substituted, Completed]:
        """Send the edited pod as a dry run. Return the pod to create, and the API server's response to it."""
        is_mutable = has_mutating_rules(self._experiment)
        # A mutation can depend on the pod's owner, or on who creates it.
        send = self._controllers.submit_pod if is_mutable else partial(dry_run, self._kubectl)
        response = send(pod.pod, field_manager=self.field_manager)
        if response.exit_status and POD_SECURITY_REFUSAL in response.stderr:
            self._stack.enter_context(lift_pod_security(self._kubectl, pod.pod["metadata"]["namespace"]))
            response = send(pod.pod, field_manager=self.field_manager)
        if response.exit_status or not is_mutable:
            return pod, response
        self.repaired = self._repair(pod, parse_object(response.stdout))
        if self.repaired is None:
            return pod, response
        # The pod already has the mutations.
        self.field_manager = EXEMPT
        return self.repaired, dry_run(self._kubectl, self.repaired.pod, field_manager=EXEMPT)

    def _repair(self, pod: Substituted, mutated: JSON) -> Substituted | None:
        """Edit the pod again as the policies have left it, or return None if creating it would give the same pod.

        For example, a policy adds ``runAsNonRoot``. The lab's image names no user, so the pod then needs ``runAsUser``.
        """
        stored = {"spec": mutated["spec"], "metadata": select_metadata(mutated)}
        edited = substitute_stored(self._experiment, self._name, self._changes, stored)
        is_unchanged = edited.pod["spec"] == _restore_spec(mutated["spec"], self._controllers.case)
        if is_unchanged and self._controllers.case.controller is None:
            return None
        return replace(pod, pod=edited.pod, changes=edited.changes | pod.changes)


def substitute_stored(experiment: Experiment, name: str, changes: Mapping[str, Any], stored: JSON) -> Substituted:
    """Apply the lab's edits to the ``spec`` and ``metadata`` of a pod as the API server has returned them."""
    spec = _restore_spec(stored["spec"], experiment.cases[name])
    edited = experiment.substitute(name, **changes, spec=spec, metadata=stored["metadata"])
    assert edited is not None
    return edited


def _restore_spec(spec: JSON, case: Case) -> JSON:
    """Return a stored spec without the defaults that the lab would take for settings of the user, and remove."""
    spec = deepcopy(spec)
    if spec.get("schedulerName") == "default-scheduler":
        del spec["schedulerName"]
    for container in list_containers(spec):
        container.pop("terminationMessagePath", None)
    # The first container has the pod's load.
    spec["containers"].sort(key=lambda container: container["name"] != case.containers[0])
    return spec


def send_change(
    kubectl: Kubectl, pod: Substituted, send: Callable[..., Completed], probe: Callable[[], Completed]
) -> Completed:
    """Change an edited pod. If only the lab's edits cause a refusal, send the change again with an exemption.

    ``send`` takes further flags for kubectl. ``probe`` sends an empty change of the same kind as a dry run.
    """
    result = send()
    with ExitStack() as stack:
        namespace = pod.pod["metadata"]["namespace"]
        if _has_only_own_violations(kubectl, pod, result):
            stack.enter_context(lift_pod_security(kubectl, namespace))
            result = send()
        if not result.exit_status or POLICY_REFUSAL not in result.stderr:
            return result
        refuses_any_change = list_reasons(probe().stderr) == list_reasons(result.stderr)
        if refuses_any_change and POLICY_REFUSAL not in "".join(list_reasons(dry_run(kubectl, pod.original).stderr)):
            return send(f"--field-manager={SUBSTITUTED}")
    return result


def _has_only_own_violations(kubectl: Kubectl, pod: Substituted, result: Completed) -> bool:
    """Return whether Pod Security admits the original, and has refused a change as it refuses the edited pod."""
    if not result.exit_status or POD_SECURITY_REFUSAL not in result.stderr:
        return False
    namespace = pod.pod["metadata"]["namespace"]
    refusal = ask_pod_security(kubectl, pod.pod, namespace)
    if refusal is None or _read_violations(refusal) != _read_violations(result):
        return False
    return ask_pod_security(kubectl, pod.original, namespace) is None


def _read_violations(refusal: Completed) -> str:
    return refusal.stderr.rpartition(POD_SECURITY_REFUSAL)[2].strip()
