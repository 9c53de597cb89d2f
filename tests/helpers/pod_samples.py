"""Seeded pod specs near the bounds of validation and admission. An API server rejects about half of them."""

from random import Random
from typing import Any

CONSTRAINTS: dict[str, list[dict[str, Any]]] = {
    "unbounded": [],
    "container-bounds": [{"type": "Container", "min": {"cpu": "100m"}, "max": {"cpu": "1", "memory": "1Gi"}}],
    "container-ratio": [{"type": "Container", "default": {"cpu": "500m"}, "maxLimitRequestRatio": {"cpu": "2.5"}}],
    "pod-max": [{"type": "Pod", "max": {"cpu": "2", "memory": "1Gi"}}],
    "pod-min": [{"type": "Pod", "min": {"cpu": "250m"}, "maxLimitRequestRatio": {"memory": "2"}}],
    "storage": [
        {"type": "Container", "default": {"ephemeral-storage": "1Gi"}},
        {"type": "Pod", "max": {"ephemeral-storage": "3Gi"}},
        {"type": "PersistentVolumeClaim", "max": {"storage": "1Gi"}},
    ],
}
"""LimitRange items by namespace."""

RUNTIME_CLASSES = [
    {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": name}, "handler": "runc", **fields}
    for name, fields in (("plain", {}), ("kata", {"overhead": {"podFixed": {"cpu": "250m", "memory": "160Mi"}}}))
]

_CONTAINER = {"cpu": (0, "50m", 0.1, "125m", "250m", "0.5", 1), "memory": (0, "64Mi", "128M", "512Mi", "1Gi", "1.2Gi")}
_POD = {"cpu": (1, "2", "2001m", 4), "memory": ("1Gi", "2G", "4Gi")}
_OTHER = {
    "ephemeral-storage": (-1, "500M", "1Gi", "2Gi"),
    "hugepages-2Mi": (0, "2Mi", "3Mi", "8Mi"),
    "hugepages-1Gi": ("2Mi", "1Gi"),
    "example.com/gpu": (0, "500m", 1, "2000m"),
    "batch.kubernetes.io/slots": (0.5, 1, 2),
}
_RARE_FIELDS = (
    {"overhead": {"cpu": 0.25, "memory": "160Mi"}},
    {"overhead": {"cpu": "250m"}},
    {"overhead": {}},
    {"os": {"name": "windows"}},
    {"resources": {}},
    {"resources": {"limits": {"cpu": None, "memory": None}}},
)


def sample_spec(random: Random) -> dict[str, Any]:
    """Return a pod spec."""
    spec: dict[str, Any] = {}
    compute = _CONTAINER if random.random() < 0.85 else {}
    for key, counts in (("containers", (1, 1, 2, 3)), ("initContainers", (0, 0, 1, 2))):
        spec[key] = [
            {"name": f"{key[0]}{index}", "image": "none", "resources": _sample_resources(random, compute)}
            for index in range(random.choice(counts))
        ]
    for container in spec["initContainers"]:
        [container["restartPolicy"]] = random.choices([None, "Always", "always", "Never"], [15, 15, 1, 1])
    if random.random() < 0.25:
        spec["resources"] = _sample_resources(random, _POD)
    if random.random() < 0.3:
        spec["runtimeClassName"] = random.choice(["plain", "kata", "kata"])
    if random.random() < 0.03:
        spec["containers"][0]["resources"]["claims"] = [{"name": random.choice(["gpu", "other"])}]
        spec["resourceClaims"] = [{"name": "gpu", "resourceClaimName": "gpu"}]
    if random.random() < 0.2:
        spec |= random.choice(_RARE_FIELDS)
    return spec


def _sample_resources(random: Random, compute: dict[str, Any]) -> dict[str, Any]:
    resources: dict[str, Any] = {"requests": {}, "limits": {}}
    others = {name: scale for name, scale in _OTHER.items() if random.random() < 0.05}
    for name, scale in (compute | others).items():
        low, high = sorted(random.choices(scale, k=2), key=scale.index)
        shapes = [(None, None), (low, None), (None, high), (high, high), (low, high), (high, low)]
        [(request, limit)] = random.choices(shapes, [8, 8, 12, 12, 12, 1])
        resources["requests"][name] = request
        resources["limits"][name] = limit
    return resources


POD_LEVEL_CONSTRAINTS: dict[str, list[dict[str, Any]]] = {
    "pod-level": [],
    "pod-level-pages": [{"type": "Pod", "max": {"hugepages-2Mi": "4Mi"}}],
}
"""LimitRange items by namespace, for :func:`sample_pod_level_spec`."""


def sample_pod_level_spec(random: Random) -> dict[str, Any]:
    """Return a pod with pod-level resources, whose containers have limits of 0, below the pod's or above them."""
    spec: dict[str, Any] = {}
    for key, counts in (("containers", (1, 2)), ("initContainers", (0, 1, 1))):
        spec[key] = []
        for index in range(random.choice(counts)):
            limits = {"cpu": random.choice([0, "250m", "250m", 1]), "memory": random.choice([0, "64Mi", "64Mi", "1Gi"])}
            if key == "initContainers":
                limits |= random.choice([{}, {"cpu": "1001m"}, {"memory": "2Gi"}])
            if random.random() < 0.4:
                limits["hugepages-2Mi"] = "2Mi"
            resources = {"requests": {"cpu": 0, "memory": 0}, "limits": limits}
            spec[key].append({"name": f"{key[0]}{index}", "image": "none", "resources": resources})
    for container in spec["initContainers"]:
        container["restartPolicy"] = random.choice([None, "Always"])
    budget = {"cpu": 1, "memory": "1Gi"}
    pages = {"hugepages-2Mi": random.choice(["4Mi", "8Mi"])}
    spec["resources"] = random.choice([{"requests": budget}, {"limits": budget}, {"limits": budget | pages}])
    return spec
