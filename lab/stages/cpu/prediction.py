"""Predict the CPU cores that a pod receives beside a neighbour, from their weights, busy processes and limits."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.experiment.loads import SPIN
from lab.manifest.workloads import get_limits, list_containers
from lab.rules import cgroups
from lab.rules.quantities import parse_quantity
from lab.stages.cpu.observation import Shares, list_valid
from lab.stages.cpu.window import WindowUsage

RELATIVE_NOISE = 0.15
LEAST_NOISE = 0.04
"""Two CPU figures that differ by no more than this, such as 0.50 and 0.53 cores, always count as equal in reports.

If the figures of two Kubernetes versions count as equal, a report shows them as one range.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Prediction:
    """What decides the cores of a pod, each in cores. ``limit`` is infinite if the pod has none."""

    by_weight: float
    left_by_neighbour: float
    processes: int
    limit: float

    @property
    def cores(self) -> float:
        """The share by weight, or all that the neighbour cannot use, as far as the pod itself can use that."""
        return min(max(self.by_weight, self.left_by_neighbour), self.processes, self.limit)

    def is_near(self, received: float) -> bool:
        """Return whether a measured number of cores differs from the prediction only by noise."""
        return math.isclose(self.cores, received, rel_tol=RELATIVE_NOISE, abs_tol=LEAST_NOISE)


def predict(shares: Shares, pod: str) -> Prediction | None:
    """Return the prediction for a pod, or None without a valid measurement or weight, or beside a limited neighbour.

    For example, weights of 20 and 60 on a node with two CPUs give the pod 0.5 cores. If the neighbour has only one busy
    process, the pod gets 1 core.
    """
    if has_limited_neighbour(shares):
        return None
    window = next(iter(list_valid(shares, pod)), None)
    if window is None or None in (window.usage.target_class, window.usage.neighbour_class):
        return None
    (_, weight), (_, rival_weight) = list_rival_weights(window.usage)
    if weight is None or rival_weight is None:
        return None
    demand = window.usage.demand
    return Prediction(
        by_weight=shares.cpus * float(weight) / (float(weight) + float(rival_weight)),
        left_by_neighbour=shares.cpus - demand.neighbour,
        processes=demand.target,
        limit=_read_limit(shares, pod),
    )


def has_limited_neighbour(shares: Shares) -> bool:
    """Return whether the neighbour has a CPU limit, so that weights do not tell what the measured pod gets.

    A limit is a budget for each 100 ms. Two processes use up 1400m after 70 ms, and then both stop. A pod with one
    process gets one CPU for the remaining 30 ms, while the other CPU idles: 0.3 cores, and not the 0.6 that are left.
    """
    return math.isfinite(_read_limit(shares, shares.neighbour))


def list_rival_weights(usage: WindowUsage) -> list[tuple[str, str | None]]:
    """Return (cgroup, ``cpu.weight``) for the two cgroups that competed in a CPU measurement, the measured pod's first.

    If both pods have the same QoS class, the pod cgroups compete: ``[("target-pod", "20"), ("neighbour-pod", "39")]``.
    Otherwise the QoS slices compete, such as ``besteffort`` and ``burstable``. A Guaranteed pod has no QoS slice, so
    its pod cgroup competes directly with the other pod's slice.
    """
    rivals = []
    for pod, qos in (("target-pod", usage.target_class), ("neighbour-pod", usage.neighbour_class)):
        competes_itself = usage.target_class == usage.neighbour_class or qos == cgroups.GUARANTEED
        cgroup = pod if competes_itself else str(qos).lower()
        rivals.append((cgroup, usage.weights.get(cgroup)))
    return rivals


def _read_limit(shares: Shares, pod: str) -> float:
    """Return the lower of the pod-level CPU limit and the sum of those of the busy containers."""
    spec = shares.specs.get(pod)
    if spec is None or not shares.enforces_limits:
        return math.inf
    containers = list_containers(spec)
    busy = [container for container in containers if SPIN.strip() in str(container.get("command"))]
    return min(_read_own_limit(spec), sum(map(_read_own_limit, busy or spec["containers"][:1])))


def _read_own_limit(owner: Mapping[str, Any]) -> float:
    """The kubelet takes a limit of 0 for none."""
    return float(parse_quantity(str(get_limits(owner).get("cpu", 0)))) or math.inf
