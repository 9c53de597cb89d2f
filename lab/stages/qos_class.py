"""The class stage: read each pod's QoS class from both its status and its cgroup path. Also read ``spec.resources``."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from lab.experiment.model import Experiment
from lab.parsers.node import NodeSnapshot, parse_snapshot
from lab.rules import cgroups
from lab.rules.qos import Behaviour, classify
from lab.stages.common.cluster_state import read_state
from lab.stages.common.collecting import snapshot
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.contract import Stage
from lab.stages.common.pod_use import PodUse
from lab.stages.common.values.declarations import Field, Record
from lab.stages.common.values.pod_values import PODS
from lab.stages.common.values.tables import Entry, Labels, Table, TableSubject, Tone, format_known, label_pods

pods = partial(Experiment.select_pods, stage="class")


def manifests(experiment: Experiment) -> dict[str, str]:
    """Return the YAML of everything that the stage applies, by name. That includes the Namespace and a helper pod."""
    return experiment.render_stage("class", *STAGE.list_used_pods(experiment), "namespace")


def collect(ctx: StageContext) -> None:
    """Start the pods, and save their Pod objects and cgroup files."""
    snapshot.collect(ctx, STAGE)


def do_classes_agree(node: NodeSnapshot) -> bool | None:
    """Return whether every pod has the same QoS class in its status and its cgroup path; None if a class is unknown."""
    pairs = [(pod.status_class, pod.cgroup_class) for pod in node.pods.values()]
    if any(None in pair for pair in pairs):
        return None
    return all(first == second for first, second in pairs)


def has_unscheduled_pod(node: NodeSnapshot) -> bool:
    """Return whether a pod has no node, and therefore no cgroup."""
    return any(pod.listed and not pod.listed.spec.get("nodeName") for pod in node.pods.values())


RECORD = Record[NodeSnapshot]([PODS, Field("agree", do_classes_agree, quantity="status and cgroup agree")])


def tables(node: NodeSnapshot, labels: Labels) -> list[Table]:
    """Return a table with each pod's ``status.qosClass``, the class in its cgroup path, and its ``spec.resources``.

    Reports hide the second column if it repeats the first. They hide the third unless a pod has ``resources: {}``.
    """
    entries = []
    for name, label in label_pods(node.pods, labels):
        pod = node.pods[name]
        status = pod.status_class
        path = pod.cgroup_class
        spec = pod.listed.spec if pod.listed else None
        block = pod.listed.stored if pod.listed else None
        entries += [
            Entry(
                (label,),
                format_known(status),
                "status.qosClass",
                choose_tone(status, spec),
                subject=TableSubject(name, "class"),
            ),
            Entry(
                (label,),
                format_known(path),
                "Class of the cgroup",
                choose_tone(path, spec),
                is_default=path == status,
            ),
            Entry(
                (label,),
                _describe_block(block),
                "spec.resources",
                is_default=block != "{}",
                subject=TableSubject(name, "pod-level block"),
            ),
        ]
    return [Table(("Pod",), entries)]


def _describe_block(stored: str | None) -> str:
    """Return ``spec.resources`` for a narrow table column: ``absent``, ``{}``, ``has values`` or ``unknown``."""
    if stored in (None, "absent", "{}"):
        return format_known(stored)
    return "has values"


def choose_tone(qos: str | None, spec: Mapping[str, Any] | None) -> Tone:
    """Return how to highlight a QoS class: ``"bad"`` if the pod is BestEffort despite requests or limits, or ``""``."""
    if qos != cgroups.BEST_EFFORT or spec is None:
        return ""
    return "" if classify(spec, Behaviour.FIXED) == cgroups.BEST_EFFORT else "bad"


def notes(node: NodeSnapshot, labels: Labels) -> list[str]:
    """Return a note for each pod whose ``status.qosClass`` differs from the class that the lab computes for it."""
    lines = []
    for name, pod in node.pods.items():
        if pod.expected and pod.expected.qos != pod.status_class:
            label = labels.get(name, name)
            lines.append(f"{label}: status.qosClass is {pod.status_class}, expected {pod.expected.qos}")
    return lines


STAGE: Stage[NodeSnapshot] = Stage(
    name="class",
    fits_one_core=True,
    measures_time=False,
    title="QoS class: spec.resources, status and cgroup path",
    version=1,
    scripts=("labnode.py", "pod_cgroups.py", "oci_image.py", "pause.py", "node_facts.sh"),
    pods=pods,
    use=PodUse(
        settings=("pods", "objects"),
        companions=lambda experiment: ("critical",),
        read_states=lambda raw, observation: {"": read_state(raw["pods.json"], is_own=lambda pod: True)},
    ),
    manifests=manifests,
    seconds=lambda experiment, options: 2.0 + 3.0 * len(pods(experiment)),
    collect=collect,
    parse=parse_snapshot,
    record=RECORD,
    tables=tables,
    notes=notes,
    is_final=has_unscheduled_pod,
)
