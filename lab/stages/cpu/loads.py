"""Choose the pods of the cpu stage, and the number of busy loops that each of them runs.

The user can set that number for a pod with ``busy`` in cases.toml. Otherwise the stage uses a default.
"""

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
"""A marker that is stored with a cpu result if the user has set the number of busy processes in the competing pod.

By default, that number grows with the node's CPUs. The marker keeps the two kinds of result apart, even if the user's
number happens to equal the default.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Demand:
    """How many busy processes the measured pod (``target``) and the competing pod (``neighbour``) must run.

    A CPU measurement is invalid if a pod runs fewer. Do not change the defaults: old results did not store these
    numbers, and are checked against the defaults.
    """

    target: int = 1
    neighbour: int = NEIGHBOURS
    cpus: int = NEIGHBOURS
    fills_node: bool = True
    """Whether the neighbour pod alone can keep all CPUs busy. If it can, an idle CPU shows that it did not compete.

    The measurement is then invalid.
    """
    cgroup: str = "target-container"
    """The cgroup whose CPU usage is reported for the measured pod.

    Normally this is ``target-container``, the pod's first container. If another container of the same pod also runs
    busy loops, it is ``target-pod``, the whole pod.
    """


def select_neighbours(experiment: Experiment) -> tuple[str, ...]:
    """Return the names of the pods that compete for CPU, one at a time. By default, that is the lab's ``neighbour``."""
    return to_tuple(experiment.get_settings("cpu").neighbour, ("neighbour",))


def is_idle(experiment: Experiment, name: str) -> bool:
    """Return whether a pod is a neighbour with a written ``busy = 0``, which leaves the node idle."""
    case = experiment.cases[name]
    is_busy = any(case.get_load(container).busy for container in case.running_containers)
    return name in select_neighbours(experiment) and "busy" in case.written_keys and not is_busy


def select_pods(experiment: Experiment) -> tuple[str, ...]:
    """Return the names of the pods whose CPU usage is compared. The first pod is the baseline."""
    others = tuple(name for name in experiment.pods if name not in select_neighbours(experiment))
    return to_tuple(experiment.get_settings("cpu").compare, others)


def count_written(experiment: Experiment, name: str) -> int:
    """Return how many busy processes the user has set (``busy`` in cases.toml) for a pod's containers and sidecars."""
    if name in HELPERS:
        return 0
    case = experiment.cases[name]
    return sum(case.get_load(container).busy for container in case.running_containers)


def choose_default(experiment: Experiment, name: str, cpus: int = NEIGHBOURS) -> int:
    """Return a pod's default number of busy processes.

    A measured pod gets one. The competing pod gets one for each of the node's ``cpus``, but at least two.
    """
    return max(NEIGHBOURS, cpus) if name in select_neighbours(experiment) else 1


def choose_load(experiment: Experiment, name: str, cpus: int = NEIGHBOURS) -> dict[str, Any]:
    """Return the settings for what a pod's first container does in the cpu stage, such as ``{"busy": 1}``.

    The settings come from cases.toml, with two changes. If the user has set no busy processes, the stage adds its
    default number of them, except in an idle neighbour. If the user has limited the container's lifetime (``lives_s``),
    the limit is removed, so that the container does not exit during a measurement.
    """
    case = experiment.cases[name]
    load = {key: getattr(case, key) for key in Load.__struct_fields__ if getattr(case, key) != getattr(Load(), key)}
    if case.lives_s:
        load["lives_s"] = 0
    if not count_written(experiment, name) and not is_idle(experiment, name):
        load["busy"] = choose_default(experiment, name, cpus)
    return load


def is_default(experiment: Experiment, name: str, cpus: int) -> bool:
    """Return whether a pod runs only the stage's default busy loops. A pod that also allocates memory does not."""
    default = choose_default(experiment, name, cpus)
    return choose_load(experiment, name, cpus) == {"busy": default} and count_written(experiment, name) <= default


def count_processes(experiment: Experiment, name: str, cpus: int) -> int:
    """Return how many busy processes a pod should run. A pod whose template sets its own command counts as 1."""
    if is_idle(experiment, name):
        return 0
    if SPIN.strip() not in str(experiment.render_spec(name, **choose_load(experiment, name, cpus))):
        return 1
    return count_written(experiment, name) or choose_default(experiment, name, cpus)


def describe_demand(experiment: Experiment, name: str, neighbour: str, cpus: int, pods: Mapping[str, JSON]) -> Demand:
    """Return the conditions for a valid measurement of pod ``name``, such as the number of busy processes in each pod.

    ``pods`` has the specs that the API server stored, by pod name. The specs show whether the competing pod has a CPU
    limit. If it does, the measurement is valid even if some CPUs are idle.
    """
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
