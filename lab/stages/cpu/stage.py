"""The cpu stage: measure the CPU time that pods receive next to a busy neighbour, one pod at a time.

A pair is one repetition: one measurement window for every pod, in alternating or seeded random order.
"""

from __future__ import annotations

import json
import math
from fractions import Fraction
from typing import Any

from lab.core.model import JSON, UsageError
from lab.experiment import Experiment
from lab.experiment.schema import to_tuple
from lab.rules.defaults import apply_defaults, parse_resource_list
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour
from lab.stages.common import displacement
from lab.stages.common.contention import NEIGHBOURS, count_neighbour_processes, order_pods, sample_load
from lab.stages.common.context import RunningPod, StageContext
from lab.stages.common.contract import Options, Setup, Stage
from lab.stages.cpu.observation import list_slots, parse
from lab.stages.cpu.report import draw, notes, tables
from lab.stages.cpu.values import RECORD
from lab.stages.cpu.window import MAX_OUTSIDE_PODS, parse_window

TRIES = 3
"""The maximum number of tries for a valid window. Validity never depends on the pod's CPU share."""


def select_neighbour(experiment: Experiment) -> str:
    """Return the busy neighbour: by default, the built-in one."""
    return experiment.get_settings("cpu").neighbour or "neighbour"


def select_pods(experiment: Experiment) -> tuple[str, ...]:
    """Return the pods to compare, the baseline first."""
    return to_tuple(experiment.get_settings("cpu").compare, experiment.pods)


def compute_required_cpus(experiment: Experiment) -> dict[str, int]:
    """Return, for every pod, how many CPUs a node needs to schedule it next to the neighbour."""
    neighbour = select_neighbour(experiment)
    reserved = _compute_request(experiment, neighbour) + _compute_request(experiment, "critical")
    return {name: math.ceil(reserved + _compute_request(experiment, name)) for name in select_pods(experiment)}


def validate(setup: Setup) -> None:
    """Raise UsageError if a pod would be unschedulable."""
    for name, cpus in compute_required_cpus(setup.experiment).items():
        if setup.node and cpus > setup.node.cpus:
            raise UsageError(
                f"stage cpu: pod {name} does not fit next to the busy neighbour on a node with {setup.node.cpus} CPUs: "
                f"set `[node] cpus = {cpus}` in cases.toml"
            )


def _compute_request(experiment: Experiment, name: str) -> Fraction:
    spec = experiment.render_spec(name)
    # Any behaviour will do: they default spec.resources differently, but the effective request is the same.
    pod = apply_defaults(spec, Behaviour.FIXED.defaults)
    return compute_pod_request(pod, "cpu", parse_resource_list(spec, "overhead"))


def manifests(experiment: Experiment) -> dict[str, str]:
    """Render the busy neighbour, the busy pods and the built-in cases that the stage needs."""
    neighbour = select_neighbour(experiment)
    return {
        neighbour: experiment.render(neighbour, busy=NEIGHBOURS),
        **{name: experiment.render(name, busy=1) for name in select_pods(experiment)},
        **experiment.render_stage("cpu", "critical", "namespace"),
    }


def list_settings(experiment: Experiment) -> dict[str, Any]:
    """Return the roles of the pods. The first of ``compare`` is the baseline of the ratio."""
    return {
        "stages/cpu.compare": list(select_pods(experiment)),
        "stages/cpu.neighbour": select_neighbour(experiment),
    }


def collect(ctx: StageContext) -> None:
    """Run one window per pod and pair. The neighbour is paused between windows, so that pods can start."""
    with displacement.prevent(ctx.cluster, ctx.experiment):
        _run_windows(ctx)


