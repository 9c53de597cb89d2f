"""The cpu stage: measure the CPU time that pods receive next to a busy neighbour pod, one pod at a time.

A *window* is one period in which one pod is measured. Each repetition has a window for every pod. The order of the pods
alternates between repetitions, or is random. With several neighbours, all of that is done beside one after the other.

Invalid windows are measured again at the end. A pod is also measured again if it met much more CPU steal time than
another pod.
"""

import enum
import json
import math
import statistics
import time
from collections import deque
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from fractions import Fraction
from typing import Any

from lab.core.model import JSON, NodeError, ParseError, UsageError
from lab.experiment.model import Experiment
from lab.kubernetes.client.kubectl import parse_object
from lab.nodes.host import Command, Deadline
from lab.nodes.local import load
from lab.parsers.node import sum_reserved_milli
from lab.rules.defaults import apply_defaults, parse_resource_list
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour
from lab.stages.common.collecting import displacement
from lab.stages.common.collecting.context import RunningPod, StageContext, poll
from lab.stages.common.collecting.shelter import shelter
from lab.stages.common.collecting.startup import explain_stuck
from lab.stages.common.contract import Options, Setup, Stage
from lab.stages.common.other_work import quiet
from lab.stages.common.other_work.contention import compute_allowance, compute_load, is_too_busy, order_pods
from lab.stages.common.pod_use import PodUse
from lab.stages.cpu import loads
from lab.stages.cpu.chart import draw
from lab.stages.cpu.loads import Demand, select_neighbours, select_pods
from lab.stages.cpu.observation import NEIGHBOURS_FILE, blame_giving_up, explain_missing, list_turns, parse
from lab.stages.cpu.report import notes, tables
from lab.stages.cpu.spoiling import SpoilWatch
from lab.stages.cpu.steal import find_disturbance, write_note
from lab.stages.cpu.values import RECORD
from lab.stages.cpu.window import (
    DEMAND,
    GIVEN_UP,
    MAX_OTHER_CORES,
    MAX_OUTSIDE_PODS,
    MAX_STEAL,
    MAX_STEAL_DIFFERENCE,
    STEAL_DIFFERENCE,
    WindowUsage,
    parse_window,
)

TRIES = 3
"""The maximum number of tries at measuring one pod in one repetition.

A try that fails because of load on the host, such as unrelated programs, does not count towards this number.
"""
LOWEST_STEAL_LIMIT = 0.2
"""On a large node, a measurement is invalid if more than this fraction of the CPU time was steal time.

Nodes with fewer than six CPUs tolerate more.
"""
EVEN_STEAL = 0.05
"""A pod is measured again if its median fraction of CPU steal time exceeds another pod's by more than this."""
TURN_S = 31
"""The seconds that it takes to measure one pod once: its start, the warm-up and the measurement itself."""
LOAD_START_S = 120.0
LIST_RUNNABLE = """\
cd /sys/fs/cgroup/kubepods.slice || exit
for pid in $(cat ./*-pod"$1".slice/*/cgroup.procs ./*/*-pod"$1".slice/*/cgroup.procs); do
    cat "/proc/$pid/stat"
done | grep ') R '
"""
"""A shell script that prints a line for each runnable process of the pod with the given UID."""


class Validity(enum.Enum):
    """Whether a CPU measurement is valid, or why it is not. This never depends on how much CPU the pod received."""

    VALID = enum.auto()
    SPOILED = enum.auto()
    """The measurement is invalid because other programs on this machine used too much CPU.

    The stage measures again. It gives up once the whole run has spent ten minutes on such repeats and on waiting.
    """
    CROWDED = enum.auto()
    """The measurement is invalid because a local node had too much CPU steal time, without an identified cause.

    The stage measures again. It gives up once the whole run has spent ten minutes on such repeats and on waiting.
    """
    INVALID = enum.auto()


@dataclass(frozen=True, slots=True)
class WindowResult:
    """The outcome of one CPU measurement (a window): valid or not.

    A valid one has its fraction of CPU ``steal`` time. An invalid one has ``reasons``.
    """

    validity: Validity
    reasons: tuple[str, ...] = ()
    steal: float = math.inf


