"""The measurements of a container as cells of a table, and whether versions differ in them."""

from collections import Counter
from collections.abc import Hashable, Sequence
from dataclasses import dataclass

from lab.core.formatting import format_number, format_size
from lab.parsers.starvation import Starvation
from lab.rules.expected import INIT, REGULAR_CONTAINER
from lab.rules.quantities import parse_quantity
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.observation import Usage, WatchedContainer, WatchedPod
from lab.workload_stages.watch.outcome import Assessment, Cause, Outcome
from lab.workload_stages.watch.shutdown import Shutdown
from lab.workload_stages.watch.wording import format_memory
from labtools.tryout.output import shutdown
from labtools.tryout.rounds import Round

NOISE = 5
NOT_MEASURED = "?"
_READY = {True: "yes", False: "no", None: ""}
_LABELS = {
    Cause.OOM_KILL: "OOM-killed",
    Cause.PROBE_KILL: "probe kill",
    Cause.HOOK_KILL: "hook failed",
    Cause.START_ERROR: "cannot start",
    Cause.ERROR_EXIT: "failed",
    Cause.RESTART_OF_ALL: "restarted",
    Cause.RESTART: "restarted",
    Cause.COMING_RESTART: "exited",
    Cause.BEING_KILLED: "being killed",
    Cause.UNCLEAR_PROBE: "cannot tell",
    Cause.NOT_CREATED: "not started",
    Cause.STILL_INITIALIZING: "still runs",
    Cause.STILL_STARTING: "starting",
    Cause.NEVER_READY: "not ready",
    Cause.NO_LONGER_READY: "not ready",
    Cause.FAILING_PROBE: "probe fails",
    Cause.BROKEN_PROBE: "probe error",
    Cause.KEPT_RUNNING: "still runs",
    Cause.STARVED: "cannot tell",
    Cause.UNCLEAR_STATE: "cannot tell",
    Cause.INIT_RETRY: "retried",
    Cause.NO_PROBE_RESULT: "not probed",
    Cause.YOUNG_KUBELET: "not probed",
}


@dataclass(frozen=True, slots=True)
class MeasuredCell:
    """A cell, which is empty if it does not apply. Two differ in their ``exact`` parts, or by more than noise."""

    text: str = ""
    exact: Hashable = None
    value: float | None = None

    @classmethod
    def from_text(cls, text: str) -> MeasuredCell:
        """Return a cell in which any difference counts."""
        return cls(text, text)


def differ(cells: Sequence[MeasuredCell]) -> bool:
    """Return whether the cells of several versions differ. A few seconds, MiB or percent, or a fifth, are noise.

    Peaks of 10 and 14 MiB count as equal, and so do 100 and 120 MiB, but not 100 and 130 MiB.
    """
    if len({cell.exact for cell in cells}) > 1:
        return True
    values = [cell.value for cell in cells if cell.value is not None]
    return bool(values) and max(values) - min(values) > max(NOISE, max(values) / 5)


def build_row(watch: Round, pod_name: str, name: str, assessment: Assessment) -> list[MeasuredCell]:
    """Return a container's outcome, time to ready, memory, CPU, restarts and shutdown."""
    pod = watch.pods[pod_name]
    container = pod.containers[name]
    label = MeasuredCell.from_text(_choose_label(pod, name, assessment))
    if not container.was_created:
        return [label, *[MeasuredCell()] * 5]
    ready = _measure_readiness(pod) if container.kind == REGULAR_CONTAINER else MeasuredCell()
    requests = watch.get_resources(pod_name, name).get("requests", {})
    return [
        label,
        ready,
        _compare_peak(watch.read_usage(pod_name, name)),
        _compare_cpu(container, requests.get("cpu")),
        # A crash loop reaches another count in every run.
        MeasuredCell(str(container.restarts), bool(container.restarts)),
        _measure_stop(pod, name),
    ]


def _choose_label(pod: WatchedPod, name: str, assessment: Assessment) -> str:
    if assessment.outcome is Outcome.UNKNOWN and not assessment.indications:
        return "cannot tell"
    container = pod.containers[name]
    for indication in assessment.indications:
        if indication.container == name:
            return _LABELS[indication.cause]
    if name == pod.in_hook:
        return "in its hook"
    if not container.was_created:
        return "not started"
    if container.is_running:
        return "ready" if assessment.outcome is Outcome.READY else "running"
    was_stopped = container.kind not in (INIT, REGULAR_CONTAINER) or (pod.status and pod.status.reason)
    if was_stopped:
        return "stopped"
    return "completed" if container.has_succeeded else "cannot tell"


def _measure_readiness(pod: WatchedPod) -> MeasuredCell:
    if pod.ready_s is None:
        return MeasuredCell()
    return MeasuredCell(f"{format_number(pod.ready_s, decimals=0)}s", True, pod.ready_s)


def _compare_peak(usage: Usage) -> MeasuredCell:
    limit = f"{format_number(usage.limit_mib, digits=6)}Mi" if usage.limit_mib else "-"
    if usage.peak_mib is None:
        return MeasuredCell(f"{NOT_MEASURED}/{limit}", usage.limit_mib)
    bound = "" if usage.is_exact else "≥"
    unit = "" if usage.limit_mib else "Mi"
    peak = format_size(usage.peak_mib, unit)
    return MeasuredCell(f"{bound}{peak}/{limit}", usage.limit_mib, usage.peak_mib)


def _compare_cpu(container: WatchedContainer, request: str | None) -> MeasuredCell:
    requested = f"{float(parse_quantity(request) * 1000):.0f}m" if request else "-"
    used = NOT_MEASURED if container.cores is None else f"{container.cores * 1000:.0f}m"
    percent = None if container.cores is None else 100 * container.cores
    return MeasuredCell(f"{used}/{requested}", requested, percent)


