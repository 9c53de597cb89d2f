"""Get a pod that the lab has edited past the user's policies, once those have admitted the pod as it was written.

For example, Pod Security refuses the lab's ``hostNetwork``, and a policy that lists registries refuses its image.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from copy import deepcopy
from dataclasses import replace
from typing import Any

from lab.core.model import JSON
from lab.experiment.model import Experiment
from lab.experiment.substitution.draft import Substituted
from lab.kubernetes.client.kubectl import Kubectl, parse_object
from lab.kubernetes.client.responses import list_reasons
from lab.manifest.pods import select_metadata
from lab.manifest.workloads import list_containers
from lab.nodes.host import Completed
from lab.preparation.submission.admission import dry_run
from lab.rules.messages import POD_SECURITY_REFUSAL, POLICY_REFUSAL
from lab.stages.common.admissions.exemptions import ADMISSION_KINDS, EXEMPT, MUTATING_POLICY, SUBSTITUTED
from lab.stages.common.admissions.namespace_labels import lift_pod_security
from lab.stages.common.admissions.requests import ask_pod_security


class Exemption:
    """What one edited pod needs in order to be created. A lowered Pod Security level lasts until ``stack`` closes."""

    def __init__(
        self, kubectl: Kubectl, experiment: Experiment, name: str, changes: Mapping[str, Any], stack: ExitStack
    ) -> None:
        self._kubectl = kubectl
        self._experiment = experiment
        self._name = name
        self._changes = changes
        self._stack = stack
        self._kinds = {kind for kind, _ in experiment.index_objects()}
        has_rules = any(kind in ADMISSION_KINDS or kind.endswith("WebhookConfiguration") for kind in self._kinds)
        self.has_policies = has_rules or "Namespace" in self._kinds or bool(experiment.placement.namespaces)
        """Whether the API server's warnings about the edited pod can differ from those about the original."""
        self.field_manager = SUBSTITUTED if has_rules else ""
        self.repaired: Substituted | None = None
        """The pod to create instead of the rendered one, if a mutating policy has undone one of the lab's edits."""

    def submit(self, pod: Substituted) -> tuple[Substituted, Completed]:
        """Send the edited pod as a dry run. Return the pod to create, and the API server's response to it."""
        response = dry_run(self._kubectl, pod.pod, field_manager=self.field_manager)
        if response.exit_status and POD_SECURITY_REFUSAL in response.stderr:
            self._stack.enter_context(lift_pod_security(self._kubectl, pod.pod["metadata"]["namespace"]))
            response = dry_run(self._kubectl, pod.pod, field_manager=self.field_manager)
        if response.exit_status or MUTATING_POLICY not in self._kinds:
            return pod, response
        self.repaired = self._repair(pod, parse_object(response.stdout))
        if self.repaired is None:
            return pod, response
        # The pod already has the mutations.
        self.field_manager = EXEMPT
        return self.repaired, dry_run(self._kubectl, self.repaired.pod, field_manager=EXEMPT)

    def _repair(self, pod: Substituted, mutated: JSON) -> Substituted | None:
        """Edit the pod again as the policies have left it, or return None if that would change nothing.

        For example, a policy adds ``runAsNonRoot``. The lab's image names no user, so the pod then needs ``runAsUser``.
        """
        spec = _remove_defaults(mutated["spec"])
        # The first container has the pod's load.
        first = pod.pod["spec"]["containers"][0]["name"]
        spec["containers"].sort(key=lambda container: container["name"] != first)
        edited = self._experiment.substitute(self._name, **self._changes, spec=spec, metadata=select_metadata(mutated))
        if edited is None or edited.pod["spec"] == spec:
            return None
        return replace(pod, pod=edited.pod, changes=edited.changes | pod.changes)


def _remove_defaults(spec: JSON) -> JSON:
    """Return a stored spec without the defaults that the lab would take for settings of the user, and remove."""
    spec = deepcopy(spec)
    if spec.get("schedulerName") == "default-scheduler":
        del spec["schedulerName"]
    for container in list_containers(spec):
        container.pop("terminationMessagePath", None)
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
