"""The kernel stage: compare the cgroup settings of pods with the formulas of the kubelet and the runtime."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import partial
from typing import Any

from lab.experiment import Experiment
from lab.experiment.schema import to_tuple
from lab.nodes.host import Command
from lab.observe.node import (
    CGROUPS,
    FILES,
    CgroupFiles,
    NodeSnapshot,
    ObservedPod,
    compare_with_expected,
    list_mismatches,
    parse_snapshot,
)
from lab.stages import inside, qos_class
from lab.stages.context import StageContext
from lab.stages.contract import FAINT, Columns, Labels, Stage, Value, draw_pods, label_pods

MIB = 1 << 20

pods = partial(Experiment.select_pods, stage="kernel")


def list_extra_files(experiment: Experiment, stage: str) -> dict[str, str]:
    """Return the stamp input for additional cgroup files, such as ``cpuset.cpus.effective``."""
    files = to_tuple(experiment.get_settings(stage).files)
    return {"files": " ".join(files)} if files else {}


def save_extra_files(ctx: StageContext, stage: str, save_as: str) -> None:
    """Save the additional cgroup files of all pods and containers."""
    if files := list_extra_files(ctx.experiment, stage):
        names = (f"--include={name}" for name in files["files"].split())
        argv = ("grep", "--recursive", ".", f"{CGROUPS}/kubepods.slice", *names)
        ctx.save(save_as, ctx.host.run(Command(argv=argv, repeatable=True)).stdout)


def manifests(experiment: Experiment) -> dict[str, str]:
    """Render the pods and the built-in cases that the stage needs."""
    names = (*pods(experiment), "critical", "namespace")
    return experiment.render_stage("kernel", *names) | list_extra_files(experiment, "kernel")


def collect(ctx: StageContext) -> None:
    """Save the same output as the class stage, plus the Node object and additional cgroup files."""
    qos_class.collect(ctx, "kernel")
    ctx.save("node.json", ctx.get_node_json())
    save_extra_files(ctx, "kernel", "files.txt")


def view(node: NodeSnapshot) -> dict[str, Any]:
    """Return ``pods``, their parent slices, and ``mismatches``, which is None unless all values were read."""
    pods = node.pods.values()
    complete = all(actual is not None for pod in pods for _, actual, _ in compare_with_expected(pod))
    return {
        "pods": {pod.name: pod.view() for pod in pods},
        "parents": {name: files.view() for name, files in node.parents.items()},
        "mismatches": list_mismatches(pods) if complete else None,
    }


def row(node: NodeSnapshot, labels: Labels) -> dict[str, str]:
    """Return the CPU weights, limits and OOM scores of every pod."""
    cells = {}
    for name, label in label_pods(node.pods, labels):
        pod = node.pods[name]
        weights = [pod.files.cpu_weight, *(container.files.cpu_weight for container in pod.containers)]
        adjust, score = (pod.first.oom_score_adj, pod.first.oom_score) if pod.first else (None, None)
        cells[label] = (
            f"weight {'/'.join(map(_format, weights))}, CPU {format_file('cpu.max', pod.files)}, "
            f"memory {format_file('memory.max', pod.files)}, adj {_format(adjust)} (score {_format(score)})"
        )
    return cells


def format_file(file: str, files: CgroupFiles) -> str:
    """Format the value of a cgroup file for display."""
    value, unit = _convert(file, files)
    return f"{_format(value)} {unit if unit == 'MiB' else ''}".strip()


def _format(value: float | str | None) -> str:
    return "-" if value is None else f"{value:g}" if isinstance(value, float) else str(value)


def _convert(file: str, files: CgroupFiles) -> tuple[float | str | None, str]:
    """Return the value of a cgroup file, converted to CPUs or MiB, and its unit."""
    content: int | str | None = getattr(files, file.replace(".", "_"))
    if content is None or isinstance(content, int):
        return content, ""
    if file == "cpu.max":
        match = re.fullmatch(r"(\d+) ([1-9]\d*)", content)
        return (int(match[1]) / int(match[2]), "CPUs") if match else (content.removesuffix(" 100000"), "")
    return (int(content) / MIB, "MiB") if content.isdigit() else (content, "")


def describe_inside(pods: Iterable[ObservedPod]) -> list[str]:
    """Return a line for every pod with ``resourceFieldRef`` variables, memory-backed volumes or writes."""
    return [f"{pod.name}: {text}" for pod in pods if (text := pod.inside.describe())]


def notes(node: NodeSnapshot) -> list[str]:
    """List the formulas, the slice weights and all unexpected values."""
    unexpected = [
        f"{name} cpu_weight: {node.parents[name].cpu_weight}, formula gives {weight}"
        for name, weight in node.parents_expected.items()
        if name in node.parents and node.parents[name].cpu_weight not in (None, weight)
    ]
    weights = ", ".join(f"{name} {_format(files.cpu_weight)}" for name, files in sorted(node.parents.items()))
    return [
        f"weight pod/container: pods and slices linear (kubelet), containers {node.container_formula}",
        f"slice weights: {weights}",
        *describe_inside(node.pods.values()),
        *(f"not explained: {text}" for text in [*list_mismatches(node.pods.values()), *unexpected]),
    ]


def values(node: NodeSnapshot) -> list[Value]:
    """Return the cgroup settings of every pod, container and slice, and the OOM scores."""
    measurements = []

    def add(pod: str, title: str, files: CgroupFiles, source: str) -> None:
        for name in FILES:
            value, unit = _convert(name, files)
            measurements.append(
                Value(pod=pod, quantity=f"{title} {name}".strip(), value=value, unit=unit, source=source)
            )

    for name, pod in node.pods.items():
        measurements.append(Value(pod=name, quantity="slice", value=pod.slice, source=pod.files.source))
        add(name, "pod", pod.files, pod.files.source)
        for container in pod.containers:
            is_only = len(pod.containers) == 1
            title = "container" if is_only else f"container {container.name}"
            add(name, title, container.files, container.files.source or pod.locate_termination_message(container.name))
            for key, value in (("oom_score_adj", container.oom_score_adj), ("oom_score", container.oom_score)):
                quantity = key if is_only else f"{title} {key}"
                measurements.append(Value(pod=name, quantity=quantity, value=value, source=container.oom_source))
        for label, item in pod.inside.items():
            measurements.append(Value(pod=name, quantity=label, value=item.value, source=item.source))
    for name, files in sorted(node.parents.items()):
        add("", name, files, files.source)
    return measurements


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """Draw a table of CPU weights and oom_score_adj, coloured by QoS class."""

    def format_cell(node: NodeSnapshot, name: str) -> tuple[str, str]:
        pod = node.pods.get(name)
        if pod is None:
            return "-", FAINT
        text = f"weight {_format(pod.files.cpu_weight)}\noom {_format(pod.first.oom_score_adj if pod.first else None)}"
        return text, qos_class.COLOURS.get(pod.status_class or "", FAINT)

    draw_pods(axes, columns, labels, format_cell)


STAGE = Stage(
    name="kernel",
    title="Kernel numbers: weights, limits and OOM values",
    version=1,
    scripts=("labnode.py", "pod_cgroups.py", "oci_image.py", "node_facts.sh"),
    extra_scripts=lambda experiment: inside.select_scripts(experiment, pods(experiment)),
    pods=pods,
    manifests=manifests,
    seconds=lambda options: 5.0,
    collect=collect,
    parse=parse_snapshot,
    view=view,
    row=row,
    notes=notes,
    values=values,
    draw=draw,
)
