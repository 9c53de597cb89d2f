"""Keep the user's admission policies and webhooks away from what the lab does itself, by adding match conditions.

The lab's helper pods, such as the one that competes for CPU in the cpu stage, are recognized by their names. They do
get the user's default PriorityClass. Without that priority, the user's pods could preempt them.

Any other request of the lab is recognized by its field manager. That needs no configuration of the API server.
"""

from collections.abc import Collection

from lab.core.model import JSON
from lab.experiment.cases import HELPERS
from lab.experiment.model import Experiment
from lab.experiment.namespaces import SECOND_SHELTER, SYSTEM
from lab.kubernetes.client.kubectl import EXEMPT
from lab.manifest.documents import dump_documents, load_documents
from lab.manifest.workloads import Object, get_mapping, list_mappings

HELPER_PODS = [name for name, table in HELPERS.items() if "template" not in table]
POLICY_GROUP = "admissionregistration.k8s.io"
MUTATING_POLICY = "MutatingAdmissionPolicy"
ADMISSION_KINDS = ("ValidatingAdmissionPolicy", MUTATING_POLICY)
SUBSTITUTED = "lab-substituted"
"""The field manager for a pod that the lab has edited. Policies may change it, but have already judged the original."""
_IS_HELPER = (
    f"has(request.namespace) && request.namespace in {[SYSTEM, SECOND_SHELTER]} && "
    f"has(request.name) && request.name in {HELPER_PODS}"
)
_HAS_MANAGER = "has(request.options) && request.options != null && has(request.options.fieldManager)"
_NOT_IN_SHELTER = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": [SECOND_SHELTER]}
_NEVER = {"name": "lab-no-server", "expression": "false"}


def get_parameter_kind(obj: Object) -> str:
    return str(get_mapping(get_mapping(obj, "spec"), "paramKind").get("kind") or "")


def has_admission_rules(experiment: Experiment) -> bool:
    return any(kind in ADMISSION_KINDS or kind.endswith("WebhookConfiguration") for kind in experiment.object_kinds)


def has_mutating_rules(experiment: Experiment) -> bool:
    """Return whether one of those can change an object."""
    return not experiment.object_kinds.isdisjoint((MUTATING_POLICY, "MutatingWebhookConfiguration"))


def exempt(manifest: str, idle_webhooks: Collection[str] = (), *, judges_deletions: bool = True) -> str:
    """Return the manifest with the lab's match conditions. The ``idle_webhooks`` then match no request at all.

    A deletion has no field manager. So a stage in which only the lab deletes anything exempts all deletions.
    """
    objects = load_documents(manifest)
    is_changed = False
    for obj in objects:
        if obj["kind"] in ADMISSION_KINDS:
            obj["spec"] = _add_conditions(get_mapping(obj, "spec"), _build_conditions(obj["kind"], judges_deletions))
            if get_parameter_kind(obj):
                obj["spec"] = _exclude_shelter(obj["spec"])
            is_changed = True
        elif obj["kind"].endswith("WebhookConfiguration"):
            webhooks = []
            for webhook in list_mappings(obj, "webhooks"):
                is_idle = webhook.get("name") in idle_webhooks
                conditions = [_NEVER] if is_idle else _build_conditions(obj["kind"], judges_deletions)
                webhooks.append(_add_conditions(webhook, conditions))
            obj["webhooks"] = webhooks
            is_changed = True
    return dump_documents(objects) if is_changed else manifest


def _exclude_shelter(spec: JSON) -> JSON:
    """Missing parameters can deny a pod before any match condition is evaluated, but not before a selector is."""
    constraints = get_mapping(spec, "matchConstraints")
    selector = get_mapping(constraints, "namespaceSelector")
    selector = {**selector, "matchExpressions": [*list_mappings(selector, "matchExpressions"), _NOT_IN_SHELTER]}
    return spec | {"matchConstraints": {**constraints, "namespaceSelector": selector}}


def _build_conditions(kind: str, judges_deletions: bool) -> list[JSON]:
    managers = [EXEMPT] if kind.startswith("Mutating") else [EXEMPT, SUBSTITUTED]
    is_own = f"{_HAS_MANAGER} && request.options.fieldManager in {managers}"
    if not judges_deletions:
        is_own += " || request.operation == 'DELETE'"
    return [
        {"name": "lab-helper-pods", "expression": f"!({_IS_HELPER})"},
        {"name": "lab-requests", "expression": f"!({is_own})"},
    ]


def _add_conditions(owner: Object, conditions: list[JSON]) -> JSON:
    return {**owner, "matchConditions": [*list_mappings(owner, "matchConditions"), *conditions]}
