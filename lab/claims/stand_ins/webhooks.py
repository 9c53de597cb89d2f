"""Find the requests that an admission webhook would judge, although the lab omits it because its server does not run.

The rules and the selectors are evaluated. A webhook's ``matchConditions`` count as met.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from msgspec import Struct

from lab.experiment.schema import Step, to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import KEEP_A_CLUSTER, Decision
from lab.manifest import selectors
from lab.manifest.workloads import Object, get_mapping, list_mappings
from lab.stages.common.admissions import policies, residents
from lab.stages.common.admissions.placement import StageLayout
from lab.stages.common.admissions.residents import ResidentObject, ResidentPod, to_resource
from lab.stages.common.cluster_state import States
from lab.stages.common.pod_use import Addition

_GROUPS = {"Pod": "", "ReplicationController": "", "Job": "batch", "CronJob": "batch"}
"""The API groups of the workloads that are not in ``apps``."""
_NEVER_JUDGED = "admissionregistration.k8s.io"


class JudgedRequest(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A request that a webhook would judge. ``step`` is empty in another stage, and ``pod`` for another object."""

    step: str = ""
    pod: str = ""
    operation: str = "CREATE"


class OmittedWebhook(Struct, frozen=True, kw_only=True, omit_defaults=True):
    name: str
    is_mutating: bool = False
    requests: tuple[JudgedRequest, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class _Request:
    """A request to the API server. What the lab does not know about it is None, and matches every webhook."""

    operation: str
    resource: str
    subresource: str = ""
    group: str | None = ""
    labels: Object | None = field(default=None, compare=False)
    namespace: str | None = None
    pod: str = ""


def list_omitted(layout: StageLayout) -> Iterator[OmittedWebhook]:
    """Yield each omitted webhook of a stage that would judge a request."""
    idle = layout.list_idle_webhooks()
    for obj in layout.objects if idle else ():
        lifetime = residents.list_lifetime(obj, layout.stage, layout.experiment)
        for webhook in list_mappings(obj.manifest, "webhooks"):
            if webhook.get("name") in idle and (requests := _list_judged(webhook, lifetime, layout)):
                is_mutating = obj.kind.startswith("Mutating")
                yield OmittedWebhook(name=str(webhook["name"]), is_mutating=is_mutating, requests=requests)


def list_additions(webhooks: Sequence[OmittedWebhook], states: States) -> Iterator[Addition]:
    """Yield what the omitted webhooks decide. A validating one cannot turn a refusal into an admission."""
    for webhook in webhooks:
        answer = Decision(
            values=values.ANSWER | values.QUOTA,
            action=f"leaves out the webhook {webhook.name}",
            remedy=KEEP_A_CLUSTER,
        )
        for request in webhook.requests:
            state = states.get(request.step)
            is_refused = state is not None and state.is_refused
            if request.step and (webhook.is_mutating or not is_refused):
                yield Addition(decision=answer, pods=[request.pod], steps=[request.step])
            is_admitted = not states or any(request.pod in other.pods for other in states.values())
            if request.pod and (webhook.is_mutating or is_admitted):
                decision = replace(answer, values=_list_later_values(webhook, request))
                names = list(states)
                later = names[names.index(request.step) :] if request.step in names else None
                yield Addition(decision=decision, pods=[request.pod], steps=later)


def _list_later_values(webhook: OmittedWebhook, request: JudgedRequest) -> frozenset[str]:
    """Return the values of a pod that the webhook decides from a request on."""
    if request.operation == "CONNECT":
        return values.COMMAND
    if request.operation == "CREATE" and not webhook.is_mutating:
        return values.QUOTA | values.RUNNING | values.EXISTENCE
    return values.OF_POD


def _list_judged(webhook: Object, lifetime: Sequence[str] | None, layout: StageLayout) -> tuple[JudgedRequest, ...]:
    if lifetime is None:
        by_step = {"": [request for pod in layout.pods for request in _list_creations(pod, layout)]}
    else:
        steps = [step for step in layout.experiment.steps if step.name in lifetime]
        by_step = {step.name: list(_list_requests(step, layout)) for step in steps}
    judged = [
        JudgedRequest(step=step, pod=request.pod, operation=request.operation)
        for step, requests in by_step.items()
        for request in requests
        if _matches_rules(webhook, request) and _matches_selectors(webhook, request, layout)
    ]
    return tuple(dict.fromkeys(judged))


def _list_requests(step: Step, layout: StageLayout) -> Iterator[_Request]:
    names = step.list_cases()
    for pod in [pod for pod in layout.pods if pod.name in names]:
        request = _describe_pod(pod, layout)
        if step.apply:
            yield from _list_creations(pod, layout)
        elif step.delete:
            yield replace(request, operation="DELETE")
        elif step.exec:
            yield replace(request, operation="CONNECT", subresource="exec", labels={})
        else:
            subresource = (step.patch.subresource or "") if step.patch else "resize"
            yield replace(request, operation="UPDATE", subresource=subresource)
    for obj in [obj for obj in layout.objects if obj.case in names]:
        yield _describe_object(obj, "CREATE" if to_tuple(step.apply) else "DELETE", layout)
    if step.patch and step.patch.object:
        kind = step.patch.object.partition("/")[0].partition(".")[0]
        for resource in (kind.lower(), to_resource(kind)):
            yield _Request(operation="UPDATE", resource=resource, subresource=step.patch.subresource or "", group=None)


def _describe_pod(pod: ResidentPod, layout: StageLayout) -> _Request:
    return _Request(operation="CREATE", resource="pods", labels=pod.labels, namespace=layout.locate(pod), pod=pod.name)


def _list_creations(pod: ResidentPod, layout: StageLayout) -> Iterator[_Request]:
    """Yield the creation of a pod, and of the workloads above it. A controller's child has the labels of the pod."""
    request = _describe_pod(pod, layout)
    yield request
    for kind in [kind for kind in pod.kinds if kind != "Pod"]:
        owner = layout.experiment.cases[pod.name].owner
        labels = owner and get_mapping(owner["metadata"], "labels") if kind == pod.workload_kind else pod.labels
        yield replace(request, resource=to_resource(kind), group=_GROUPS.get(kind, "apps"), labels=labels)


def _describe_object(obj: ResidentObject, operation: str, layout: StageLayout) -> _Request:
    namespace = layout.locate(obj) if obj.is_namespaced else None
    return _Request(
        operation=operation,
        resource=to_resource(obj.kind),
        group=str(obj.manifest.get("apiVersion")).rpartition("/")[0],
        labels=get_mapping(obj.manifest["metadata"], "labels"),
        namespace=obj.name if obj.kind == "Namespace" else namespace,
    )


def _matches_rules(webhook: Object, request: _Request) -> bool:
    if request.group == _NEVER_JUDGED:
        return False
    for rule in list_mappings(webhook, "rules"):
        operations = selectors.list_texts(rule, "operations")
        groups = selectors.list_texts(rule, "apiGroups")
        has_operation = "*" in operations or request.operation in operations
        has_group = "*" in groups or request.group in (None, *groups)
        if (
            has_operation
            and has_group
            and any(_names(text, request) for text in selectors.list_texts(rule, "resources"))
        ):
            return True
    return False


def _names(text: str, request: _Request) -> bool:
    resource, _, subresource = text.partition("/")
    return resource in ("*", request.resource) and subresource in ("*", request.subresource)


def _matches_selectors(webhook: Object, request: _Request, layout: StageLayout) -> bool:
    namespace_labels = None
    if request.namespace:
        namespace_labels = policies.get_labels(request.namespace, policies.index_labels(layout.objects))
    patches = " ".join(str(step.patch.body) for step in layout.experiment.steps if step.patch)
    for key, labels in (("objectSelector", request.labels), ("namespaceSelector", namespace_labels)):
        for requirement in selectors.list_requirements(get_mapping(webhook, key)):
            may_change = str(requirement.get("key")) in patches
            if labels is not None and not may_change and not selectors.is_met(requirement, labels):
                return False
    return True
