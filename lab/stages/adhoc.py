"""The stage of `lab try`: create pods and read their cgroups, or record why a pod is not running."""

from __future__ import annotations

import json
import math
import os
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from fractions import Fraction
from itertools import product
from pathlib import Path

from lab.core.model import JSON, LabError, Raw, UsageError
from lab.experiment import NAMESPACE, Experiment
from lab.experiment.cases import Case
from lab.experiment.needs import find_references
from lab.manifest.pods import build_pod, make_pod_name, select_metadata
from lab.manifest.workloads import CONFIG_KINDS, Object, Workload, drop_nulls, get_mapping
from lab.rules.defaults import aggregate, apply_defaults, parse_resource_list
from lab.rules.overhead import apply_overhead
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour
from lab.rules.quantities import parse_memory_bytes
from lab.stages import kernel, qos_class
from lab.stages.context import StageContext

FAILURES_FILE = "not-running.json"
SYSTEM_MIB = 3072
"""Memory that a node needs besides its pods, including the eviction threshold of 2 GiB."""
MAX_OVERCOMMIT = 32
"""The largest ratio of node to host memory. A node allocates only what it uses, plus 1/64 for page metadata."""


def size_node(workloads: Sequence[Workload], most_cpus: int | None, least_cpus: int = 1) -> tuple[int, int]:
    """Return the CPUs and MiB of a node that fits all workloads. Raise UsageError if that is too large."""
    cpus = memory = Fraction(0)
    for workload in workloads:
        # Any version will do: defaulting differs, but the total request does not.
        try:
            pod = apply_defaults(workload.spec, Behaviour.FIXED.defaults, workload.get_context("LimitRange"))
            spec = apply_overhead(workload.spec, workload.get_context("RuntimeClass"))
            overhead = parse_resource_list(spec, "overhead")
        except LabError:
            # The API server rejects this pod, so it needs no room.
            continue
        cpus += compute_pod_request(pod, "cpu", overhead)
        memory += compute_pod_request(pod, "memory", overhead) / (1 << 20)
    # Under User-Mode Linux, lock contention makes a second CPU a net loss.
    vcpus = max(2 if most_cpus is None else 1, math.ceil(cpus), least_cpus)
    memory_mib = max(4096, math.ceil(memory * 11 / 10) + SYSTEM_MIB)
    subject = f"{len(workloads)} pods together request" if len(workloads) > 1 else f"{workloads[0].title} requests"
    advice = "lower the requests, or use `lab why`, which needs no node"
    if most_cpus is not None and vcpus > most_cpus:
        raise UsageError(f"{subject} {float(cpus):g} CPUs, but without KVM a node has {most_cpus} at most: {advice}")
    if memory_mib > MAX_OVERCOMMIT * _read_host_mib():
        raise UsageError(f"{subject} {float(memory / 1024):g} GiB of memory, too much for a node here: {advice}")
    return vcpus, memory_mib


def measure_limits(workloads: Sequence[Workload]) -> tuple[int, int]:
    """Return the CPUs and MiB that real programs may use within their limits, up to the size of this machine."""
    cpus = memory = Fraction(0)
    for workload in workloads:
        with suppress(LabError):
            pod = apply_defaults(workload.spec, Behaviour.FIXED.defaults, workload.get_context("LimitRange"))
            limits = {**aggregate(pod, "limits"), **(pod.block.limits if pod.block else {})}
            cpus, memory = max(cpus, limits.get("cpu", cpus)), memory + limits.get("memory", 0)
    return min(math.ceil(cpus), os.cpu_count() or 1), min(math.ceil(memory / (1 << 20)), _read_host_mib())


def _read_host_mib() -> int:
    return os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20


def count_huge_pages(workloads: Sequence[Workload]) -> dict[str, int]:
    """Return the number of huge pages that the workloads need, by the page sizes of x86-64."""
    pages = Counter[str]()
    for workload, size in product(workloads, ("2Mi", "1Gi")):
        with suppress(LabError):
            pod = apply_defaults(workload.spec, Behaviour.FIXED.defaults, ())
            pages[size] += math.ceil(compute_pod_request(pod, f"hugepages-{size}", {}) / parse_memory_bytes(size))
    return dict(+pages)


def build_experiment(workloads: Sequence[Workload], folder: Path, node: JSON, **tables: JSON) -> Experiment:
    """Return an experiment in which workloads with the same context objects share a namespace."""
    cases: dict[str, Case] = {}
    contexts: list[tuple[Object, ...]] = []
    used = {(kind, name) for workload in workloads for kind, name, _ in find_references(workload.spec)}
    for workload in workloads:
        index = [*contexts, workload.context].index(workload.context)
        namespace = f"{NAMESPACE}-try-{index}" if index else NAMESPACE
        if index == len(contexts):
            contexts.append(workload.context)
            objects = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}]
            for number, obj in enumerate(workload.context):
                name = get_mapping(obj, "metadata").get("name") or f"unnamed-{number}"
                if obj["kind"] not in CONFIG_KINDS or (obj["kind"], str(name)) in used:
                    objects.append(drop_nulls({**obj, "metadata": {"name": name}, "status": None}))
            cases[f"{namespace}.objects"] = Case(template="", namespace=namespace, objects=tuple(objects))
        pod, name = build_pod(workload), make_pod_name(workload)
        cases[name] = Case(name=name, namespace=namespace, spec=pod["spec"], metadata=select_metadata(pod))
    return Experiment.from_cases(folder, {"node": node, **tables}, cases)


def collect(ctx: StageContext) -> None:
    """Read the cgroups of the pods that run, and record why the others do not."""
    ctx.save(FAILURES_FILE, json.dumps(qos_class.measure_pods(ctx, "kernel"), indent=1) + "\n")


def read_failures(raw: Raw) -> dict[str, str]:
    """Return why pods are not running, by name."""
    return dict(json.loads(raw[FAILURES_FILE]))


STAGE = replace(kernel.STAGE, title="creating the pods", collect=collect)
