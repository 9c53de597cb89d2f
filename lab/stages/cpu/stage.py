"""Stage cpu: what a pod receives next to a busy neighbour; the pods that are compared take turns, in pairs.

The order inside a pair is random (the seed is recorded) or alternates. Everything else that ran in the same window is
recorded, and decides whether the window counts (:mod:`lab.stages.cpu.window`).
"""

from __future__ import annotations

import itertools
import json
import random
import statistics
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.core.model import Raw
from lab.experiment import Experiment
from lab.kubernetes.contract import Cluster
from lab.kubernetes.node_facts import parse_node_facts
from lab.observe.pods import lab_pods
from lab.rules import cgroups
from lab.stages.context import StageContext, Started
from lab.stages.contract import FAINT, Columns, Labels, Stage, Value, in_order, rendered
from lab.stages.cpu.window import NEIGHBOURS, MachineLoad, Usage, parse_window

TRIES = 3
"""How often a window may be run until it counts; the reasons why it does not have nothing to do with the share."""

# --- collecting -------------------------------------------------------------------------------------------------------


def compared(experiment: Experiment) -> tuple[str, ...]:
    """The pods that are compared, the one that is the measure first."""
    return tuple(experiment.stages.get("cpu", {}).get("compare", experiment.pods))


def neighbour_of(experiment: Experiment) -> str:
    """The pod that keeps the node busy."""
    return str(experiment.stages.get("cpu", {}).get("neighbour", "neighbour"))


def manifests(experiment: Experiment) -> dict[str, str]:
    """Neighbour and pods, all busy, and what the lab needs next to them."""
    neighbour = neighbour_of(experiment)
    return {
        neighbour: experiment.render(neighbour, busy=NEIGHBOURS),
        **{name: experiment.render(name, busy=1) for name in compared(experiment)},
        **rendered(experiment, "cpu", "critical", "namespace"),
    }


def order(names: Sequence[str], pair: int, how: str, seed: int) -> list[str]:
    """Which pod goes first in a pair (counted from 0)."""
    turn = list(names)
    if how == "alternate":
        return turn if pair % 2 == 0 else turn[::-1]
    random.Random(f"{seed}/{pair}").shuffle(turn)
    return turn


def collect(ctx: StageContext) -> None:
    """One window per pod and pair; the neighbour is stopped in between, so that pods can start."""
    ctx.ensure_critical()
    ctx.apply_objects("cpu")
    name = neighbour_of(ctx.experiment)
    neighbour = ctx.ensure_pods([name], busy=max(NEIGHBOURS, int(ctx.cluster.node.facts["vcpus"])))[name]
    names = compared(ctx.experiment)
    orders = [order(names, pair, ctx.params["order"], ctx.seed) for pair in range(ctx.params["pairs"])]
    plan = {"orders": orders, "compare": names, "seed": ctx.seed, "params": dict(ctx.params)}
    ctx.save("plan.json", json.dumps(plan) + "\n")
    ctx.save("node.json", ctx.node_object())
    ctx.script("pod_signal.py", "STOP", neighbour.uid)
    slots = [(pair, name) for pair, turn in enumerate(orders, start=1) for name in turn]
    for index, (pair, name) in enumerate(slots):
        target = ctx.add_pod(name, busy=1)
        ctx.save(f"pods-{pair}-{name}.json", ctx.kubectl.get_text("pods", "-A"))
        for attempt in range(1, int(ctx.params["tries"]) + 1):
            retry = f", try {attempt}" if attempt > 1 else ""
            ctx.status(f"repetition {pair} of {len(orders)}, {name}{retry}", index / len(slots))
            reasons = _window(ctx, f"{pair}-{name}-{attempt}", target, neighbour)
            if not reasons:
                break
            ctx.progress(f"window does not count: {'; '.join(reasons)}")
        ctx.delete_pods([name])


