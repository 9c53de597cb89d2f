"""Convert requests, limits and QoS classes to cgroup values.

Two formulas convert CPU shares to ``cpu.weight``. The kubelet uses the linear one for pod and QoS cgroups. For
containers, runc uses the linear one before 1.3.2 and the log-quadratic one since.
"""

import enum
import math
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from lab.core.model import ParseError
from lab.core.sampled_quantities import BYTE_LISTS

Files = Mapping[str, int | str | None]
"""The values of a cgroup by file name, computed or read; None if unreadable. A weight is a number, and a limit has
the format of its file (``max`` for unlimited)."""
WEIGHT = "cpu.weight"
CPU_MAX = "cpu.max"
MEMORY_MAX = "memory.max"
OOM = "oom_score_adj"
"""A file of a container's processes, which is listed with those of its cgroup."""


class Unit(enum.Enum):
    """What the number in a cgroup file means."""

    COUNT = enum.auto()
    QUOTA = enum.auto()
    """Microseconds of CPU time in a period, which reports show as CPUs."""
    BYTES = enum.auto()


UNITS = {
    WEIGHT: Unit.COUNT,
    CPU_MAX: Unit.QUOTA,
    MEMORY_MAX: Unit.BYTES,
    "memory.min": Unit.BYTES,
    "memory.low": Unit.BYTES,
    "memory.high": Unit.BYTES,
    "memory.swap.max": Unit.BYTES,
}
"""The files that the lab reads from every cgroup. ``node-scripts/pod_cgroups.py`` repeats their names."""
_FILE_OF_BYTES = re.compile(r"(memory|hugetlb)_\w*(max|min|low|high|current|peak)")
_KEYS_OF_BYTES = re.compile(r"hugetlb_\w+_numa_stat|dmem_(capacity|max|min|low|current)")
"""The files in which every key counts bytes."""
_MEMORY_STAT_BYTES = frozenset({
    "anon", "file", "kernel", "kernel_stack", "pagetables", "sec_pagetables", "percpu", "sock", "vmalloc", "shmem",
    "zswap", "zswapped", "file_mapped", "file_dirty", "file_writeback", "swapcached", "anon_thp", "file_thp",
    "shmem_thp", "inactive_anon", "active_anon", "inactive_file", "active_file", "unevictable", "slab_reclaimable",
    "slab_unreclaimable", "slab", "hugetlb",
})  # fmt: skip
"""The other keys of ``memory.stat`` count pages or events. See the kernel's ``admin-guide/cgroup-v2.rst``."""

