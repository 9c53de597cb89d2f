"""The class stage: compare the stored ``spec.resources``, ``status.qosClass`` and the cgroup path."""

from __future__ import annotations

from functools import partial
from typing import Any

from lab.experiment import Experiment
from lab.observe.node import NodeSnapshot, ObservedPod, parse_snapshot
from lab.rules import cgroups
from lab.stages import inside
from lab.stages.context import POD_START_S, StageContext, describe_failures
from lab.stages.contract import BAD, FAINT, GOOD, PLAIN, Columns, Labels, Stage, Value, draw_pods, label_pods

COLOURS = {cgroups.BEST_EFFORT: BAD, cgroups.BURSTABLE: GOOD, cgroups.GUARANTEED: PLAIN}

pods = partial(Experiment.select_pods, stage="class")


def collect(ctx: StageContext, stage: str = "class") -> None:
    """Start the pods and save their API objects and cgroups."""
    ctx.ensure_critical()
    if failures := measure_pods(ctx, stage):
        ctx.problems.append(describe_failures(failures))


def measure_pods(ctx: StageContext, stage: str) -> dict[str, str]:
    """Save the API objects and cgroups of the pods that start. Return the reasons of those that do not."""
    names = ctx.experiment.select_pods(stage)
    ctx.apply_objects(stage)
    ctx.delete_other_pods(names)
    running, failures = ctx.start_pods(names)
    if stage == "kernel":
        inside.wait_for_writes(ctx, POD_START_S)
    pod_list = ctx.kubectl.get_text("pods", "-A")
    ctx.save("pods.json", pod_list)
    if stage == "kernel":
        inside.save(ctx, pod_list)
    # A pod that does not run is recorded as absent, so that claims about all pods are UNKNOWN.
    args = [f"{name}={running[name].uid if name in running else 'none'}" for name in names]
    ctx.save("cgroups.jsonl", ctx.script("pod_cgroups.py", *args, repeatable=True).stdout)
    return failures


def view(node: NodeSnapshot) -> dict[str, Any]:
    """Return ``pods``, and ``agree``: whether status and cgroup path have the same class for every pod."""
    pairs = [(pod.status_class, pod.cgroup_class) for pod in node.pods.values()]
    known = all(None not in pair for pair in pairs)
    return {
        "pods": {name: pod.view() for name, pod in node.pods.items()},
        "agree": all(first == second for first, second in pairs) if known else None,
    }


def row(node: NodeSnapshot, labels: Labels) -> dict[str, str]:
    """Return the class of every pod."""
    return {label: format_class(node.pods[name]) for name, label in label_pods(node.pods, labels)}


def format_class(pod: ObservedPod | None) -> str:
    """Return a text such as ``Burstable`` or ``Burstable / cgroup BestEffort``, or ``-`` if unknown."""
    status, path = (pod.status_class, pod.cgroup_class) if pod else (None, None)
    if status == path:
        return status or "-"
    return f"{status or '?'} / cgroup {path or '?'}"


def notes(node: NodeSnapshot) -> list[str]:
    """List the pods whose class differs from the computed one."""
    return [
        f"{name}: status.qosClass is {pod.status_class}, expected {pod.expected.qos}"
        for name, pod in node.pods.items()
        if pod.expected and pod.expected.qos != pod.status_class
    ]


def values(node: NodeSnapshot) -> list[Value]:
    """Return the class from the status and from the cgroup, and the stored ``spec.resources``."""
    measurements = []
    for name, pod in node.pods.items():
        stored = pod.listed.stored if pod.listed else None
        for quantity, value, source in (
            ("class", pod.status_class, pod.source("status", "qosClass")),
            ("class of the cgroup", pod.cgroup_class, pod.files.source),
            ("pod-level block", stored, pod.source("spec", "resources")),
        ):
            measurements.append(Value(pod=name, quantity=quantity, value=value, source=source))
    return measurements


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """Draw a table of classes."""

    def format_cell(node: NodeSnapshot, name: str) -> tuple[str, str]:
        text = format_class(node.pods.get(name))
        return text, COLOURS.get(text, FAINT)

    draw_pods(axes, columns, labels, format_cell)


STAGE = Stage(
    name="class",
    title="QoS class: spec.resources, status and cgroup path",
    version=1,
    scripts=("labnode.py", "pod_cgroups.py", "oci_image.py", "node_facts.sh"),
    pods=pods,
    manifests=lambda experiment: experiment.render_stage("class", *pods(experiment), "critical", "namespace"),
    seconds=lambda options: 20.0,
    collect=collect,
    parse=parse_snapshot,
    view=view,
    row=row,
    notes=notes,
    values=values,
    draw=draw,
)