def _run_windows(ctx: StageContext) -> None:
    ctx.ensure_critical(wait=False)
    ctx.apply_objects("cpu")
    neighbour = _start_neighbour(ctx)
    ctx.ensure_critical()
    names = select_pods(ctx.experiment)
    orders = [order_pods(names, pair, ctx.params["order"], ctx.seed) for pair in range(ctx.params["pairs"])]
    plan = {"orders": orders, "compare": names, "seed": ctx.seed, "params": dict(ctx.params)}
    ctx.save("plan.json", json.dumps(plan) + "\n")
    ctx.save("node.json", ctx.get_node_json())
    ctx.script("pod_signal.py", "STOP", neighbour.uid)
    slots = list_slots(orders)
    for index, (pair, name) in enumerate(slots):
        target = ctx.add_pod(name, busy=1)
        ctx.save(f"pods-{pair}-{name}.json", ctx.kubectl.get_text("pods", "-A"))
        for attempt in range(1, int(ctx.params["tries"]) + 1):
            retry = f", try {attempt}" if attempt > 1 else ""
            ctx.status(f"repetition {pair} of {len(orders)}, {name}{retry}", index / len(slots))
            reasons = _run_window(ctx, f"{pair}-{name}-{attempt}", target, neighbour)
            if not reasons:
                break
            displacement.check(ctx.cluster, ctx.experiment, ctx.list_pods().values())
            ctx.progress(f"window is invalid: {'; '.join(reasons)}")
        ctx.kill_pods([name])
        # The kubelet sets the weight of the Burstable slice when a pod starts, so this one must be gone by then.
        if index + 1 < len(slots):
            ctx.wait_deleted([name])


def _start_neighbour(ctx: StageContext) -> RunningPod:
    name = select_neighbour(ctx.experiment)
    running = ctx.ensure_pods([name], busy=count_neighbour_processes(ctx.cluster.node))
    return running[name]


def _run_window(ctx: StageContext, label: str, target: RunningPod, neighbour: RunningPod) -> list[str]:
    """Run and save a window; return the reasons why it is invalid."""
    settings = {
        "target": target.uid,
        "container": target.container_id,
        "neighbour": neighbour.uid,
        "warmup_s": ctx.params["warmup_s"],
        "window_s": ctx.params["window_s"],
        "interval_s": ctx.params["interval_s"],
    }
    limit = ctx.params["warmup_s"] + ctx.params["window_s"] + 60
    argv = [f"{name}={value}" for name, value in settings.items()]
    with sample_load(ctx.cluster) as snapshots:
        text, problem = ctx.measure("cpu_window.py", f"window-{label}.jsonl", *argv, timeout_s=limit)
    record: JSON = {"snapshots": snapshots}
    if ctx.cluster.node.controller_address is None:
        record["max_outside_pods"] = MAX_OUTSIDE_PODS
    load = json.dumps(record) + "\n"
    ctx.save(f"controller-{label}.json", load)
    if problem:
        ctx.progress(problem)
    _, reasons = parse_window(text, load, ctx.params)
    return list(reasons)


def params(options: Options) -> dict[str, Any]:
    """Return the sampling parameters."""
    return {
        "pairs": 1 if options.quick else options.reps,
        "order": options.order,
        "warmup_s": 2 if options.quick else 5,
        "window_s": 5 if options.quick else 20,
        "interval_s": 1,
        "tries": TRIES,
        "neighbour_between_windows": "stopped",
    }


def seconds(experiment: Experiment, options: Options) -> float:
    """Estimate the duration of the windows and of starting and deleting the pods."""
    plan = params(options)
    windows = len(select_pods(experiment)) * int(plan["pairs"])
    each_s = float(plan["warmup_s"]) + float(plan["window_s"]) + 6.0
    return 4.0 + windows * each_s


STAGE = Stage(
    name="cpu",
    title="CPU next to a busy neighbour",
    version=1,
    scripts=("labnode.py", "cpu_window.py", "pod_signal.py", "oci_image.py", "pause.py", "node_facts.sh"),
    pods=select_pods,
    manifests=manifests,
    settings=list_settings,
    params=params,
    seconds=seconds,
    validate=validate,
    quiet=True,
    collect=collect,
    parse=parse,
    record=RECORD,
    tables=tables,
    notes=notes,
    chart=draw,
)
