"""The cpu stage: measure the CPU time that pods receive next to a busy neighbour, one pod at a time.

A pair is one repetition: one measurement window for every pod, in alternating or seeded random order.
"""

from __future__ import annotations

import json
import math
import statistics
from collections.abc import Mapping
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Any

from lab.core.model import Raw, UsageError
from lab.experiment import Experiment
from lab.experiment.schema import to_tuple
from lab.kubernetes.node_facts import parse_node_facts
from lab.observe.pods import parse_lab_pods
from lab.rules import cgroups
from lab.rules.defaults import apply_defaults, parse_resource_list, read_pod
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour
from lab.stages.common.contention import NEIGHBOURS, order_pods, sample_load, summarize_load
from lab.stages.common.context import RunningPod, StageContext
from lab.stages.common.contract import (
    Columns,
    Entry,
    Labels,
    Measurement,
    Options,
    Setup,
    Stage,
    Table,
    Tone,
    format_range,
    label_pods,
)
from lab.stages.common.declarations import NOT_COMPARED, SAMPLED, Alias, Collection, Field, Record, locate_pod
from lab.stages.cpu.window import MAX_OUTSIDE_PODS, Usage, parse_window
from lab.stages.qos_class import choose_tone

TRIES = 3
"""The maximum number of tries for a valid window. Validity never depends on the pod's CPU share."""
RELATIVE_NOISE = 0.15
LEAST_NOISE = 0.04
"""Versions whose shares differ by at most the larger of these two are shown as one range."""


def select_neighbour(experiment: Experiment) -> str:
    """Return the busy neighbour: by default, the built-in one."""
    return experiment.get_settings("cpu").neighbour or "neighbour"


def select_pods(experiment: Experiment) -> tuple[str, ...]:
    """Return the pods to compare, the baseline first."""
    return to_tuple(experiment.get_settings("cpu").compare, experiment.pods)


def compute_required_cpus(experiment: Experiment) -> dict[str, int]:
    """Return, for every pod, how many CPUs a node needs to schedule it next to the neighbour."""
    reserved = _compute_request(experiment, select_neighbour(experiment)) + _compute_request(experiment, "critical")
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
    return compute_pod_request(
        apply_defaults(spec, Behaviour.FIXED.defaults), "cpu", parse_resource_list(spec, "overhead")
    )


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
    return {"stages/cpu.compare": list(select_pods(experiment)), "stages/cpu.neighbour": select_neighbour(experiment)}


def collect(ctx: StageContext) -> None:
    """Run one window per pod and pair. The neighbour is paused between windows, so that pods can start."""
    ctx.ensure_critical(wait=False)
    ctx.apply_objects("cpu")
    name = select_neighbour(ctx.experiment)
    neighbour = ctx.ensure_pods([name], busy=max(NEIGHBOURS, int(ctx.cluster.node.facts["vcpus"])))[name]
    ctx.ensure_critical()
    names = select_pods(ctx.experiment)
    orders = [order_pods(names, pair, ctx.params["order"], ctx.seed) for pair in range(ctx.params["pairs"])]
    plan = {"orders": orders, "compare": names, "seed": ctx.seed, "params": dict(ctx.params)}
    ctx.save("plan.json", json.dumps(plan) + "\n")
    ctx.save("node.json", ctx.get_node_json())
    ctx.script("pod_signal.py", "STOP", neighbour.uid)
    slots = [(pair, name) for pair, turn in enumerate(orders, start=1) for name in turn]
    for index, (pair, name) in enumerate(slots):
        target = ctx.add_pod(name, busy=1)
        ctx.save(f"pods-{pair}-{name}.json", ctx.kubectl.get_text("pods", "-A"))
        for attempt in range(1, int(ctx.params["tries"]) + 1):
            retry = f", try {attempt}" if attempt > 1 else ""
            ctx.status(f"repetition {pair} of {len(orders)}, {name}{retry}", index / len(slots))
            reasons = _run_window(ctx, f"{pair}-{name}-{attempt}", target, neighbour)
            if not reasons:
                break
            ctx.progress(f"window is invalid: {'; '.join(reasons)}")
        ctx.kill_pods([name])
        # The kubelet sets the weight of the Burstable slice when a pod starts, so this one must be gone by then.
        if index + 1 < len(slots):
            ctx.wait_deleted([name])


