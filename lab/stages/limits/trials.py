"""Read from a round what became of each container, and of each pod with a pod-level limit."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.core.formatting import MIB
from lab.observe.memory import estimate_peak
from lab.observe.timeline import Kind
from lab.rules.quantities import parse_memory_bytes
from lab.rules.statuses import START_ERROR
from lab.stages.limits.choice import LEAST_MIB, NO_LIMIT, Outcome, Trial
from lab.stages.limits.rounds import POD_LEVEL, Round
from lab.stages.watch.observation import Usage, WatchedContainer, WatchedPod
from lab.stages.watch.stage import describe_outcome

_HEAP_ERROR = re.compile(
    r"java\.lang\.OutOfMemoryError(?!: unable to create)|JavaScript heap out of memory|System\.OutOfMemoryException"
    r"|Too small maximum heap|Could not reserve enough space for .*object heap"
)
"""A runtime that sizes its heap from the limit fails before the kernel kills it."""
FULL = 0.9
"""The share of its limit from which a cgroup counts as the one that ran out of memory."""


class Target(NamedTuple):
    """What has a memory limit: a container, or the pod if ``container`` is ``POD_LEVEL``."""

    pod: str
    container: str


def read_mib(watch: Round, target: Target, kind: str) -> float | None:
    """Return the stored memory request or limit of a target, if it has one."""
    resources = watch.get_resources(target.pod, target.container)
    quantity = resources.get(kind, {}).get("memory", "0")
    return parse_memory_bytes(quantity) / MIB or None


def read_limit_mib(watch: Round, target: Target) -> float:
    """Return the stored memory limit of a target, or ``NO_LIMIT``."""
    return read_mib(watch, target, "limits") or NO_LIMIT


def is_out_of_heap(container: WatchedContainer) -> bool:
    """Return whether the container's runtime has logged that its heap is full."""
    return any(_HEAP_ERROR.search(line) for line in container.tail or ())


def read_trial(watch: Round, target: Target, *, has_pod_limit: bool) -> Trial:
    """Return the trial of a target, without regard to other targets and earlier rounds."""
    pod = watch.pods[target.pod]
    if target.container == POD_LEVEL:
        names = list(pod.containers)
        usage = pod.usage
    else:
        names = [target.container]
        usage = pod.containers[target.container].usage
    containers = [pod.containers[name] for name in names]
    trial = Trial(
        limit_mib=read_limit_mib(watch, target),
        outcome=Outcome.SURVIVED,
        peak_mib=estimate_peak(usage.peak_mib, watch.list_samples(*target)),
        has_started=any(container.was_created for container in containers),
        has_completed=all(container.state == "Terminated" for container in containers),
    )
    is_pod_target = target.container == POD_LEVEL
    for container in containers:
        shortage = _find_shortage(pod, container, trial.limit_mib)
        is_at_pod_level = has_pod_limit and _is_at_pod_level(pod, container)
        if shortage and is_at_pod_level == is_pod_target:
            return replace(trial, outcome=shortage, run_s=container.run_s)
    if pod.problem or not all(map(_is_healthy, containers)):
        has_failure = any(container.has_failed for container in pod.containers.values())
        is_slow = not pod.problem and not has_failure
        return replace(trial, outcome=Outcome.BROKEN, detail=describe_outcome(pod), is_slow=is_slow)
    if detail := _explain_unsettled(watch, target.pod, names):
        return replace(trial, outcome=Outcome.UNSETTLED, detail=detail)
    return trial


def _find_shortage(pod: WatchedPod, container: WatchedContainer, limit_mib: float) -> Outcome | None:
    if container.find(Kind.OOM_KILL):
        return Outcome.KILLED
    # The runtime's own error varies when it is killed while it starts a sandbox or a container.
    has_start_error = container.reason == START_ERROR or "FailedCreatePodSandBox" in pod.problem
    if has_start_error and limit_mib < LEAST_MIB:
        return Outcome.STARVED
    if is_out_of_heap(container):
        return Outcome.OUT_OF_HEAP
    return None


def _is_at_pod_level(pod: WatchedPod, container: WatchedContainer) -> bool:
    """Return whether the pod's limit, rather than the container's own, was too low."""
    if container.usage.limit_mib is None:
        return True
    return _is_full(pod.usage) and not _is_full(container.usage)


def _is_full(usage: Usage) -> bool:
    return bool(usage.limit_mib and usage.peak_mib and usage.peak_mib >= FULL * usage.limit_mib)


def _is_healthy(container: WatchedContainer) -> bool:
    return not container.has_failed and (bool(container.ready) or container.exit_code is not None)


def _explain_unsettled(watch: Round, pod: str, names: Sequence[str]) -> str:
    for name, growth in watch.find_growth(pod).items():
        if name in names:
            return f"its memory is still rising: {growth.describe()}"
    if any(name in names for name in watch.list_undersampled(pod)):
        return "the watch was too short to tell whether its memory is still rising"
    return ""
