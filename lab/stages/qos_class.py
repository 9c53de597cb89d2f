"""Stage class: the pod-level block as stored, ``status.qosClass``, and the cgroup path, compared with each other."""

from __future__ import annotations

from typing import Any

from lab.experiment import Experiment
from lab.observe.node import NodeSeen, PodSeen, see
from lab.rules import cgroups
from lab.stages.context import StageContext
from lab.stages.contract import (
    BAD,
    FAINT,
    GOOD,
    PLAIN,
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

COLOURS = {cgroups.BEST_EFFORT: BAD, cgroups.BURSTABLE: GOOD, cgroups.GUARANTEED: PLAIN}

pods = chosen_pods("class")


def manifests(experiment: Experiment) -> dict[str, str]:
    """The pods, and what the lab needs next to them."""
    return rendered(experiment, "class", *pods(experiment), "critical", "namespace")


def collect(ctx: StageContext) -> None:
    """The API's view and the kernel's view of each pod."""
    ctx.ensure_critical()
    ctx.apply_objects("class")
    started = ctx.ensure_pods(pods(ctx.experiment))
    ctx.save("pods.json", ctx.kubectl.get_text("pods", "-A"))
    words = [f"{pod.name}={pod.uid}" for pod in started.values()]
    ctx.save("cgroups.jsonl", ctx.script("pod_cgroups.py", *words, repeatable=True).stdout)


def view(seen: NodeSeen) -> dict[str, Any]:
    """``pods[name].stored, .status_class, .cgroup_class, .expected_class``; ``agree`` when status and path agree."""
    pairs = [(pod.status_class, pod.cgroup_class) for pod in seen.pods.values()]
    known = all(None not in pair for pair in pairs)
    return {
        "pods": {name: pod.view() for name, pod in seen.pods.items()},
        "agree": all(first == second for first, second in pairs) if known else None,
    }


def row(seen: NodeSeen, labels: Labels) -> dict[str, str]:
    """One column per pod."""
    return {label: class_text(seen.pods[name]) for name, label in in_order(seen.pods, labels)}


def class_text(pod: PodSeen | None) -> str:
    """``Burstable``, ``Burstable / cgroup BestEffort``, or ``-`` when nothing was seen."""
    status, path = (pod.status_class, pod.cgroup_class) if pod else (None, None)
    if status == path:
        return status or "-"
    return f"{status or '?'} / cgroup {path or '?'}"


def notes(seen: NodeSeen) -> list[str]:
    """Pods whose class is not what the classifier says for this behaviour."""
    return [
        f"{name}: status says {pod.status_class}, the classifier {pod.expected.qos}"
        for name, pod in seen.pods.items()
        if pod.expected and pod.expected.qos != pod.status_class
    ]


def values(seen: NodeSeen) -> list[Value]:
    """Class by status and by cgroup, and the stored block."""
    found = []
    for name, pod in seen.pods.items():
        stored = pod.listed.stored if pod.listed else None
        for quantity, value, source in (
            ("class", pod.status_class, pod.source("status", "qosClass")),
            ("class of the cgroup", pod.cgroup_class, pod.files.source),
            ("pod-level block", stored, pod.source("spec", "resources")),
        ):
            found.append(Value(pod=name, quantity=quantity, value=value, source=source))
    return found


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """A table of classes, each with its colour."""

    def cell(seen: NodeSeen, name: str) -> tuple[str, str]:
        text = class_text(seen.pods.get(name))
        return text, COLOURS.get(text, FAINT)

    draw_table(axes, columns, shown_names(columns, labels), cell)


STAGE = Stage(
    name="class",
    title="QoS class: stored block, status and cgroup path",
    version=1,
    scripts=("labnode.py", "pod_cgroups.py", "oci_image.py", "node_facts.sh"),
    pods=pods,
    manifests=manifests,
    seconds=lambda options: 20.0,
    collect=collect,
    parse=see,
    view=view,
    row=row,
    notes=notes,
    values=values,
    draw=draw,
)
