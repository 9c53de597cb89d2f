"""The conditions that a step can wait for."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from lab.core.model import UsageError, WaitTimeout
from lab.experiment import NODE, Experiment
from lab.kubernetes.status import Status, read_status
from lab.nodes.host import Deadline
from lab.nodes.journal import Position
from lab.observe.kubelet_log import MARKS, parse_events, select_lines
from lab.stages.common.context import StageContext, poll
from lab.stages.steps.settling import SettleWatch

SETTLED = "settled"
ENDED = re.compile(r"Tasks in \S*?([0-9a-f]{64})\S* are going to be killed")
"""Matches an OOM kill of a whole container. With ``singleProcessOOMKill``, the container keeps running."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Baseline:
    """The journal cursor, restart counts and evicted pods before an action, for detecting its effects."""

    cursor: Position
    restarts: Mapping[str, int]
    evicted: frozenset[str]

    @classmethod
    def capture(cls, ctx: StageContext) -> Baseline:
        """Capture the current state."""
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
    names_pod: bool = False


def _read_statuses(ctx: StageContext) -> dict[str, Status]:
    return {name: read_status(pod) for name, pod in ctx.list_pods().items()}


def _probe_node(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    conditions = read_status(ctx.kubectl.get("node", NODE)).summarize_conditions()
    return conditions.get(args[0]) == (args[1] or "True"), str(conditions)


def _probe_restart(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    pod = ctx.list_pods().get(args[0])
    count = 0 if pod is None else read_status(pod).restarts - before.restarts.get(args[0], 0)
    return count > 0, f"{args[0]} has restarted {count} times"


def _probe_pod(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    status = read_status(ctx.list_pods().get(args[0]))
    state = status.summarize()
    if ctx.experiment.node.real_images and args[1] in ("Ready", "Running"):
        # Only pods with their own probes can run for long without being ready.
        is_met = bool(status.is_ready) if args[1] == "Ready" else status.phase == "Running"
        return is_met, f"{args[0]} is {state}"
    # A pod can be Running while a sidecar is waiting.
    waiting = [container.state.waiting.reason for container in status.containers.values() if container.state.waiting]
    # The state is Running only if all containers are ready.
    return args[1].replace("Ready", "Running") in [*re.split(r"[ ()]", state), *waiting], f"{args[0]} is {state}"


def _probe_unready(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    status = read_status(ctx.list_pods().get(args[0]))
    return status.is_ready is False, f"{args[0]} is {status.summarize()}"


def _probe_started(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    status = read_status(ctx.list_pods().get(args[0]))
    started = [container.started for container in status.container_statuses]
    return bool(started) and all(started), f"{args[0]} is {status.summarize()}"


def _probe_gone(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    pod = ctx.list_pods().get(args[0])
    return pod is None, f"{args[0]} is {read_status(pod).summarize()}"


def _probe_kills(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    log = ctx.read_journal(before.cursor, unit=None)
    killed, ended = log.count("Killed process "), set(ENDED.findall(log))
    # The pod status reports a terminated container a few seconds late.
    late = [
        name
        for name, status in (_read_statuses(ctx) if killed >= int(args[0]) else {}).items()
        if any(container.is_running and container.id in ended for container in status.containers.values())
    ]
    states = [f"{killed} processes were killed", *(f"{name} is still reported as running" for name in late)]
    return killed >= int(args[0]) and not late, ", ".join(states)


def _probe_evictions(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    statuses = _read_statuses(ctx)
    evicted = [name for name in statuses if statuses[name].reason == "Evicted" and name not in before.evicted]
    return len(evicted) >= int(args[0]), f"evicted: {', '.join(evicted) or 'none'}"


def _probe_decisions(ctx: StageContext, args: tuple[str, ...], before: Baseline) -> tuple[bool, str]:
    log = ctx.read_journal(before.cursor, unit=ctx.cluster.kubelet_unit)
    chosen = {event.pods[0] for event in parse_events(select_lines(log, MARKS)) if event.kind == "evicting"}
    return len(chosen) >= int(args[0]), f"chosen for eviction: {', '.join(sorted(chosen)) or 'none'}"


WAITS = (
    Wait(syntax="node CONDITION [False]", pattern=r"node (\w+)(?: (\w+))?", probe=_probe_node),
    Wait(syntax="pod NAME restarted", pattern=r"pod (\S+) restarted", probe=_probe_restart, names_pod=True),
    Wait(syntax="pod NAME started", pattern=r"pod (\S+) started", probe=_probe_started, names_pod=True),
    Wait(syntax="pod NAME gone", pattern=r"pod (\S+) gone", probe=_probe_gone, names_pod=True),
    Wait(syntax="pod NAME NotReady", pattern=r"pod (\S+) NotReady", probe=_probe_unready, names_pod=True),
    Wait(syntax="pod NAME STATE", pattern=r"pod (\S+) ([A-Z]\S*)", probe=_probe_pod, names_pod=True),
    Wait(syntax="killed NUMBER", pattern=r"killed (\d+)", probe=_probe_kills),
    Wait(syntax="evicted NUMBER", pattern=r"evicted (\d+)", probe=_probe_evictions),
    Wait(syntax="evicting NUMBER", pattern=r"evicting (\d+)", probe=_probe_decisions),
)
SECONDS = re.compile(r"(\d+) s")


def _parse(condition: str) -> tuple[Wait, tuple[str, ...]]:
    for wait in WAITS:
        if match := re.fullmatch(wait.pattern, condition):
            return wait, match.groups()
    raise UsageError(
        f"cannot wait for {condition!r}; use {SETTLED}, {', '.join(wait.syntax for wait in WAITS)}, or 60 s"
    )


def validate_condition(condition: str, experiment: Experiment) -> None:
    """Raise UsageError if a condition is malformed or names an unknown pod."""
    if condition == SETTLED or SECONDS.fullmatch(condition):
        return
    wait, args = _parse(condition)
    pods = [experiment.name_pod(name) for name in experiment.pods]
    if wait.names_pod and args[0] not in pods:
        raise UsageError(f"cannot wait for {condition!r}: unknown pod {args[0]}; available: {', '.join(pods)}")


def names_pod(condition: str) -> bool:
    """Return whether a condition is about a single pod."""
    return any(wait.names_pod and re.fullmatch(wait.pattern, condition) for wait in WAITS)


def wait_for(ctx: StageContext, step: str, condition: str, before: Baseline, deadline_s: float) -> None:
    """Wait until a condition holds, or raise WaitTimeout with the last state."""
    seconds = SECONDS.fullmatch(condition)
    description, deadline = f"step {step}: {condition}", Deadline.after(float(seconds[1]) if seconds else deadline_s)
    if seconds:
        while deadline.remaining_s():
            ctx.cluster.check_processes()
            time.sleep(min(1.0, deadline.remaining_s()))
    elif condition == SETTLED:
        watch = SettleWatch(ctx)
        try:
            poll(ctx, description, lambda: watch.probe(is_last=False), deadline)
        except WaitTimeout:
            if deadline.remaining_s() or not watch.probe(is_last=True)[0]:
                raise
    else:
        wait, args = _parse(condition)
        poll(ctx, description, lambda: wait.probe(ctx, args, before), deadline)
