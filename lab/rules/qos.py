"""Compute the QoS class of a pod for each Kubernetes version and feature gate setting.

Follows ``ComputePodQOS`` at v1.33.6, v1.34.4, v1.35.4, v1.36.3, v1.37.2 and v1.38.0-rc.0. Its two copies, for the API
server (``pkg/apis/core/helper/qos``) and for the kubelet and quota (``pkg/apis/core/v1/helper/qos``), agree in each.

* The API server computes the class once, on creation (``PrepareForCreate``, ``pkg/registry/core/pod/strategy.go``). The
  kubelet and quota read the stored class (``GetPodQOS``).
* Up to 1.36 it calls ``GetPodQOS`` before clearing the status, so a submitted ``status.qosClass``, as in an exported
  pod, is stored without validation. 1.37 clears the status first.
* A static pod has no status, so the kubelet computes its class, without LimitRange or registry defaults.
"""

import enum
from collections.abc import Iterable, Mapping, Sequence
from fractions import Fraction
from typing import Any

from lab.core.model import Missing
from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, GUARANTEED
from lab.rules.defaults import COMPUTE, PodLevelDefaults, PodResources, Requirements, apply_defaults

POD_LEVEL_GATE = "PodLevelResources"
FIX_GATE = "PodLevelResourcesFixKubeletQOSClass"
DEFAULTING_GATE = "PodLevelResourcesFixDefaulting"
CLASS_GATES = {POD_LEVEL_GATE: 32, FIX_GATE: 37}
"""The feature gates that affect the class of a stored pod, and the minor version that introduced each."""
LAST_LISTED = 38
"""The last minor version known to list these gates. If a later release omits one, its feature is assumed to be GA."""


class Behaviour(enum.Enum):
    """A variant of QoS classification, with its display label and its pod-level defaulting."""

    BEFORE_1_34 = ("<= 1.33", PodLevelDefaults.DROPPED)
    EMPTY_BLOCK_SHADOWS = ("1.34-1.36", PodLevelDefaults.AT_DECODING)
    FIXED = ("1.37+", PodLevelDefaults.AT_CREATE)
    FIX_OFF = ("1.37+ with the fix off", PodLevelDefaults.AT_CREATE)
    FIXED_EARLY_DEFAULTS = ("1.37+ with the defaulting fix off", PodLevelDefaults.AT_DECODING)
    SINCE_1_38 = ("1.38+", PodLevelDefaults.AT_CREATE_WITHOUT_ZEROS)
    """It classifies as FIXED does, but has other defaults and rejects more pods."""

    def __init__(self, label: str, defaults: PodLevelDefaults) -> None:
        self.label = label
        self.defaults = defaults


def select_behaviour(minor: int, gates: Mapping[str, bool]) -> Behaviour:
    """Return the behaviour of 1.``minor`` with these feature gate overrides (``pkg/features/kube_features.go``).

    POD_LEVEL_GATE is alpha in 1.32 and enabled by default since 1.34; the alpha differs only for huge pages and is
    treated as 1.34. FIX_GATE and DEFAULTING_GATE were added in 1.37, enabled by default. 1.38 locks all three.
    """
    if minor < 32 or not gates.get(POD_LEVEL_GATE, minor >= 34):
        return Behaviour.BEFORE_1_34
    if minor < 37:
        return Behaviour.EMPTY_BLOCK_SHADOWS
    has_class_fix = gates.get(FIX_GATE, True)
    has_defaulting_fix = gates.get(DEFAULTING_GATE, True)
    if has_class_fix and has_defaulting_fix:
        return Behaviour.FIXED if minor == 37 else Behaviour.SINCE_1_38
    if has_class_fix:
        return Behaviour.FIXED_EARLY_DEFAULTS
    return Behaviour.FIX_OFF if has_defaulting_fix else Behaviour.EMPTY_BLOCK_SHADOWS


def select_stored_behaviour(minor: int, pod_level_resources: bool, fix_gate: bool) -> Behaviour:
    """Return the behaviour for stored pods.

    They are already defaulted and validated, so 1.37 without the fix equals 1.34-1.36, and 1.38 equals 1.37.
    """
    behaviour = select_behaviour(min(minor, 37), {POD_LEVEL_GATE: pod_level_resources, FIX_GATE: fix_gate})
    return Behaviour.EMPTY_BLOCK_SHADOWS if behaviour is Behaviour.FIX_OFF else behaviour