def _measure_stop(pod: WatchedPod, name: str) -> MeasuredCell:
    stop = pod.shutdown.containers.get(name) if pod.shutdown else None
    if pod.shutdown is None or stop is None:
        return MeasuredCell()
    if stop.end_s is None or stop.exit_code is None or shutdown.is_uncertain(pod.shutdown):
        return MeasuredCell.from_text(NOT_MEASURED)
    if stop.was_killed or stop.is_oom_killed:
        return MeasuredCell.from_text("killed")
    return MeasuredCell(f"{format_number(stop.end_s, decimals=1)}s", stop.exit_code, stop.end_s)


def list_pod_details(pod: WatchedPod, mark: str) -> dict[str, MeasuredCell]:
    """Return the rows of ``--verbose`` about the whole pod."""
    ready = MeasuredCell()
    if pod.ready_s is not None:
        place = _mark_starvation(pod.slow_start) if pod.ready_s >= NOISE else ""
        ready = MeasuredCell(f"{format_number(pod.ready_s, decimals=0)} s{place}", (True, place), pod.ready_s)
    return {
        f"ready after{mark}": ready,
        f"shutdown{mark}": _measure_shutdown(pod.shutdown) if pod.shutdown else MeasuredCell(),
        "readiness in shutdown": _measure_lost_readiness(pod.shutdown) if pod.shutdown else MeasuredCell(),
    }


def _mark_starvation(starvation: Starvation | None) -> str:
    if starvation is None:
        return ""
    return ", node starved" if starvation.was_seen else ", load unknown"


def _measure_shutdown(end: Shutdown) -> MeasuredCell:
    place = _mark_starvation(end.starvation) if shutdown.is_uncertain(end) else ""
    if not end.has_ended:
        return MeasuredCell(f"not over after {format_number(end.wait_s, decimals=0)} s{place}", (False, place))
    if not end.containers:
        return MeasuredCell()
    if end.duration_s is None:
        return MeasuredCell.from_text("not measured")
    return MeasuredCell(
        f"{format_number(end.duration_s, decimals=1)} s of {end.grace_s} s{place}", (True, place), end.duration_s
    )


def _measure_lost_readiness(end: Shutdown) -> MeasuredCell:
    is_brief = end.has_ended and (end.duration_s or 0) < shutdown.BRIEF_S
    if not end.was_ready or is_brief:
        return MeasuredCell()
    if end.unready_s is None:
        return MeasuredCell.from_text("stayed ready")
    return MeasuredCell(f"lost after {format_number(end.unready_s, decimals=0)} s", False, end.unready_s)


def list_container_details(watch: Round, pod_name: str, name: str, mark: str) -> dict[str, MeasuredCell]:
    """Return the rows of ``--verbose`` about a container.

    The last exit and the run time are those of its last termination, even if it has restarted since. The throttled
    periods are summed over all instances. The rows about the pod's cgroup appear only with pod-level limits.
    """
    pod = watch.pods[pod_name]
    container = pod.containers[name]
    # The runtime does not always keep the times of an instance, so a missing one is no difference.
    run_time = "" if container.run_s is None else f"{format_number(container.run_s, decimals=2)} s"
    cells = {
        "ready": MeasuredCell.from_text(_READY[container.ready]),
        "restarts": MeasuredCell.from_text(str(container.restarts)),
        "causes": MeasuredCell.from_text(format_causes(container)),
        "last exit": MeasuredCell.from_text(_format_exit(container)),
        f"run time{mark}": MeasuredCell(run_time, value=container.run_s),
        "peak memory": _measure_peak(watch.read_usage(pod_name, name)),
        "peak of the pod": _measure_peak(pod.usage) if pod.usage.limit_mib else MeasuredCell(),
        f"throttled periods{mark}": _measure_throttling(container.usage),
        f"pod throttled{mark}": _measure_throttling(pod.usage) if pod.is_cpu_shared else MeasuredCell(),
        "exit in shutdown": MeasuredCell.from_text(shutdown.format_stop(pod, name)),
    }
    if not container.was_created:
        cells = dict.fromkeys(cells, MeasuredCell())
    state = "in its postStart hook" if name == pod.in_hook else container.describe_state()
    return {"state": MeasuredCell.from_text(state or "not started"), **cells}


def _measure_peak(usage: Usage) -> MeasuredCell:
    return MeasuredCell(format_memory(usage), (usage.limit_mib, usage.peak_mib is None), usage.peak_mib)


def _measure_throttling(usage: Usage) -> MeasuredCell:
    """Show the throttled periods out of all periods, if there is a CPU limit."""
    throttled = usage.throttled_periods
    if throttled is None:
        return MeasuredCell.from_text("not measured")
    if not usage.is_exact:
        return MeasuredCell(f"at least {throttled}", value=throttled)
    return MeasuredCell(f"{throttled} of {usage.periods}" if usage.periods else "0", value=throttled)


def format_causes(container: WatchedContainer) -> str:
    """Return why a container was restarted, as in ``OOM kill (2 times), code 1``."""
    counts = Counter(stage.list_exit_causes(container)[: container.restarts or 0])
    return ", ".join(cause if number == 1 else f"{cause} ({number} times)" for cause, number in counts.items())


def _format_exit(container: WatchedContainer) -> str:
    is_placeholder = container.status is not None and container.status.last_termination.meaning.is_placeholder
    if container.exit_code is None:
        return "code unknown" if is_placeholder else ""
    code = f"code {container.exit_code}"
    return code if is_placeholder else f"{container.reason}, {code}"
