"""Read what a stage's admission policies and webhooks apply to. Only the API server evaluates them."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.manifest.selectors import is_met, list_requirements, list_texts
from lab.manifest.workloads import Object, get_mapping, list_mappings
from lab.stages.common.admissions.exemptions import ADMISSION_KINDS, get_parameter_kind
from lab.stages.common.admissions.namespace_labels import NAME
from lab.stages.common.admissions.residents import ResidentObject, to_resource


@dataclass(frozen=True, slots=True, kw_only=True)
class Parameter:
    """The ``paramRef`` of a binding. Without a ``namespace``, the API server looks beside the object that it judges."""

    kind: str
    name: str
    namespace: str

    def matches(self, obj: ResidentObject) -> bool:
        """Return whether an object has this kind and name. A reference without a name has a selector instead."""
        return obj.kind == self.kind and self.name in ("", obj.name)


@dataclass(frozen=True, slots=True, kw_only=True)
class Policy:
    """An admission policy with one of its bindings, or one admission webhook."""

    title: str
    """Its kind and name, as in ``ValidatingAdmissionPolicy needs-team``."""
    resources: frozenset[str]
    """The resources of its rules without their subresources, such as ``pods``, ``deployments`` or ``*``."""
    requirements: tuple[Object, ...]
    """All its namespace selectors, as ``matchExpressions``."""
    expressions: tuple[str, ...]
    """Its conditions, variables, validations and mutations in CEL."""
    parameter: Parameter | None = None

    def judges(self, kind: str) -> bool:
        """Return whether its rules name a kind, such as ``Deployment``."""
        return not self.resources.isdisjoint(("*", to_resource(kind)))

    def selects(self, labels: Object) -> bool:
        return all(is_met(requirement, labels) for requirement in self.requirements)

    def list_selected_names(self) -> list[str]:
        by_name = [term for term in self.requirements if (term.get("key"), term.get("operator")) == (NAME, "In")]
        return [name for term in by_name for name in list_texts(term)]

    def reads_label(self, key: str) -> bool:
        """Return whether a selector or an expression uses a label of the namespace."""
        return any(term.get("key") == key for term in self.requirements) or self.evaluates_label(key)

    def evaluates_label(self, key: str) -> bool:
        """Return whether the expressions use the Namespace, and have the key of one of its labels."""
        text = " ".join(self.expressions)
        return "namespaceObject" in text and key in text


def list_policies(objects: Sequence[ResidentObject]) -> list[Policy]:
    """Return the webhooks among a stage's objects, and the admission policies that have a binding."""
    by_name = {(f"{obj.kind}Binding", obj.name): obj for obj in objects if obj.kind in ADMISSION_KINDS}
    policies = []
    for obj in objects:
        spec = get_mapping(obj.manifest, "spec")
        if bound := by_name.get((obj.kind, str(spec.get("policyName")))):
            policies.append(_read_policy(bound, spec))
        elif obj.kind.endswith("WebhookConfiguration"):
            policies += map(_read_webhook, list_mappings(obj.manifest, "webhooks"))
    return policies


def index_labels(objects: Sequence[ResidentObject]) -> dict[str, Object]:
    return {obj.name: get_mapping(obj.manifest["metadata"], "labels") for obj in objects if obj.kind == "Namespace"}


def get_labels(namespace: str, written: dict[str, Object]) -> Object:
    """Return the labels that the manifests give a namespace, with the one that the API server adds."""
    return {**written.get(namespace, {}), NAME: namespace}


def _read_policy(policy: ResidentObject, binding: Object) -> Policy:
    spec = get_mapping(policy.manifest, "spec")
    constraints = get_mapping(spec, "matchConstraints")
    parameter = None
    if kind := get_parameter_kind(policy.manifest):
        reference = get_mapping(binding, "paramRef")
        name = str(reference.get("name") or "")
        parameter = Parameter(kind=kind, name=name, namespace=str(reference.get("namespace") or ""))
    return Policy(
        title=f"{policy.kind} {policy.name}",
        resources=_read_resources(list_mappings(constraints, "resourceRules")),
        requirements=_read_selector(constraints) + _read_selector(get_mapping(binding, "matchResources")),
        expressions=_find_expressions(spec),
        parameter=parameter,
    )


def _read_webhook(webhook: Object) -> Policy:
    return Policy(
        title=f"webhook {webhook.get('name')}",
        resources=_read_resources(list_mappings(webhook, "rules")),
        requirements=_read_selector(webhook),
        expressions=_find_expressions(webhook),
    )


def _read_resources(rules: Sequence[Object]) -> frozenset[str]:
    names = [name for rule in rules for name in list_texts(rule, "resources")]
    return frozenset(name.partition("/")[0] for name in names)


def _read_selector(owner: Object) -> tuple[Object, ...]:
    return tuple(list_requirements(get_mapping(owner, "namespaceSelector")))


def _find_expressions(value: object) -> tuple[str, ...]:
    if isinstance(value, dict):
        own = (str(value["expression"]),) if "expression" in value else ()
        return own + _find_expressions(list(value.values()))
    if isinstance(value, list):
        return tuple(text for child in value for text in _find_expressions(child))
    return ()
