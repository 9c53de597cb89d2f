"""How many pods a Deployment adds and removes at the start of a rolling update.

Sources: ``ResolveFenceposts``, ``MaxUnavailable`` and ``NewRSNewReplicas`` in
pkg/controller/deployment/util/deployment_util.go.
"""

import math
from fractions import Fraction
from typing import NamedTuple

from lab.core.model import JSON


class RolloutBounds(NamedTuple):
    """The pods that may exist beyond the replicas, and the replicas that may be unavailable."""

    surge: int
    unavailable: int


def compute_bounds(replicas: int, strategy: JSON) -> RolloutBounds:
    """Resolve a strategy that the API server has defaulted and validated."""
    if strategy["type"] == "Recreate":
        return RolloutBounds(surge=0, unavailable=replicas)
    settings = strategy["rollingUpdate"]
    surge = math.ceil(_scale(settings["maxSurge"], replicas))
    unavailable = math.floor(_scale(settings["maxUnavailable"], replicas))
    if surge == 0 and unavailable == 0:
        unavailable = 1
    # The new ReplicaSet never grows beyond the replicas.
    return RolloutBounds(surge=min(surge, replicas), unavailable=min(unavailable, replicas))


def _scale(value: int | str, replicas: int) -> Fraction:
    if isinstance(value, int):
        return Fraction(value)
    return Fraction(int(value.removesuffix("%")) * replicas, 100)
