"""What a step can wait for: each kind is a record with its form and the look that says whether it is so."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from lab.experiment import NAMESPACE, NODE, Experiment
from lab.kubernetes.kubectl import pod_state
from lab.nodes.host import Deadline, wait_until
from lab.stages.context import StageContext

DEADLINE_S = 120.0
SETTLED = "settled"
STATUSES = ("initContainerStatuses", "containerStatuses")
ENDED = re.compile(r"Tasks in \S*?([0-9a-f]{64})\S* are going to be killed")
"""A container that ends as a whole. One that loses a single process (``singleProcessOOMKill``) runs on."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Before:
    """How things were before the step's verb, so that what the step itself causes is seen.

    ``cursor`` is a place in the node's journal, ``restarts`` the count of each pod, ``evicted`` has those of before.
    """

    cursor: str
    restarts: Mapping[str, int]
    evicted: frozenset[str]

    @classmethod
    def now(cls, ctx: StageContext) -> Before:
        """As things are."""
        pods = _pods(ctx)
        return cls(
            cursor=ctx.journal_cursor(),
            restarts={name: restarts(pod) for name, pod in pods.items()},
            evicted=frozenset(name for name, pod in pods.items() if _is_evicted(pod)),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Wait:
    """``look(ctx, words, before)`` says whether it is so, and the state that it saw.

    ``form``: how people write it, with their own words in capitals. ``names_pod``: the first of these is a pod.
    """

    form: str
    pattern: str
    look: Callable[[StageContext, tuple[str, ...], Before], tuple[bool, str]]
    names_pod: bool = False


def _settled(ctx: StageContext, words: tuple[str, ...], before: Before) -> tuple[bool, str]:
    del words, before
    moving = {name: f"{state}: {why_not(pod)}" for name, pod in _pods(ctx).items() if (state := unsettled(pod))}
    return not moving, "; ".join(f"{name} {state}".removesuffix(": ") for name, state in moving.items())


def _node_condition(ctx: StageContext, words: tuple[str, ...], before: Before) -> tuple[bool, str]:
    del before
    found = {entry["type"]: entry["status"] for entry in ctx.kubectl.get("node", NODE)["status"]["conditions"]}
    return found.get(words[0]) == (words[1] or "True"), str(found)


def _restarted(ctx: StageContext, words: tuple[str, ...], before: Before) -> tuple[bool, str]:
    pod = _pods(ctx).get(words[0])
    count = 0 if pod is None else restarts(pod) - before.restarts.get(words[0], 0)
    return count > 0, f"{words[0]} has restarted {count} times"


def _pod_state(ctx: StageContext, words: tuple[str, ...], before: Before) -> tuple[bool, str]:
    del before
    pod = _pods(ctx).get(words[0])
    state = pod_state(pod)
    # What a sidecar waits for does not keep the pod from running.
    waiting = [entry["state"]["waiting"].get("reason", "") for entry in _statuses(pod) if "waiting" in entry["state"]]
    # All containers are ready then.
    return words[1].replace("Ready", "Running") in [*state.split(), *waiting], f"{words[0]} is {state}"


def _killed(ctx: StageContext, words: tuple[str, ...], before: Before) -> tuple[bool, str]:
    log = ctx.journal(before.cursor, unit=None)
    killed, ended = log.count("Killed process "), set(ENDED.findall(log))
    # The API server hears some seconds later that a container has ended, and why.
    late = [name for name, pod in _pods(ctx).items() if ended & _running(pod)] if killed >= int(words[0]) else []
    states = [f"{killed} processes were killed", *(f"{name} is said to run" for name in late)]
    return killed >= int(words[0]) and not late, ", ".join(states)


def _running(pod: Mapping[str, Any]) -> set[str]:
    """Ids of the containers that the API server says to run."""
    return {entry["containerID"].rpartition("//")[2] for entry in _statuses(pod) if "running" in entry["state"]}


def _evicted(ctx: StageContext, words: tuple[str, ...], before: Before) -> tuple[bool, str]:
    evicted = [name for name, pod in _pods(ctx).items() if _is_evicted(pod) and name not in before.evicted]
    return len(evicted) >= int(words[0]), f"evicted: {', '.join(evicted) or 'nobody'}"


WAITS = (
    Wait(form=SETTLED, pattern=r"settled", look=_settled),
    Wait(form="node CONDITION [False]", pattern=r"node (\w+)(?: (\w+))?", look=_node_condition),
    Wait(form="pod NAME restarted", pattern=r"pod (\S+) restarted", look=_restarted, names_pod=True),
    Wait(form="pod NAME STATE", pattern=r"pod (\S+) ([A-Z]\S*)", look=_pod_state, names_pod=True),
    Wait(form="killed NUMBER", pattern=r"killed (\d+)", look=_killed),
    Wait(form="evicted NUMBER", pattern=r"evicted (\d+)", look=_evicted),
)
SECONDS = re.compile(r"(\d+) s")


def _find(wanted: str) -> tuple[Wait, tuple[str, ...]] | None:
    for wait in WAITS:
        if match := re.fullmatch(wait.pattern, wanted):
            return wait, match.groups()
    return None


def problem_with(wanted: Any, experiment: Experiment) -> str:
    """Why nobody can wait for this; empty when one can."""
    if SECONDS.fullmatch(str(wanted)):
        return ""
    found = _find(str(wanted))
    if found is None:
        return f"cannot wait for {wanted!r}; write {', '.join(wait.form for wait in WAITS)}, or 60 s"
    # The API server knows a static pod by its name and that of its node.
    pods = [f"{name}-{NODE}" if experiment.cases[name]["static"] else name for name in experiment.pods]
    if found[0].names_pod and found[1][0] not in pods:
        return f"cannot wait for {wanted!r}: there is no pod {found[1][0]}; there are {', '.join(pods)}"
    return ""


def wait_for(ctx: StageContext, step: str, wanted: str, before: Before, deadline_s: float) -> None:
    """Return when it is so; WaitTimeout with the last state seen when it is not so in time."""
    if seconds := SECONDS.fullmatch(wanted):
        time.sleep(float(seconds[1]))
        return
    found = _find(wanted)
    assert found is not None, wanted
    wait, words = found

    def probe() -> tuple[bool | None, str]:
        is_so, state = wait.look(ctx, words, before)
        return (True if is_so else None), state

    wait_until(f"step {step}: {wanted}", probe, Deadline.after(deadline_s))


def unsettled(pod: Mapping[str, Any]) -> str:
    """What a pod is still on its way to; empty once it runs, has ended, or waits for what will not come by itself."""
    if "kubernetes.io/config.mirror" in pod["metadata"].get("annotations", {}):
        # After a change of the kubelet the API server may refuse a static pod's status for ever: a class is immutable.
        return ""
    conditions = {entry["type"]: entry for entry in pod["status"].get("conditions", [])}
    if "PodResizeInProgress" in conditions:
        return "is being resized"
    if "PodResizePending" in conditions:
        return ""
    if conditions.get("PodScheduled", {}).get("reason") == "Unschedulable":
        return ""
    requested = {entry["name"]: entry.get("resources", {}) for entry in pod["spec"]["containers"]}
    actual = {entry["name"]: entry.get("resources", {}) for entry in pod["status"].get("containerStatuses", [])}
    state = pod_state(dict(pod))
    if state == "Running" and any(actual.get(name, {}) != resources for name, resources in requested.items()):
        return "has other resources than its spec"
    return "" if state.startswith(("Running", "Failed", "Succeeded")) else state


def why_not(pod: Mapping[str, Any]) -> str:
    """The kubelet's own words on what keeps a pod from where it is to be; empty when it has said nothing."""
    status = pod["status"]
    resizing = [entry for entry in status.get("conditions", []) if entry["type"] == "PodResizeInProgress"]
    waiting = [
        entry["state"]["waiting"]
        for key in STATUSES
        for entry in status.get(key, [])
        if "waiting" in entry.get("state", {})
    ]
    return "; ".join(f"{each['reason']}: {each['message']}" for each in [*resizing, *waiting] if each.get("message"))


def is_explained(ctx: StageContext) -> bool:
    """Whether the kubelet says of every pod that has not settled what keeps it. Then it is no matter of time alone."""
    return all(why_not(pod) for pod in _pods(ctx).values() if unsettled(pod))


def _is_evicted(pod: Mapping[str, Any]) -> bool:
    return bool(pod["status"].get("reason") == "Evicted")


def restarts(pod: Mapping[str, Any]) -> int:
    """How often the pod's containers were started again, sidecars and init containers included."""
    return sum(entry["restartCount"] for entry in _statuses(pod))


def _statuses(pod: Mapping[str, Any] | None) -> list[Mapping[str, Any]]:
    """Of all its containers, as far as there are any yet."""
    return [entry for key in STATUSES for entry in pod["status"].get(key, [])] if pod else []


def _pods(ctx: StageContext) -> dict[str, dict[str, Any]]:
    return {item["metadata"]["name"]: item for item in ctx.kubectl.get("pods", "-n", NAMESPACE)["items"]}
