"""Recognize the failures of a pod that User-Mode Linux can cause, and an ordinary node would not."""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from fractions import Fraction

from lab.core.model import ParseError, Raw
from lab.kubernetes.node_facts import KERNEL_LACKS, split_sections
from lab.manifest.workloads import Object, get_mapping, list_mappings
from lab.rules.quantities import parse_quantity

UNSUPPORTED = "rseq, perf_event_open and NUMA calls such as get_mempolicy"
"""What the architecture lacks. docs/nodes.md has the full list."""
SMALL_CPU_LIMIT = Fraction(1, 2)
"""Below this many CPUs, `kubectl exec POD -- true` takes more than a second."""
_MISSING_CALL = re.compile(r"function not implemented|ENOSYS|\b(rseq|perf_event_open|[gs]et_mempolicy|mbind)\b", re.I)
_MISSING_IPV6 = re.compile(r"address family not supported|EAFNOSUPPORT|net\.ipv6\.", re.I)
_SLOW = re.compile(r"deadline ?exceeded|timed out|probe failed|did not start in time| after \d+ s\b", re.I)


@dataclass(frozen=True, slots=True, kw_only=True)
class Engine:
    """What ran a node. ``kernel_lacks`` names the features that an outdated kernel lacks."""

    is_user_mode: bool = False
    kernel_lacks: str = ""

    @classmethod
    def from_raw(cls, raw: Raw) -> Engine:
        """Read the output that describes a node. If that is damaged, nothing is explained."""
        try:
            cpu_model = split_sections(raw.get("node-facts.txt", "")).get("cpu-model")
        except ParseError:
            return cls()
        return cls(is_user_mode=cpu_model == "UML", kernel_lacks=raw.get(KERNEL_LACKS, "").strip())

    def explain(self, spec: Object, messages: Iterable[str], log: Iterable[str] = ()) -> list[str]:
        """Return the possible causes of a failure. ``messages`` are from Kubernetes, and ``log`` from the pod."""
        if not self.is_user_mode:
            return []
        reported = "\n".join(messages)
        output = "\n".join([reported, *log])
        causes = []
        if _MISSING_CALL.search(output):
            cause = f"User-Mode Linux lacks {UNSUPPORTED}"
            if self.kernel_lacks:
                cause += f", and this outdated kernel also lacks {self.kernel_lacks}"
            causes.append(cause)
        if _MISSING_IPV6.search(output) and "IPv6" in self.kernel_lacks:
            causes.append("the kernel from the exported folder is outdated and lacks IPv6")
        if _SLOW.search(reported) and (limit := _find_small_cpu_limit(spec)):
            causes.append(
                f"starts and exec probes count against the CPU limit of {limit}, "
                "and cost far more under User-Mode Linux; try a higher limit or a node with KVM"
            )
        return [f"the node may be the cause: {cause}" for cause in causes]


def _find_small_cpu_limit(spec: Object) -> str:
    """Return the lowest CPU limit of a pod and its containers, if it is small."""
    limits = {}
    containers = list_mappings(spec, "containers")
    init_containers = list_mappings(spec, "initContainers")
    for owner in (spec, *containers, *init_containers):
        resources = get_mapping(owner, "resources")
        limit = get_mapping(resources, "limits").get("cpu")
        with suppress(ParseError):
            limits[parse_quantity(limit or "0")] = str(limit)
    small = [cpus for cpus in limits if 0 < cpus < SMALL_CPU_LIMIT]
    return limits[min(small)] if small else ""
