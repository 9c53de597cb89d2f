"""Find the pods and containers that a value of a step depends on, from the step's action and condition."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.core.model import JSON
from lab.core.reads import Read
from lab.experiment.schema import to_tuple
from lab.experiment.substitution.decisions import COMMAND_VALUES
from lab.manifest.workloads import get_mapping

_VALUES_BY_STATE = {
    "gone": "shutdown_s",
    "Ready": "ready",
    "NotReady": "ready",
    "restarted": "restarts",
    "CrashLoopBackOff": "restarts",
}
"""The value that ``pod NAME STATE`` waits for. Any other state is taken for a phase."""
_VALUES_BY_STATUS_FIELD = {
    "status.phase": "pod.phase",
    "status.reason": "pod.reason",
    "status.message": "pod.message",
    "status.conditions": "pod.ready",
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
"""The value that the same substitutions decide. A command in a container sees its image, user and mounts."""


def trace_read(read: Read, steps: Sequence[JSON], first_container: str | None) -> list[Read]:
    """Return the values that decide a read. Most values stand for themselves.

    The ``output`` of ``exec = { pod = "web", container = "app" }`` belongs to that container. The ``duration_s`` of
    ``delete = "web"`` depends on the ``shutdown_s`` of that pod.
    """
    status_field = read.name.replace("initContainerStatuses", "containerStatuses")
    # A field such as status.conditions.type counts as status.conditions.
    fields = [field for field in _VALUES_BY_STATUS_FIELD if f"{status_field}.".startswith(f"{field}.")]
    for value in map(_VALUES_BY_STATUS_FIELD.__getitem__, fields):
        owner, _, name = value.partition(".")
        return [replace(read, owner=owner, name=name)]
    if read.value not in (*COMMAND_VALUES, "step.duration_s"):
        return [read]
    sources = []
    for step in steps:
        name = str(step.get("name"))
        if read.step not in (None, name):
            continue
        found = list(_trace_command(step, first_container))
        if read.value not in COMMAND_VALUES:
            found += _trace_waits(step)
        sources += [replace(source, step=name) for source in found]
    return sources


def is_recreated(pod: str, step_name: str | None, steps: Sequence[JSON]) -> bool:
    """Return whether the pod has been applied a second time when this step ends. None stands for any step."""
    count = 0
    for step in steps:
        count += pod in to_tuple(step.get("apply"))
        if str(step.get("name")) == step_name:
            break
    return count > 1


def _trace_command(step: JSON, first_container: str | None) -> Iterator[Read]:
    command = get_mapping(step, "exec")
    if command.get("pod"):
        container = command.get("container") or first_container
        yield Read(owner="step", name="output", pod=command["pod"], container=container)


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
        case ["killed", _]:
            yield Read(owner="step", name="killed")
        case ["evicted" | "evicting", _]:
            yield Read(owner="step", name="evicted")


def _list_unsettled(step: JSON) -> Sequence[str | None]:
    """Return the pods that may not be ready after the action. None stands for all."""
    if step.get("wait"):
        return [None]
    return to_tuple(step.get("apply"))