def is_gate_enabled(gate: str, minor: int, listed: Mapping[str, bool]) -> bool:
    """Return whether one of CLASS_GATES is enabled. Raise Missing if the component should list it but does not."""
    if gate in listed or minor < CLASS_GATES[gate]:
        return listed.get(gate, False)
    if minor <= LAST_LISTED:
        raise Missing(f"{gate} is missing from the feature gates reported by 1.{minor}")
    return True


def resolve_class_gates(minor: int, configured: Mapping[str, bool]) -> dict[str, bool]:
    """Return the effective values of the CLASS_GATES that exist in 1.``minor``."""
    pod_level = configured.get(POD_LEVEL_GATE, minor >= 34)
    # Disabling a gate also disables the gates that depend on it.
    gates = {POD_LEVEL_GATE: pod_level, FIX_GATE: configured.get(FIX_GATE, pod_level)}
    return {gate: value for gate, value in gates.items() if minor >= CLASS_GATES[gate]}


def classify(spec: Mapping[str, Any], behaviour: Behaviour, limit_ranges: Sequence[Mapping[str, Any]] = ()) -> str:
    """Return the class that the API server assigns, without validating the pod. Raise ParseError if it is malformed.

    From 1.34 to 1.36, an empty pod-level ``resources: {}`` hides the requests of the containers:

    >>> spec = {"containers": [{"name": "web", "resources": {"requests": {"cpu": "1"}}}]}
    >>> classify(spec, select_behaviour(35, {}))
    'Burstable'
    >>> spec["resources"] = {}
    >>> [classify(spec, select_behaviour(minor, {})) for minor in (33, 35, 37)]
    ['Burstable', 'BestEffort', 'Burstable']
    """
    return classify_defaulted(apply_defaults(spec, behaviour.defaults, limit_ranges), behaviour)


def classify_defaulted(pod: PodResources, behaviour: Behaviour) -> str:
    """Return the class of a pod whose defaults are already applied."""
    block = get_deciding_block(pod, behaviour)
    parts = pod.all_containers if block is None else (block,)
    # With PodLevelResources disabled, 1.37 uses its own algorithm, which gives the same class for every valid pod.
    uses_sums = behaviour in (Behaviour.BEFORE_1_34, Behaviour.EMPTY_BLOCK_SHADOWS)
    return _classify_by_sums(parts) if uses_sums else _classify_by_parts(parts)


def get_deciding_block(pod: PodResources, behaviour: Behaviour) -> Requirements | None:
    """Return the defaulted pod's ``spec.resources`` if it determines the class, or None if the containers do.

    Without FIX_GATE any non-nil value does, even an empty one. With it, a supported resource must be set.
    """
    return pod.block if behaviour in (Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.FIX_OFF) else pod.filled_block


def _classify_by_sums(parts: Iterable[Requirements]) -> str:
    """Classify as up to 1.36: Guaranteed requires both limits in every part, and equal sums of positive quantities."""
    requests: dict[str, Fraction] = {}
    limits: dict[str, Fraction] = {}
    limited = True
    for part in parts:
        for total, quantities in ((requests, part.requests), (limits, part.limits)):
            for name in COMPUTE:
                if quantities.get(name, 0) > 0:
                    total[name] = total.get(name, Fraction(0)) + quantities[name]
        limited = limited and all(part.limits.get(name, 0) > 0 for name in COMPUTE)
    if not requests and not limits:
        return BEST_EFFORT
    return GUARANTEED if limited and requests == limits else BURSTABLE


def _classify_by_parts(parts: Iterable[Requirements]) -> str:
    """Classify as in 1.37: the class that all parts share, otherwise Burstable."""
    classes = {classify_requirements(part) for part in parts}
    if not classes:
        return BEST_EFFORT
    return classes.pop() if len(classes) == 1 else BURSTABLE


def classify_requirements(part: Requirements) -> str:
    """Classify a container or a block as ``requirementsQOS`` and ``resourceQOS`` (1.37) do. Zero counts as unset."""
    classes = set()
    for name in COMPUTE:
        request = part.requests.get(name, Fraction(0))
        limit = part.limits.get(name, Fraction(0))
        if request != limit:
            return BURSTABLE
        classes.add(GUARANTEED if request else BEST_EFFORT)
    return classes.pop() if len(classes) == 1 else BURSTABLE