@dataclass(slots=True)
class Turn:
    """The task of measuring one pod in one repetition, which can take several tries.

    ``tries`` counts all tries so far. ``failures`` counts only those that are limited by ``TRIES``: invalid tries, and
    valid ones that were repeated because of uneven steal time. A try on a busy host is not a failure.
    """

    neighbour: str
    repetition: int
    pod: str
    tries: int = 0
    failures: int = 0
    steal: float = math.inf
    """The lowest fraction of CPU steal time in the valid measurements so far; infinity before the first valid one."""

    @property
    def label(self) -> str:
        """Identifies the latest try in file names, such as ``1-web-2`` for repetition 1 of pod ``web``, second try."""
        return f"{self.repetition}-{self.pod}-{self.tries}"


def compute_required_cpus(experiment: Experiment) -> dict[str, int]:
    """Return, for each measured pod, how many CPUs a node needs to schedule that pod beside any of the neighbours."""
    largest = max(_compute_request(experiment, neighbour) for neighbour in select_neighbours(experiment))
    reserved = largest + _compute_request(experiment, "critical")
    # The kubelet reports an invalid value.
    with suppress(ParseError, AttributeError, TypeError, ValueError):
        reserved += Fraction(sum_reserved_milli(experiment.kubelet), 1000)
    return {name: math.ceil(reserved + _compute_request(experiment, name)) for name in select_pods(experiment)}


def validate(setup: Setup) -> None:
    """Raise UsageError if a pod would be unschedulable, or a container would exit while its CPU usage is measured."""
    experiment = setup.experiment
    neighbours = select_neighbours(experiment)
    if not set(neighbours).isdisjoint(select_pods(experiment)) or not select_pods(experiment):
        raise UsageError(f"stages.cpu.compare: list at least one pod, and not the neighbour {' or '.join(neighbours)}")
    for name in (*neighbours, *select_pods(experiment)):
        case = experiment.cases[name]
        turns = len(select_pods(experiment)) if name in neighbours else 1
        for container in case.running_containers[1:]:
            if case.get_load(container).busy and 0 < case.get_load(container).lives_s < turns * TURN_S:
                key = f"cases.{name}.load.{container}.lives_s"
                raise UsageError(f"{key}: this container would exit during a window of the cpu stage; remove the key")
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
    """Return the YAML of everything that the cpu stage applies, such as the measured pods and their competitor."""
    names = (*select_neighbours(experiment), *select_pods(experiment))
    pods = {name: experiment.render(name, **loads.choose_load(experiment, name)) for name in names}
    return pods | experiment.render_stage("cpu", "critical", "namespace")


def list_settings(experiment: Experiment) -> dict[str, Any]:
    """Return the settings to store with a cpu result: the names of the measured pods and of the competing pods."""
    neighbours = select_neighbours(experiment)
    is_alone = len(neighbours) == 1
    settings: dict[str, Any] = {
        "stages/cpu.compare": list(select_pods(experiment)),
        "stages/cpu.neighbour": neighbours[0] if is_alone else list(neighbours),
    }
    if written := [name for name in neighbours if loads.count_written(experiment, name)]:
        settings[loads.WRITTEN_NEIGHBOUR] = "as written" if is_alone else written
    return settings


def collect(ctx: StageContext) -> None:
    """Measure each pod's CPU usage once per repetition and neighbour, while that neighbour competes with it.

    The neighbour is paused between measurements, so that it does not delay the start of the next pod.
    """
    with displacement.prevent(ctx.cluster, ctx.experiment), shelter(ctx, "cpu") as sheltered:
        _run_windows(sheltered)


def _run_windows(ctx: StageContext) -> None:
    ctx.ensure_critical(wait=False)
    ctx.apply_objects(STAGE)
    neighbours = select_neighbours(ctx.experiment)
    names = select_pods(ctx.experiment)
    orders = [order_pods(names, repetition, ctx.params["order"], ctx.seed) for repetition in range(ctx.params["pairs"])]
    for position, name in enumerate(neighbours):
        neighbour = _start_neighbour(ctx, name)
        if position == 0:
            ctx.ensure_critical()
            _save_plan(ctx, orders)
        ctx.script("pod_signal.py", "STOP", neighbour.uid)
        turns = [Turn(name, repetition, pod) for repetition, pod in list_turns(orders)]
        _measure_turns(_enter_round(ctx, position), turns, neighbour)


