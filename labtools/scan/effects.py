"""The effects of a wrong QoS class: the differences between a pod on 1.34-1.36 and on 1.37.

In v1.34.4, v1.35.4, v1.36.3 and v1.37.2, the class is used under ``pkg/kubelet`` for the cgroup parent and limits
(``cm/pod_container_manager_linux.go``, ``cm/helpers_linux.go``), the OOM score (``qos/policy.go``), admission under
pressure (``eviction/eviction_manager.go``), ``preemption``, the static policies (``cm/cpumanager``,
``cm/memorymanager``) and swap (``kuberuntime``), and for quota (``pkg/quota/v1/evaluator/core/pods.go``). The eviction
ranking does not use it.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from lab.core.formatting import format_mib
from lab.core.model import LabError
from lab.manifest.workloads import get_mapping, list_mappings
from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, CPU_MAX, GUARANTEED, MEMORY_MAX, WEIGHT, Files
from lab.rules.defaults import PodResources, Requirements, apply_defaults, parse_resource_list
from lab.rules.pods import CRITICAL_PRIORITY, NODE_CRITICAL, compute_pod_cgroup
from lab.rules.qos import Behaviour
from lab.rules.quantities import parse_memory_bytes

NODE_CRITICAL_PRIORITY = CRITICAL_PRIORITY + 1000
_SYSTEM_PRIORITIES = {"system-cluster-critical": CRITICAL_PRIORITY, NODE_CRITICAL: NODE_CRITICAL_PRIORITY}
_MEMORY_PRESSURE = "node.kubernetes.io/memory-pressure"
_SLICES = {
    BEST_EFFORT: "in the BestEffort slice, whose pods have a cpu.weight of 1 together,",
    BURSTABLE: "in the Burstable slice",
    GUARANTEED: "directly below kubepods",
}
_ZERO = Fraction(0)
_QUOTA = "quota: a ResourceQuota of scope BestEffort counts it, or rejects it"
_PRESSURE = "memory pressure: the kubelet of a node under memory pressure rejects it as a new pod"

BEST_EFFORT_EFFECTS = (
    "weight: cpu.weight 1, whatever the containers request, in a slice whose pods have a cpu.weight of 1 together",
    "limits at pod level: no cpu.max and memory.max for the pod as a whole",
    "OOM score: oom_score_adj 1000, so it is among the first to be killed when the node runs out of memory",
    _QUOTA,
    _PRESSURE,
    "preemption: among the first to make room for a critical pod",
)
"""The effects on a pod of ordinary priority whose requests are not known, such as that of a CI job or a template."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Priority:
    """A pod's priority and tolerations. ``preempted_by`` describes the pods that can preempt it, if any."""

    critical: bool
    node_critical: bool
    preempted_by: str
    tolerates_pressure: bool


def list_effects(
    spec: Mapping[str, Any],
    wrong: str,
    right: str,
    limit_ranges: Sequence[Mapping[str, Any]] = (),
    *,
    priority: Priority | None = None,
) -> tuple[str, ...]:
    """Describe the effects of class ``wrong`` instead of ``right``; none if a posted ``wrong`` is not a QoS class."""
    if wrong not in _SLICES:
        return ()
    if priority is None:
        priority = read_priority(spec)
    before = apply_defaults(spec, Behaviour.EMPTY_BLOCK_SHADOWS.defaults, limit_ranges)
    after = apply_defaults(spec, Behaviour.FIXED.defaults, limit_ranges)
    overhead = parse_resource_list(spec, "overhead")
    actual = compute_pod_cgroup(before, wrong, overhead, 36)
    correct = compute_pod_cgroup(after, right, overhead, 37)
    effects = list(_describe_cgroup(actual, correct, wrong, right, after))
    effects += _describe_volumes(spec, actual, correct)
    if not priority.node_critical:
        wrong_score = _format_oom(before, wrong)
        right_score = _format_oom(after, right)
        effects.append(f"OOM score: oom_score_adj {wrong_score} instead of {right_score}")
    if wrong == BEST_EFFORT:
        effects.append(_QUOTA)
    elif right == BEST_EFFORT:
        effects.append("quota: a ResourceQuota of scope BestEffort does not count it")
    effects += _describe_admission(wrong, right, priority)
    if right == GUARANTEED and after.filled_block is None:
        # The static managers skip pods with pod-level values in any class (allocateForAdd, policy_static.go).
        if _has_whole_cpus(after):
            effects.append("CPU manager: no exclusive CPUs and no pinned memory under the static policies")
        else:
            effects.append("memory manager: no pinned memory under the static policy")
    if right == BURSTABLE and not priority.critical and any(map(_may_swap, after.all_containers)):
        effects.append("swap: none under LimitedSwap")
    # ValidatePodResize of 1.37 compares the stored class with the one it computes.
    effects.append(
        'resize: after an upgrade to 1.37 an existing pod cannot be resized in place ("Pod QOS Class may not '
        'change"), so the Vertical Pod Autoscaler evicts it'
    )
    return tuple(effects)


def read_priority(spec: Mapping[str, Any], *, mirror: bool = False, daemon: bool = False) -> Priority:
    """Return a pod's priority and tolerations after admission. ``mirror`` marks a static pod.

    See ``IsCriticalPod``, ``IsNodeCriticalPod`` and ``Preemptable`` in ``pkg/kubelet/types/pod_update.go``. For a
    ``daemon``, the DaemonSet controller adds the toleration (``AddOrUpdateDaemonPodTolerations``).
    """
    name = spec.get("priorityClassName")
    priority = spec.get("priority")
    if not isinstance(priority, int) or isinstance(priority, bool):
        priority = _SYSTEM_PRIORITIES.get(name) if isinstance(name, str) else None
    critical = mirror or (priority is not None and priority >= CRITICAL_PRIORITY)
    return Priority(
        critical=critical,
        node_critical=critical and name == NODE_CRITICAL,
        preempted_by=_describe_preemptors(priority, critical=critical),
        tolerates_pressure=daemon or any(map(_tolerates_pressure, list_mappings(spec, "tolerations"))),
    )


