"""Turn the workloads of `lab try` into an experiment and a plan, and select the readings that answer it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from msgspec import structs

from lab.core.model import JSON, Cell, UsageError
from lab.experiment import NAMESPACE, Experiment
from lab.experiment.cases import Case
from lab.experiment.substitution.needs import find_references
from lab.manifest.pods import build_pod, make_pod_name, select_metadata
from lab.manifest.scope import select_security_labels
from lab.manifest.workloads import CONFIG_KINDS, Object, Workload, drop_nulls, get_mapping, get_namespace
from lab.results.reading import Reading
from lab.rules.quantities import parse_memory_bytes
from lab.runner import sizing
from lab.runner.records import Lab, Plan, new_run_id
from lab.runner.schedule import set_parallel
from lab.stages import by_name, kernel, select
from lab.stages.common.contract import Options
from lab.stages.cpu.stage import compute_required_cpus

USED_MIB = 1000
"""The host memory that a node uses while its pods are idle."""
DEFAULT_EVICTION = {"evictionHard": {"memory.available": "100Mi"}}
"""The kubelet's own threshold. The lab's would take 2 GiB from the allocatable memory."""
_ADMITTING = ("Namespace", "ResourceQuota")


def build_experiment(workloads: Sequence[Workload], folder: Path, **tables: JSON) -> Experiment:
    """Return an experiment in which workloads with equal context objects share a namespace.

    Quotas and Pod Security judge the originals in a *home* namespace, as the pods that run differ in number and spec.
    """
    cases: dict[str, Case] = {}
    contexts: list[list[Object]] = []
    homes: dict[object, str] = {}
    used = {(kind, name) for workload in workloads for kind, name, _ in find_references(workload.spec)}
    for workload in workloads:
        context = [
            obj
            for obj in workload.context
            if obj["kind"] not in _ADMITTING and (obj["kind"] not in CONFIG_KINDS or (obj["kind"], _name(obj)) in used)
        ]
        if context not in contexts:
            contexts.append(context)
        namespace = f"{NAMESPACE}-try-{index}" if (index := contexts.index(context)) else NAMESPACE
        cases.setdefault(f"{namespace}.objects", _build_namespace(namespace, context))
        home = ""
        if admitting := workload.get_context(*_ADMITTING):
            key = workload.namespace or get_namespace(admitting[0]), *map(id, admitting)
            home = homes.setdefault(key, f"{NAMESPACE}-home-{len(homes) + 1}")
            cases.setdefault(f"{home}.objects", _build_namespace(home, workload.get_context("LimitRange", *_ADMITTING)))
        pod, name = build_pod(workload), make_pod_name(workload)
        cases[name] = Case(
            name=name, namespace=namespace, spec=pod["spec"], metadata=select_metadata(pod), origin=workload.origin,
            home=home, replicas=workload.parallel_pods if workload.get_context("ResourceQuota") else 0,
        )  # fmt: skip
    return Experiment.from_cases(folder, tables, cases)


def _name(obj: Object) -> str:
    return str(get_mapping(obj, "metadata").get("name") or "")


def _build_namespace(name: str, context: Sequence[Object]) -> Case:
    """Return a namespace with the Pod Security labels and the other objects of a context."""
    labels = {k: v for obj in context if obj["kind"] == "Namespace" for k, v in select_security_labels(obj).items()}
    objects: list[JSON] = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels or None}}
    ]
    for number, obj in enumerate(context):
        if obj["kind"] != "Namespace":
            objects.append({**obj, "metadata": {"name": _name(obj) or f"unnamed-{number}"}, "status": None})
    return Case(template="", namespace=name, objects=tuple(map(drop_nulls, objects)))


def fit_node(
    experiment: Experiment, workloads: Sequence[Workload], chosen: sizing.Size, user_mode_cpus: int | None, *, cpu: bool
) -> Experiment:
    """Return the experiment with a node for its pods. ``user_mode_cpus`` is the maximum under User-Mode Linux."""
    if cpu and len({experiment.cases[name].namespace for name in experiment.pods}) > 1:
        raise UsageError("--cpu needs pods with the same LimitRanges: select one namespace with -n")
    limits = sizing.measure_limits(workloads) if experiment.node.real_images else sizing.Size()
    required = max(compute_required_cpus(experiment).values()) if cpu else 1
    least = limits._replace(cpus=max(required, min(limits.cpus, user_mode_cpus or limits.cpus)))
    cpus, memory_mib = sizing.size_node(workloads, user_mode_cpus, least, chosen)
    pages = {} if user_mode_cpus else sizing.count_huge_pages(workloads)
    if not chosen.memory_mib:
        memory_mib += sum(count * parse_memory_bytes(size) for size, count in pages.items()) >> 20
    return replace(experiment, node=structs.replace(experiment.node, cpus=cpus, memory_mib=memory_mib, hugepages=pages))


def build_plan(lab: Lab, workloads: Sequence[Workload], cells: Sequence[Cell], *, cpu: bool, keep: bool) -> Plan:
    """Return a quick run that reads the cgroups of the pods, or watches their own images."""
    real_images = lab.experiment.node.real_images
    plan = Plan(
        run_id=new_run_id(),
        cells=tuple(cells),
        stages=select(None, lab.experiment) if real_images else (kernel.TRY_STAGE, *[by_name["cpu"]] * cpu),
        options=Options(quick=True, reps=1),
        seed=0,
        keep="always" if keep else "never",
    )
    return set_parallel(plan, lab, None, USED_MIB + sizing.measure_limits(workloads).memory_mib * real_images)


def is_usable(reading: Reading, experiment: Experiment) -> bool:
    """Return whether a reading can be shown. Without real images, a pod that does not run is part of the answer."""
    return reading.observation is not None and not (experiment.node.real_images and reading.problem)