def _save_plan(ctx: StageContext, orders: list[list[str]]) -> None:
    plan = {"orders": orders, "compare": select_pods(ctx.experiment), "seed": ctx.seed, "params": dict(ctx.params)}
    ctx.save("plan.json", json.dumps(plan) + "\n")
    ctx.save("node.json", ctx.get_node_json())
    if len(neighbours := select_neighbours(ctx.experiment)) > 1:
        ctx.save(NEIGHBOURS_FILE, json.dumps(neighbours) + "\n")


def _enter_round(ctx: StageContext, position: int) -> StageContext:
    """Return the context for the windows beside one neighbour. Of several, each has its own files and progress."""
    neighbours = select_neighbours(ctx.experiment)
    if len(neighbours) == 1:
        return ctx

    def save(name: str, text: str) -> None:
        ctx.save(f"{position + 1}-{name}", text)

    def show_status(text: str, done: float) -> None:
        ctx.status(f"beside {neighbours[position]}, {text}", (position + done) / len(neighbours))

    return replace(ctx, save=save, status=show_status)


def _measure_turns(ctx: StageContext, turns: list[Turn], neighbour: RunningPod) -> None:
    """Measure each pod in each repetition, and repeat invalid measurements.

    Stop early if a pod runs out of tries, or if a busy machine has delayed the run for too long. Continuing would be
    pointless, because the pods cannot be compared once a measurement is missing.
    """
    pending = deque(turns)
    announced: set[Validity] = set()
    while pending:
        done = 1 - len(pending) / len(turns)
        turn = pending.popleft()
        _wait_until_quiet(ctx, done)
        started_s = time.monotonic()
        result = _measure_turn(ctx, turn, neighbour, done)
        validity = result.validity
        turn.steal = min(turn.steal, result.steal)
        if validity in (Validity.SPOILED, Validity.CROWDED):
            ctx.wait_budget.charge(started_s)
            if not ctx.wait_budget.remaining_s:
                waited = quiet.format_budget(ctx.wait_budget.total_s)
                ctx.progress(f"giving up: this machine is still too busy, and the run has lost its {waited} of waiting")
                return
        if validity is not Validity.VALID and validity not in announced:
            _announce(ctx, turn, result)
            announced.add(validity)
        if validity is Validity.INVALID:
            turn.failures += 1
            if turn.failures == ctx.params["tries"]:
                return
        if validity is not Validity.VALID:
            pending.append(turn)
        if not pending and (uneven := _find_uneven(turns, ctx.params["tries"])):
            if not any(other.failures for other in turns):
                ctx.progress(f"pod {uneven.pod} had more CPU steal time than another pod; repeating such windows")
            uneven.failures += 1
            pending.append(uneven)
        # The kubelet sets the weight of the Burstable slice when a pod starts, so this one must be gone by then.
        if pending:
            ctx.wait_deleted([turn.pod])


def _find_uneven(turns: list[Turn], tries: int) -> Turn | None:
    """Choose a measurement to repeat if one pod was measured under clearly more CPU steal time than another.

    Every one of ``turns`` must already have a valid measurement. Return None if the steal times are similar, or if no
    tries are left.
    """
    pods = {turn.pod for turn in turns}
    medians = {pod: statistics.median(turn.steal for turn in turns if turn.pod == pod) for pod in pods}
    limit = min(medians.values()) + EVEN_STEAL
    uneven = [turn for turn in turns if medians[turn.pod] > limit and turn.steal > limit]
    candidates = [turn for turn in uneven if turn.failures + 1 < tries]
    return min(candidates, key=lambda turn: (turn.failures, -turn.steal), default=None)


def _announce(ctx: StageContext, turn: Turn, result: WindowResult) -> None:
    """Tell the user that a CPU measurement was invalid and will be repeated, and give the reason.

    Without this message, the user would not notice when a short burst of load on this machine causes a repeat.
    """
    if result.validity is not Validity.SPOILED:
        reasons = " and ".join(result.reasons)
        ctx.progress(f"repetition {turn.repetition} of pod {turn.pod} is invalid, as {reasons}; repeating such windows")
        return
    busiest = load.describe_busiest(load.find_busiest())
    left = quiet.format_budget(ctx.wait_budget.remaining_s)
    ctx.progress(f"other work has spoiled a window, and {busiest}; repeating such windows for up to {left}")