def _window(ctx: StageContext, label: str, target: Started, neighbour: Started) -> list[str]:
    """Run and save one window; why it does not count."""
    words = {
        "target": target.uid,
        "container": target.container_id,
        "neighbour": neighbour.uid,
        **{name: ctx.params[name] for name in ("warmup_s", "window_s", "interval_s")},
    }
    limit = ctx.params["warmup_s"] + ctx.params["window_s"] + 60
    argv = [f"{name}={value}" for name, value in words.items()]
    with _snapshots(ctx.cluster) as snapshots:
        text, problem = ctx.measure("cpu_window.py", f"window-{label}.jsonl", *argv, timeout_s=limit)
    load = json.dumps({"snapshots": snapshots}) + "\n"
    ctx.save(f"controller-{label}.json", load)
    if problem:
        ctx.progress(problem)
    return list(parse_window(text, load, ctx.params)[1])


@contextmanager
def _snapshots(cluster: Cluster) -> Iterator[list[dict[str, Any]]]:
    """What this machine, the node on it and its control plane have used, every second while the block runs."""
    found: list[dict[str, Any]] = []
    stop = threading.Event()

    def look() -> None:
        found.append(
            {
                "wall": time.time(),
                "control_plane_s": dict(cluster.plane_cpu_s()),
                "node_s": cluster.node.cpu_s(),
                "stat": Path("/proc/stat").read_text().split("\n", 1)[0],
                "loadavg": Path("/proc/loadavg").read_text().strip(),
            }
        )

    def watch() -> None:
        while not stop.wait(1.0):
            look()
        look()

    # Taken here, not in the thread: the block must not begin before it.
    look()
    watcher = threading.Thread(target=watch, name="snapshots")
    watcher.start()
    try:
        yield found
    finally:
        stop.set()
        watcher.join()


# --- the whole stage --------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class Window:
    """One try of one pod in one pair.

    ``position`` is its place in the pair, from 1. ``number`` counts the tries; None: it was never run. ``usage`` is
    None where the texts could not be read. It counts if ``why_not`` is empty.
    """

    pair: int
    pod: str
    position: int
    number: int | None
    usage: Usage | None
    why_not: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Shares:
    """Every window. ``slots``: pair and pod in running order. ``compare``: the pods, the first is the measure."""

    seed: int
    order: str
    compare: tuple[str, ...]
    cpus: int
    slots: tuple[tuple[int, str], ...]
    windows: tuple[Window, ...]


