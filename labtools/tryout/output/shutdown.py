"""`lab try --real-images`: say how a pod stopped when it was deleted, and what is known about a problem."""

from lab.parsers.starvation import Starvation
from lab.rules.expected import SIDECAR
from lab.rules.statuses import SIGKILL_EXIT_CODE
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch.observation import WatchedContainer, WatchedPod
from lab.workload_stages.watch.shutdown import Shutdown, Stop

SIGTERM_EXIT_CODE = 143
BRIEF_S = 5.0
"""A shutdown of less than this counts as immediate. So much can also pass before the kubelet reports a kill."""
UNKNOWN_CAUSE = "The lab cannot tell whether it ignores SIGTERM or needs a longer grace period."
LONGER_GRACE = "Raise terminationGracePeriodSeconds."
MORE_MEMORY = "It needs more memory to shut down."


def is_uncertain(shutdown: Shutdown) -> bool:
    """Return whether a shutdown was slow on a starved node. A quick one needs no excuse."""
    if shutdown.starvation is None:
        return False
    stops = shutdown.containers.values()
    was_killed = any(stop.was_killed or stop.has_hook_overrun for stop in stops)
    return was_killed or not shutdown.has_ended or (shutdown.duration_s or 0) >= BRIEF_S


def format_stop(pod: WatchedPod, container: str) -> str:
    """Return how a container ended in the shutdown; empty if it did not run."""
    stop = pod.shutdown.containers.get(container) if pod.shutdown else None
    if stop is None:
        return ""
    if stop.end_s is None:
        return "not seen to end"
    code = "unknown code" if stop.exit_code is None else f"code {stop.exit_code}"
    return f"killed, {code}" if stop.was_killed else code


def list_problems(pod: WatchedPod, *, is_brief: bool = False) -> list[tuple[str, str]]:
    """Return what went wrong in the shutdown: a clause, and the advice for it if there is any.

    ``is_brief`` leaves out the figures of a starved node, and a clean stop whose time they make uncertain.
    """
    shutdown = pod.shutdown
    if shutdown is None:
        return []
    if shutdown.starvation and is_uncertain(shutdown):
        return _list_problems_when_starved(pod, shutdown, shutdown.starvation, is_brief=is_brief)
    if pod.in_hook and not shutdown.has_ended:
        clause = f"it was still there after {shutdown.wait_s:.0f} s, with a grace period of {shutdown.grace_s} s"
        return [(clause, "The kubelet does not stop a pod while a postStart hook runs: give the hook a timeout.")]
    problems = []
    for name, stop in shutdown.containers.items():
        if failed_hook := _describe_failed_hook(name, stop):
            problems.append(failed_hook)
        if problem := _describe_end(name, stop, shutdown, pod.containers[name]):
            problems.append(problem)
    is_unseen = shutdown.duration_s is None or any(stop.exit_code is None for stop in shutdown.containers.values())
    if shutdown.containers and is_unseen and not problems:
        return [("the lab cannot tell how it stopped", "")]
    return problems


def _list_problems_when_starved(
    pod: WatchedPod, shutdown: Shutdown, starvation: Starvation, *, is_brief: bool
) -> list[tuple[str, str]]:
    """Return the failed hooks, the ends that the node cannot have caused, and what the lab cannot tell."""
    problems = []
    open_stops = []
    for name, stop in shutdown.containers.items():
        if failed_hook := _describe_failed_hook(name, stop):
            problems.append(failed_hook)
        is_sidecar = pod.containers[name].kind == SIDECAR
        problem = _describe_end(name, stop, shutdown, pod.containers[name])
        if problem and _is_own_end(stop, shutdown, is_sidecar=is_sidecar):
            problems.append(problem)
        elif problem or stop.has_hook_failed or stop.exit_code is None:
            open_stops.append(stop)
    explanation = f"{starvation.describe_figures()}; {starvation.advise()}"
    advice = "" if is_brief else f"{explanation[0].upper()}{explanation[1:]}."
    if open_stops or not shutdown.has_ended:
        return [*problems, (f"the lab cannot tell whether it stops cleanly, because {starvation.summarize()}", advice)]
    if problems or is_brief:
        return problems
    return [(f"it stopped, but the lab cannot tell how fast, because {starvation.summarize()}", advice)]


