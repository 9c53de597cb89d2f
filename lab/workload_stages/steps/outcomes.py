"""Say in a few words what happened in a step, without times, so that versions which behave alike share a column."""

from collections.abc import Iterator, Sequence

from lab.core.formatting import count, group_pairs
from lab.experiment.schema import NODE, to_tuple
from lab.stages.common.values.tables import Labels, format_known
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.steps.observation import PodSnapshot, Snapshot, StepResult

FATES = (
    Kind.REJECTED,
    Kind.PREEMPTED,
    Kind.OOM_KILL,
    Kind.EVICTED,
    Kind.RESTARTED,
    Kind.RESIZE_PENDING,
    Kind.RESIZE_FAILED,
    Kind.RESIZED,
)
MAX_NAMED_PODS = 8
_REQUESTS = ("apply", "delete", "resize", "patch")
"""The actions that the API server accepts or refuses."""


def describe_outcome(step: StepResult, before: Snapshot | None, labels: Labels) -> str:
    """Return, for example, ``OOM-killed: cache; Running: web, db``. ``before`` is the state after the previous step."""
    if step.problem:
        return "did not finish"
    parts = []
    if step.command:
        parts.append(f"exit code {step.command.exit_code}")
    elif step.answer != "accepted":
        parts.append(format_known(step.answer))
    if step.snapshot:
        by_fate = group_pairs(dict.fromkeys(_list_fates(step, step.snapshot, before)))
        parts += [f"{fate}: {_name_pods(names, labels)}" for fate, names in by_fate.items()]
        if step.snapshot.unfinished_loads:
            parts.append(f"unfinished load: {', '.join(step.snapshot.unfinished_loads)}")
        parts += _list_node_changes(step.snapshot, before)
    return "; ".join(parts) or ("accepted" if step.action in _REQUESTS else "done")


def describe_state(pod: PodSnapshot) -> str:
    """Return the reason in the status of a pod, or else its phase."""
    status = pod.listed.status
    if status.phase == "Pending" and not pod.listed.spec.get("nodeName"):
        return "Pending, not scheduled"
    if pod.is_phase_outdated:
        return "ended"
    return format_known(status.reason or status.phase)


def _list_fates(step: StepResult, after: Snapshot, before: Snapshot | None) -> Iterator[tuple[str, str]]:
    """Yield what has happened to each pod, with the pod's name. Victims keep their order."""
    events = [event for event in after.events if event.kind in FATES]
    yield from ((str(event.kind), event.pod) for event in sorted(events, key=lambda event: FATES.index(event.kind)))
    ended = {event.pod for event in events if event.kind in (Kind.REJECTED, Kind.PREEMPTED, Kind.EVICTED)}
    earlier = {name: describe_state(pod) for name, pod in before.pods.items()} if before else {}
    applied = to_tuple(step.table.get("apply"))
    for name, pod in after.pods.items():
        is_applied = name in applied or name.removesuffix(f"-{NODE}") in applied
        has_changed = name in earlier and earlier[name] != describe_state(pod)
        if (is_applied or has_changed) and name not in ended:
            yield describe_state(pod), name
    yield from (("gone", name) for name in earlier if name not in after.pods)


def _name_pods(names: Sequence[str], labels: Labels) -> str:
    return count(len(names), "pod") if len(names) > MAX_NAMED_PODS else ", ".join(labels.get(n, n) for n in names)


def _list_node_changes(after: Snapshot, before: Snapshot | None) -> Iterator[str]:
    for condition, status in after.node.conditions.items():
        healthy = str(condition == "Ready")
        if status != (before.node.conditions.get(condition, healthy) if before else healthy):
            yield f"node: {condition} is {status}"
