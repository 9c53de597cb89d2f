"""Expected cgroup values: what a request, a limit and a QoS class become on a node.

Two formulas turn CPU shares into ``cpu.weight``. The kubelet writes pod cgroups and the QoS slices with the
linear one; a container runtime writes containers, with the linear one before runc 1.3.2 and with the
log-quadratic one since.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from lab.core.model import ParseError

MIN_SHARES = 2
MAX_SHARES = 262144
QUOTA_PERIOD_US = 100_000
MIN_QUOTA_US = 1_000
PAGE_BYTES = 4096

GUARANTEED = "Guaranteed"
BURSTABLE = "Burstable"
BEST_EFFORT = "BestEffort"
_CLASSES = {"": GUARANTEED, "burstable": BURSTABLE, "besteffort": BEST_EFFORT}

GUARANTEED_OOM_SCORE_ADJ = -997
BEST_EFFORT_OOM_SCORE_ADJ = 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class WeightFormula:
    """A named conversion of CPU shares to ``cpu.weight``."""

    name: str
    weight: Callable[[int], int]


def milli_cpu_to_shares(milli: int) -> int:
    """CPU shares of a request in millicores (``MilliCPUToShares``, ``pkg/kubelet/cm/helpers_linux.go``)."""
    return min(max(milli * 1024 // 1000, MIN_SHARES), MAX_SHARES)


def weight_linear(shares: int) -> int:
    """``cpu.weight`` as the kubelet computes it for pods and slices, and runc before 1.3.2 for containers.

    ``getCPUWeight``, ``pkg/kubelet/cm/cgroup_manager_linux.go``.
    """
    clamped = min(max(shares, MIN_SHARES), MAX_SHARES)
    return 1 + (clamped - MIN_SHARES) * 9999 // (MAX_SHARES - MIN_SHARES)


def weight_log_quadratic(shares: int) -> int:
    """``cpu.weight`` as runc 1.3.2 and later computes it for containers.

    ``ConvertCPUSharesToCgroupV2Value``, ``opencontainers/cgroups`` v0.0.3, ``utils.go``.
    """
    if shares <= MIN_SHARES:
        return 1
    if shares >= MAX_SHARES:
        return 10000
    log = math.log2(shares)
    return math.ceil(math.pow(10, (log * log + 125 * log) / 612 - 7 / 34))


LINEAR = WeightFormula(name="linear", weight=weight_linear)
LOG_QUADRATIC = WeightFormula(name="log-quadratic", weight=weight_log_quadratic)

_RUNC_VERSION = re.compile(r"(?:runc version )?v?(\d+)\.(\d+)\.(\d+)(?![\d.])", re.ASCII)


def container_weight_formula(runc_version: str) -> WeightFormula:
    """Formula that this runc uses for a container's ``cpu.weight``.

    ``runc_version`` is ``1.3.2``, ``v1.3.2`` or the output of ``runc --version``. The change came with
    1.3.2 and is in every 1.4; the 1.2 line never got it. ParseError when no version can be read.
    """
    match = _RUNC_VERSION.match(runc_version.strip())
    if match is None:
        raise ParseError("not a runc version", runc_version)
    version = (int(match[1]), int(match[2]), int(match[3]))
    return LOG_QUADRATIC if version >= (1, 3, 2) else LINEAR


def cpu_max(limit_milli: int) -> str:
    """``cpu.max`` of a CPU limit in millicores, 0 for no limit: ``50000 100000``, ``max 100000``.

    ``MilliCPUToQuota``, ``pkg/kubelet/cm/helpers_linux.go``, with the default period. A runtime on the
    systemd driver may round a limit that is no multiple of 10m up to one.
    """
    if limit_milli == 0:
        return f"max {QUOTA_PERIOD_US}"
    return f"{max(limit_milli * QUOTA_PERIOD_US // 1000, MIN_QUOTA_US)} {QUOTA_PERIOD_US}"


def memory_max(limit_bytes: int) -> str:
    """``memory.max`` of a limit in bytes, 0 for no limit, as it reads back: whole pages, or ``max``.

    ``memory_max_write`` counts pages and drops a fraction (``mm/memcontrol.c``).
    """
    return str(limit_bytes // PAGE_BYTES * PAGE_BYTES) if limit_bytes else "max"


def oom_score_adj(qos: str, memory_request_bytes: int, capacity_bytes: int) -> int:
    """``oom_score_adj`` of a regular container's processes.

    ``GetContainerOOMScoreAdjust``, ``pkg/kubelet/qos/policy.go``. ``memory_request_bytes`` is the
    container's request, ``capacity_bytes`` the machine's memory, not the allocatable part. Node-critical
    pods, sidecars and real pod-level requests follow further rules:
    :func:`lab.rules.pods.container_oom_score_adj`.
    """
    if qos == GUARANTEED:
        return GUARANTEED_OOM_SCORE_ADJ
    if qos == BEST_EFFORT:
        return BEST_EFFORT_OOM_SCORE_ADJ
    adjust = 1000 - 1000 * memory_request_bytes // capacity_bytes
    return min(max(adjust, 1000 + GUARANTEED_OOM_SCORE_ADJ), BEST_EFFORT_OOM_SCORE_ADJ - 1)


# The back-references make slice, tier and pod agree: a BestEffort pod below the Burstable slice is no match.
_SYSTEMD_PATH = re.compile(
    r"(?:^|/)(?P<root>(?:[^/]+-)?)kubepods\.slice/(?P=root)kubepods"
    r"(?:-pod[\w.]+\.slice(?=/|$)|-(?P<tier>burstable|besteffort)\.slice"
    r"(?:$|/(?P=root)kubepods-(?P=tier)-pod[\w.]+\.slice(?=/|$)))"
)
_CGROUPFS_PATH = re.compile(
    r"(?:^|/)kubepods/(?:pod[\w.-]+(?=/|$)|(?P<tier>burstable|besteffort)(?:$|/pod[\w.-]+(?=/|$)))"
)


def qos_from_path(path: str) -> str | None:
    """QoS class that a cgroup path stands for; None when it is neither a pod's nor a QoS tier's.

    ``path`` may be a line of ``/proc/PID/cgroup`` (``0::/kubepods.slice/…``), a path under the mount, below a
    pod, or below another cgroup (kind, nested nodes); the innermost match counts. ``kubepods`` alone is None:
    all classes live below it.
    """
    text = path.strip().rstrip("/")
    found = [*_SYSTEMD_PATH.finditer(text), *_CGROUPFS_PATH.finditer(text)]
    if not found:
        return None
    return _CLASSES[max(found, key=lambda match: match.start())["tier"] or ""]


def fair_share(
    cpus: float, tree: Mapping[str, tuple[float, Mapping[str, tuple[float, float]]]]
) -> dict[str, dict[str, float]]:
    """Cores that an ideal fluid scheduler gives each pod of a two-level tree of weights.

    ``tree``: slice name to (weight, pods), pods: name to (weight, demand in cores). What a slice or pod
    does not demand goes to its siblings by weight. A Guaranteed pod is a slice of its own with its pod's
    weight. Real weights act per run queue, so a measurement may differ.
    """
    slices = {name: (weight, sum(demand for _, demand in pods.values())) for name, (weight, pods) in tree.items()}
    shares = _fill(cpus, slices)
    return {name: _fill(shares[name], pods) for name, (_, pods) in tree.items()}


def _fill(capacity: float, children: Mapping[str, tuple[float, float]]) -> dict[str, float]:
    """Water-filling: children (weight, demand) in order of demand per weight, so each pass is final."""
    ordered = sorted(children.items(), key=lambda item: item[1][1] / item[1][0])
    left = capacity
    given: dict[str, float] = {}
    for position, (name, (weight, demand)) in enumerate(ordered):
        waiting = math.fsum(other for _, (other, _) in ordered[position:])
        given[name] = min(demand, left * weight / waiting)
        left -= given[name]
    return {name: given[name] for name in children}
