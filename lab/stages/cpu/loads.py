"""The roles and loads of the pods in the cpu stage. The stage adds busy processes only to a pod that has none."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.core.model import JSON
from lab.experiment.cases import HELPERS
from lab.experiment.loads import SPIN
from lab.experiment.model import Experiment
from lab.experiment.schema import Load, to_tuple
from lab.manifest.workloads import list_containers
from lab.stages.common.other_work.contention import NEIGHBOURS

WRITTEN_NEIGHBOUR = "neighbour's busy"
"""The input of a stamp that tells a written number of processes from one for each CPU, which can render the same."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Demand:
    """The busy processes in a window. The defaults are what a window without this record has to show."""

    target: int = 1
    neighbour: int = NEIGHBOURS
    cpus: int = NEIGHBOURS
    fills_node: bool = True
    """Whether the neighbour alone keeps all CPUs busy. Otherwise, idle time is a result and no disturbance."""
    cgroup: str = "target-container"
    """The cgroup whose usage is the result: that of the pod, if another container than the first is busy."""


def select_neighbour(experiment: Experiment) -> str:
    """Return the busy neighbour: by default, the built-in one."""
    return experiment.get_settings("cpu").neighbour or "neighbour"


def select_pods(experiment: Experiment) -> tuple[str, ...]:
    """Return the pods to compare, the baseline first."""
    others = tuple(name for name in experiment.pods if name != select_neighbour(experiment))
    return to_tuple(experiment.get_settings("cpu").compare, others)


def count_written(experiment: Experiment, name: str) -> int:
    """Return the busy processes that the user has given to the containers and sidecars of a pod."""
    if name in HELPERS:
        return 0
    case = experiment.cases[name]
    return sum(case.get_load(container).busy for container in case.running_containers)


def choose_default(experiment: Experiment, name: str, cpus: int = NEIGHBOURS) -> int:
    """Return the busy processes of a pod that has none."""
    return max(NEIGHBOURS, cpus) if name == select_neighbour(experiment) else 1


def choose_load(experiment: Experiment, name: str, cpus: int = NEIGHBOURS) -> dict[str, Any]:
    """Return the load of a pod's first container, which must outlive its windows."""
    case = experiment.cases[name]
    load = {key: getattr(case, key) for key in Load.__struct_fields__ if getattr(case, key) != getattr(Load(), key)}
    if case.lives_s:
        load["lives_s"] = 0
    if not count_written(experiment, name):
        load["busy"] = choose_default(experiment, name, cpus)
    return load


def is_default(experiment: Experiment, name: str, cpus: int) -> bool:
    """Return whether a pod runs the stage's own load and nothing else."""
    default = choose_default(experiment, name, cpus)
    return choose_load(experiment, name, cpus) == {"busy": default} and count_written(experiment, name) <= default


def count_processes(experiment: Experiment, name: str, cpus: int) -> int:
    """Return the busy processes of a pod. A template with a command of its own needs only one."""
    if SPIN.strip() not in str(experiment.render_spec(name, **choose_load(experiment, name, cpus))):
        return 1
    return count_written(experiment, name) or choose_default(experiment, name, cpus)


def describe_demand(experiment: Experiment, name: str, cpus: int, pods: Mapping[str, JSON]) -> Demand:
    """Return what a window of a pod has to show. ``pods`` are the stored specs, to which a LimitRange can add."""
    neighbour = select_neighbour(experiment)
    processes = count_processes(experiment, neighbour, cpus)
    spec = pods.get(neighbour) or experiment.render_spec(neighbour)
    has_limit = any("cpu" in owner.get("resources", {}).get("limits", {}) for owner in (spec, *list_containers(spec)))
    is_pinned = experiment.kubelet.get("cpuManagerPolicy") == "static" or experiment.program is not None
    is_only_first = count_written(experiment, name) <= experiment.cases[name].busy
    return Demand(
        target=count_processes(experiment, name, cpus),
        neighbour=processes,
        cpus=cpus,
        fills_node=processes >= cpus and not has_limit and not is_pinned,
        cgroup="target-container" if is_only_first else "target-pod",
    )