def _run_window(ctx: StageContext, label: str, target: RunningPod, neighbour: RunningPod) -> list[str]:
    """Run and save a window; return the reasons why it is invalid."""
    settings = {
        "target": target.uid,
        "container": target.container_id,
        "neighbour": neighbour.uid,
        **{name: ctx.params[name] for name in ("warmup_s", "window_s", "interval_s")},
    }
    limit = ctx.params["warmup_s"] + ctx.params["window_s"] + 60
    argv = [f"{name}={value}" for name, value in settings.items()]
    with sample_load(ctx.cluster) as snapshots:
        text, problem = ctx.measure("cpu_window.py", f"window-{label}.jsonl", *argv, timeout_s=limit)
    limits = {"max_outside_pods": MAX_OUTSIDE_PODS} if ctx.cluster.node.controller_address is None else {}
    load = json.dumps({"snapshots": snapshots, **limits}) + "\n"
    ctx.save(f"controller-{label}.json", load)
    if problem:
        ctx.progress(problem)
    return list(parse_window(text, load, ctx.params)[1])


@dataclass(frozen=True, slots=True, kw_only=True)
class Window:
    """One try of a pod in a pair. ``number`` is None if it never ran, and ``usage`` if its output is unreadable."""

    pair: int
    pod: str
    position: int
    number: int | None
    usage: Usage | None
    problems: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Shares:
    """All windows. ``slots`` lists (pair, pod) in execution order; the first pod of ``compare`` is the baseline.

    ``specs`` has the stored spec of every pod that ran.
    """

    seed: int
    order: str
    compare: tuple[str, ...]
    cpus: int
    slots: tuple[tuple[int, str], ...]
    windows: tuple[Window, ...]
    specs: Mapping[str, Mapping[str, Any]]


