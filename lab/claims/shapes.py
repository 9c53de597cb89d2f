"""The names in each stage's view, so that `lab plan` can check a claim before anything is measured."""

from collections.abc import Mapping, Sequence

from lab.experiment.model import Experiment
from lab.experiment.schema import to_tuple
from lab.stages import by_name
from lab.stages.common.values.declarations import Keys, Shape
from lab.stages.common.values.pod_values import name_file
from lab.stages.cpu.loads import select_neighbours

CONDITIONS = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable")
RESOURCES = ("cpu", "memory", "pods", "ephemeral-storage", "hugepages-2Mi", "hugepages-1Gi")
SLICES = ("kubepods.slice", "kubepods-burstable.slice", "kubepods-besteffort.slice")
CGROUP_LAYOUT = ("cgroupRoot", "cgroupDriver")
"""The settings of the kubelet that change those names."""
CGROUP_SCRIPTS = frozenset({"pod_cgroups.py", "labnode.py"})


def describe_view(stage: str, experiment: Experiment) -> Mapping[str, Shape]:
    return by_name[stage].record.describe(_list_keys(stage, experiment))


def _list_keys(stage: str, experiment: Experiment) -> Keys:
    # Unlike experiment.pods, this includes the pods that --path adds.
    pods = []
    containers: list[str] = []
    for name, case in experiment.cases.items():
        if case.is_pod and not experiment.is_built_in(name):
            # Only a step makes a pod static.
            pods.append(experiment.name_pod(name) if stage == "steps" else name)
            containers += case.containers
    files = to_tuple(experiment.get_settings(stage).files)
    keys: dict[str, Sequence[str]] = {
        "pod": pods,
        "container": list(dict.fromkeys(containers)),
        "step": [step.name for step in experiment.steps],
        "file": [name_file(file) for file in files],
        "neighbour": select_neighbours(experiment),
        "condition": CONDITIONS,
        "resource": RESOURCES,
    }
    if _has_usual_slices(experiment):
        keys["slice"] = SLICES
    return keys


def _has_usual_slices(experiment: Experiment) -> bool:
    """Return whether the parents of the pods' cgroups have known names, and the lab's own script reads them."""
    settings = [experiment.kubelet, *(step.kubelet or {} for step in experiment.steps)]
    moves_pods = any(name in table for table in settings for name in CGROUP_LAYOUT)
    return not moves_pods and CGROUP_SCRIPTS.isdisjoint(experiment.edited_scripts)
