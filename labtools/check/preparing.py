"""What the lab sends for an object, and what it assumes that the cluster has."""

import ipaddress
from collections.abc import Iterator
from typing import Any

from lab.core.model import JSON
from lab.manifest.numbers import convert_to_json
from lab.manifest.workloads import Object, get_group, get_mapping, list_mappings

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_STORED_METADATA = (
    "creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "generation", "managedFields",
    "resourceVersion", "selfLink", "uid",
)  # fmt: skip
_JOB_UID_LABELS = ("controller-uid", "batch.kubernetes.io/controller-uid")
_ASSIGNED = ("clusterIP", "clusterIPs", "healthCheckNodePort")


def build_request(written: Object) -> JSON:
    """Return the object as kubectl sends it, without what only describes another cluster.

    That is what its API server has added to an export, and the addresses of a Service, which must lie in the ranges of
    the cluster that judges it. An address that is malformed stays.
    """
    obj: JSON = convert_to_json(written)
    metadata = get_mapping(obj, "metadata")
    get_mapping(metadata, "annotations").pop(LAST_APPLIED, None)
    if is_export(obj):
        _remove_stored_fields(obj)
    if _is_core(obj, "Service"):
        _remove_addresses(get_mapping(obj, "spec"))
    return obj


def is_export(obj: Object) -> bool:
    """Return whether an object was read from a cluster."""
    metadata = get_mapping(obj, "metadata")
    return bool(metadata.get("uid") or metadata.get("resourceVersion"))


def _is_core(obj: Object, kind: str) -> bool:
    return obj.get("kind") == kind and not get_group(obj)


def _remove_stored_fields(obj: JSON) -> None:
    obj.pop("status", None)
    spec = get_mapping(obj, "spec")
    for key in _STORED_METADATA:
        obj["metadata"].pop(key, None)
    if _is_core(obj, "Pod"):
        spec.pop("ephemeralContainers", None)
        _remove_label_keys(spec)
    elif _is_core(obj, "Service"):
        spec.pop("healthCheckNodePort", None)
        for port in list_mappings(spec, "ports"):
            port.pop("nodePort", None)
    elif obj["kind"] == "Job" and get_group(obj) == "batch" and not spec.get("manualSelector"):
        spec.pop("selector", None)
        for label in _JOB_UID_LABELS:
            get_mapping(get_mapping(get_mapping(spec, "template"), "metadata"), "labels").pop(label, None)


def _remove_label_keys(spec: JSON) -> None:
    """Remove the keys that the API server has merged into the selectors of a pod. It refuses to merge them again."""
    terms = list_mappings(spec, "topologySpreadConstraints")
    for name in ("podAffinity", "podAntiAffinity"):
        affinity = get_mapping(get_mapping(spec, "affinity"), name)
        terms += list_mappings(affinity, "requiredDuringSchedulingIgnoredDuringExecution")
        for preference in list_mappings(affinity, "preferredDuringSchedulingIgnoredDuringExecution"):
            terms.append(get_mapping(preference, "podAffinityTerm"))
    for term in terms:
        expressions = list_mappings(get_mapping(term, "labelSelector"), "matchExpressions")
        merged = [expression.get("key") for expression in expressions]
        for field in ("matchLabelKeys", "mismatchLabelKeys"):
            if isinstance(term.get(field), list):
                term[field] = [key for key in term[field] if key not in merged]


def _remove_addresses(spec: JSON) -> None:
    """Remove what depends on a cluster's address ranges. The lab's cluster has one, of IPv4."""
    if _is_address(spec.get("clusterIP")):
        del spec["clusterIP"]
    if isinstance(spec.get("clusterIPs"), list) and all(map(_is_address, spec["clusterIPs"])):
        del spec["clusterIPs"]
    if spec.get("ipFamilies") in (["IPv6"], ["IPv4", "IPv6"], ["IPv6", "IPv4"]):
        del spec["ipFamilies"]
    if spec.get("ipFamilyPolicy") == "RequireDualStack":
        spec["ipFamilyPolicy"] = "PreferDualStack"


def _is_address(text: Any) -> bool:
    try:
        return isinstance(text, str) and str(ipaddress.ip_address(text)) == text
    except ValueError:
        return False


def remove_assigned(stored: JSON) -> JSON:
    """Return a stored object without the address and the ports that the API server picks for a Service."""
    if _is_core(stored, "Service"):
        spec = get_mapping(stored, "spec")
        for key in _ASSIGNED:
            spec.pop(key, None)
        for port in list_mappings(spec, "ports"):
            port.pop("nodePort", None)
    return stored


def remove_namespace(obj: JSON) -> None:
    """Remove the namespace of an object. The path of a request then decides it."""
    metadata = get_mapping(obj, "metadata")
    if isinstance(metadata.get("namespace"), str):
        del metadata["namespace"]


def list_stand_ins(obj: Object) -> Iterator[JSON]:
    """Yield what admission requires for a Pod. The user's cluster has it, even if the input does not."""
    if not _is_core(obj, "Pod"):
        return
    spec = get_mapping(obj, "spec")
    account = spec.get("serviceAccountName") or spec.get("serviceAccount") or "default"
    yield build_object("v1", "ServiceAccount", account)
    if name := spec.get("priorityClassName"):
        policy = spec.get("preemptionPolicy")
        yield build_object(
            "scheduling.k8s.io/v1", "PriorityClass", name, value=spec.get("priority"), preemptionPolicy=policy
        )
    if name := spec.get("runtimeClassName"):
        overhead = {"podFixed": spec["overhead"]} if spec.get("overhead") else None
        yield build_object("node.k8s.io/v1", "RuntimeClass", name, handler="runc", overhead=overhead)


def build_object(api_version: str, kind: str, name: Any, **fields: Any) -> JSON:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}
