"""Stage eviction: in which order the kubelet evicts under memory pressure, and which rival rule that order fits.

A hog outside all pods holds MemAvailable below the threshold. The order and all times come from the kubelet's own log.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from lab.core.model import NodeError, Raw, WaitTimeout
from lab.experiment import NAMESPACE, Experiment
from lab.experiment.cases import held_mib
from lab.kubernetes.contract import EVICTION_THRESHOLD, KUBELET_URL, KUBELET_VERBOSITY, PRESSURE_TRANSITION_S
from lab.nodes.host import Command
from lab.rules.quantities import memory_bytes
from lab.stages.context import StageContext, Started
from lab.stages.contract import PLAIN, Columns, Labels, Stage, Value, draw_table, in_order, rendered
from lab.stages.eviction.repetition import LEAST_DISTANCE_MIB, MIB, Repetition, parse_repetition, short_names

OVERHEAD_MIB = 1
"""What a pod holds besides its allocation (shell, sleep, page tables)."""
FAST_STATISTICS = ("--housekeeping-interval=3s",)
"""The hog waits for two samples of each pod's working set; by default cAdvisor takes one every 10 to 20 seconds.

The eviction manager keeps its own interval, and reads the node's memory on demand."""


# --- collecting -------------------------------------------------------------------------------------------------------


def pods(experiment: Experiment) -> tuple[str, ...]:
    """The pods that the experiment names, else those that hold memory, else all."""
    holding = tuple(name for name in experiment.pods if held_mib(experiment.cases[name]))
    return tuple(experiment.stages.get("eviction", {}).get("pods", holding or experiment.pods))


def priority_pods(experiment: Experiment) -> tuple[str, ...]:
    """Only those that the experiment names."""
    return tuple(experiment.stages.get("eviction-priority", {}).get("pods", ()))


def manifests(names: Callable[[Experiment], tuple[str, ...]], stage: str) -> Callable[[Experiment], dict[str, str]]:
    """The pods, and what the lab needs next to them."""
    return lambda experiment: rendered(experiment, stage, *names(experiment), "critical", "namespace", "probe")


def collector(names: Callable[[Experiment], tuple[str, ...]], stage: str) -> Callable[[StageContext], None]:
    """``collect`` for one set of pods."""

    def collect(ctx: StageContext) -> None:
        cases = names(ctx.experiment)
        count = int(ctx.params["repetitions"])
        ctx.save("plan.json", json.dumps({"repetitions": count, "cases": cases, "params": dict(ctx.params)}) + "\n")
        ctx.apply_objects(stage)
        for number in range(1, count + 1):
            _report(ctx, number, "resetting the node", 0.0)
            _reset_node(ctx, number)
            if number == 1:
                _compare_memory(ctx, cases)
            _repetition(ctx, cases, number)

    return collect


def _report(ctx: StageContext, number: int, activity: str, done: float) -> None:
    count = int(ctx.params["repetitions"])
    ctx.status(f"repetition {number} of {count}, {activity}", (number - 1 + done) / count)


def _compare_memory(ctx: StageContext, cases: Sequence[str]) -> None:
    """Record the free memory; raise NodeError if the pods alone would trigger evictions."""
    text = ctx.host.run(Command(argv=("cat", "/proc/meminfo"), repeatable=True)).stdout
    ctx.save("meminfo.txt", text)
    free = int(text.partition("MemAvailable:")[2].split()[0]) // 1024
    held = sum(held_mib(ctx.experiment.cases[name]) + OVERHEAD_MIB for name in cases)
    threshold = memory_bytes(str(ctx.params["threshold"])) // MIB
    said = f"{free} MiB of memory are free, the pods will hold {held}, and the kubelet evicts below {threshold}"
    if free - held <= threshold:
        raise NodeError(f"{said}: it would evict them before the test begins; take a node with more memory")


def _repetition(ctx: StageContext, cases: Sequence[str], number: int) -> None:
    _report(ctx, number, "starting pods", 0.1)
    # The probe is BestEffort: that it starts proves that the kubelet no longer reports memory pressure.
    started = ctx.ensure_pods(["probe", *cases])
    ctx.save(f"{number}-probe.json", ctx.kubectl.get_text("pod", "probe", "-n", NAMESPACE))
    ctx.kill_pods([started.pop("probe").name])
    _wait_working_sets(ctx, started, number)
    ctx.wait_deleted(["probe"])
    _report(ctx, number, "memory pressure", 0.35)
    ctx.save(f"{number}-pods-before.json", ctx.kubectl.get_text("pods", "-A"))
    ctx.save(f"{number}-node-before.json", ctx.node_object())
    cursor = ctx.journal_cursor()
    words = [
        *_kubelet_words(ctx),
        *(f"{name}={ctx.params[name]}" for name in ("target_mib", "floor_mib", "deadline_s", "hold_s")),
        *(f"{name}={pod.uid}" for name, pod in started.items()),
    ]
    limit = float(ctx.params["deadline_s"]) + float(ctx.params["hold_s"]) + 90
    _, problem = ctx.measure("hog.py", f"{number}-hog.jsonl", *words, timeout_s=limit)
    if problem:
        ctx.progress(f"repetition {number}: {problem}")
    ctx.save(f"{number}-kubelet.log", ctx.journal(cursor, unit=ctx.cluster.kubelet_unit))
    ctx.save(f"{number}-kernel.log", ctx.journal(cursor, unit=None))
    ctx.save(f"{number}-pods-after.json", ctx.kubectl.get_text("pods", "-A"))
    ctx.save(f"{number}-node-after.json", ctx.node_object())
    ctx.save(f"{number}-events.json", ctx.kubectl.get_text("events", "-A", "--field-selector", "type=Warning"))


