"""What keeps a limit from being raised: the LimitRanges of its pod, and the memory of the node."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.formatting import MIB
from lab.core.model import JSON
from lab.rules.defaults import read_pod
from lab.rules.expected import INIT, REGULAR_CONTAINER, SIDECAR
from lab.rules.qos import Behaviour
from lab.rules.quantities import parse_memory_bytes
from labtools.admission.limit_ranges import describe_constraint, find_violations, read_constraints
from labtools.admission.notation import Notation
from labtools.tryout.limits.choice import NO_LIMIT
from labtools.tryout.limits.resources import Limits, apply_changes, list_changes
from labtools.tryout.limits.trials import Target, read_limit_mib, read_mib
from labtools.tryout.rounds import POD_LEVEL, Round


@dataclass(frozen=True, slots=True, kw_only=True)
class Bounds:
    """The memory that all pods can use, the LimitRanges of each pod, and the pods with a pod-level limit."""

    node_mib: float
    limit_ranges: Mapping[str, Sequence[JSON]]
    pod_level: Sequence[str]


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Why a limit cannot be higher, and what the user can change."""

    reason: str
    remedy: str


FULL_NODE = Obstacle("the node has no room for more", "raise --node-memory")


@dataclass(frozen=True, slots=True, kw_only=True)
class Room:
    """Judges the limits of a round. ``used_mib`` is what each target takes of the node under its written limit."""

    bounds: Bounds
    first: Round
    used_mib: Mapping[Target, float]

    def find_highest(self, limits: Limits, target: Target, wanted_mib: float) -> tuple[float, Obstacle | None]:
        """Return the wanted limit, or else the highest that is allowed beside the other limits, and what bounds it.

        ``limits`` has the written limit of the target, which is the result if no higher one is wanted or allowed.
        """
        if wanted_mib == limits[target] or wanted_mib <= limits[target] < NO_LIMIT:
            return limits[target], None
        refused_mib = min(wanted_mib, math.floor(self.bounds.node_mib) + 1)
        obstacle = self._find_obstacle({**limits, target: refused_mib}, target.pod)
        if obstacle is None:
            return refused_mib, None
        best_mib = limits[target]
        allowed_mib = self._compute_lowest(limits, target)
        while refused_mib - allowed_mib > 1:
            middle_mib = math.floor((allowed_mib + refused_mib + 1) / 2)
            if found := self._find_obstacle({**limits, target: middle_mib}, target.pod):
                refused_mib = middle_mib
                obstacle = found
            else:
                best_mib = allowed_mib = middle_mib
        return best_mib, obstacle

    def measure_free(self, limits: Limits) -> float:
        """Return the memory of the node that these limits leave."""
        pods = {target.pod for target in limits}
        return self.bounds.node_mib - sum(self._measure_pod(limits, pod) for pod in pods)

    def _compute_lowest(self, limits: Limits, target: Target) -> float:
        """Return the size above which a limit is valid."""
        if limits[target] != NO_LIMIT:
            return math.floor(limits[target])
        return math.ceil(read_mib(self.first, target, "requests") or 0)

    def _find_obstacle(self, limits: Limits, pod: str) -> Obstacle | None:
        if obstacle := find_violation(self.bounds, self.first, limits, pod):
            return obstacle
        return FULL_NODE if self.measure_free(limits) < 0 else None

    def _measure_pod(self, limits: Limits, pod: str) -> float:
        """A limit that the search has chosen may be filled, and its request may follow it."""
        changes = list_changes(self.first, limits, pod)
        if "limits" in changes.get(POD_LEVEL, {}):
            return parse_memory_bytes(changes[POD_LEVEL]["limits"]) / MIB
        if Target(pod, POD_LEVEL) in limits:
            return self.used_mib[Target(pod, POD_LEVEL)]
        sizes_mib: dict[str, list[float]] = {INIT: [], SIDECAR: [], REGULAR_CONTAINER: []}
        for name, container in self.first.pods[pod].containers.items():
            target = Target(pod, name)
            is_written = limits[target] == read_limit_mib(self.first, target)
            sizes_mib[container.kind].append(self.used_mib[target] if is_written else limits[target])
        return sum(sizes_mib[SIDECAR]) + max([sum(sizes_mib[REGULAR_CONTAINER]), *sizes_mib[INIT]])


def find_violation(bounds: Bounds, first: Round, limits: Limits, pod: str) -> Obstacle | None:
    """Return the constraint of a LimitRange that a pod would violate with these limits, if any."""
    limit_ranges = bounds.limit_ranges.get(pod, ())
    if not limit_ranges:
        return None
    spec = apply_changes(dict(first.stored[pod].spec), list_changes(first, limits, pod))
    if pod not in bounds.pod_level:
        # The API server has derived this limit from those of the containers, and will do so again.
        spec.get("resources", {}).get("limits", {}).pop("memory", None)
    notation = Notation(spec, limit_ranges)
    for constraint in read_constraints(limit_ranges):
        violations = find_violations(spec, read_pod(spec), Behaviour.FIXED, [constraint], notation)
        if constraint.resource == "memory" and any(violations):
            is_ratio = constraint.key == "maxLimitRequestRatio"
            remedy = "raise the memory request" if is_ratio else "change that LimitRange"
            return Obstacle(describe_constraint(constraint, notation), remedy)
    return None