def parse(raw: Raw) -> Shares:
    """Parse and validate every window."""
    plan = json.loads(raw["plan.json"])
    slots = [(pair, str(name)) for pair, names in enumerate(plan["orders"], start=1) for name in names]
    windows: list[Window] = []
    specs = {}
    for pair, name in slots:
        position = plan["orders"][pair - 1].index(name) + 1
        labels = {number: f"{pair}-{name}-{number}" for number in range(1, plan["params"]["tries"] + 1)}
        tries = {number: label for number, label in labels.items() if f"window-{label}.jsonl" in raw}
        if not tries:
            never = ("the window was not run",)
            windows.append(Window(pair=pair, pod=name, position=position, number=None, usage=None, problems=never))
            continue
        pod = parse_lab_pods(raw[f"pods-{pair}-{name}.json"])[name]
        specs[name] = pod.spec
        for number, label in tries.items():
            load = raw.get(f"controller-{label}.json")
            usage, reasons = parse_window(raw[f"window-{label}.jsonl"], load, plan["params"], pod.uid)
            windows.append(Window(pair=pair, pod=name, position=position, number=number, usage=usage, problems=reasons))
    return Shares(
        seed=plan["seed"],
        order=plan["params"]["order"],
        # Legacy plans do not name the baseline: it was the first pod in alphabetical order.
        compare=tuple(plan.get("compare") or sorted({name for _, name in slots})),
        cpus=parse_node_facts(raw["node-facts.txt"]).cpus,
        slots=tuple(slots),
        windows=tuple(windows),
        specs=specs,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ValidWindow:
    """A valid window, with the cores that the pod received and the source line of that value."""

    pod: str
    cores: float
    usage: Usage
    source: str


def select_valid(shares: Shares) -> list[ValidWindow | None]:
    """Return the last valid window of every slot, or None. It is the one that ended the tries when it was measured."""
    last = {(window.pair, window.pod): window for window in shares.windows if not window.problems}
    return [_to_valid(last[slot]) if slot in last else None for slot in shares.slots]


def _to_valid(window: Window) -> ValidWindow:
    usage = window.usage
    cores = None if usage is None else usage.cores["target-container"]
    if usage is None or cores is None:
        raise ValueError(f"a valid window has no usage: {window}")
    source = f"window-{window.pair}-{window.pod}-{window.number}.jsonl:{usage.line}"
    return ValidWindow(pod=window.pod, cores=cores, usage=usage, source=source)


def group_cores(shares: Shares) -> dict[str, list[float]]:
    """Return the cores that every pod received in its valid windows."""
    windows = [window for window in select_valid(shares) if window]
    return {name: [window.cores for window in windows if window.pod == name] for name in shares.compare}


def is_complete(shares: Shares) -> bool:
    """Return whether every slot has a valid window, which a comparison requires."""
    return None not in select_valid(shares) and all(group_cores(shares).values())


def compute_ratio(shares: Shares) -> float | None:
    """Return the median of the last pod divided by that of the baseline."""
    received = group_cores(shares)
    if not is_complete(shares):
        return None
    first, last = (statistics.median(received[shares.compare[end]]) for end in (0, -1))
    return round(last / first, 4) if first else None


def _select_pod_cores(shares: Shares) -> dict[str, list[float] | None]:
    """Return the cores of every pod in its windows. All are missing if a slot has no valid window."""
    if not is_complete(shares):
        return dict.fromkeys(shares.compare)
    return dict(group_cores(shares))


def _compute_median(cores: list[float] | None) -> float | None:
    return statistics.median(cores) if cores else None


def _read_cores(shares: Shares, position: int) -> list[float] | None:
    return _select_pod_cores(shares)[shares.compare[position]]


def _select_compared_pod(shares: Shares) -> dict[str, Shares]:
    return {shares.compare[-1]: shares} if len(shares.compare) > 1 else {}


def _declare_usage(cgroup: str, quantity: str) -> Field[ValidWindow | None]:
    return Field(
        "",
        lambda window: window.usage.cores[cgroup] if window else None,
        lambda window: window.source if window else "",
        quantity=quantity,
        unit="cores",
        rule=SAMPLED,
    )


WINDOW = Record[ValidWindow | None](
    [_declare_usage("target-container", "CPU received"), _declare_usage("neighbour-pod", "CPU of the neighbour")],
    locate=lambda place, slot, window: replace(place, repetition=slot[0], pod=slot[1]),
)
POD = Record[list[float] | None](
    [
        Field("cores", _compute_median, quantity="CPU received, median", unit="cores", rule=NOT_COMPARED),
        Alias(Field("all", lambda cores: cores)),
    ],
    locate=locate_pod,
)
COMPARED_POD = Record[Shares](
    [Field("", compute_ratio, quantity="CPU against the first pod", rule=SAMPLED)], locate=locate_pod
)
RECORD = Record[Shares](
    [
        Collection("", WINDOW, lambda shares: dict(zip(shares.slots, select_valid(shares), strict=True))),
        Collection("", COMPARED_POD, _select_compared_pod),
        Collection("pods", POD, _select_pod_cores, "pod"),
        Alias(Field("ratio", compute_ratio)),
        # The names of earlier releases.
        Alias(Field("control", lambda shares: _compute_median(_read_cores(shares, 0)))),
        Alias(Field("control_all", lambda shares: _read_cores(shares, 0))),
        Alias(Field("empty", lambda shares: _compute_median(_read_cores(shares, -1)))),
        Alias(Field("empty_all", lambda shares: _read_cores(shares, -1))),
    ]
)


def tables(shares: Shares, labels: Labels) -> list[Table]:
    """Return the requested and the received CPU, the numbers behind them, and the conditions of the windows."""
    return [
        _compare_with_requests(shares, labels),
        _list_exact_shares(shares, labels),
        Table.from_diagnostics(_summarize_windows(shares)),
    ]


def _compare_with_requests(shares: Shares, labels: Labels) -> Table:
    entries = []
    for name, cores in group_cores(shares).items():
        row = (labels.get(name, name),)
        request = _read_request(shares, name)
        received = _measure_share(statistics.median(cores), "{:.2f}", "cores") if cores else None
        entries += [
            Entry(row, format_range([request], "{:.2f} cores"), "Requested"),
            Entry.from_measurement(row, received, "Received", _choose_tone(shares, name)),
        ]
    if len(shares.compare) > 1:
        last = shares.compare[-1]
        row = ("second pod relative to the first" if len(shares.compare) == 2 else "last pod relative to the first",)
        ratio = compute_ratio(shares)
        relative = None if ratio is None else _measure_share(ratio, "{:.0%}")
        entries += [
            Entry(row, "", "Requested"),
            Entry.from_measurement(row, relative, "Received", _choose_tone(shares, last)),
        ]
    return Table(("Pod",), entries, caption="The received CPU is the median of a version's repetitions")


def _measure_share(value: float, template: str, unit: str = "") -> Measurement:
    return Measurement(value=value, tolerance=max(LEAST_NOISE, value * RELATIVE_NOISE), template=template, unit=unit)


def _read_request(shares: Shares, pod: str) -> float | None:
    """Return the cores that a pod requests, or None if it never ran."""
    spec = shares.specs.get(pod)
    if spec is None:
        return None
    return float(compute_pod_request(read_pod(spec), "cpu", parse_resource_list(spec, "overhead")))


def _choose_tone(shares: Shares, pod: str) -> Tone:
    window = _find_first_valid(shares, pod)
    return choose_tone(window.usage.target_class, shares.specs.get(pod)) if window else ""


def _find_first_valid(shares: Shares, pod: str) -> ValidWindow | None:
    return next((window for window in select_valid(shares) if window and window.pod == pod), None)


def _list_exact_shares(shares: Shares, labels: Labels) -> Table:
    entries = []
    for name, cores in group_cores(shares).items():
        median = statistics.median(cores) if cores else None
        texts = {
            "cores received, median": format_range([median], "{:.3f}"),
            "cores received, range": format_range(cores, "{:.3f}"),
            "cores by cpu.weight alone": format_range([compute_fair_share(shares, name)], "{:.3f}"),
        }
        if name == shares.compare[-1] and len(shares.compare) > 1:
            texts["relative to the first pod"] = format_range([compute_ratio(shares)], "{:.1%}")
        entries += [Entry((labels.get(name, name), quantity), text) for quantity, text in texts.items()]
    return Table(("Pod", "CPU"), entries, "details")


def _summarize_windows(shares: Shares) -> dict[str, str]:
    usages = [window.usage for window in select_valid(shares) if window is not None]

    def format_cores(*names: str) -> str:
        rows = [[usage.cores.get(name) for name in names] for usage in usages]
        return format_range([sum(filter(None, row)) for row in rows if set(row) != {None}], "{:.2f}")

    return {
        "valid windows": f"{len(usages)} of {len(shares.slots)}",
        "order of the pods": f"random, seed {shares.seed}" if shares.order == "random" else shares.order,
        "neighbour (cores)": format_cores("neighbour-pod"),
        "node: system and user slices (cores)": format_cores("system", "user"),
        "node: all load outside the pods (cores)": format_range([usage.outside_pods for usage in usages], "{:.2f}"),
        "node: CPU steal time": format_range([usage.steal for usage in usages], "{:.1%}"),
        **summarize_load([usage.controller for usage in usages if usage.controller is not None]),
    }


def compute_fair_share(shares: Shares, pod: str) -> float | None:
    """Return the cores that an ideal scheduler would give the pod, from the weights in its first valid window."""
    window = _find_first_valid(shares, pod)
    if window is None or window.usage.target_class is None:
        return None
    names = ("burstable", "besteffort", "target-pod", "neighbour-pod")
    weight = {name: float(text) for name in names if (text := window.usage.weights.get(name)) is not None}
    if len(weight) < len(names):
        return None
    cpus = float(shares.cpus)
    target = {"target": (weight["target-pod"], 1.0)}
    neighbour = {"neighbour": (weight["neighbour-pod"], max(float(NEIGHBOURS), cpus))}
    tree = {
        cgroups.BURSTABLE: {"burstable": (weight["burstable"], {**neighbour, **target})},
        cgroups.BEST_EFFORT: {
            "burstable": (weight["burstable"], neighbour),
            "besteffort": (weight["besteffort"], target),
        },
        cgroups.GUARANTEED: {"burstable": (weight["burstable"], neighbour), "own": (weight["target-pod"], target)},
    }[window.usage.target_class]
    parts = cgroups.compute_fair_share(cpus, tree)
    return next(pods["target"] for pods in parts.values() if "target" in pods)


def notes(shares: Shares, labels: Labels) -> list[str]:
    """List the invalid windows."""
    return [
        f"{labels.get(window.pod, window.pod)}, repetition {window.pair}: try {window.number or 1} is invalid: "
        + "; ".join(window.problems)
        for window in shares.windows
        if window.problems
    ]


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """Draw one line per cell, with a point for every window and the ratio on the right, and mark the requests."""
    names = label_pods(dict.fromkeys(name for _, shares in columns for name in shares.compare), labels)
    # The baseline gets the first colour of the palette.
    styles = {name: {"color": f"C{index}", "marker": "oDs^v"[index % 5]} for index, (name, _) in enumerate(names)}
    right = max(
        (max(cores, default=0.0) for _, shares in columns for cores in group_cores(shares).values()), default=0.0
    )
    requests = {_read_request(shares, name) for _, shares in columns for name in shares.compare}
    for request in sorted(filter(None, requests)):
        axes.axvline(request, color="C6", linestyle="--", linewidth=1, zorder=0)
        right = max(right, request)
    for y, (_, shares) in enumerate(columns):
        received, fraction = group_cores(shares), compute_ratio(shares)
        points = [cores for all_cores in received.values() for cores in all_cores]
        if points:
            axes.plot([min(points), max(points)], [y, y], color="C7", alpha=0.4, lw=4, zorder=1)
        for name, cores in received.items():
            label = dict(names)[name] if y == 0 else None
            axes.plot(cores, [y] * len(cores), linestyle="none", label=label, **styles[name])
        if fraction is not None and len(received) > 1:
            axes.annotate(f"{fraction:.0%}", (1.02, y), xycoords=("axes fraction", "data"), va="center")
    axes.set_yticks(range(len(columns)), [label for label, _ in columns])
    caption = "CPU cores received, one point per repetition"
    if any(requests):
        caption += "; dashed: requested"
    if len(names) > 1:
        caption += "; on the right: the ratio to the first pod"
    axes.set(xlim=(0, right * 1.05 or 1), ylim=(len(columns) - 0.5, -0.5), xlabel=caption)
    axes.spines[["top", "right"]].set_visible(False)
    axes.grid(axis="x", alpha=0.3)
    axes.legend(loc="lower center", bbox_to_anchor=(0.5, 1.0), ncols=len(names), frameon=False)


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
    return 4.0 + windows * (float(plan["warmup_s"]) + float(plan["window_s"]) + 6.0)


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
