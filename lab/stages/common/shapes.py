"""The names in each stage's view, so that `lab plan` can check a claim before anything is measured."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TypeAlias

from lab.experiment import HELPERS, NODE, POD, Experiment
from lab.experiment.schema import to_tuple
from lab.observe.node import ObservedCgroup

Shape: TypeAlias = "Mapping[str, Shape] | Each | None"
"""A record, a collection, or a value whose content is not checked."""
CONDITIONS = "Ready MemoryPressure DiskPressure PIDPressure NetworkUnavailable"
RESOURCES = ("cpu", "memory", "pods", "ephemeral-storage", "hugepages-2Mi", "hugepages-1Gi")
_OOM = "oom_score_adj_all oom_score_adj oom_score"


@dataclass(frozen=True, slots=True)
class Each:
    """A mapping whose keys are ``names`` of some ``kind``, or a list if that is empty. None allows any key."""

    item: Shape
    kind: str = ""
    names: Sequence[str] | None = None


def _record(values: str, **children: Shape) -> dict[str, Shape]:
    return {**dict.fromkeys(values.split()), **children}


def describe_view(stage: str, experiment: Experiment) -> Mapping[str, Shape]:
    """Return the shape of a stage's view."""
    # Unlike experiment.pods, this includes the pods that --path adds.
    cases = {name: case for name, case in experiment.cases.items() if name not in HELPERS and case.template == POD}
    names = [f"{name}-{NODE}" if case.static else name for name, case in cases.items()]
    containers = list(dict.fromkeys(name for case in cases.values() for name in case.containers))
    extra = [name.replace(".", "_") for name in to_tuple(experiment.get_settings(stage).files)]
    files = _record(" ".join([*ObservedCgroup().view(), *extra]))
    container = files | _record(f"kind {_OOM} expected env write")
    pod = _record(
        f"stored status_class cgroup_class cgroup_path expected_class class path {_OOM} expected",
        pod=files,
        container=files,
        volumes=Each(_record("size_mib used_mib"), "volume"),
    )

    def describe_pods(pod: Mapping[str, Shape], container: Shape = None) -> Each:
        return Each({**pod, "containers": Each(container, "container", containers)} if container else pod, "pod", names)

    if stage in ("class", "kernel"):
        rest = _record("agree") if stage == "class" else _record("mismatches", parents=Each(files, "slice"))
        return rest | {"pods": describe_pods(pod, container)}
    if stage == "quota":
        return {"pods": describe_pods(_record("answer"))}
    if stage == "cpu":
        return _record("ratio control control_all empty empty_all", pods=describe_pods(_record("cores all")))
    if stage == "watch":
        values = _record("ready restarts reason exit_code run_s peak_mib oom_kills throttled_periods log")
        pods = describe_pods(_record("qos peak_mib"), values)
        return {"pods": pods, "runs": Each({"pods": pods})}
    if stage == "steps":
        pod |= _record("uid phase reason message restarts resize shutdown_s")
        resources = Each(None, "resource", RESOURCES)
        step = _record(
            "number verb to answer message problem hangs available_mib killed killed_containers evicted ranked "
            "programs duration_s preempted",
            node=_record(CONDITIONS, capacity=resources, allocatable=resources),
            pods=describe_pods(pod, container | _record("restarts ended exit_code")),
        )
        return {"steps": Each(step, "step", [step.name for step in experiment.steps])}
    if stage in ("eviction", "eviction-priority"):
        return _record("orders rankings models oom_kills critical_last held")
    raise ValueError(f"the view of stage {stage} is not described")
