"""The kernel stage: compare the cgroup settings of pods with the formulas of the kubelet and the runtime."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from lab.experiment.model import Experiment
from lab.experiment.schema import to_tuple
from lab.nodes.host import Command
from lab.parsers.cgroup_files import CGROUPS
from lab.parsers.node import (
    COMPARED,
    FILES,
    NodeSnapshot,
    ObservedCgroup,
    compare_with_expected,
    list_mismatches,
)
from lab.parsers.turns import parse_turns
from lab.rules.cgroups import LINEAR, MEMORY_MAX, OOM, WEIGHT, milli_cpu_to_shares
from lab.stages import qos_class
from lab.stages.common.collecting import inside, snapshot
from lab.stages.common.collecting.context import POD_START_S, StageContext
from lab.stages.common.contract import Options, Stage
from lab.stages.common.values.declarations import Collection, Field, Record, Value
from lab.stages.common.values.pod_values import CGROUP, POD, PODS, convert_file
from lab.stages.common.values.tables import (
    UNKNOWN,
    Entry,
    Labels,
    Table,
    TableSubject,
    Tone,
    format_known,
    format_measured,
    label_pods,
)

ALL_PODS = "kubepods.slice"

POD_DEFAULTS = {"memory.min": ("0",), "memory.low": ("0",), "memory.high": ("max",), "memory.swap.max": ("max",)}
"""The default contents of the cgroup files that the kubelet sets only with optional features, such as MemoryQoS."""
CONTAINER_DEFAULTS = POD_DEFAULTS | {"memory.swap.max": ("0", "max")}
"""For each cgroup file of a container, such as ``memory.high``, the contents that count as its default.

``memory.swap.max`` has two defaults: the kernel's ``max``, and 0 under `NoSwap`.
"""
INSIDE = snapshot.Extras(wait=lambda ctx: inside.wait_for_writes(ctx, POD_START_S), save=inside.save)
"""The functions that save what containers see from inside, such as Downward API variables and tmpfs volume sizes."""
READ_FILES = """\
grep --recursive . "$@" || [ $? = 1 ] || exit
grep --recursive --files-without-match . "$@" || [ $? = 1 ]
"""
"""A shell script that prints each line of the files after its path, and then the paths of the empty files.

An exit status of 1 means that grep has found no line, which is no error.
"""

pods = partial(Experiment.select_pods, stage="kernel")


def list_extra_files(experiment: Experiment, stage: str) -> dict[str, str]:
    """Return the extra cgroup files that cases.toml asks a stage to read, as in ``{"files": "pids.max io.max"}``.

    Return ``{}`` if there are none. The caller adds the result to the stage's manifests, so that it is hashed with
    them.
    """
    files = to_tuple(experiment.get_settings(stage).files)
    return {"files": " ".join(files)} if files else {}


def save_extra_files(ctx: StageContext, stage: str, save_as: str) -> None:
    """Save the cgroup files that the stage's ``files`` key in cases.toml names, for all pods and containers."""
    if files := list_extra_files(ctx.experiment, stage):
        names = (f"--include={name}" for name in files["files"].split())
        argv = ("sh", "-c", READ_FILES, "sh", f"{CGROUPS}/kubepods.slice", *names)
        result = ctx.host.run(Command(argv=argv, repeatable=True))
        ctx.save(save_as, result.stdout)


def manifests(experiment: Experiment) -> dict[str, str]:
    """Return the YAML of the stage's pods, other Kubernetes objects and namespace, by name, for hashing."""
    names = (*STAGE.list_used_pods(experiment), "namespace")
    return experiment.render_stage("kernel", *names) | list_extra_files(experiment, "kernel")


def collect(ctx: StageContext) -> None:
    """Start the pods. Save the Pod and Node objects, the cgroup files and what the containers see from inside."""
    snapshot.collect(ctx, STAGE, INSIDE)
    ctx.save("node.json", ctx.get_node_json())
    save_extra_files(ctx, "kernel", "files.txt")


def find_mismatches(node: NodeSnapshot) -> list[str] | None:
    """Return a line for each cgroup or OOM value that differs from what the kubelet and runtime should compute.

    Return None if any of these values could not be read.
    """
    for pod in node.pods.values():
        if any(actual is None for _, actual, _ in compare_with_expected(pod)):
            return None
    return list_mismatches(node.pods.values())


RECORD = Record[NodeSnapshot](
    [
        PODS,
        Collection("parents", CGROUP, lambda node: node.parents, "slice"),
        Field("mismatches", find_mismatches),
    ]
)


