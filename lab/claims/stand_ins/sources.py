"""Trace a value that a claim reads to the values, pods and containers that stand-ins declare."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.claims.named_pods import name_pod
from lab.core.model import JSON
from lab.core.reads import SAMPLES, Read
from lab.core.sampled_quantities import SETTINGS_BY_LIST
from lab.experiment.schema import to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.pod_state import DEFAULT_GRACE_PERIOD_S, PodState
from lab.manifest.workloads import get_mapping
from lab.parsers.kubelet_log import PRESSURE_CONDITIONS
from lab.stages.common.cluster_state import ClusterState

_VALUES_BY_STATE = {
    "gone": "shutdown_s",
    "Ready": "ready",
    "NotReady": "ready",
    "restarted": "restarts",
    "resized": "resize",
    "CrashLoopBackOff": "restarts",
}
"""The value that ``pod NAME STATE`` waits for. Any other state is taken for a phase."""
_VALUES_BY_STATUS_FIELD = {
    "status.phase": "pod.phase",
    "status.reason": "pod.reason",
    "status.message": "pod.message",
    "status.conditions": "pod.ready",
    "status.podIP": "pod.address",
    "status.podIPs": "pod.address",
    "status.containerStatuses.ready": "container.ready",
    "status.containerStatuses.started": "container.started",
    "status.containerStatuses.restartCount": "container.restarts",
    "status.containerStatuses.state": "container.reason",
    "status.containerStatuses.lastState": "container.reason",
    "status.containerStatuses.image": "step.output",
    "status.containerStatuses.imageID": "step.output",
    "status.containerStatuses.user": "step.output",
    "status.containerStatuses.volumeMounts": "step.output",
}
"""The value that the same stand-ins decide. A command in a container sees its image, user and mounts."""
_VALUES_BY_EVENT = {
    "started": "container.started",
    "restarted": "pod.restarts",
    "exited": "container.ended",
    "OOM-killed": "step.killed",
    "ready": "pod.ready",
    "no longer ready": "pod.ready",
    "probe failed": "pod.ready",
    "probe cannot run": "pod.ready",
    "killed by a probe": "pod.restarts",
    "hook failed": "container.ended",
    "resize pending": "pod.resize",
    "resize failed": "pod.resize",
    "resized": "pod.resize",
    "rejected": "step.rejected",
    "preempted": "step.preempted",
    "chosen for eviction": "step.evicted",
    "evicted": "step.evicted",
    "deletion requested": "pod.deletion",
}
_USAGE_WORDS = frozenset({"current", "peak", "stat", "events", "pressure", "procs", "threads"})
"""The words in the names of the cgroup files that show what a program does, such as ``memory_current``."""
_CPU_SAMPLES = ("cores", "throttled_share")
_KILL_LISTS = ("killed", "killed_containers")
_SHORTAGE = Read(owner="step", name="shortage")


def trace(read: Read, step: JSON, state: ClusterState | None) -> list[Read]:
    """Return the values that decide a read in one step. ``step`` is its table, or empty in another stage.

    The ``output`` of ``exec = { pod = "web", container = "app" }`` belongs to that container. The ``duration_s`` of
    ``delete = "web"`` depends on the ``shutdown_s`` of that pod.
    """
    sources = list(_trace_action(read, step, state)) if read.owner == "step" else [_rename(read)]
    if state and any(_depends_on_preemption(source, step) for source in (read, *sources)):
        victims = [name for name, pod in state.pods.items() if pod.is_preempted]
        sources += [Read(owner="pod", name="shutdown_s", pod=name) for name in victims]
    traced: list[Read] = []
    for source in sources:
        traced += _trace_neighbours(_name_subject(source), state)
    return [replace(source, step=read.step) for source in traced]


def _depends_on_preemption(read: Read, step: JSON) -> bool:
    """A preemptor waits until its victims are gone. That prolongs its step, or else may outlast a short one."""
    match str(step.get("wait") or step.get("until")).split():
        case [seconds, "s"]:
            is_applied = any(map(read.may_be_of, to_tuple(step.get("apply"))))
            return is_applied and read.value in values.RUNNING and int(seconds) <= DEFAULT_GRACE_PERIOD_S
    return read.name == "duration_s"


def _rename(read: Read) -> Read:
    """Return a value of a pod in the terms of the declarations."""
    if read.name == SAMPLES:
        return _rename_samples(read)
    status_field = read.name.replace("initContainerStatuses", "containerStatuses")
    # A field such as status.conditions.type counts as status.conditions.
    fields = [field for field in _VALUES_BY_STATUS_FIELD if f"{status_field}.".startswith(f"{field}.")]
    file = str(read.item) if read.name in ("pod", "container") else read.name
    if fields:
        value = _VALUES_BY_STATUS_FIELD[fields[0]]
    elif read.name == "events":
        value = _VALUES_BY_EVENT.get(str(read.item), read.value)
    elif read.is_of_pod and (file == "oom_score" or not _USAGE_WORDS.isdisjoint(file.split("_")[1:])):
        value = "container.cpu_stat" if file.startswith("cpu_") else "container.peak_mib"
    else:
        return read
    owner, _, name = value.partition(".")
    return replace(read, owner=owner, name=name, item=None, is_counted=owner == "step")


def _rename_samples(read: Read) -> Read:
    """A sampled limit is the setting in a cgroup file. Any other sample shows what a program does."""
    file = SETTINGS_BY_LIST.get(str(read.item))
    if file is None:
        return replace(read, owner="container", name="cores" if read.item in _CPU_SAMPLES else "peak_mib", item=None)
    return replace(read, name="pod", item=file) if read.owner == "pod" else replace(read, name=file, item=None)


def _name_subject(read: Read) -> Read:
    """Return a search for ``web`` or ``web/app`` in a list of pods as a value of that pod."""
    text = read.item or (read.pod if read.is_counted else None)
    if read.is_of_pod or text is None or read.value in values.ANSWER:
        return read
    container = text.rpartition("/")[2] if read.name == "killed_containers" and "/" in text else None
    return replace(read, pod=name_pod(text, [read]), container=container, item=None, is_counted=True)


def _trace_neighbours(read: Read, state: ClusterState | None) -> Iterator[Read]:
    """Yield a value, and what other containers and pods contribute to it."""
    pod = state.pods.get(str(read.pod), PodState()) if state else PodState()
    is_kill = read.name in (*_KILL_LISTS, "oom_kills")
    if is_kill and pod.killed and read.container in (None, *pod.killed):
        yield from (replace(read, container=container) for container in sorted(pod.killed))
        return
    yield replace(read, container=None) if is_kill and pod.has_reached_pod_limit else read
    if read.pod is None:
        return
    if read.owner == "stage" or read.name == "preempted":
        yield Read(owner=read.owner, name=read.name)
    is_exposed = pod.was_displaced or (state is not None and state.has_pressure and pod.is_on_node)
    if is_exposed and read.declared_as & (values.SURVIVAL | values.EVICTIONS | values.OOM_KILLS | values.RESTARTS):
        yield _SHORTAGE


def _trace_action(read: Read, step: JSON, state: ClusterState | None) -> Iterator[Read]:
    if read.value in values.COMMAND:
        yield from _trace_command(read.name, step, state)
    elif read.value in values.ANSWER:
        yield read
    elif read.name == "duration_s":
        yield from _trace_command("output", step, state)
        yield from _trace_waits(step)
    elif read.name == "hangs":
        yield Read(owner="pod", name="ready")
    elif read.name in ("available_mib", SAMPLES):
        yield _SHORTAGE
        yield Read(owner="step", name="available_mib")
    elif read.name == "node":
        yield from (Read(owner="step", name=name) for name in PRESSURE_CONDITIONS if read.item in (None, name))
    else:
        yield read


def _trace_command(result: str, step: JSON, state: ClusterState | None) -> Iterator[Read]:
    command = get_mapping(step, "exec")
    if name := command.get("pod"):
        containers = state.pods[name].spec.get("containers", ()) if state and name in state.pods else ()
        first = next((container.get("name") for container in containers), None)
        yield Read(owner="step", name=result, pod=name, container=command.get("container") or first)


def _trace_waits(step: JSON) -> Iterator[Read]:
    """Yield what a step waits for. ``after`` does not count, because it is met before the duration begins."""
    if step.get("until_gone", True):
        for pod in to_tuple(step.get("delete")):
            yield Read(owner="pod", name="shutdown_s", pod=pod)
    condition = step.get("wait") or step.get("until", "settled")
    match condition.split():
        case ["settled"]:
            for unsettled in _list_unsettled(step):
                yield Read(owner="pod", name="ready", pod=unsettled)
        case ["pod", pod, "started"]:
            yield Read(owner="container", name="started", pod=pod)
        case ["pod", pod, state]:
            yield Read(owner="pod", name=_VALUES_BY_STATE.get(state, "phase"), pod=pod)
        case ["node", condition, *_]:
            yield Read(owner="step", name=condition)
        case ["killed", _]:
            yield Read(owner="step", name="killed")
        case ["evicted" | "evicting", _]:
            yield Read(owner="step", name="evicted")


def _list_unsettled(step: JSON) -> Sequence[str | None]:
    """Return the pods that may not be ready after the action. None stands for all."""
    if step.get("wait"):
        return [None]
    return to_tuple(step.get("apply"))