def _kubelet_words(ctx: StageContext) -> list[str]:
    return [f"url={KUBELET_URL}", f"folder={ctx.cluster.credentials_folder}"]


def _wait_working_sets(ctx: StageContext, started: Mapping[str, Started], number: int) -> None:
    """Until the kubelet sees each pod hold its memory; WaitTimeout otherwise: a hog before that proves nothing."""
    words = [
        f"{name}={pod.uid}:{(held_mib(ctx.experiment.cases[name]) + OVERHEAD_MIB) * MIB}"
        for name, pod in started.items()
    ]
    limit = float(ctx.params["working_set_deadline_s"])
    _, problem = ctx.measure(
        "working_set.py",
        f"{number}-working-sets.jsonl",
        *_kubelet_words(ctx),
        f"deadline_s={limit:g}",
        f"tolerance={int(ctx.params['tolerance_mib']) * MIB}",
        f"namespace={NAMESPACE}",
        *words,
        timeout_s=limit + 60,
    )
    if problem:
        raise WaitTimeout(f"repetition {number}: pods do not hold their memory after {limit:g} s; {problem}")


def _reset_node(ctx: StageContext, number: int) -> None:
    """Remove the pods and the memory pressure of an earlier repetition.

    A restarted kubelet does not wait for ``evictionPressureTransitionPeriod``.
    """
    ctx.delete_pods([item["metadata"]["name"] for item in ctx.kubectl.get("pods", "-n", NAMESPACE)["items"]])
    ctx.cluster.restart_kubelet(FAST_STATISTICS)
    ctx.ensure_calm()
    ctx.save(f"{number}-node-recovered.json", ctx.node_object())
    ctx.ensure_critical()


# --- the whole stage --------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class Evictions:
    """Every repetition. ``pods``: names to the short ones that stand in orders."""

    pods: Mapping[str, str]
    repetitions: tuple[Repetition, ...]


def parse(raw: Raw) -> Evictions:
    """Every repetition: sizes, order, ranking, times, models that survive, kernel OOM kills, and what is missing."""
    plan = json.loads(raw["plan.json"])
    return Evictions(
        pods={name.partition("/")[2]: short for name, short in short_names(plan["cases"]).items()},
        repetitions=tuple(parse_repetition(raw, number, plan["cases"]) for number in range(1, plan["repetitions"] + 1)),
    )


T = TypeVar("T")


def whole(found: Sequence[T | None]) -> list[T] | None:
    """The values of all repetitions; None as soon as one lacks it."""
    known = [value for value in found if value is not None]
    return known if known and len(known) == len(found) else None


def view(evictions: Evictions) -> dict[str, Any]:
    """``orders`` (a list of short names for each repetition), ``models`` (fit every repetition), ``oom_kills`` (sum).

    Also ``rankings`` (the first of each repetition) and ``critical_last``. A value is None as soon as one repetition
    lacks it; orders and models also when the hog did not hold its target.
    """
    entries = evictions.repetitions
    held = whole([entry.held for entry in entries])
    is_held = held is not None and all(held)
    orders = whole([entry.order for entry in entries]) if is_held else None
    fitting = whole([entry.models for entry in entries]) if is_held else None
    rankings = whole([entry.first_ranking for entry in entries])
    kills, last = whole([entry.oom_kills for entry in entries]), whole([entry.critical_last for entry in entries])
    return {
        # Lists, as claims compare them with lists.
        "orders": None if orders is None else [list(order) for order in orders],
        "rankings": None if rankings is None else [list(ranked) for ranked in rankings],
        "models": None if fitting is None else sorted(set.intersection(*map(set, fitting))),
        "oom_kills": None if kills is None else sum(kills),
        "critical_last": None if last is None else all(last),
        "held": held,
    }


def row(evictions: Evictions, labels: Labels) -> dict[str, str]:
    """Orders, models, kernel OOM kills, times from the hog's start, gaps, and the kubelet's available figure."""
    entries, seen = evictions.repetitions, view(evictions)
    people = {short: labels.get(name, name) for name, short in evictions.pods.items()}
    orders = [" > ".join(people[name] for name in entry.order) if entry.order else "?" for entry in entries]
    firsts = [entry.evicted[0] for entry in entries if entry.evicted]
    return {
        "order": "; ".join(f"{order} ({orders.count(order)}x)" for order in dict.fromkeys(orders)) or "-",
        "rules that fit": ", ".join(seen["models"] or []) or "-",
        "kernel OOM kills": "-" if seen["oom_kills"] is None else str(seen["oom_kills"]),
        "first reclaim (s)": _span([entry.first_reclaim_s for entry in entries]),
        "first eviction (s)": _span([first.after_s for first in firsts]),
        "last eviction (s)": _span([entry.evicted[-1].after_s for entry in entries if entry.evicted]),
        "gaps (s)": _span([gap for entry in entries for gap in entry.gaps_s]),
        "available at first eviction (MiB)": _span([first.available_mib for first in firsts], "{:.0f}"),
    }


