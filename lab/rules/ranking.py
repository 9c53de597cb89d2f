"""Competing models of the kubelet's eviction order under memory pressure.

A model returns a partial order: groups of pod names, first evicted first, unordered within a group.
"""

import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import format_mib
from lab.core.model import Missing, UsageError
from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, GUARANTEED

Groups = tuple[frozenset[str], ...]

_CLASS_ORDER = {BEST_EFFORT: 0, BURSTABLE: 1, GUARANTEED: 2}


@dataclass(frozen=True, slots=True, kw_only=True)
class RankedPod:
    """The inputs of the ranking. ``qos`` is the stored ``status.qosClass``; ``usage_bytes`` is the working set."""

    name: str
    qos: str
    memory_request_bytes: int
    usage_bytes: int
    priority: int = 0

    @property
    def above_request_bytes(self) -> int:
        """Usage minus request; negative when the pod uses less than it requests."""
        return self.usage_bytes - self.memory_request_bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class Model:
    """A ranking. It applies only to pods that differ in the field ``varies``."""

    title: str
    rank: Callable[[Sequence[RankedPod]], Groups]
    varies: str


def rank_by_class(pods: Sequence[RankedPod]) -> Groups:
    """Rank as is commonly believed: BestEffort first, then Burstable, then Guaranteed."""
    return _group_by(pods, lambda pod: _get_tier(pod.qos))


def rank_as_kubelet(pods: Sequence[RankedPod]) -> Groups:
    """Rank pods that exceed their request first, then by lower priority, then by larger usage minus request.

    Follows ``rankMemoryPressure`` (``pkg/kubelet/eviction/helpers.go``). Its sort is unstable, so ties form a group.
    """
    return _group_by(pods, lambda pod: (pod.above_request_bytes <= 0, pod.priority, -pod.above_request_bytes))


def rank_by_priority(pods: Sequence[RankedPod]) -> Groups:
    """Rank by lower priority, then by larger usage minus request."""
    return _group_by(pods, lambda pod: (pod.priority, -pod.above_request_bytes))


def rank_by_usage(pods: Sequence[RankedPod]) -> Groups:
    return _group_by(pods, lambda pod: -pod.usage_bytes)


MODELS = {
    "class_tiers": Model(title="QoS class", rank=rank_by_class, varies="qos"),
    "kubelet_source": Model(title="the kubelet's rule", rank=rank_as_kubelet, varies="above_request_bytes"),
    "priority_first": Model(title="priority first", rank=rank_by_priority, varies="priority"),
    "usage_only": Model(title="usage alone", rank=rank_by_usage, varies="usage_bytes"),
}


def select_applicable_models(pods: Sequence[RankedPod]) -> dict[str, Model]:
    """Return the models whose inputs differ between these pods."""
    applicable = {}
    for name, model in MODELS.items():
        values = {getattr(pod, model.varies) for pod in pods}
        if len(values) > 1:
            applicable[name] = model
    return applicable


def list_positions(name: str, groups: Groups) -> range:
    """Return the positions in the eviction order, counted from 1, that a ranking allows for a pod."""
    index = _index_groups(groups)[name]
    first = sum(map(len, groups[:index])) + 1
    return range(first, first + len(groups[index]))


def is_consistent(order: Sequence[str], groups: Groups) -> bool:
    """Return whether a model allows the observed order. Raise Missing unless both have the same pods."""
    position = {name: index for index, name in enumerate(order)}
    if len(position) != len(order):
        raise UsageError(f"the order {list(order)} names a pod twice")
    expected = frozenset().union(*groups)
    if position.keys() != expected:
        absent = sorted(expected - position.keys())
        extra = sorted(position.keys() - expected)
        raise Missing(f"the order cannot be judged: missing pods: {absent}, not in the model: {extra}")
    for earlier, later in itertools.pairwise(groups):
        last_of_earlier = max(position[name] for name in earlier)
        first_of_later = min(position[name] for name in later)
        if last_of_earlier >= first_of_later:
            return False
    return True


def are_separable(groups_a: Groups, groups_b: Groups) -> bool:
    """Return whether no order satisfies both rankings, that is, whether they order some pair in opposite ways."""
    first = _index_groups(groups_a)
    second = _index_groups(groups_b)
    if first.keys() != second.keys():
        raise UsageError(f"two models order different pods: {sorted(first)} and {sorted(second)}")
    return any(
        (first[one] - first[other]) * (second[one] - second[other]) < 0
        for one, other in itertools.combinations(first, 2)
    )


def check_sizes(pods: Sequence[RankedPod], tolerance_bytes: int) -> None:
    """Raise UsageError unless the eviction order of these pods can distinguish all applicable models.

    ``tolerance_bytes`` is the allowed deviation of a working set from its planned size.
    """
    names = [pod.name for pod in pods]
    if len(pods) < 2 or len(set(names)) != len(names):
        raise UsageError(f"an eviction order needs two or more pods with unique names, got {names}")
    check_distance_from_requests(pods, tolerance_bytes)
    check_ties(pods, tolerance_bytes)
    if inseparable := find_inseparable(pods):
        one, other = inseparable
        raise UsageError(
            f"these pods cannot distinguish the models {one} and {other}: "
            "some order agrees with both, so change the allocations or requests"
        )


def check_distance_from_requests(pods: Sequence[RankedPod], tolerance_bytes: int) -> None:
    """Raise UsageError if a pod's usage is so close to its request that it may or may not exceed it."""
    for pod in pods:
        if abs(pod.above_request_bytes) < tolerance_bytes:
            raise UsageError(
                f"pod {pod.name} uses {format_mib(abs(pod.above_request_bytes))} more or less than its request, "
                f"within the tolerance of {format_mib(tolerance_bytes)}: move its allocation away from the request"
            )


def check_ties(pods: Sequence[RankedPod], tolerance_bytes: int) -> None:
    """Raise UsageError if two pods are so close in usage minus request that either may be ranked first."""
    for one, other in itertools.combinations(pods, 2):
        distance = abs(one.above_request_bytes - other.above_request_bytes)
        if distance < tolerance_bytes or distance == 0:
            raise UsageError(
                f"pods {one.name} and {other.name} differ by {format_mib(distance)} in usage minus request, within the "
                f"tolerance of {format_mib(tolerance_bytes)}: set their allocations further apart"
            )


def find_inseparable(pods: Sequence[RankedPod]) -> tuple[str, str] | None:
    """Return the names of two models that some eviction order of these pods would both fit, or None."""
    ranked = {name: model.rank(pods) for name, model in select_applicable_models(pods).items()}
    for one, other in itertools.combinations(ranked, 2):
        if not are_separable(ranked[one], ranked[other]):
            return one, other
    return None


def _group_by(pods: Sequence[RankedPod], key: Callable[[RankedPod], Any]) -> Groups:
    ordered = sorted(pods, key=key)
    groups = []
    for _, tied in itertools.groupby(ordered, key=key):
        groups.append(frozenset(pod.name for pod in tied))
    return tuple(groups)


def _index_groups(groups: Groups) -> dict[str, int]:
    indexes = {}
    for index, group in enumerate(groups):
        for name in group:
            indexes[name] = index
    return indexes


def _get_tier(qos: str) -> int:
    if qos not in _CLASS_ORDER:
        raise UsageError(f"unknown QoS class {qos!r}: use {', '.join(_CLASS_ORDER)}")
    return _CLASS_ORDER[qos]
