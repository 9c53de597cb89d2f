"""Decide in which namespace each workload of `lab try` runs, and which objects that namespace gets."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from lab.core.model import JSON
from lab.experiment.schema import NAMESPACE
from lab.experiment.substitution.needs import find_references
from lab.manifest.autoscalers import AUTOSCALER
from lab.manifest.workloads import (
    ACCOUNT,
    CONFIG_KINDS,
    NETWORK_POLICY,
    SERVICE,
    VOLUME_CLAIM,
    Object,
    Workload,
    get_mapping,
    get_namespace,
)
from labtools.pods.scope import cite

ADMITTING = ("Namespace", "ResourceQuota")
"""These judge the original pods in a namespace of their own."""
_ALLOCATED_FIELDS = ("clusterIPs", "externalIPs", "healthCheckNodePort", "ipFamilies", "ipFamilyPolicy")


@dataclass(slots=True)
class Namespace:
    """A namespace of the lab's cluster. ``wanted`` is the one that its workloads have in the input."""

    name: str
    wanted: str = ""
    objects: list[Object] = field(default_factory=list)


def assign(workloads: Sequence[Workload]) -> list[Namespace]:
    """Return the namespace of each workload.

    Without Services, workloads share a namespace if the same objects reach them. With Services, names matter, so
    workloads keep their own namespace, unless two overlays define one of its objects differently.
    """
    has_services = any(workload.get_context(SERVICE) for workload in workloads)
    namespaces: list[Namespace] = []
    assigned = []
    for workload, objects in zip(workloads, _select_objects(workloads), strict=True):
        if has_services:
            namespace = _join_own(namespaces, _find_own_name(workload), objects)
        else:
            namespace = _join_equal(namespaces, objects)
        assigned.append(namespace)
    return assigned


def list_warnings(workload: Workload, namespace: Namespace) -> list[str]:
    """Say how a workload's namespace differs from what `lab why` assumes, or from the input."""
    warnings = []
    if namespace.wanted not in ("", namespace.name):
        warnings.append(f"it runs in namespace {namespace.name}, as another overlay has the name {namespace.wanted}")
    for obj in namespace.objects:
        if obj["kind"] == "LimitRange" and obj not in workload.context:
            warnings.append(f"{cite(obj)} also applies to it, because they share a namespace")
    return warnings


def merge_warnings(workloads: Sequence[Workload]) -> list[Workload]:
    """Keep a warning that several workloads share only on the first of them, and name the others there."""
    sharing: dict[str, list[Workload]] = {}
    for workload in workloads:
        for warning in workload.warnings:
            sharing.setdefault(warning.text, []).append(workload)
    merged = []
    for workload in workloads:
        warnings = []
        for warning in workload.warnings:
            first, *others = sharing[warning.text]
            suffix = f" (also for {', '.join(other.name for other in others)})" if others else ""
            if workload is first:
                warnings.append(warning._replace(text=warning.text + suffix))
        merged.append(replace(workload, warnings=tuple(warnings)))
    return merged


def prepare_service(service: Object) -> JSON:
    """Return a Service without the addresses and ports that belong to another cluster."""
    spec = {key: value for key, value in get_mapping(service, "spec").items() if key not in _ALLOCATED_FIELDS}
    if spec.get("clusterIP") != "None":
        spec.pop("clusterIP", None)
    if isinstance(spec.get("ports"), list):
        spec["ports"] = [_drop_node_port(port) for port in spec["ports"]]
    return {**service, "spec": spec}


def _drop_node_port(port: object) -> object:
    if not isinstance(port, dict):
        return port
    return {key: value for key, value in port.items() if key != "nodePort"}


def get_name(obj: Object) -> str:
    return str(get_mapping(obj, "metadata").get("name") or "")


def _select_objects(workloads: Sequence[Workload]) -> list[list[Object]]:
    """Return the objects to create for each workload. ConfigMaps and Secrets that no pod uses are left out."""
    used = set()
    for workload in workloads:
        used |= {(kind, name) for kind, name, _ in find_references(workload.spec)}

    def is_needed(obj: Object) -> bool:
        if obj["kind"] in CONFIG_KINDS:
            return (obj["kind"], get_name(obj)) in used
        return obj["kind"] not in (*ADMITTING, ACCOUNT, AUTOSCALER, NETWORK_POLICY, VOLUME_CLAIM)

    return [list(filter(is_needed, workload.context)) for workload in workloads]


def _find_own_name(workload: Workload) -> str:
    """A workload without a namespace is in that of the Services that reach it, or else where kubectl would put it."""
    if workload.namespace:
        return workload.namespace
    for service in workload.get_context(SERVICE):
        if name := get_namespace(service):
            return name
    return "default"


def _join_equal(namespaces: list[Namespace], objects: list[Object]) -> Namespace:
    for namespace in namespaces:
        if namespace.objects == objects:
            return namespace
    name = f"{NAMESPACE}-try-{len(namespaces)}" if namespaces else NAMESPACE
    namespaces.append(Namespace(name, objects=objects))
    return namespaces[-1]


def _join_own(namespaces: list[Namespace], wanted: str, objects: list[Object]) -> Namespace:
    candidates = [namespace for namespace in namespaces if namespace.wanted == wanted]
    for namespace in candidates:
        added = [obj for obj in objects if obj not in namespace.objects]
        taken = {(obj["kind"], get_name(obj)) for obj in namespace.objects if get_name(obj)}
        if not any((obj["kind"], get_name(obj)) in taken for obj in added):
            namespace.objects += added
            return namespace
    name = f"{NAMESPACE}-try-{len(namespaces)}" if candidates else wanted
    namespaces.append(Namespace(name, wanted, objects))
    return namespaces[-1]
