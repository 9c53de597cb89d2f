"""Validate the experiment, run the pods and save what happened. A window is one group of pods in one repetition."""

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from lab.core.model import JSON, Interrupted, UsageError
from lab.experiment.model import Experiment
from lab.experiment.schema import to_tuple
from lab.kubernetes.client.status import Status, read_status
from lab.nodes.host import Command, Deadline
from lab.nodes.journal import JournalPosition
from lab.parsers.kubelet_log import LIFECYCLE_MARKS, STOP_MARKS, select_lines
from lab.preparation.masks.masked_output import mask_output
from lab.preparation.real_images import validate_pods
from lab.stages import by_name
from lab.stages.common.collecting.context import POD_START_S, StageContext, poll
from lab.stages.common.collecting.services import list_output_properties, start_service
from lab.stages.common.collecting.shelter import shelter
from lab.stages.common.collecting.startup import StartWatch
from lab.stages.common.contract import Setup
from lab.stages.common.other_work.contention import NEIGHBOURS, order_pods
from lab.workload_stages.pod_history.timeline import OOM_KILL_MARK
from lab.workload_stages.watch.helm_hooks import POST_INSTALL, PRE_INSTALL
from lab.workload_stages.watch.history import History

SCRIPT = "pod_watch.py"
OUTPUT_FILE = "/run/lab-watch.jsonl"
STOP = ("sh", "-c", f"systemctl stop lab-watch; cat {OUTPUT_FILE}")
ShouldStop = Callable[[Mapping[str, Status]], bool]
"""Decides from the status of each pod whether to end a window early."""
NOT_REACHED = "the watch was interrupted before its turn"
"""It is one of the stored reasons why pods were not created, so it is a part of the stored format."""


class Extend(Protocol):
    """Continues a watch after its duration. After an ``interruption``, the watch only saves what it has seen."""

    interruption: Interrupted | None

    def __call__(self, ctx: StageContext, names: Sequence[str], history: History, is_last: bool) -> None:
        """Go on watching the named pods. ``is_last`` says that no other pods follow them."""


def _select_neighbour(experiment: Experiment) -> str:
    return next(iter(to_tuple(experiment.get_settings("watch").neighbour)), "")


def select_pods(experiment: Experiment) -> tuple[str, ...]:
    """Return the neighbour, if there is one, and the pods to watch."""
    neighbour = _select_neighbour(experiment)
    names = list(experiment.select_pods("watch"))
    if neighbour:
        names.insert(0, neighbour)
    return tuple(dict.fromkeys(names))


def select_watched(experiment: Experiment) -> list[str]:
    """Return the pods to watch, without the neighbour."""
    neighbour = _select_neighbour(experiment)
    return [name for name in select_pods(experiment) if name != neighbour]


def validate(setup: Setup) -> None:
    """Raise UsageError unless every pod can run its own program."""
    experiment = setup.experiment
    if not experiment.node.real_images:
        raise UsageError("the watch stage runs the pods' own images: set real_images = true under [node]")
    if not select_watched(experiment):
        raise UsageError("stages.watch.pods: name at least one pod besides the neighbour")
    names = [name for name in select_pods(experiment) if name != "neighbour"]
    for name in names:
        case = experiment.cases[name]
        if not case.spec or case.static or not case.scheduled:
            raise UsageError(f"cases.{name}: the watch stage needs a Pod manifest, without static or scheduled = false")
    validate_pods(experiment, names)


def collect(ctx: StageContext, should_stop: ShouldStop | None = None, extend: Extend | None = None) -> None:
    """Start the neighbour, then run every window."""
    with shelter(mask_output(ctx), "watch") as sheltered:
        _run_windows(sheltered, should_stop, extend)


def _run_windows(ctx: StageContext, should_stop: ShouldStop | None, extend: Extend | None) -> None:
    settings = ctx.experiment.get_settings("watch")
    names = select_watched(ctx.experiment)
    windows = _plan_windows(ctx, names, is_sequential=settings.sequential)
    plan = {
        "windows": windows,
        "containers": {name: list(ctx.experiment.cases[name].containers) for name in names},
        "neighbour": settings.neighbour,
        "duration_s": settings.duration_s,
        "engine": ctx.cluster.node.facts["engine"],
        "services": ctx.cluster.has_services,
    }
    ctx.save("plan.json", json.dumps(plan) + "\n")
    ctx.apply_objects(by_name["watch"])
    ctx.wait_healthy()
    if neighbour := _select_neighbour(ctx.experiment):
        _start_neighbour(ctx, neighbour)
    for number, window in enumerate(windows, start=1):
        ctx.status(", ".join(window["pods"]), (number - 1) / len(windows))
        run_window(ctx, number, window["pods"], should_stop, extend)
        if number < len(windows):
            ctx.delete_pods(window["pods"])
            ctx.wait_healthy()


def _plan_windows(ctx: StageContext, names: Sequence[str], *, is_sequential: bool) -> list[JSON]:
    windows: list[JSON] = []
    for index in range(ctx.params["repetitions"]):
        order = order_pods(names, index, ctx.params["order"], ctx.seed)
        groups = [[name] for name in order] if is_sequential else [order]
        windows += [{"repetition": index + 1, "pods": group} for group in groups]
    return windows


def _start_neighbour(ctx: StageContext, name: str) -> None:
    load = {}
    if name == "neighbour":
        load["busy"] = max(NEIGHBOURS, int(ctx.cluster.node.facts["vcpus"]))
    ctx.add_pod(name, **load)