def tables(node: NodeSnapshot, labels: Labels) -> list[Table]:
    """Return the cgroup settings in a row for each pod and each container, and what the containers see from inside.

    The details have the ``cpu.weight`` of the QoS slices, and the OOM scores.
    """
    of_pods: list[Entry] = []
    of_containers: list[Entry] = []
    from_inside = []
    scores = []
    for name, label in label_pods(node.pods, labels):
        pod = node.pods[name]
        # If the pod is BestEffort despite having requests or limits, highlight what follows from its class.
        has_wrong_class = qos_class.choose_tone(pod.cgroup_class, pod.listed.spec if pod.listed else None) == "bad"
        tone: Tone = "bad-if-changed" if has_wrong_class else ""
        of_pods.append(Entry((label,), format_known(pod.slice), "Slice", tone, subject=TableSubject(name, "slice")))
        of_pods += _iter_files((label,), name, "pod", pod.cgroup, POD_DEFAULTS, tone)
        for container in pod.containers:
            row = (label, container.name)
            of_containers += _iter_files(row, name, "container", container.cgroup, CONTAINER_DEFAULTS, tone)
            adjustments = " or ".join(map(str, sorted(set(container.oom_score_adjs)))) or UNKNOWN
            of_containers.append(Entry(row, adjustments, OOM, tone, subject=TableSubject(name, OOM)))
            score = format_known(container.oom_score)
            scores.append(Entry(row, score, "oom_score", subject=TableSubject(name, "oom_score")))
        for value in POD.list_table_values(pod):
            text = format_measured(value)
            from_inside.append(Entry((label, value.quantity), text, subject=TableSubject(name, value.quantity)))
    weights = []
    for name in sorted(node.parents):
        weight = format_file(WEIGHT, node.parents[name])
        weights.append(Entry((name,), weight, WEIGHT, subject=TableSubject("", f"{name} {WEIGHT}")))
    return [
        Table(("Pod",), of_pods, has_versions_in_rows=True),
        Table(("Pod", "Container"), of_containers, has_versions_in_rows=True),
        Table(("Pod", "Seen from inside"), from_inside),
        Table(("Slice",), weights, "details"),
        Table(("Pod", "Container"), scores, "details", "`oom_score` also depends on the memory that a process uses"),
    ]


def _iter_files(
    row: tuple[str, ...],
    pod: str,
    owner: str,
    cgroup: ObservedCgroup,
    defaults: Mapping[str, Sequence[str]],
    tone: Tone,
) -> Iterator[Entry]:
    """Yield a table entry for each file of a cgroup. Its ``owner`` is ``pod`` or ``container``.

    * ``defaults``: the default contents of each file, such as ``max`` for ``memory.high``; reports may hide a default
    * ``tone``: the highlighting for the files whose content depends on the QoS class
    """
    for value in CGROUP.list_values(cgroup, key=owner):
        file = value.label
        is_default = file in defaults and cgroup.files[file] in (None, *defaults[file])
        depends_on_class = file in FILES and (owner == "pod" or file not in COMPARED)
        text = format_measured(value)
        subject = TableSubject(pod, value.quantity)
        yield Entry(row, text, file, tone if depends_on_class else "", is_default, subject=subject)


def format_file(file: str, cgroup: ObservedCgroup) -> str:
    """Format the value of a cgroup file, in CPUs or MiB where that applies."""
    value, unit = convert_file(file, cgroup.files[file])
    return format_measured(Value(pod="", quantity=file, value=value, unit=unit))


def notes(node: NodeSnapshot, labels: Labels) -> list[str]:
    """Return a note for each cgroup or OOM value that differs from what the lab predicts for it."""
    unexpected = []
    for name, pod in node.pods.items():
        label = labels.get(name, name)
        unexpected += [label + text.removeprefix(name) for text in list_mismatches([pod])]
    for name, expected in node.parents_expected.items():
        if name not in node.parents:
            continue
        actual = node.parents[name].files[WEIGHT]
        if actual is not None and actual != expected:
            unexpected.append(f"{name} cpu_weight: {actual}, formula gives {expected}")
    lines = [f"not explained: {text}" for text in unexpected]
    if node.has_reserved_memory and ALL_PODS in node.parents:
        limit = format_file(MEMORY_MAX, node.parents[ALL_PODS])
        lines.append(f"With the reserved memory, the limit of all pods is {limit} (memory.max of {ALL_PODS})")
    return lines


def remarks(node: NodeSnapshot) -> list[str]:
    """Return a note that shows by an example how a CPU request becomes the ``cpu.weight`` of a pod and a container."""
    shares = milli_cpu_to_shares(100)
    pod_weight = LINEAR.weight(shares)
    container_weight = node.container_formula.weight(shares)
    manner = "in the same way" if node.container_formula == LINEAR else "differently"
    return [
        f"The kubelet and runc {node.runc_version} convert a CPU request to {WEIGHT} {manner}, "
        f"so 100m gives a pod {pod_weight} and its container {container_weight}"
    ]


def estimate_seconds(experiment: Experiment, options: Options) -> float:
    """Return the stage's expected duration: 5 s if it can reuse the pods of the ``class`` stage, or else longer."""
    is_alone = bool(experiment.stages) and "class" not in experiment.stages
    return qos_class.STAGE.seconds(experiment, options) if is_alone else 5.0


STAGE: Stage[NodeSnapshot] = Stage(
    name="kernel",
    fits_one_core=True,
    measures_time=False,
    title="Kernel numbers: weights, limits and OOM values",
    version=1,
    scripts=("labnode.py", "pod_cgroups.py", "oci_image.py", "pause.py", "node_facts.sh"),
    extra_scripts=lambda experiment: inside.select_scripts(experiment, pods(experiment)),
    pods=pods,
    use=replace(qos_class.STAGE.use, settings=("pods", "objects", "files")),
    manifests=manifests,
    seconds=estimate_seconds,
    collect=collect,
    parse=parse_turns,
    record=RECORD,
    tables=tables,
    notes=notes,
    remarks=remarks,
    is_final=qos_class.has_unscheduled_pod,
)