def _describe_preemptors(priority: int | None, *, critical: bool) -> str:
    if priority is None:
        return "" if critical else "a critical pod"
    if priority < CRITICAL_PRIORITY:
        return "a critical pod"
    if priority < NODE_CRITICAL_PRIORITY:
        return f"a {NODE_CRITICAL} pod"
    return ""


def _has_whole_cpus(pod: PodResources) -> bool:
    """Return whether any one container requests whole CPUs (``guaranteedCPUs``, ``cpumanager/policy_static.go``)."""
    requests = (container.requests.get("cpu", _ZERO) for container in pod.all_containers)
    return any(cpus >= 1 and cpus.denominator == 1 for cpus in requests)


def _describe_cgroup(actual: Files, correct: Files, wrong: str, right: str, pod: PodResources) -> Iterator[str]:
    if actual[WEIGHT] != correct[WEIGHT]:
        share = ", and its share of the weight of the Burstable slice" if right == BURSTABLE else ""
        yield f"weight: cpu.weight {actual[WEIGHT]} instead of {correct[WEIGHT]}{share}"
    yield f"slice: {_SLICES[wrong]} instead of {_SLICES[right].rstrip(',')}"
    missing, changed = _compare_limits(actual, correct)
    parts = []
    if missing:
        parts.append(f"no {' and '.join(missing)} for the pod as a whole")
    parts += changed
    if not parts:
        return
    text = f"limits at pod level: {', '.join(parts)}"
    if CPU_MAX in missing and right == GUARANTEED:
        if _has_whole_cpus(pod) and pod.filled_block is None:
            text += " (exclusive CPUs of the static policy have no cpu.max either)"
    yield text


def _compare_limits(actual: Files, correct: Files) -> tuple[list[str], list[str]]:
    """Return the files that lack their limit, and a description of each other difference."""
    missing = []
    changed = []
    for file in (CPU_MAX, MEMORY_MAX):
        value = str(actual[file])
        expected = str(correct[file])
        if value == expected:
            continue
        if value.startswith("max"):
            missing.append(file)
        elif expected.startswith("max"):
            changed.append(f"{file} {value} instead of none")
        else:
            changed.append(f"{file} {value} instead of {expected}")
    return missing, changed


def _describe_volumes(spec: Mapping[str, Any], actual: Files, correct: Files) -> Iterator[str]:
    """Follow ``calculateEmptyDirMemorySize`` (``pkg/volume/emptydir``), which uses the limit of the pod's cgroup."""
    for volume in list_mappings(spec, "volumes"):
        source = get_mapping(volume, "emptyDir")
        if source.get("medium") != "Memory":
            continue
        try:
            size_limit = parse_memory_bytes(source.get("sizeLimit") or 0)
        except LabError:
            continue
        wrong = _format_volume_size(str(actual[MEMORY_MAX]), size_limit)
        right = _format_volume_size(str(correct[MEMORY_MAX]), size_limit)
        if wrong != right:
            yield f"memory volume: emptyDir {volume.get('name')} is sized to {wrong} instead of {right}"


def _format_volume_size(memory_max: str, size_limit: int) -> str:
    pod_limit = 0 if memory_max == "max" else int(memory_max)
    limits = [size for size in (pod_limit, size_limit) if size > 0]
    return format_mib(min(limits)) if limits else "the node's allocatable memory"


def _describe_admission(wrong: str, right: str, priority: Priority) -> Iterator[str]:
    if wrong == BEST_EFFORT and not (priority.critical or priority.tolerates_pressure):
        yield _PRESSURE
    if wrong == BEST_EFFORT and priority.preempted_by:
        yield f"preemption: among the first to make room for {priority.preempted_by}"
    elif (wrong, right) == (BURSTABLE, GUARANTEED) and priority.preempted_by:
        yield f"preemption: makes room for {priority.preempted_by} before Guaranteed pods do"


def _format_oom(pod: PodResources, qos: str) -> str:
    """Return the range of ``GetContainerOOMScoreAdjust`` for a pod that is not node-critical."""
    if qos != BURSTABLE:
        return {BEST_EFFORT: "1000", GUARANTEED: "-997"}[qos]
    parts = list(pod.all_containers)
    if pod.block is not None:
        parts.append(pod.block)
    if all(part.requests.get("memory", _ZERO) == 0 for part in parts):
        return "999"
    return "3 to 999 (lower the more memory is requested)"


def _may_swap(container: Requirements) -> bool:
    """Apply ``GetContainerSwapBehavior`` to a container of a Burstable pod."""
    request = container.requests.get("memory", _ZERO)
    return request != 0 and request != container.limits.get("memory", _ZERO)


def _tolerates_pressure(toleration: Mapping[str, Any]) -> bool:
    """Apply ``ToleratesTaint`` to the memory pressure taint, which has no value and the effect NoSchedule."""
    effect = toleration.get("effect") or "NoSchedule"
    key = toleration.get("key") or _MEMORY_PRESSURE
    if effect != "NoSchedule" or key != _MEMORY_PRESSURE:
        return False
    operator = toleration.get("operator") or "Equal"
    if operator == "Equal":
        return not toleration.get("value")
    return bool(operator == "Exists")
