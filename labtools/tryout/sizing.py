"""Size a node for the workloads of `lab try`."""

import math
import os
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from fractions import Fraction
from typing import NamedTuple

from msgspec import structs

from lab.core.formatting import MIB, format_amount
from lab.core.model import LabError, UsageError
from lab.experiment.model import Experiment
from lab.kubernetes.contract import DEFAULT_THRESHOLD
from lab.manifest.workloads import Workload
from lab.nodes.contract import MachineSize
from lab.rules.defaults import PodResources, aggregate, apply_defaults, parse_resource_list
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour
from lab.rules.quantities import parse_memory_bytes
from labtools.admission.overhead import apply_overhead

NODE_HEADROOM_MIB = 3072
"""The memory that a node gets besides the pods' requests, for the system and for programs that use more."""
MEMORY_MARGIN = Fraction(11, 10)
LEAST_NODE_MIB = 512
MAX_OVERCOMMIT = 32
"""The largest ratio of node to host memory. A node allocates only what it uses, plus 1/64 for page metadata."""


class Size(NamedTuple):
    """CPUs and memory. 0 means that there is no requirement."""

    cpus: int = 0
    memory_mib: int = 0


ANY = Size()


def fit_node(
    experiment: Experiment, turns: Sequence[Sequence[Workload]], chosen: Size, most_cpus: int | None, least: Size
) -> Experiment:
    """Return the experiment with a node for each of its turns. ``most_cpus`` is the maximum under User-Mode Linux."""
    cpus, memory_mib = find_largest([size_node(turn, most_cpus, least, chosen) for turn in turns])
    pages: Counter[str] = Counter()
    if not most_cpus:
        for turn in turns:
            pages |= Counter(count_huge_pages(turn))
    if not chosen.memory_mib:
        pages_bytes = sum(count * parse_memory_bytes(size) for size, count in pages.items())
        memory_mib += pages_bytes >> 20
    node = structs.replace(experiment.node, cpus=cpus, memory_mib=memory_mib, hugepages=dict(pages))
    return replace(experiment, node=node)


def limit_node(experiment: Experiment, machine: MachineSize) -> Experiment:
    """Return the experiment with no more than the machine has. A pod that has a turn to itself needs no margin."""
    cpus = min(experiment.node.cpus, machine.vcpus)
    memory_mib = min(experiment.node.memory_mib, machine.memory_mib)
    return replace(experiment, node=structs.replace(experiment.node, cpus=cpus, memory_mib=memory_mib))


def find_largest(sizes: Sequence[Size]) -> Size:
    """Return the smallest size that covers each of these."""
    return Size(max(size.cpus for size in sizes), max(size.memory_mib for size in sizes))


def find_memory_limit() -> int:
    """Return the most MiB that a node can have."""
    return MAX_OVERCOMMIT * _read_host_mib()


def estimate_allocatable_mib(memory_mib: int) -> Fraction:
    """Return a lower bound for a node of this size: its kernel and the eviction threshold take the rest."""
    return Fraction(memory_mib * 31, 32) - 200


def check_memory(memory_mib: int) -> None:
    """Raise UsageError if no node can have the memory that the user has chosen."""
    most_mib = find_memory_limit()
    if not LEAST_NODE_MIB <= memory_mib <= most_mib:
        limit = f"a node on this machine has from {LEAST_NODE_MIB}Mi to {most_mib >> 10}Gi"
        raise UsageError(f"--node-memory {memory_mib}Mi: {limit}")


def size_node(workloads: Sequence[Workload], most_cpus: int | None, least: Size = ANY, chosen: Size = ANY) -> Size:
    """Return the ``chosen`` size, or else one that fits all workloads. Raise UsageError if a node cannot have it."""
    size = _compute_size(workloads, most_cpus, least, chosen)
    if excess := _explain_excess(workloads, size, most_cpus):
        if len(workloads) == 1:
            raise UsageError(f"{workloads[0].title} requests {excess}")
        advice = "select fewer with -n or --exclude"
        raise UsageError(f"{len(workloads)} pods together request {excess}: {advice}")
    return size


def explain_too_large(workload: Workload, chosen: Size, most_cpus: int | None) -> str:
    """Return why no node can have the size that a pod needs, or an empty string."""
    size = _compute_size([workload], most_cpus, ANY, chosen)
    excess = _explain_excess([workload], size, most_cpus)
    return f"the request is {excess}" if excess else ""