def _is_own_end(stop: Stop, shutdown: Shutdown, *, is_sidecar: bool) -> bool:
    """A container that got SIGTERM at once, and CPU time, has had its whole grace period however slow the runtime."""
    if stop.is_oom_killed:
        return True
    if stop.was_killed:
        return not (shutdown.program_starvation or stop.pre_stop or is_sidecar)
    return not stop.has_hook_overrun and stop.exit_code not in (None, 0, SIGTERM_EXIT_CODE, SIGKILL_EXIT_CODE)


def _describe_failed_hook(name: str, stop: Stop) -> tuple[str, str] | None:
    """A hook that outlasts the grace period fails only because its container is killed."""
    if stop.has_hook_failed and not stop.has_hook_overrun:
        return f"the preStop hook of container {name} failed", ""
    return None


def _describe_end(name: str, stop: Stop, shutdown: Shutdown, container: WatchedContainer) -> tuple[str, str] | None:
    if stop.end_s is None:
        return None if shutdown.has_ended else _describe_running(name, stop, shutdown)
    if stop.is_oom_killed:
        return _describe_oom_kill(name, stop, container)
    if stop.has_hook_overrun:
        clause = f"the preStop hook of container {name} used up the grace period of {shutdown.grace_s} s"
        ending = ", and the container was killed" if stop.was_killed else ""
        return clause + ending, f"The container then has only 2 s after SIGTERM. {LONGER_GRACE}"
    if stop.was_killed:
        notice_s = stop.end_s - (stop.signal_s or 0)
        clause = f"container {name} did not exit within {notice_s:.0f} s of SIGTERM and was killed"
        is_sidecar = container.kind == SIDECAR
        is_late = (stop.signal_s or 0) > notice_s
        if is_late and (is_sidecar or stop.pre_stop):
            cause = "the other containers" if is_sidecar else "its preStop hook"
            return clause, f"Most of the grace period had gone to {cause}. {LONGER_GRACE}"
        return clause, UNKNOWN_CAUSE
    if stop.exit_code not in (None, 0, SIGTERM_EXIT_CODE):
        return f"container {name} exited with code {stop.exit_code}", ""
    if stop.end_s > shutdown.grace_s + BRIEF_S:
        clause = f"container {name} exited after {stop.end_s:.0f} s, beyond the grace period of {shutdown.grace_s} s"
        return clause, "The node was slow, so the lab cannot tell whether a faster one would have killed it."
    return None


def _describe_oom_kill(name: str, stop: Stop, container: WatchedContainer) -> tuple[str, str]:
    """Blame the shutdown only if the container had begun to stop, and had enough memory until then."""
    clause = f"container {name} was OOM-killed"
    if container.find(Kind.OOM_KILL):
        return f"{clause} again", ""
    got_signal = stop.signal_s is not None and stop.signal_s <= (stop.end_s or 0)
    return clause, MORE_MEMORY if got_signal or stop.pre_stop else ""


def _describe_running(name: str, stop: Stop, shutdown: Shutdown) -> tuple[str, str]:
    clause = f"container {name} still ran after {shutdown.wait_s:.0f} s, with a grace period of {shutdown.grace_s} s"
    if not stop.pre_stop and shutdown.wait_s > shutdown.grace_s + BRIEF_S:
        return clause, "The kubelet should have killed it by then, so the node was late and the lab cannot tell why."
    if stop.signal_s is not None:
        signal = f"It got SIGTERM after {stop.signal_s:.0f} s."
        return clause, f"{signal} The lab waits no longer, so it cannot tell whether it is still draining."
    if stop.pre_stop:
        return clause, "It has not got SIGTERM yet, which follows its preStop hook."
    return clause, "It has not got SIGTERM yet. A sidecar gets it when the other containers have exited."


def describe_problems(pod: WatchedPod, *, is_brief: bool = False) -> str:
    """Return the sentence about what went wrong in the shutdown; empty if nothing did."""
    clauses = [clause for clause, _ in list_problems(pod, is_brief=is_brief)]
    return f"when deleted, {'; '.join(clauses)}" if clauses else ""
