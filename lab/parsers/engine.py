"""Recognize the failures of a pod that the kernel of a local node can cause, and another node might not."""

import re
import signal
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from fractions import Fraction

from lab.core.model import ParseError, Raw
from lab.kubernetes.node_facts import KERNEL_LACKS, split_sections
from lab.manifest.workloads import Object, get_limits, list_containers, list_mappings
from lab.rules.quantities import parse_quantity

UNSUPPORTED_CALLS = "rseq, perf_event_open and NUMA calls such as get_mempolicy"
"""What the architecture lacks. docs/explanation/limits.md has the full list."""
SMALL_CPU_LIMIT = Fraction(1, 2)
"""Below this many CPUs, `kubectl exec POD -- true` takes more than a second."""
_MISSING_CALL = re.compile(r"function not implemented|ENOSYS|\b(rseq|perf_event_open|[gs]et_mempolicy|mbind)\b", re.I)
_MISSING_IPV6 = re.compile(r"address family not supported|EAFNOSUPPORT|net\.ipv6\.", re.I)
_SLOW = re.compile(r"deadline ?exceeded|timed out|probe failed|did not start in time| after \d+ s\b", re.I)
_CRASH_CODES = (128 + signal.SIGILL, 128 + signal.SIGABRT, 128 + signal.SIGSEGV)
_LISTS_CONTROLLERS = re.compile(r"\bcgroup_v1_proc=(1|y|t|on)", re.I)
_BEFORE_SUB_PATHS = re.compile(r" v?(1\.\d+|2\.[01])\.\d")


@dataclass(frozen=True, slots=True, kw_only=True)
class Engine:
    """What ran a node. ``kernel_lacks`` names the features that an outdated kernel lacks."""

    is_user_mode: bool = False
    kernel_lacks: str = ""
    is_unpatched: bool = False
    """Whether the lab had to build its kernel without ``kernel.patch``."""
    hides_controllers: bool = False
    """Whether /proc/cgroups lacks the memory controller. Only local nodes run a JVM, and both their kernels do."""
    ignores_sub_paths: bool = False
    """Whether its containerd is older than 2.2, and mounts the whole of an image volume (containerd#11578)."""

    @classmethod
    def from_raw(cls, raw: Raw) -> Engine:
        """Read the output that describes a node. If that is damaged, nothing is explained."""
        try:
            sections = split_sections(raw.get("node-facts.txt", ""))
        except ParseError:
            return cls()
        return cls(
            is_user_mode=sections.get("cpu-model") == "UML",
            kernel_lacks=raw.get(KERNEL_LACKS, "").strip(),
            is_unpatched=sections.get("kernel", "").endswith("-unpatched"),
            hides_controllers=not _LISTS_CONTROLLERS.search(sections.get("cmdline", "")),
            ignores_sub_paths=bool(_BEFORE_SUB_PATHS.search(sections.get("containerd", ""))),
        )

    def list_ignored_sub_paths(self, spec: Object) -> list[str]:
        """Return the image volumes that a container mounts with a ``subPath``, which this node's runtime ignores."""
        if not self.ignores_sub_paths:
            return []
        with_sub_path = set()
        for container in list_containers(spec):
            mounts = list_mappings(container, "volumeMounts")
            with_sub_path |= {mount["name"] for mount in mounts if mount.get("subPath") or mount.get("subPathExpr")}
        volumes = [volume["name"] for volume in list_mappings(spec, "volumes") if "image" in volume]
        return [name for name in volumes if name in with_sub_path]

    def explain(
        self, spec: Object, messages: Iterable[str], log: Iterable[str] = (), exit_codes: Iterable[int | None] = ()
    ) -> list[str]:
        """Return the possible causes of a failure. ``messages`` are from Kubernetes, and ``log`` from the pod."""
        if not self.is_user_mode:
            return []
        reported = "\n".join(messages)
        output = "\n".join([reported, *log])
        causes = []
        if _MISSING_CALL.search(output):
            cause = f"User-Mode Linux lacks {UNSUPPORTED_CALLS}"
            if self.kernel_lacks:
                cause += f", and this outdated kernel also lacks {self.kernel_lacks}"
            causes.append(cause)
        if _MISSING_IPV6.search(output) and "IPv6" in self.kernel_lacks:
            causes.append("the kernel from the exported folder is outdated and lacks IPv6")
        has_crashed = any(code in _CRASH_CODES for code in exit_codes)
        if has_crashed and (self.kernel_lacks or self.is_unpatched):
            causes.append("its kernel lacks the lab's current patch, and can crash a program that is short of memory")
        if _SLOW.search(reported) and (limit := _find_small_cpu_limit(spec)):
            causes.append(
                f"starts and exec probes count against the CPU limit of {limit}, "
                "and cost far more under User-Mode Linux; try a higher limit or a node with KVM"
            )
        return [f"the node may be the cause: {cause}" for cause in causes]


def _find_small_cpu_limit(spec: Object) -> str:
    limits = {}
    for owner in (spec, *list_containers(spec, init_last=True)):
        limit = get_limits(owner).get("cpu")
        with suppress(ParseError):
            limits[parse_quantity(limit or "0")] = str(limit)
    small = [cpus for cpus in limits if 0 < cpus < SMALL_CPU_LIMIT]
    return limits[min(small)] if small else ""
