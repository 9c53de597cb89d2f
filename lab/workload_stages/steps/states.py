"""Follow the pods through the steps, to tell in which steps a stand-in of the lab mattered."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.core.model import JSON, Raw
from lab.experiment.schema import NODE, to_tuple
from lab.experiment.substitution.pod_state import DEFAULT_GRACE_PERIOD_S, PodState
from lab.kubernetes.contract import DISK_THRESHOLDS
from lab.parsers.kubelet_log import PRESSURE_CONDITIONS, find_pressure_s, parse_events
from lab.rules.quantities import parse_quantity
from lab.stages.common.cluster_state import ClusterState, States, read_state
from lab.workload_stages.pod_history.starved_containers import find_failed_probes
from lab.workload_stages.pod_history.timeline import Event, Kind, Limit
from lab.workload_stages.steps.observation import Snapshot, StepResult, StepResults


def follow_pods(raw: Raw, tables: Sequence[JSON], results: StepResults) -> States:
    """Return the state after each step that has a snapshot."""
    applied = {name for table in tables for name in to_tuple(table.get("apply"))}
    applied |= {f"{name}-{NODE}" for name in applied}
    states: dict[str, ClusterState] = {}
    previous: dict[str, PodState] = {}
    gone_since_s: dict[str, float] = {}
    is_pressed = False
    probe_events: list[Event] = []
    for table, (name, step) in zip(tables, results.steps.items(), strict=True):
        is_pressed = "press" in table or (is_pressed and "release" not in table)
        if (snapshot := step.snapshot) is None:
            continue
        probe_events += [event for event in snapshot.events if event.probe]
        state = read_state(
            raw[f"{step.number}-pods.json"],
            snapshot.node.file.text,
            lambda pod: pod.is_measured or pod.name in applied,
            find_failed_probes(probe_events),
        )
        has_pressure = is_pressed or _shows_shortage(snapshot)
        pods = {
            pod_name: _continue(pod, previous.get(pod_name), is_recreated=pod_name in gone_since_s)
            for pod_name, pod in state.pods.items()
        }
        pods |= _find_gone(previous, state.pods, table, snapshot.time_s, gone_since_s)
        # A pod can come and go within one step.
        pods = dict.fromkeys(snapshot.gone_pods, PodState(has_ended=True, is_stopping=True)) | pods
        previous = {pod_name: _add_step(pod, pod_name, step, has_pressure) for pod_name, pod in pods.items()}
        log = raw.get(f"{step.number}-evictions.log", "")
        conditions = frozenset(condition for condition, status in snapshot.node.conditions.items() if status == "True")
        states[str(name)] = replace(
            state,
            pods=previous,
            has_pressure=has_pressure,
            is_refused=step.answer == "refused",
            message=step.message,
            command_output=f"{step.command.output}\n{step.command.error_output}" if step.command else "",
            has_no_effect=step.has_no_effect,
            time_s=snapshot.time_s,
            conditions=conditions,
            pressure_seen_s=find_pressure_s(log) | dict.fromkeys(conditions & PRESSURE_CONDITIONS, snapshot.time_s),
            is_short_of_disk=is_short_of_disk(log),
        )
    return states


def is_short_of_disk(log: str) -> bool:
    """Return whether the kubelet has logged the disk as fuller than its default thresholds allow."""
    for event in parse_events(log, marks=[f'signal="{signal}"' for signal in DISK_THRESHOLDS]):
        if "capacity" in event.detail:
            percent = int(DISK_THRESHOLDS[event.detail["signal"]].removesuffix("%"))
            if parse_quantity(event.detail["available"]) * 100 < parse_quantity(event.detail["capacity"]) * percent:
                return True
    return False


def _shows_shortage(snapshot: Snapshot) -> bool:
    return bool(snapshot.ranking) or any(event.limit is Limit.NODE for event in snapshot.events)


def _continue(pod: PodState, before: PodState | None, *, is_recreated: bool) -> PodState:
    """Return a listed pod with what its status no longer shows."""
    if before is None or (before.has_ended and before.is_stopping):
        return replace(pod, is_recreated=is_recreated)
    return replace(
        pod,
        is_recreated=is_recreated,
        is_on_node=pod.is_on_node or (before.is_on_node and before.phase != "Pending"),
        has_failed=pod.has_failed or (before.has_failed and pod.is_stopping),
        fails_only_probes=before.fails_only_probes if pod.is_stopping else pod.fails_only_probes,
        exited=pod.exited | before.exited,
        exited_earlier=before.exited,
        was_displaced=before.was_displaced,
    )


def _find_gone(
    previous: Mapping[str, PodState],
    listed: Mapping[str, PodState],
    table: JSON,
    time_s: float,
    gone_since_s: dict[str, float],
) -> dict[str, PodState]:
    """Return the pods that have gone in this step, and those that a cluster may still list."""
    gone = {}
    for name, pod in previous.items():
        if name in listed:
            continue
        if not (pod.has_ended and pod.is_stopping):
            gone_since_s[name] = time_s
            gone[name] = replace(pod, has_ended=True, is_stopping=True, may_linger=not _awaits(table, name))
        elif pod.may_linger and time_s - gone_since_s[name] < DEFAULT_GRACE_PERIOD_S:
            gone[name] = replace(pod, may_linger=not _awaits(table, name))
    return gone


def _awaits(table: JSON, pod: str) -> bool:
    """Return whether a step lasts until a pod is gone."""
    if f"pod {pod} gone" in (table.get("wait"), table.get("until")):
        return True
    return "delete" in table and bool(table.get("until_gone", True))


def _add_step(pod: PodState, name: str, step: StepResult, has_pressure: bool) -> PodState:
    """Return a pod with what the events and the command of a step show."""
    assert step.snapshot is not None
    events = [event for event in step.snapshot.events if event.pod.rpartition("/")[2] == name]
    kills = [event for event in events if event.kind is Kind.OOM_KILL]
    kinds = {event.kind for event in events}
    command = step.command
    return replace(
        pod,
        killed=frozenset(event.container for event in kills if _is_at_own_limit(event, pod)),
        has_reached_pod_limit=any(event.limit is Limit.POD for event in kills),
        exited=pod.exited | {event.container for event in kills},
        was_displaced=pod.was_displaced or (has_pressure and bool(kinds & {Kind.EVICTING, Kind.OOM_KILL})),
        is_failing=pod.is_failing or Kind.EVICTING in kinds,
        is_preempted=Kind.PREEMPTED in kinds,
        was_unready=pod.was_unready or bool(kinds & {Kind.READY, Kind.UNREADY}),
        has_failed_command=command is not None and bool(command.exit_code or command.error_output),
    )


def _is_at_own_limit(kill: Event, pod: PodState) -> bool:
    """The cgroup of a pod with one container has that container's limit, and the kernel may name either."""
    is_alone = len(pod.spec.get("containers", ())) == 1 and not pod.spec.get("initContainers")
    return kill.limit is Limit.CONTAINER or (kill.limit is Limit.POD and is_alone)
