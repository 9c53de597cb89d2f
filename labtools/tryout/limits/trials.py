"""Read from a round what became of each container, and of each pod with a pod-level limit."""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.core.formatting import MIB
from lab.rules.expected import INIT, REGULAR_CONTAINER, SIDECAR
from lab.rules.quantities import parse_memory_bytes
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch.observation import ContainerPhase, WatchedContainer, WatchedPod
from lab.workload_stages.watch.wording import describe_outcome
from labtools.tryout.limits.choice import NO_LIMIT, Trial, TrialOutcome
from labtools.tryout.memory import estimate_peak
from labtools.tryout.rounds import POD_LEVEL, Round


class Target(NamedTuple):
    """What has a memory limit: a container, or the pod if ``container`` is ``POD_LEVEL``."""

    pod: str
    container: str

    @property
    def title(self) -> str:
        """A short name such as ``web/app``, without the number that the lab appends to a pod's name."""
        name = self.pod.rpartition("-")[0]
        return name if self.container == POD_LEVEL else f"{name}/{self.container}"


def read_mib(watch: Round, target: Target, kind: str) -> float | None:
    resources = watch.get_resources(target.pod, target.container)
    quantity = resources.get(kind, {}).get("memory", "0")
    return parse_memory_bytes(quantity) / MIB or None


def read_limit_mib(watch: Round, target: Target) -> float:
    return read_mib(watch, target, "limits") or NO_LIMIT


def read_trial(watch: Round, target: Target, *, has_pod_limit: bool) -> Trial:
    """Return the trial of a target, without regard to other pods and earlier rounds."""
    pod = watch.pods[target.pod]
    is_pod_target = target.container == POD_LEVEL
    names = list(pod.containers) if is_pod_target else [target.container]
    trial = _measure(watch, target, names)
    limited_containers = []
    for name in names:
        is_at_pod_level = has_pod_limit and _is_at_pod_level(pod, pod.containers[name])
        if is_at_pod_level == is_pod_target:
            limited_containers.append(name)
    if failure := _find_failure(watch, target.pod, limited_containers, trial):
        return failure
    if other := _find_failure(watch, target.pod, names, trial):
        if other.outcome is TrialOutcome.STARVED:
            return other
        return replace(trial, outcome=TrialOutcome.BLOCKED, detail=describe_outcome(pod))
    if detail := _explain_unsettled(watch, target.pod, names):
        return replace(trial, outcome=TrialOutcome.UNSETTLED, detail=detail)
    if trial.final_mib and trial.final_mib > trial.limit_mib:
        detail = f"will use {trial.final_mib:.0f} MiB when its shared memory is full"
        return replace(trial, outcome=TrialOutcome.OUTGROWING, detail=detail)
    return trial


def _measure(watch: Round, target: Target, names: Sequence[str]) -> Trial:
    pod = watch.pods[target.pod]
    usage = pod.usage if target.container == POD_LEVEL else pod.containers[target.container].usage
    peak_mib = estimate_peak(usage.peak_mib, watch.list_samples(*target))
    unfilled_mib = 0.0
    for name, growth in watch.find_growth(target.pod).items():
        if name in names and growth.final_mib:
            unfilled_mib += max(0, growth.final_mib - growth.to_mib)
    return Trial(
        limit_mib=read_limit_mib(watch, target),
        outcome=TrialOutcome.SURVIVED,
        peak_mib=peak_mib,
        cached_peak_mib=usage.peak_mib,
        final_mib=peak_mib + unfilled_mib if peak_mib and unfilled_mib else None,
        duration_s=watch.duration_s,
        has_completed=all(pod.containers[name].phase is ContainerPhase.TERMINATED for name in names),
    )


