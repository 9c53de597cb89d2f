"""Shapes of pods with their class by version, worked out by hand from the source of Kubernetes.

Hand-worked from: pkg/apis/core/helper/qos/qos.go (ComputePodQOS; v1.36.3 for <= 1.33 and 1.34-1.36, v1.37.2 for 1.37+),
pkg/apis/core/v1/defaults.go (SetDefaults_Pod, defaultPodRequests, defaultHugePagePodLimits),
pkg/api/pod/util.go (DefaultPodLevelResources, v1.37.2), plugin/pkg/admission/limitranger/admission.go.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.rules.qos import Behaviour

_CPU_MEMORY = {"cpu": "100m", "memory": "64Mi"}
_BELOW = {"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"cpu": "200m", "memory": "64Mi"}}
_EQUAL = {"limits": _CPU_MEMORY}
_POD = {"cpu": "1", "memory": "1Gi"}
_LIMIT_RANGE = {"spec": {"limits": [{"type": "Container", "default": _CPU_MEMORY}]}}


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """A pod spec as data, and the LimitRange objects of its namespace."""

    name: str
    spec: Mapping[str, Any]
    limit_ranges: Sequence[Mapping[str, Any]] = ()


def _pod(*resources: Mapping[str, Any] | None, **more: Any) -> dict[str, Any]:
    """A spec with one container for each of ``resources`` (None: without the key); ``more`` are keys of the spec."""
    containers = []
    for index, block in enumerate(resources):
        container: dict[str, Any] = {"name": f"c{index}"}
        if block is not None:
            container["resources"] = block
        containers.append(container)
    return {**more, "containers": containers}


SHAPES: tuple[Shape, ...] = (
    Shape(name="nothing set", spec=_pod(None)),
    Shape(name="container `{}` alone", spec=_pod({})),
    Shape(name="container below its limits", spec=_pod(_BELOW)),
    Shape(name="container with limits alone", spec=_pod(_EQUAL)),
    Shape(name="`null` block", spec=_pod(_EQUAL, resources=None)),
    Shape(name="empty block, Burstable container", spec=_pod(_BELOW, resources={})),
    Shape(name="empty block, Guaranteed container", spec=_pod(_EQUAL, resources={})),
    Shape(name="empty block, nothing in the container", spec=_pod({}, resources={})),
    Shape(name="empty `requests`", spec=_pod(_EQUAL, resources={"requests": {}})),
    Shape(name="empty `limits`", spec=_pod(_EQUAL, resources={"limits": {}})),
    Shape(name="both empty", spec=_pod(_EQUAL, resources={"requests": {}, "limits": {}})),
    Shape(name="empty `claims` (refused where the gate is on)", spec=_pod(_EQUAL, resources={"claims": []})),
    Shape(name="zero at pod level", spec=_pod({}, resources={"requests": {"cpu": "0", "memory": "0"}})),
    Shape(
        name="zero cpu at pod level, memory in the container",
        spec=_pod({"requests": {"memory": "64Mi"}}, resources={"requests": {"cpu": "0"}}),
    ),
    Shape(name="pod-level requests", spec=_pod(None, resources={"requests": _POD})),
    Shape(name="pod-level limits", spec=_pod(None, resources={"limits": _POD})),
    Shape(name="pod-level limits, smaller requests in the container", spec=_pod(_EQUAL, resources={"limits": _POD})),
    Shape(name="pod-level requests, limits in every container", spec=_pod(_EQUAL, resources={"requests": _POD})),
    Shape(name="pod-level requests, a container without limits", spec=_pod(_EQUAL, {}, resources={"requests": _POD})),
    Shape(name="one resource at pod level", spec=_pod(_EQUAL, resources={"limits": {"cpu": "1"}})),
    Shape(
        name="huge pages at pod level",
        spec=_pod({"requests": {"cpu": "100m"}}, resources={"limits": {"cpu": "1", "hugepages-2Mi": "2Mi"}}),
    ),
    Shape(name="extended resource alone", spec=_pod({"limits": {"example.com/gpu": "1"}})),
    Shape(name="init container without resources", spec=_pod(_EQUAL, initContainers=[{"name": "i"}])),
    Shape(
        name="sidecar with requests",
        spec=_pod({}, initContainers=[{"name": "s", "restartPolicy": "Always", "resources": _BELOW}]),
    ),
    Shape(
        name="ephemeral container",
        spec=_pod(_EQUAL, ephemeralContainers=[{"name": "e"}]),
    ),
    Shape(name="LimitRange, nothing set", spec=_pod({}), limit_ranges=(_LIMIT_RANGE,)),
    Shape(name="LimitRange, empty block", spec=_pod({}, resources={}), limit_ranges=(_LIMIT_RANGE,)),
    Shape(name="LimitRange, pod-level limits", spec=_pod({}, resources={"limits": _POD}), limit_ranges=(_LIMIT_RANGE,)),
)

BE = "BestEffort"
BU = "Burstable"
GU = "Guaranteed"

# The class of each shape under each of BEHAVIOURS.
BY_HAND = {
    "nothing set": (BE, BE, BE, BE),
    "container `{}` alone": (BE, BE, BE, BE),
    "container below its limits": (BU, BU, BU, BU),
    "container with limits alone": (GU, GU, GU, GU),
    "`null` block": (GU, GU, GU, GU),
    "empty block, Burstable container": (BU, BE, BU, BE),
    "empty block, Guaranteed container": (GU, BE, GU, BE),
    "empty block, nothing in the container": (BE, BE, BE, BE),
    "empty `requests`": (GU, BE, GU, BE),
    "empty `limits`": (GU, BE, GU, BE),
    "both empty": (GU, BE, GU, BE),
    "empty `claims` (refused where the gate is on)": (GU, BE, GU, BE),
    "zero at pod level": (BE, BE, BE, BE),
    "zero cpu at pod level, memory in the container": (BU, BE, BU, BU),
    "pod-level requests": (BE, BU, BU, BU),
    "pod-level limits": (BE, GU, GU, GU),
    "pod-level limits, smaller requests in the container": (GU, BU, BU, BU),
    "pod-level requests, limits in every container": (GU, BU, GU, GU),
    "pod-level requests, a container without limits": (BU, BU, BU, BU),
    "one resource at pod level": (GU, BU, BU, BU),
    "huge pages at pod level": (BU, BU, BU, BU),
    "extended resource alone": (BE, BE, BE, BE),
    "init container without resources": (BU, BU, BU, BU),
    "sidecar with requests": (BU, BU, BU, BU),
    "ephemeral container": (GU, GU, GU, GU),
    "LimitRange, nothing set": (GU, GU, GU, GU),
    "LimitRange, empty block": (GU, BE, GU, BE),
    "LimitRange, pod-level limits": (GU, GU, BU, BU),
}
BEHAVIOURS = (Behaviour.BEFORE_1_34, Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.FIXED, Behaviour.FIX_OFF)