def _span(found: Sequence[float | None], form: str = "{:.1f}") -> str:
    known = [value for value in found if value is not None]
    if not known:
        return "-"
    low, high = form.format(min(known)), form.format(max(known))
    return low if low == high else f"{low}-{high}"


def notes(evictions: Evictions) -> list[str]:
    """Working sets, what the hog held, critical pods, and what is missing."""
    said = []
    for entry in evictions.repetitions:
        label = f"repetition {entry.repetition}"
        sets = ", ".join(f"{name} {size}" for name, size in entry.working_sets_mib.items())
        said.append(
            f"{label}: working sets (MiB) {sets or 'not read'}; MemAvailable held at {entry.held_text}; "
            f"critical pods: {_critical_text(entry)}"
        )
        if entry.slow_kills:
            names = ", ".join(entry.slow_kills)
            said.append(f"{label}: killing took longer than the kubelet waits, evicted when cleaned up: {names}")
        if entry.undecided:
            said.append(f"{label}: which rule explains the order is not judged: {entry.undecided}")
        said += [f"{label}: {problem}" for problem in entry.problems]
    return said


def _critical_text(entry: Repetition) -> str:
    if not entry.working_sets_mib:
        return "not known"
    named = {"ranked": entry.ranked_critical, "refused": entry.refused_critical}
    return "; ".join(f"{what} {', '.join(pods)}" for what, pods in named.items() if pods) or "none ranked, none refused"


def values(evictions: Evictions) -> list[Value]:
    """Place, time and free memory of each eviction, working sets, first reclaim, and kills by the kernel."""
    found = []
    for entry in evictions.repetitions:
        number = entry.repetition

        def add(
            pod: str, quantity: str, value: float | None, unit: str = "", source: str = "", number: int = number
        ) -> None:
            found.append(Value(pod=pod, quantity=quantity, value=value, unit=unit, repetition=number, source=source))

        places = {each.pod: (place, each) for place, each in enumerate(entry.evicted, start=1)}
        for name, short in evictions.pods.items():
            place, each = places.get(name, (None, None))
            source = f"{number}-kubelet.log:{each.line}" if each else ""
            add(name, "evicted as number", place, "", source)
            add(name, "evicted after", each.after_s if each else None, "s", source)
            add(name, "available when evicted", each.available_mib if each else None, "MiB", source)
            add(name, "working set", entry.working_sets_mib.get(short), "MiB")
        add("", "first reclaim after", entry.first_reclaim_s, "s")
        add("", "kills by the kernel", entry.oom_kills)
    return found


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """A table of each pod's place in the order of evictions."""

    def cell(evictions: Evictions, name: str) -> tuple[str, str]:
        orders = [[each.pod for each in entry.evicted] for entry in evictions.repetitions]
        places = sorted({order.index(name) + 1 for order in orders if name in order})
        return " or ".join(map(str, places)) or "-", PLAIN

    names = in_order(dict.fromkeys(name for _, evictions in columns for name in evictions.pods), labels)
    draw_table(axes, columns, names, cell)
    axes.set_xlabel("order of eviction: 1 goes first")


def params(options: Mapping[str, Any]) -> dict[str, Any]:
    """Sampling parameters. MiB and seconds by name."""
    return {
        "threshold": EVICTION_THRESHOLD,
        "pressure_transition_s": PRESSURE_TRANSITION_S,
        "kubelet_verbosity": KUBELET_VERBOSITY,
        "repetitions": 1 if options["quick"] else int(options["reps"]),
        "target_mib": 1000,
        "floor_mib": 500,
        "tolerance_mib": 6,
        "least_distance_mib": LEAST_DISTANCE_MIB,
        "working_set_deadline_s": 180,
        "deadline_s": 240,
        "hold_s": 12,
    }


STAGE = Stage(
    name="eviction",
    title="Eviction order under memory pressure",
    version=2,
    scripts=("labnode.py", "working_set.py", "hog.py", "oci_image.py", "node_facts.sh"),
    pods=pods,
    manifests=manifests(pods, "eviction"),
    params=params,
    seconds=lambda options: 70.0 * float(params(options)["repetitions"]),
    collect=collector(pods, "eviction"),
    parse=parse,
    view=view,
    row=row,
    notes=notes,
    values=values,
    draw=draw,
)

PRIORITY_STAGE = dataclasses.replace(
    STAGE,
    name="eviction-priority",
    title="Eviction order with one pod of lower priority",
    pods=priority_pods,
    manifests=manifests(priority_pods, "eviction-priority"),
    params=lambda options: {**params(options), "repetitions": 1},
    seconds=lambda options: 70.0,
    collect=collector(priority_pods, "eviction-priority"),
)