def parse(raw: Raw) -> Shares:
    """Every window with its cores, its neighbours' cores, and why it does not count (empty when it does)."""
    plan = json.loads(raw["plan.json"])
    slots = [(pair, str(name)) for pair, names in enumerate(plan["orders"], start=1) for name in names]
    windows: list[Window] = []
    for pair, name in slots:
        position = plan["orders"][pair - 1].index(name) + 1
        labels = {number: f"{pair}-{name}-{number}" for number in range(1, plan["params"]["tries"] + 1)}
        tries = {number: label for number, label in labels.items() if f"window-{label}.jsonl" in raw}
        if not tries:
            never = ("the window was not run",)
            windows.append(Window(pair=pair, pod=name, position=position, number=None, usage=None, why_not=never))
            continue
        uid = lab_pods(raw[f"pods-{pair}-{name}.json"])[name].uid
        for number, label in tries.items():
            load = raw.get(f"controller-{label}.json")
            usage, reasons = parse_window(raw[f"window-{label}.jsonl"], load, plan["params"], uid)
            windows.append(Window(pair=pair, pod=name, position=position, number=number, usage=usage, why_not=reasons))
    return Shares(
        seed=plan["seed"],
        order=plan["params"]["order"],
        # The first plans did not say which pod is the measure; it was the first by name.
        compare=tuple(plan.get("compare") or sorted({name for _, name in slots})),
        cpus=parse_node_facts(raw["node-facts.txt"]).cpus,
        slots=tuple(slots),
        windows=tuple(windows),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Counted:
    """A window that counts. ``cores`` is what the pod received, ``source`` the line that says so."""

    pod: str
    cores: float
    usage: Usage
    source: str


def chosen(shares: Shares) -> list[Counted | None]:
    """For each slot (pair and pod) the first window that counts, or None."""
    found: list[Counted | None] = []
    for slot in shares.slots:
        mine = [window for window in shares.windows if (window.pair, window.pod) == slot and not window.why_not]
        found.append(next(map(_counted, mine), None))
    return found


def _counted(window: Window) -> Counted:
    usage = window.usage
    cores = None if usage is None else usage.cores["target-container"]
    if usage is None or cores is None:
        raise ValueError(f"a window that counts has no figures: {window}")
    source = f"window-{window.pair}-{window.pod}-{window.number}.jsonl:{usage.line}"
    return Counted(pod=window.pod, cores=cores, usage=usage, source=source)


def counted(shares: Shares) -> dict[str, list[float]]:
    """Cores that each pod received in the windows that count, in order."""
    windows = [window for window in chosen(shares) if window]
    return {name: [window.cores for window in windows if window.pod == name] for name in shares.compare}


def is_whole(shares: Shares) -> bool:
    """Whether each slot has a window that counts: only then are pods compared."""
    return None not in chosen(shares) and all(counted(shares).values())


def ratio(shares: Shares) -> float | None:
    """The last pod's median against the first one's."""
    received = counted(shares)
    if not is_whole(shares):
        return None
    first, last = (statistics.median(received[shares.compare[end]]) for end in (0, -1))
    return round(last / first, 4) if first else None


def view(shares: Shares) -> dict[str, Any]:
    """``pods[name].cores`` (median), ``.all``, and ``ratio`` (of medians: the last pod's to the first one's).

    All are None unless each slot has a window that counts. ``control`` and ``empty`` are what claims of the first
    release call the first pod and the last one.
    """
    pods = {
        name: {"cores": statistics.median(found), "all": found} if is_whole(shares) else {"cores": None, "all": None}
        for name, found in counted(shares).items()
    }
    first, last = (pods[shares.compare[end]] for end in (0, -1))
    earlier = {"control": first["cores"], "control_all": first["all"], "empty": last["cores"], "empty_all": last["all"]}
    return {"pods": pods, "ratio": ratio(shares), **earlier}


def row(shares: Shares, labels: Labels) -> dict[str, str]:
    """Medians with every point, the ratio, the neighbour, and the fair share that the live weights promise."""
    received, part = counted(shares), ratio(shares)
    cells = {}
    for name, label in in_order(received, labels):
        fair = fair_share(shares, name)
        cells[f"{label} (cores)"] = _points(received[name])
        cells[f"{label}: fair share"] = "-" if fair is None else f"{fair:.3f}"
    cells["ratio"] = "-" if part is None else f"{part:.1%}"
    cells["neighbour (cores)"] = _span(shares, "neighbour-pod")
    cells["system and users (cores)"] = _span(shares, "system", "user")
    cells["windows that count"] = f"{sum(map(len, received.values()))} of {len(shares.slots)}"
    return cells


def _points(values: Sequence[float]) -> str:
    if not values:
        return "-"
    return f"{statistics.median(values):.3f} ({', '.join(f'{value:.3f}' for value in values)})"


def _span(shares: Shares, *names: str) -> str:
    windows = [window for window in chosen(shares) if window is not None]
    sums = [sum(window.usage.cores.get(name) or 0.0 for name in names) for window in windows]
    return f"{min(sums):.2f}-{max(sums):.2f}" if sums else "-"


def fair_share(shares: Shares, pod: str) -> float | None:
    """Cores that an ideal scheduler gives the pod by the weights read in its first window that counts."""
    window = next((window for window in chosen(shares) if window and window.pod == pod), None)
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
    parts = cgroups.fair_share(cpus, tree)
    return next(pods["target"] for pods in parts.values() if "target" in pods)


def notes(shares: Shares) -> list[str]:
    """Order and seed, load next to the windows, and windows that do not count."""
    turns = itertools.groupby(shares.slots, key=lambda slot: slot[0])
    orders = ", ".join("-".join(name for _, name in turn) for _, turn in turns)
    loads = [window.usage.controller for window in chosen(shares) if window is not None]
    return [
        f"order {shares.order}, seed {shares.seed}: {orders}",
        *_load_note([load for load in loads if load is not None]),
        *(
            f"pair {window.pair} {window.pod} try {window.number} does not count: {'; '.join(window.why_not)}"
            for window in shares.windows
            if window.why_not
        ),
    ]


def _load_note(loads: Sequence[MachineLoad]) -> list[str]:
    others = [load.other_cores for load in loads if load.other_cores is not None]
    if not others or len(others) < len(loads):
        return []
    sums = [sum(filter(None, load.control_plane_cores.values())) for load in loads]
    stolen = [load.stolen_cores for load in loads]
    return [
        f"this machine in the windows: control plane {min(sums):.3f}-{max(sums):.3f} cores, "
        f"all else but the node {max(0.0, min(others)):.3f}-{max(0.0, *others):.3f}, "
        f"taken by its own host {min(stolen):.3f}-{max(stolen):.3f}"
    ]


def values(shares: Shares) -> list[Value]:
    """What pod and neighbour received in each window that counts, and the ratio."""
    found = []
    for (pair, name), window in zip(shares.slots, chosen(shares), strict=True):
        source = "" if window is None else window.source
        for cgroup, quantity in (("target-container", "CPU received"), ("neighbour-pod", "CPU of the neighbour")):
            cores = None if window is None else window.usage.cores[cgroup]
            found.append(Value(pod=name, quantity=quantity, value=cores, unit="cores", repetition=pair, source=source))
    if len(shares.compare) > 1:
        found.append(Value(pod=shares.compare[-1], quantity="CPU against the first pod", value=ratio(shares)))
    return found


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """A line for each cell with every window as a point, and the ratio next to it."""
    names = in_order(dict.fromkeys(name for _, seen in columns for name in seen.compare), labels)
    # The first pod is the measure and has the first colour of the palette, the last one the second.
    styles = {name: {"color": f"C{index}", "marker": "oDs^v"[index % 5]} for index, (name, _) in enumerate(names)}
    right = max((max(cores, default=0.0) for _, seen in columns for cores in counted(seen).values()), default=0.0)
    for place, (_, shares) in enumerate(columns):
        received, part = counted(shares), ratio(shares)
        points = [cores for all_cores in received.values() for cores in all_cores]
        if points:
            axes.plot([min(points), max(points)], [place, place], color=FAINT, alpha=0.4, lw=4, zorder=1)
        for name, cores in received.items():
            label = dict(names)[name] if place == 0 else None
            axes.plot(cores, [place] * len(cores), linestyle="none", label=label, **styles[name])
        if part is not None and len(received) > 1:
            axes.annotate(f"{part:.0%}", (1.02, place), xycoords=("axes fraction", "data"), va="center")
    axes.set_yticks(range(len(columns)), [label for label, _ in columns])
    caption = "CPU cores received, one point per repetition"
    if len(names) > 1:
        caption += "; on the right: the share that is left"
    axes.set(xlim=(0, right * 1.05 or 1), ylim=(len(columns) - 0.5, -0.5), xlabel=caption)
    axes.spines[["top", "right"]].set_visible(False)
    axes.grid(axis="x", alpha=0.3)
    axes.legend(loc="lower center", bbox_to_anchor=(0.5, 1.0), ncols=len(names), frameon=False)


def params(options: Mapping[str, Any]) -> dict[str, Any]:
    """Sampling parameters: pairs, order, seconds of warm-up and window, sampling interval."""
    quick = bool(options["quick"])
    return {
        "pairs": 1 if quick else int(options["reps"]),
        "order": options["order"],
        "warmup_s": 2 if quick else 5,
        "window_s": 5 if quick else 20,
        "interval_s": 1,
        "tries": TRIES,
        "neighbour_between_windows": "stopped",
    }


def seconds(options: Mapping[str, Any]) -> float:
    """Windows, and some seconds for each pod to start and go."""
    plan = params(options)
    return 4.0 + 2 * int(plan["pairs"]) * (float(plan["warmup_s"]) + float(plan["window_s"]) + 4.0)


STAGE = Stage(
    name="cpu",
    title="CPU next to a busy neighbour",
    version=1,
    scripts=("labnode.py", "cpu_window.py", "pod_signal.py", "oci_image.py", "node_facts.sh"),
    pods=compared,
    manifests=manifests,
    params=params,
    seconds=seconds,
    quiet=True,
    collect=collect,
    parse=parse,
    view=view,
    row=row,
    notes=notes,
    values=values,
    draw=draw,
)