def _find_failure(watch: Round, pod_name: str, names: Sequence[str], trial: Trial) -> Trial | None:
    """Return the trial with the worst outcome of these containers, unless all of them worked."""
    pod = watch.pods[pod_name]
    for name in names:
        container = pod.containers[name]
        if container.find(Kind.OOM_KILL):
            has_ended = bool(container.exit_code)
            detail = "" if has_ended else "some processes were OOM-killed"
            run_s = container.run_s if has_ended else None
            return replace(trial, outcome=TrialOutcome.KILLED, run_s=run_s, detail=detail)
    for name in names:
        if thrashing := watch.find_thrashing(pod_name, name):
            return replace(trial, outcome=TrialOutcome.THRASHED, detail=thrashing.describe())
    unhealthy = [pod.containers[name] for name in names if not _is_healthy(watch, pod_name, name)]
    if not unhealthy:
        return None
    if pod.container_starvation and not any(container.is_at_fault for container in pod.containers.values()):
        detail = f"the lab cannot tell whether it works, because {pod.container_starvation.explain()}"
        is_slow = not any(container.has_failed for container in unhealthy)
        return replace(trial, outcome=TrialOutcome.STARVED, detail=detail, is_slow=is_slow)
    has_run = any(container.was_created for container in unhealthy)
    created = [name for name, container in pod.containers.items() if container.was_created]
    has_stuck_sibling = not all(_is_healthy(watch, pod_name, name) for name in created)
    if has_stuck_sibling and not has_run:
        return replace(trial, outcome=TrialOutcome.BLOCKED, detail=describe_outcome(pod))
    will_restart = not pod.problem and all(item.exit_code is not None and not item.has_failed for item in unhealthy)
    has_failure = any(container.has_failed for container in pod.containers.values())
    return replace(
        trial,
        outcome=TrialOutcome.FAILED,
        run_s=unhealthy[0].run_s if unhealthy[0].has_failed else None,
        detail="it has exited, and will be restarted" if will_restart else describe_outcome(pod),
        is_slow=has_run and not has_failure and not will_restart and (not pod.problem or bool(pod.in_hook)),
    )


def _is_at_pod_level(pod: WatchedPod, container: WatchedContainer) -> bool:
    """Return whether the pod's limit, rather than the container's own, is the one that can be too low."""
    if container.usage.limit_mib is None:
        return True
    return pod.usage.is_full and not container.usage.is_full


def _is_healthy(watch: Round, pod_name: str, name: str) -> bool:
    """Return whether a container is ready, or has ended for good. One that is about to be restarted has failed."""
    pod = watch.pods[pod_name]
    container = pod.containers[name]
    if container.has_failed or (pod.status and pod.status.reason):
        return False
    if container.exit_code is None:
        is_stopped = container.was_signalled and container.kind != SIDECAR
        return bool(container.ready) and not (pod.problem or is_stopped or container.has_failing_probe)
    if container.kind == SIDECAR:
        regular = [item for item in pod.containers.values() if item.kind == REGULAR_CONTAINER]
        return all(item.exit_code is not None for item in regular)
    return container.kind == INIT or is_meant_to_complete(watch, pod_name)


def is_meant_to_complete(watch: Round, pod: str) -> bool:
    """Return whether the containers of a pod are not restarted after they have succeeded, as those of a Job."""
    return pod in watch.stored and watch.stored[pod].spec.get("restartPolicy", "Always") != "Always"


def _explain_unsettled(watch: Round, pod: str, names: Sequence[str]) -> str:
    for name, growth in watch.find_growth(pod).items():
        if name in names and growth.final_mib is None:
            return f"its memory is still rising: {growth.describe()}"
    if any(name in names for name in watch.list_undersampled(pod)):
        return "the watch was too short to tell whether its memory is still rising"
    return ""


def has_thrashed_early(watch: Round, target: Target) -> bool:
    """Return whether a target has thrashed at any time. A longer watch shows whether it does so again."""
    names = watch.pods[target.pod].containers if target.container == POD_LEVEL else [target.container]
    return any(watch.find_any_thrashing(target.pod, name) for name in names)
