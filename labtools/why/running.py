"""Read the resources that a stored pod runs with, and what a resize or recreation would change."""

from collections.abc import Iterator, Sequence
from itertools import product
from typing import Any

from lab.manifest.workloads import Object, Workload, drop_nulls, get_mapping, list_mappings
from lab.rules.defaults import COMPUTE, apply_defaults, parse_resource_list
from lab.rules.qos import Behaviour, classify_defaulted, select_behaviour
from labtools.admission.resource_errors import find_resource_errors

STATUSES = {"containers": "containerStatuses", "initContainers": "initContainerStatuses"}
REJECTED_STATE = "rejected"
_RESIZE_CONDITIONS = ("PodResizePending", "PodResizeInProgress")


def read_resize_state(status: Object) -> str:
    """Return the state of an unfinished resize, such as ``Deferred``. Before 1.33 it is in ``status.resize``."""
    conditions = [entry for entry in list_mappings(status, "conditions") if entry.get("type") in _RESIZE_CONDITIONS]
    for name in _RESIZE_CONDITIONS:
        for condition in conditions:
            if condition["type"] == name and condition.get("status") != "False":
                return str(condition.get("reason") or name.removeprefix("PodResize"))
    return str(status.get("resize") or "")


def apply_status(desired: Object, status: Object) -> tuple[Object, list[str]]:
    """Return the spec with the resources in the status, and the changes that are still pending."""
    spec = drop_nulls(desired)
    is_resizing = bool(read_resize_state(status))
    changes: list[str] = []
    for key, status_key in STATUSES.items():
        actual = {str(entry.get("name")): entry for entry in list_mappings(status, status_key)}
        for container in spec.get(key, ()):
            name = str(container.get("name"))
            differences = _overwrite(container, actual.get(name, {}), is_resizing)
            changes += [f"`{name}` {text}" for text in differences]
    # The pod-level status is read back from the cgroup, so it is less exact than the spec.
    if is_resizing and spec.get("resources"):
        changes += [f"pod-level {text}" for text in _overwrite(spec, status, is_resizing=False)]
    return spec, changes


def classify_recreated(workload: Workload, minors: Sequence[int]) -> dict[str, list[int]]:
    """Return the classes other than the stored one that a new pod with this spec gets, with their versions."""
    spec = workload.spec
    limit_ranges = workload.get_context("LimitRange")
    by_behaviour: dict[Behaviour, list[int]] = {}
    for minor in minors:
        # Versions differ only in how they treat pod-level resources.
        deciding = minor if "resources" in spec else minors[-1]
        by_behaviour.setdefault(select_behaviour(deciding, {}), []).append(minor)
    classes: dict[str, list[int]] = {}
    for behaviour, group in by_behaviour.items():
        pod = apply_defaults(spec, behaviour.defaults, limit_ranges)
        # The pod was valid when it was created, but its LimitRanges or the version may be newer.
        may_be_rejected = limit_ranges or (pod.block and behaviour is Behaviour.SINCE_1_38)
        is_rejected = may_be_rejected and any(find_resource_errors(spec, pod, behaviour, limit_ranges))
        qos = REJECTED_STATE if is_rejected else classify_defaulted(pod, behaviour)
        if qos != workload.status["qosClass"]:
            classes.setdefault(qos, []).extend(group)
    return classes


def _overwrite(owner: dict[str, Any], status: Object, is_resizing: bool) -> Iterator[str]:
    """Write the actual resources into a container or spec, and describe each difference."""
    actual = status.get("resources")
    desired = owner.get("resources")
    if not isinstance(actual, dict) or not isinstance(desired, dict) or actual == desired:
        return
    for kind, name in product(("requests", "limits"), COMPUTE):
        old = parse_resource_list(actual, kind).get(name)
        new = parse_resource_list(desired, kind).get(name)
        # A resize cannot remove a quantity: one that only the status has is inherited from the pod.
        if new is not None and old != new and (old is not None or is_resizing):
            written = get_mapping(actual, kind).get(name)
            singular = kind.removesuffix("s")
            yield f"{name} {singular} from {written or 'none'} to {desired[kind][name]}"
            desired[kind][name] = written