def _wait_until_quiet(ctx: StageContext, done: float) -> None:
    """Wait until other programs on this machine use little enough CPU, or the run's limit on waiting is reached.

    With a remote node, return at once.
    """
    budget = ctx.wait_budget
    is_announced = False
    while budget.remaining_s and (cores := quiet.find_excess(ctx.load.snapshots, MAX_OTHER_CORES)):
        since_s = time.monotonic()
        if is_announced:
            time.sleep(quiet.POLL_S)
        else:
            busiest = load.describe_busiest(load.find_busiest(quiet.POLL_S))
            allowed = compute_allowance(MAX_OTHER_CORES, ctx.load.snapshots[-1]["free_cores"])
            ctx.status(
                f"waiting up to {quiet.format_budget(budget.remaining_s)} for a quiet machine: other work uses "
                f"{cores:.1f} cores, where {allowed:g} are allowed, and {busiest}",
                done,
            )
            is_announced = True
        budget.charge(since_s)


def _measure_turn(ctx: StageContext, turn: Turn, neighbour: RunningPod, done: float) -> WindowResult:
    """Start a pod, measure its CPU usage once, save the output and request the pod's deletion.

    The returned outcome says whether the measurement is valid, but does not include the CPU usage. ``done`` is the
    stage's progress, from 0 to 1.
    """
    turn.tries += 1
    is_first = turn.tries == 1
    again = "" if is_first else ", again"
    ctx.status(f"repetition {turn.repetition} of {ctx.params['pairs']}, {turn.pod}{again}", done)
    target = ctx.add_pod(turn.pod, **loads.choose_load(ctx.experiment, turn.pod))
    _wait_for_load(ctx, turn.pod, target)
    listing = f"pods-{turn.repetition}-{turn.pod}.json" if is_first else f"retry-pods-{turn.label}.json"
    pod_list = ctx.kubectl.get_text("pods", "-A")
    ctx.save(listing, pod_list)
    specs = {pod["metadata"]["name"]: pod["spec"] for pod in parse_object(pod_list)["items"]}
    demand = loads.describe_demand(ctx.experiment, turn.pod, turn.neighbour, _count_cpus(ctx), specs)
    result = _run_window(ctx, turn.label, target, neighbour, demand)
    if result.validity is not Validity.VALID:
        displacement.check(ctx.cluster, ctx.experiment, ctx.list_pods().values())
    ctx.kill_pods([turn.pod])
    return result


def _start_neighbour(ctx: StageContext, name: str) -> RunningPod:
    """Start a neighbour, once all other pods are gone."""
    running = ctx.ensure_pods([name], **loads.choose_load(ctx.experiment, name, _count_cpus(ctx)))
    _wait_for_load(ctx, name, running[name])
    return running[name]


def _count_cpus(ctx: StageContext) -> int:
    return int(ctx.cluster.node.facts["vcpus"])


def _wait_for_load(ctx: StageContext, name: str, pod: RunningPod) -> None:
    """Wait until all busy processes of a pod are running, because a measurement ignores processes that start later.

    They start late if the user has told the pod to allocate memory first. A pod with only the stage's default load
    needs no wait.
    """
    cpus = _count_cpus(ctx)
    if loads.is_default(ctx.experiment, name, cpus):
        return
    wanted = loads.count_processes(ctx.experiment, name, cpus)
    command = Command(argv=("sh", "-c", LIST_RUNNABLE, "sh", pod.uid.replace("-", "_")), check=False, repeatable=True)

    def probe() -> tuple[bool, str]:
        lines = ctx.host.run(command).stdout.splitlines()
        if any("(dd)" in line for line in lines):
            return False, "it still fills its memory or its files"
        listed = ctx.find_pods([name]).get(name)
        if listed and (stuck := explain_stuck(listed)):
            if stuck.is_due_to_pod:
                ctx.unstartable.add(name)
            raise NodeError(f"pod {name}: {stuck.text}")
        return len(lines) >= wanted, f"{len(lines)} of {wanted} are running"

    poll(ctx, f"the busy processes of pod {name}", probe, Deadline.after(LOAD_START_S))