def explain_exceeds_machine(workload: Workload, machine: MachineSize) -> str:
    """Return why a pod cannot fit on a droplet or a host, or an empty string."""
    cpus, requested_mib = sum_requests([workload])
    threshold_mib = parse_memory_bytes(DEFAULT_THRESHOLD) // MIB
    most_mib = max(0, machine.memory_mib - threshold_mib)
    clauses = []
    if cpus > machine.vcpus:
        clauses.append(f"{format_amount(float(cpus), 'CPUs')}, but the node has {machine.vcpus} at most")
    if requested_mib > most_mib:
        clauses.append(f"{math.ceil(requested_mib)} MiB of memory, but the node has {most_mib} MiB for pods at most")
    if not clauses:
        return ""
    return f"the request is {', and '.join(clauses)}; use a larger --size or --host"


def sum_requests(workloads: Sequence[Workload]) -> tuple[Fraction, Fraction]:
    """Return the CPUs and the MiB that one pod of each workload requests."""
    cpus = sum(_iter_requests(workloads, "cpu"), Fraction(0))
    memory = sum(_iter_requests(workloads, "memory"), Fraction(0))
    return cpus, memory / MIB


def measure_storage_mib(workload: Workload) -> Fraction:
    return sum(_iter_requests([workload], "ephemeral-storage"), Fraction(0)) / MIB


def _compute_size(workloads: Sequence[Workload], most_cpus: int | None, least: Size, chosen: Size) -> Size:
    cpus, requested_mib = sum_requests(workloads)
    # Under User-Mode Linux, lock contention makes a second CPU a net loss.
    default_cpus = 2 if most_cpus is None else 1
    vcpus = chosen.cpus or max(default_cpus, math.ceil(cpus), least.cpus)
    pods_mib = max(math.ceil(requested_mib * MEMORY_MARGIN), least.memory_mib)
    return Size(vcpus, chosen.memory_mib or max(4096, pods_mib + NODE_HEADROOM_MIB))


def _explain_excess(workloads: Sequence[Workload], size: Size, most_cpus: int | None) -> str:
    cpus, requested_mib = sum_requests(workloads)
    clauses = []
    if most_cpus is not None and size.cpus > most_cpus:
        clauses.append(f"{format_amount(float(cpus), 'CPUs')}, but without KVM a node has {most_cpus} at most")
    if size.memory_mib > find_memory_limit():
        clauses.append(f"{format_amount(float(requested_mib / 1024), 'GiB')} of memory, too much for a node here")
    return ", and ".join(clauses)


def add_room_to_grow(experiment: Experiment, workloads: Sequence[Workload]) -> Experiment:
    """Return the experiment with a node on which all memory limits can be doubled four times, if this machine allows.

    A leak fills the node, so it gets at most half of this machine's memory.
    """
    wanted_mib = min(16 * measure_limits(workloads).memory_mib + NODE_HEADROOM_MIB, _read_host_mib() // 2)
    memory_mib = max(wanted_mib, experiment.node.memory_mib or 0)
    return replace(experiment, node=structs.replace(experiment.node, memory_mib=memory_mib))


def measure_limits(workloads: Sequence[Workload]) -> Size:
    """Return what real programs may use within their limits, up to the size of this machine."""
    cpus = Fraction(0)
    memory = Fraction(0)
    for pod, _ in _iter_pods(workloads):
        limits = dict(aggregate(pod, "limits"))
        if pod.block:
            limits.update(pod.block.limits)
        cpus = max(cpus, limits.get("cpu", cpus))
        memory += limits.get("memory", 0)
    return Size(
        cpus=min(math.ceil(cpus), os.cpu_count() or 1),
        memory_mib=min(math.ceil(memory / MIB), _read_host_mib()),
    )


def count_huge_pages(workloads: Sequence[Workload]) -> dict[str, int]:
    """Return the number of huge pages that the workloads need, by the page sizes of x86-64."""
    pages: Counter[str] = Counter()
    for size in ("2Mi", "1Gi"):
        for request in _iter_requests(workloads, f"hugepages-{size}"):
            pages[size] += math.ceil(request / parse_memory_bytes(size))
    return {size: count for size, count in pages.items() if count > 0}


def _iter_requests(workloads: Sequence[Workload], resource: str) -> Iterator[Fraction]:
    return (compute_pod_request(pod, resource, overhead) for pod, overhead in _iter_pods(workloads))


def _iter_pods(workloads: Sequence[Workload]) -> Iterator[tuple[PodResources, dict[str, Fraction]]]:
    """Yield each pod and its overhead. A pod that cannot be parsed needs no room: the API server rejects it."""
    for workload in workloads:
        with suppress(LabError):
            # Any version will do: defaulting differs, but the total request does not.
            pod = apply_defaults(workload.spec, Behaviour.FIXED.defaults, workload.get_context("LimitRange"))
            spec = apply_overhead(workload.spec, workload.get_context("RuntimeClass"))
            yield pod, dict(parse_resource_list(spec, "overhead"))


def _read_host_mib() -> int:
    return os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20
