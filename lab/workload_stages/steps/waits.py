"""The conditions that a step can wait for."""

import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from lab.core.model import UsageError, WaitTimeout
from lab.experiment.model import Experiment
from lab.experiment.schema import NODE
from lab.kubernetes.client.status import ABSENT, Status, read_status
from lab.nodes.host import Deadline
from lab.nodes.journal import JournalPosition
from lab.parsers.kubelet_log import MARKS, parse_events, select_lines
from lab.stages.common.collecting.context import StageContext, poll
from lab.workload_stages.pod_history.timeline import GROUP_KILL
from lab.workload_stages.steps.settling import SettleWatch, explain_unapplied_spec

SETTLED = "settled"


@dataclass(frozen=True, slots=True, kw_only=True)
class Baseline:
    """The journal cursor, restart counts and evicted pods before an action, for detecting its effects."""

    cursor: JournalPosition
    restarts: Mapping[str, int]
    evicted: frozenset[str]

    @classmethod
    def capture(cls, ctx: StageContext) -> Baseline:
        statuses = _read_statuses(ctx)
        return cls(
            cursor=ctx.get_journal_cursor(),
            restarts={name: status.restarts for name, status in statuses.items()},
            evicted=frozenset(name for name, status in statuses.items() if status.reason == "Evicted"),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Wait:
    """A kind of condition. ``probe`` takes the groups of ``pattern`` and returns the result and the current state."""

    syntax: str
    pattern: str
    probe: Callable[[StageContext, tuple[str, ...], Baseline], tuple[bool, str]]
    has_victim: bool = False
    """Whether it counts the kills, evictions or restarts since the step began."""


def _read_statuses(ctx: StageContext) -> dict[str, Status]:
    return {name: read_status(pod) for name, pod in ctx.list_pods().items()}


def _probe_node(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    name, wanted = args
    node = ctx.kubectl.get("node", NODE)
    status = read_status(node)
    return status.find(name).status == (wanted or "True"), status.describe_condition(name)


def _probe_restart(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    (name,) = args
    pod = ctx.list_pods().get(name)
    count = 0
    if pod is not None:
        count = read_status(pod).restarts - before.restarts.get(name, 0)
    return count > 0, f"{name} has restarted {count} times"


def _probe_resize(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    (name,) = args
    obstacle = explain_unapplied_spec(ctx.list_pods().get(name))
    return not obstacle, f"{name} {obstacle}"


def _probe_pod(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    name, wanted = args
    status = read_status(ctx.list_pods().get(name))
    is_met = _is_in_state(status, wanted, has_real_images=ctx.experiment.node.real_images)
    return is_met, f"{name} is {status.summarize()}"


def _is_in_state(status: Status, wanted: str, *, has_real_images: bool) -> bool:
    if wanted == "gone":
        return status.phase == ABSENT
    if wanted == "started":
        started = [container.started for container in status.container_statuses]
        return bool(started) and all(started)
    if wanted == "NotReady":
        return status.is_ready is False
    # Only pods with their own probes can run for long without being ready.
    if wanted == "Ready":
        return bool(status.is_ready) if has_real_images else status.is_running
    return wanted in (status.phase, status.reason, *status.waiting_reasons)


def _probe_kills(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    wanted = int(args[0])
    log = ctx.read_journal(before.cursor, unit=None)
    killed = log.count("Killed process ")
    state = f"{killed} processes were killed"
    if killed < wanted:
        return False, state
    # The pod status reports a terminated container a few seconds late.
    late = _list_pods_running(ctx, set(GROUP_KILL.findall(log)))
    for name in late:
        state += f", {name} is still reported as running"
    return not late, state


def _list_pods_running(ctx: StageContext, container_ids: set[str]) -> list[str]:
    names = []
    for name, status in _read_statuses(ctx).items():
        running = {container.id for container in status.containers.values() if container.is_running}
        if running & container_ids:
            names.append(name)
    return names


def _probe_evictions(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    wanted = int(args[0])
    evicted = []
    for name, status in _read_statuses(ctx).items():
        if status.reason == "Evicted" and name not in before.evicted:
            evicted.append(name)
    names = ", ".join(evicted) or "none"
    return len(evicted) >= wanted, f"evicted: {names}"


def _probe_decisions(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    wanted = int(args[0])
    log = ctx.read_journal(before.cursor, unit=ctx.cluster.kubelet_unit)
    events = parse_events(select_lines(log, MARKS))
    chosen = {event.pods[0] for event in events if event.kind == "evicting"}
    names = ", ".join(sorted(chosen)) or "none"
    return len(chosen) >= wanted, f"chosen for eviction: {names}"


WAITS = (
    Wait(syntax="node CONDITION [False]", pattern=r"node (\w+)(?: (\w+))?", probe=_probe_node),
    Wait(syntax="pod NAME restarted", pattern=r"pod (\S+) restarted", probe=_probe_restart, has_victim=True),
    Wait(syntax="pod NAME resized", pattern=r"pod (\S+) resized", probe=_probe_resize),
    Wait(syntax="pod NAME started", pattern=r"pod (\S+) (started)", probe=_probe_pod),
    Wait(syntax="pod NAME gone", pattern=r"pod (\S+) (gone)", probe=_probe_pod),
    Wait(syntax="pod NAME NotReady", pattern=r"pod (\S+) (NotReady)", probe=_probe_pod),
    Wait(syntax="pod NAME STATE", pattern=r"pod (\S+) ([A-Z]\S*)", probe=_probe_pod),
    Wait(syntax="killed NUMBER", pattern=r"killed (\d+)", probe=_probe_kills, has_victim=True),
    Wait(syntax="evicted NUMBER", pattern=r"evicted (\d+)", probe=_probe_evictions, has_victim=True),
    Wait(syntax="evicting NUMBER", pattern=r"evicting (\d+)", probe=_probe_decisions, has_victim=True),
)
SECONDS = re.compile(r"(\d+) s")


def _parse(condition: str) -> tuple[Wait, tuple[str, ...]]:
    for wait in WAITS:
        if match := re.fullmatch(wait.pattern, condition):
            return wait, match.groups()
    syntaxes = ", ".join(wait.syntax for wait in WAITS)
    raise UsageError(f"cannot wait for {condition!r}; use {SETTLED}, {syntaxes}, or 60 s")


def validate_condition(condition: str, experiment: Experiment) -> None:
    """Raise UsageError if a condition is malformed or names an unknown pod."""
    if condition == SETTLED or SECONDS.fullmatch(condition):
        return
    _parse(condition)
    pod = find_pod_name(condition)
    pods = [experiment.name_pod(name) for name in experiment.pods]
    if pod and pod not in pods:
        raise UsageError(f"cannot wait for {condition!r}: unknown pod {pod}; available: {', '.join(pods)}")


def awaits_victim(condition: str) -> bool:
    """Return whether a condition needs a new kill, eviction or restart."""
    return any(re.fullmatch(wait.pattern, condition) for wait in WAITS if wait.has_victim)


def find_pod_name(condition: str) -> str | None:
    """Return the pod that a valid condition is about, or None if it is not about a single pod."""
    match = re.match(r"pod (\S+) ", condition)
    return match[1] if match else None


def wait_for(ctx: StageContext, step: str, condition: str, before: Baseline, deadline_s: float) -> None:
    """Wait until a condition holds, or raise WaitTimeout with the last state."""
    description = f"step {step}: {condition}"
    if seconds := SECONDS.fullmatch(condition):
        end = Deadline.after(float(seconds[1]))
        while end.remaining_s():
            ctx.cluster.check_processes()
            time.sleep(min(1.0, end.remaining_s()))
    elif condition == SETTLED:
        _wait_until_settled(ctx, description, Deadline.after(deadline_s))
    else:
        wait, args = _parse(condition)
        poll(ctx, description, lambda: wait.probe(ctx, args, before), Deadline.after(deadline_s))


def _wait_until_settled(ctx: StageContext, description: str, deadline: Deadline) -> None:
    watch = SettleWatch(ctx)
    try:
        poll(ctx, description, lambda: watch.probe(is_last=False), deadline)
    except WaitTimeout:
        if deadline.remaining_s():
            raise
        has_settled, _ = watch.probe(is_last=True)
        if not has_settled:
            raise