def _run_window(
    ctx: StageContext, label: str, target: RunningPod, neighbour: RunningPod, demand: Demand
) -> WindowResult:
    """Measure the CPU usage of ``target`` next to ``neighbour`` once, save it, and return whether it is valid."""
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
    spoil_watch = SpoilWatch(ctx.params, MAX_OTHER_CORES, ctx.stop_measuring)
    with ctx.load.record(spoil_watch) as snapshots:
        text, problem = ctx.measure("cpu_window.py", f"window-{label}.jsonl", *argv, timeout_s=limit)
    spoil_watch.join()
    is_local = ctx.cluster.node.local_address is not None
    record: JSON = {
        "snapshots": snapshots,
        "max_other_cores": MAX_OTHER_CORES,
        "max_steal": _compute_max_steal(_count_cpus(ctx)),
        DEMAND: asdict(demand),
        STEAL_DIFFERENCE: MAX_STEAL_DIFFERENCE,
    }
    if not is_local:
        record["max_outside_pods"] = MAX_OUTSIDE_PODS
    if spoil_watch.other_cores is not None:
        record[GIVEN_UP] = spoil_watch.other_cores
    recorded = json.dumps(record) + "\n"
    ctx.save(f"controller-{label}.json", recorded)
    if GIVEN_UP in record:
        # The signal may have interrupted the script while it was stopping the neighbour.
        ctx.script("pod_signal.py", "STOP", neighbour.uid)
        return WindowResult(Validity.SPOILED)
    if problem:
        ctx.progress(problem)
    usage, reasons = parse_window(text, recorded, ctx.params)
    if usage and not reasons:
        return WindowResult(Validity.VALID, steal=usage.steal)
    return WindowResult(_find_local_cause(usage, record) if is_local else Validity.INVALID, reasons)


def _compute_max_steal(cpus: int) -> float:
    """Return the largest fraction of CPU steal time that a valid measurement may have on a node with ``cpus`` CPUs.

    The lab always tolerates 0.6 cores of unrelated load on the host. The node sees that load as steal time, so the
    returned fraction includes it.
    """
    return max(LOWEST_STEAL_LIMIT, MAX_STEAL + MAX_OTHER_CORES / cpus)


def _find_local_cause(usage: WindowUsage | None, record: JSON) -> Validity:
    """Return why a measurement on a local node was invalid: other programs, steal time, or something else."""
    snapshots = record["snapshots"]
    whole = compute_load(snapshots, snapshots[0]["wall"], snapshots[-1]["wall"])
    loads = [whole, usage.machine_load] if usage else [whole]
    if any(part and is_too_busy(part, MAX_OTHER_CORES) for part in loads):
        return Validity.SPOILED
    return Validity.CROWDED if usage and usage.steal > record["max_steal"] else Validity.INVALID


def params(options: Options) -> dict[str, Any]:
    """Return the stage's parameters, such as the seconds of one measurement, for the given command-line options.

    The number of repetitions has the key ``pairs``, which stored results depend on.
    """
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
    """Estimate the duration of the stage in seconds, including the start and deletion of the pods."""
    plan = params(options)
    windows = len(select_pods(experiment)) * int(plan["pairs"])
    each_s = float(plan["warmup_s"]) + float(plan["window_s"]) + 6.0
    return len(select_neighbours(experiment)) * (4.0 + windows * each_s)


STAGE = Stage(
    name="cpu",
    title="CPU next to a busy neighbour",
    version=1,
    scripts=("labnode.py", "cpu_window.py", "pod_signal.py", "oci_image.py", "pause.py", "node_facts.sh"),
    pods=select_pods,
    use=PodUse(
        settings=("compare", "neighbour", "objects"),
        pod_list="stages.cpu.compare",
        override=loads.choose_load,
        needs_running_pods=True,
        companions=lambda experiment: (*select_neighbours(experiment), "critical"),
    ),
    manifests=manifests,
    settings=list_settings,
    params=params,
    seconds=seconds,
    validate=validate,
    quiet=True,
    max_other_cores=MAX_OTHER_CORES,
    collect=collect,
    parse=parse,
    record=RECORD,
    tables=tables,
    notes=notes,
    explain_missing=explain_missing,
    blame_giving_up=blame_giving_up,
    find_disturbance=find_disturbance,
    describe_disturbance=write_note,
    chart=draw,
)
