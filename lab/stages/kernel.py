"""Stage kernel: what the kernel holds for each pod and container, next to what the kubelet's and the runtime's formulas
give."""

from __future__ import annotations

import re
from typing import Any

from lab.experiment import Experiment
from lab.nodes.host import Command
from lab.observe.node import CGROUPS, FILES, Files, NodeSeen, compared, mismatches, see
from lab.stages.context import StageContext
from lab.stages.contract import (
    FAINT,
    Columns,
    Labels,
    Stage,
    Value,
    chosen_pods,
    draw_table,
    in_order,
    rendered,
    shown_names,
)
from lab.stages.qos_class import COLOURS

MIB = 1 << 20

pods = chosen_pods("kernel")


def more_files(experiment: Experiment, stage: str) -> dict[str, str]:
    """Other cgroup files that the experiment wants to see, such as ``cpuset.cpus.effective``, as input of a stage."""
    files = experiment.stages.get(stage, {}).get("files", ())
    return {"files": " ".join(files)} if files else {}


def save_more_files(ctx: StageContext, stage: str, save_as: str) -> None:
    """Save these files of every pod and container, where there are any to see."""
    if files := more_files(ctx.experiment, stage):
        names = (f"--include={name}" for name in files["files"].split())
        argv = ("grep", "--recursive", ".", f"{CGROUPS}/kubepods.slice", *names)
        ctx.save(save_as, ctx.host.run(Command(argv=argv, repeatable=True)).stdout)


def manifests(experiment: Experiment) -> dict[str, str]:
    """The pods, and what the lab needs next to them."""
    named = (*pods(experiment), "critical", "namespace")
    return rendered(experiment, "kernel", *named) | more_files(experiment, "kernel")


def collect(ctx: StageContext) -> None:
    """Every cgroup level and every process of each pod."""
    ctx.ensure_critical()
    ctx.apply_objects("kernel")
    started = ctx.ensure_pods(pods(ctx.experiment))
    ctx.save("pods.json", ctx.kubectl.get_text("pods", "-A"))
    ctx.save("node.json", ctx.node_object())
    words = [f"{pod.name}={pod.uid}" for pod in started.values()]
    ctx.save("cgroups.jsonl", ctx.script("pod_cgroups.py", *words, repeatable=True).stdout)
    save_more_files(ctx, "kernel", "files.txt")


def view(seen: NodeSeen) -> dict[str, Any]:
    """``pods[name].pod.cpu_weight`` …, ``.container.…``, ``.containers[name].…``, ``.oom_score_adj``, ``.expected.…``.

    Also ``parents`` (the slices above the pods) and ``mismatches`` (None unless all values were read).
    """
    pods = seen.pods.values()
    complete = all(read is not None for pod in pods for _, read, _ in compared(pod))
    return {
        "pods": {pod.name: pod.view() for pod in pods},
        "parents": {name: files.view() for name, files in seen.parents.items()},
        "mismatches": mismatches(pods) if complete else None,
    }


def row(seen: NodeSeen, labels: Labels) -> dict[str, str]:
    """Per pod: weight of pod and containers, CPU and memory limit of the pod, oom_score_adj and oom_score."""
    cells = {}
    for name, label in in_order(seen.pods, labels):
        pod = seen.pods[name]
        weights = [pod.files.cpu_weight, *(part.files.cpu_weight for part in pod.containers)]
        adjust, score = (pod.first.oom_score_adj, pod.first.oom_score) if pod.first else (None, None)
        cells[label] = (
            f"weight {'/'.join(map(_text, weights))}, CPU {shown('cpu.max', pod.files)}, "
            f"memory {shown('memory.max', pod.files)}, adj {_text(adjust)} (score {_text(score)})"
        )
    return cells


def shown(file: str, files: Files) -> str:
    """What a file holds, for people."""
    value, unit = _plain(file, files)
    return f"{_text(value)} {unit if unit == 'MiB' else ''}".strip()


def _text(value: float | str | None) -> str:
    return "-" if value is None else f"{value:g}" if isinstance(value, float) else str(value)


def _plain(file: str, files: Files) -> tuple[float | str | None, str]:
    """What a file holds, CPUs and MiB with their unit; ``max`` for no limit."""
    read: int | str | None = getattr(files, file.replace(".", "_"))
    if read is None or isinstance(read, int):
        return read, ""
    if file == "cpu.max":
        match = re.fullmatch(r"(\d+) ([1-9]\d*)", read)
        return (int(match[1]) / int(match[2]), "CPUs") if match else (read.removesuffix(" 100000"), "")
    return (int(read) / MIB, "MiB") if read.isdigit() else (read, "")


def notes(seen: NodeSeen) -> list[str]:
    """Formulas, slice weights, and every value that no formula explains."""
    odd = [
        f"{name} cpu_weight: {seen.parents[name].cpu_weight}, formula gives {weight}"
        for name, weight in seen.parents_expected.items()
        if name in seen.parents and seen.parents[name].cpu_weight not in (None, weight)
    ]
    weights = ", ".join(f"{name} {_text(files.cpu_weight)}" for name, files in sorted(seen.parents.items()))
    return [
        f"weight pod/container: pods and slices linear (kubelet), containers {seen.container_formula}",
        f"slice weights: {weights}",
        *(f"not explained: {text}" for text in [*mismatches(seen.pods.values()), *odd]),
    ]


def values(seen: NodeSeen) -> list[Value]:
    """Every file of every pod, container and slice, and the OOM values."""
    found = []

    def add(pod: str, title: str, files: Files, source: str) -> None:
        for name in FILES:
            value, unit = _plain(name, files)
            found.append(Value(pod=pod, quantity=f"{title} {name}".strip(), value=value, unit=unit, source=source))

    for name, pod in seen.pods.items():
        found.append(Value(pod=name, quantity="slice", value=pod.slice, source=pod.files.source))
        add(name, "pod", pod.files, pod.files.source)
        for part in pod.containers:
            is_only = len(pod.containers) == 1
            title = "container" if is_only else f"container {part.name}"
            add(name, title, part.files, part.files.source or pod.said_source(part.name))
            for key, value in (("oom_score_adj", part.oom_score_adj), ("oom_score", part.oom_score)):
                quantity = key if is_only else f"{title} {key}"
                found.append(Value(pod=name, quantity=quantity, value=value, source=part.oom_source))
    for name, files in sorted(seen.parents.items()):
        add("", name, files, files.source)
    return found


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """A table of weights and oom_score_adj, in the colour of the class."""

    def cell(seen: NodeSeen, name: str) -> tuple[str, str]:
        pod = seen.pods.get(name)
        if pod is None:
            return "-", FAINT
        text = f"weight {_text(pod.files.cpu_weight)}\noom {_text(pod.first.oom_score_adj if pod.first else None)}"
        return text, COLOURS.get(pod.status_class or "", FAINT)

    draw_table(axes, columns, shown_names(columns, labels), cell)


STAGE = Stage(
    name="kernel",
    title="Kernel numbers: weights, limits and OOM values",
    version=1,
    scripts=("labnode.py", "pod_cgroups.py", "oci_image.py", "node_facts.sh"),
    pods=pods,
    manifests=manifests,
    seconds=lambda options: 5.0,
    collect=collect,
    parse=see,
    view=view,
    row=row,
    notes=notes,
    values=values,
    draw=draw,
)