MIN_SHARES = 2
MAX_SHARES = 262144
QUOTA_PERIOD_US = 100_000
QUOTA_STEP_MILLI = 10
MIN_QUOTA_US = 1000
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
    """Convert millicores to CPU shares (``MilliCPUToShares``, ``pkg/kubelet/cm/helpers_linux.go``)."""
    return min(max(milli * 1024 // 1000, MIN_SHARES), MAX_SHARES)


def compute_linear_weight(shares: int) -> int:
    """Convert shares to ``cpu.weight`` (``getCPUWeight``, ``pkg/kubelet/cm/cgroup_manager_linux.go``)."""
    clamped = min(max(shares, MIN_SHARES), MAX_SHARES)
    return 1 + (clamped - MIN_SHARES) * 9999 // (MAX_SHARES - MIN_SHARES)


def compute_log_quadratic_weight(shares: int) -> int:
    """Convert shares to ``cpu.weight`` (``ConvertCPUSharesToCgroupV2Value``, ``opencontainers/cgroups`` v0.0.3)."""
    if shares <= MIN_SHARES:
        return 1
    if shares >= MAX_SHARES:
        return 10000
    log = math.log2(shares)
    exponent = (log * log + 125 * log) / 612 - 7 / 34
    return math.ceil(math.pow(10, exponent))


LINEAR = WeightFormula(name="linear", weight=compute_linear_weight)
LOG_QUADRATIC = WeightFormula(name="log-quadratic", weight=compute_log_quadratic_weight)

_RUNC_VERSION = re.compile(r"(?:runc version )?v?(\d+)\.(\d+)\.(\d+)(?![\d.])", re.ASCII)


def select_weight_formula(runc_version: str) -> WeightFormula:
    """Return the formula of a runc version: ``1.3.2``, ``v1.3.2`` or the output of ``runc --version``.

    The log-quadratic formula is in 1.3.2 and every 1.4 release; it was not backported to 1.2.
    """
    match = _RUNC_VERSION.match(runc_version.strip())
    if match is None:
        raise ParseError("not a runc version", runc_version)
    version = (int(match[1]), int(match[2]), int(match[3]))
    return LOG_QUADRATIC if version >= (1, 3, 2) else LINEAR


def compute_cpu_max(limit_milli: int, period_us: int = QUOTA_PERIOD_US) -> str:
    """Return ``cpu.max`` for a limit in millicores (0 for no limit): ``50000 100000`` or ``max 100000``.

    Follows ``MilliCPUToQuota`` (``pkg/kubelet/cm/helpers_linux.go``). The systemd cgroup driver
    then rounds up to a whole percent of a CPU (``addCPUQuota``, ``opencontainers/cgroups``).
    """
    if limit_milli == 0:
        return f"max {period_us}"
    quota_us = max(limit_milli * period_us // 1000, MIN_QUOTA_US)
    milli = math.ceil(quota_us * 1000 / period_us)
    rounded = milli + -milli % QUOTA_STEP_MILLI
    return f"{rounded * period_us // 1000} {period_us}"


def parse_cpus(cpu_max: str) -> float | None:
    """Return the CPUs that a ``cpu.max`` allows, or None if it has no quota."""
    match = re.fullmatch(r"(\d+) ([1-9]\d*)", cpu_max)
    return int(match[1]) / int(match[2]) if match else None


def compute_memory_max(limit_bytes: int) -> str:
    """Return ``memory.max`` for a limit (0 for none). The kernel rounds down to pages (``mm/memcontrol.c``)."""
    return str(limit_bytes // PAGE_BYTES * PAGE_BYTES) if limit_bytes else "max"


def compute_oom_score_adj(qos: str, memory_request_bytes: int, capacity_bytes: int) -> int:
    """Return a regular container's ``oom_score_adj`` (``GetContainerOOMScoreAdjust``, ``pkg/kubelet/qos/policy.go``).

    ``capacity_bytes`` is the node's capacity, not its allocatable memory. For node-critical pods, sidecars and
    pod-level requests, see :func:`lab.rules.pods.compute_container_oom_score_adj`.
    """
    if qos == GUARANTEED:
        return GUARANTEED_OOM_SCORE_ADJ
    if qos == BEST_EFFORT:
        return BEST_EFFORT_OOM_SCORE_ADJ
    adjust = 1000 - 1000 * memory_request_bytes // capacity_bytes
    return min(max(adjust, 1000 + GUARANTEED_OOM_SCORE_ADJ), BEST_EFFORT_OOM_SCORE_ADJ - 1)


# The back-references make slice, tier and pod agree: a BestEffort pod below the Burstable slice does not match.
_SYSTEMD_PATH = re.compile(
    r"(?:^|/)(?P<root>(?:[^/]+-)?)kubepods\.slice/(?P=root)kubepods"
    r"(?:-pod[\w.]+\.slice(?=/|$)|-(?P<tier>burstable|besteffort)\.slice"
    r"(?:$|/(?P=root)kubepods-(?P=tier)-pod[\w.]+\.slice(?=/|$)))"
)
_CGROUPFS_PATH = re.compile(
    r"(?:^|/)kubepods/(?:pod[\w.-]+(?=/|$)|(?P<tier>burstable|besteffort)(?:$|/pod[\w.-]+(?=/|$)))"
)


def parse_qos_from_path(path: str) -> str | None:
    """Return the QoS class of a cgroup path, or None if it is outside all pod and QoS cgroups.

    Accepts a file system path or a line of ``/proc/PID/cgroup``. In nested hierarchies, as in kind, the innermost match
    wins. ``kubepods`` itself has no class.
    """
    text = path.strip().rstrip("/")
    matches = [*_SYSTEMD_PATH.finditer(text), *_CGROUPFS_PATH.finditer(text)]
    if not matches:
        return None
    innermost = max(matches, key=lambda match: match.start())
    return _CLASSES[innermost["tier"] or ""]


def counts_bytes(names: Sequence[str]) -> bool:
    """Return whether a cgroup file, or a key in it, is a number of bytes. The names are those of claims.

    >>> [counts_bytes(names.split()) for names in ("memory_peak", "memory_stat file", "memory_events max")]
    [True, True, False]
    """
    match names:
        case [file]:
            return file in BYTE_LISTS or _FILE_OF_BYTES.fullmatch(file) is not None
        case ["memory_stat" | "memory_numa_stat", key, *_]:
            return key in _MEMORY_STAT_BYTES
        case ["io_stat", *_, key]:
            return key.endswith("bytes")
        case [file, _]:
            return _KEYS_OF_BYTES.fullmatch(file) is not None
    return False