def run_window(
    ctx: StageContext,
    number: int,
    names: Sequence[str],
    should_stop: ShouldStop | None = None,
    extend: Extend | None = None,
) -> None:
    """Create pods, watch them and save what happened. ``ctx`` must come from :func:`mask_output`."""
    cursor = ctx.get_journal_cursor()
    start_service(ctx, "lab-watch", list_output_properties(OUTPUT_FILE), SCRIPT)
    history = History()
    with ctx.gate.submit(ctx, names):
        failures = _create_pods(ctx, names, history, extend)
    created = [name for name in names if name not in failures]
    with ctx.load.record() as snapshots:
        if not _is_interrupted(extend):
            _wait(ctx, created, history, should_stop)
            if extend:
                extend(ctx, created, history, True)
    pods = json.dumps(ctx.kubectl.get("pods", "-A"), indent=1) + "\n"
    output = ctx.host.run(Command(argv=STOP, timeout_s=150)).stdout
    events = read_pod_events(ctx)
    ctx.save(f"pods-{number}.json", pods)
    ctx.save(f"history-{number}.json", history.format())
    ctx.save(f"events-{number}.json", events)
    local_record = {"not_created": failures, "snapshots": snapshots}
    ctx.save(f"controller-{number}.json", json.dumps(local_record) + "\n")
    save_logs(ctx, cursor, number)
    ctx.save(f"watch-{number}.jsonl", output)


def read_pod_events(ctx: StageContext) -> str:
    return ctx.kubectl.raw("/api/v1/events?fieldSelector=involvedObject.kind%3DPod")


def save_logs(ctx: StageContext, cursor: JournalPosition, window: object) -> None:
    """Save what the kubelet and the kernel have logged about the ends of containers since a position."""
    kubelet = ctx.read_journal(cursor, unit=ctx.cluster.kubelet_unit)
    ctx.save(f"kubelet-{window}.log", select_lines(kubelet, (*LIFECYCLE_MARKS, *STOP_MARKS)))
    kernel = ctx.read_journal(cursor, unit=None)
    ctx.save(f"kernel-{window}.log", select_lines(kernel, [OOM_KILL_MARK]))


def _create_pods(ctx: StageContext, names: Sequence[str], history: History, extend: Extend | None) -> dict[str, str]:
    """Create the pods, and Helm's hooks in the order of `helm install --wait`. Return why some were not created."""
    groups = []
    for hook in (PRE_INSTALL, "", POST_INSTALL):
        if group := [name for name in names if ctx.experiment.cases[name].helm_hook == hook]:
            groups.append(group)
    failures: dict[str, str] = {}
    for group in groups:
        if _is_interrupted(extend):
            failures |= dict.fromkeys(group, NOT_REACHED)
            continue
        failures |= ctx.create_pods(group)
        if group is not groups[-1]:
            created = [name for name in group if name not in failures]
            is_hook = bool(ctx.experiment.cases[group[0]].helm_hook)
            _wait(ctx, created, history, None if is_hook else _are_ready)
            if extend:
                extend(ctx, created, history, False)
    return failures


def _is_interrupted(extend: Extend | None) -> bool:
    return extend is not None and extend.interruption is not None


def _are_ready(statuses: Mapping[str, Status]) -> bool:
    return all(status.is_ready or status.is_finished for status in statuses.values())


def _wait(ctx: StageContext, names: Sequence[str], history: History, should_stop: ShouldStop | None = None) -> None:
    """Wait for the duration after the last container's first start, or until no pod can run any more."""
    duration_s = ctx.experiment.get_settings("watch").duration_s
    startup = Deadline.after(POD_START_S)
    end = Deadline.after(0)
    watch = StartWatch(ctx.kubectl)
    known: set[tuple[str, str]] = set()

    def probe() -> tuple[bool, str]:
        nonlocal end
        pods = ctx.find_pods(names)
        history.add(pods.values())
        statuses = {name: read_status(pod) for name, pod in pods.items()}
        active = {name: status for name, status in statuses.items() if not status.is_finished}
        if active and should_stop and should_stop(statuses):
            return True, ""
        starting = {name: pods[name] for name, status in active.items() if _is_starting(pods[name]["spec"], status)}
        stuck = watch.find_stuck(starting) if starting else {}
        started = _find_started(active)
        for name, pod in starting.items():
            if hooked := watch.find_hook(pod):
                started.add((name, f"{hooked}/postStart"))
        if started - known:
            known.update(started)
            end = Deadline.after(duration_s)
        may_start = any(name not in stuck for name in starting)
        if may_start and startup.remaining_s():
            return False, ""
        return not started or not end.remaining_s(), ""

    poll(ctx, "the end of the window", probe)


def _find_started(statuses: Mapping[str, Status]) -> set[tuple[str, str]]:
    """Return (pod, container) for every container that the runtime has created."""
    started = set()
    for pod, status in statuses.items():
        for name, container in status.containers.items():
            if container.id:
                started.add((pod, name))
    return started


def _is_starting(spec: JSON, status: Status) -> bool:
    """Return whether the pod waits for the node, rather than for one of its init containers."""
    is_blocked = any(container.id and not container.ready for container in status.init_container_statuses)
    created = [container for container in status.container_statuses if container.id]
    return not is_blocked and len(created) < len(spec["containers"])
