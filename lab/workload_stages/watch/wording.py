"""Put the outcome of a pod into words. Nothing reads these words back."""

import itertools
import math
from typing import assert_never

from lab.core.formatting import count, format_amount, format_number
from lab.rules.expected import INIT, REGULAR_CONTAINER
from lab.workload_stages.pod_history.timeline import Kind, Limit
from lab.workload_stages.watch.expectations import Expectations
from lab.workload_stages.watch.observation import Usage, WatchedContainer, WatchedPod
from lab.workload_stages.watch.outcome import FAULTS, Assessment, Cause, Indication, Outcome, decide, list_error_codes

_COUNTING_PODS = (Cause.MAY_NEED_PEERS, Cause.DISTINCT_PODS, Cause.OVER_QUOTA)
"""Their sentences have the number of pods."""
_WITHOUT_INDICATION = {
    Outcome.COMPLETED: "completed",
    Outcome.UNKNOWN: "at the end of the watch, its status said neither that it is ready nor that it ended",
}


def format_memory(usage: Usage) -> str:
    """Return a text such as ``255.8 of 256 MiB``."""
    if usage.peak_mib is None:
        return "not measured"
    # A lower bound must not be rounded up.
    thresholds = [usage.limit_mib or 0, 0 if usage.is_exact else math.ceil(usage.peak_mib)]
    peak = format_number(usage.peak_mib, thresholds=thresholds)
    text = f"{peak} of {format_amount(usage.limit_mib, 'MiB')}" if usage.limit_mib else f"{peak} MiB"
    return text if usage.is_exact else f"at least {text}"


def describe_outcome(pod: WatchedPod, assessment: Assessment | None = None) -> str:
    """Say in one sentence, without its subject, what became of a pod. By default, it is judged as a bare pod."""
    assessment = assessment or decide(pod)
    text = _describe_unqualified(pod, assessment)
    is_counted = any(
        indication.cause in _COUNTING_PODS for indication in (*assessment.indications, *assessment.reservations)
    )
    if assessment.expectations.pods > 1 and pod.started_s and not is_counted:
        text = f"{text.rstrip('. ')} ({_count_pods(assessment)} ran)"
    if not assessment.reservations:
        return text
    reservations = "; ".join(_describe(pod, assessment, indication) for indication in assessment.reservations)
    return f"{text.rstrip('. ')}, but {reservations}"


def _count_pods(assessment: Assessment, number: int | None = 1) -> str:
    return f"{number} of {count(assessment.expectations.pods, 'pod')}"


def _describe_unqualified(pod: WatchedPod, assessment: Assessment) -> str:
    if assessment.outcome is Outcome.READY:
        return f"ready for the {max(0, assessment.ready_s or 0):.0f} s watched"
    clauses = []
    for name, indications in itertools.groupby(assessment.indications, lambda indication: indication.container):
        clauses += _describe_indications(pod, assessment, name, list(indications))
    text = "; ".join(clause.rstrip(". ") for clause in clauses[:-1])
    return f"{text}; {clauses[-1]}".removeprefix("; ") if clauses else _WITHOUT_INDICATION[assessment.outcome]


def _describe_indications(
    pod: WatchedPod, assessment: Assessment, name: str, indications: list[Indication]
) -> list[str]:
    """The failures of one container share a subject."""
    if name and all(indication.cause in FAULTS for indication in indications):
        faults = [_describe_fault(pod, pod.containers[name], indication) for indication in indications]
        noun = "init container" if pod.containers[name].kind == INIT else "container"
        return [f"{noun} {name} {' and '.join(faults)}"]
    return [_describe(pod, assessment, indication) for indication in indications]


def _describe_fault(pod: WatchedPod, container: WatchedContainer, indication: Indication) -> str:
    if indication.cause is Cause.OOM_KILL:
        return _describe_oom_kill(pod, container, indication.limit)
    if indication.cause is Cause.INIT_RETRY:
        codes = " or ".join(map(str, list_error_codes(container)))
        times = "once" if container.restarts == 1 else f"{container.restarts} times"
        return f"exited with code {codes} {times}"
    start_error = "the runtime timed out" if container.has_timed_out else "its command could not be run"
    return {
        Cause.PROBE_KILL: f"was killed after its {indication.probe} probe failed",
        Cause.HOOK_KILL: "was killed after its postStart hook failed",
        Cause.START_ERROR: f"never started: {start_error}",
        Cause.ERROR_EXIT: f"exited with code {container.exit_code}",
        Cause.RESTART_OF_ALL: "was restarted with all containers",
        Cause.RESTART: "exited with code 0 and restarted" if container.exit_code == 0 else "restarted",
        Cause.BEING_KILLED: "is being killed by the kubelet, usually because of a probe or an eviction",
        Cause.COMING_RESTART: f"exited with code {container.exit_code}, and will be restarted",
    }[indication.cause]


def _describe_oom_kill(pod: WatchedPod, container: WatchedContainer, limit: Limit | None) -> str:
    peak = format_memory(container.usage)
    match limit:
        case Limit.CONTAINER:
            return f"was OOM-killed at its limit (peak: {peak})"
        case Limit.POD:
            return f"was OOM-killed at the pod's limit (peak: {peak}; of the pod: {format_memory(pod.usage)})"
        case Limit.NODE:
            return f"was OOM-killed because the node ran out of memory (peak: {peak})"
        case None:
            return f"was OOM-killed (peak: {peak})"
    assert_never(limit)


def _describe(pod: WatchedPod, assessment: Assessment, indication: Indication) -> str:
    name = indication.container
    container = pod.containers.get(name, WatchedContainer())
    expected = assessment.expectations
    match indication.cause:
        case Cause.ENDED_BY_KUBELET:
            return pod.problem or (f"Evicted: {pod.eviction.strip()}" if pod.eviction else "was evicted")
        case Cause.OBSTACLE:
            has_started = pod.in_hook or pod.find_first_s(Kind.STARTED)
            return pod.problem if has_started else f"never started: {pod.problem}"
        case Cause.NOT_CREATED:
            return f"container {name} never started: {container.message or container.describe_state()}"
        case Cause.STILL_INITIALIZING:
            text = f"init container {name} still runs after {indication.elapsed_s:.0f} s, so the pod has not started"
            return _add_starvation(text, indication)
        case Cause.STILL_STARTING:
            assert indication.schedule is not None
            allowance = f"its startup probe allows {indication.schedule.allowance_s} s"
            return f"container {name} is still starting after {indication.elapsed_s:.0f} s; {allowance}"
        case Cause.BROKEN_PROBE:
            return (
                f"the {indication.probe} probe of container {name} has not been able to run so far, so it is not ready"
            )
        case Cause.STORAGE_UNCHECKED:
            return "the kubelet has not checked its disk usage yet"
        case Cause.NEVER_READY:
            return f"container {name} never became ready"
        case Cause.NO_LONGER_READY:
            return f"container {name} is no longer ready"
        case Cause.FAILING_PROBE:
            return f"the {indication.probe} probe of container {name} is failing"
        case Cause.KEPT_RUNNING:
            return _describe_kept_running(pod, assessment, name)
        case Cause.DEADLINE | Cause.NEAR_DEADLINE:
            return _describe_deadline(assessment, indication)
        case Cause.POD_COMPLETES:
            return "the pod has completed all the same"
        case Cause.AFTER_RETRY:
            return "the pod is ready" if pod.status and pod.status.is_ready else "the pod is not ready"
        case Cause.COMING_PHASE:
            return "completed"
        case Cause.OVER_QUOTA:
            assert pod.admission is not None
            return f"not ready: its quota admits only {_count_pods(assessment, pod.admission.admitted_pods)}"
        case Cause.MAY_NEED_PEERS:
            return f"only {_count_pods(assessment)} ran, and it may need its peers"
        case Cause.DISTINCT_PODS:
            return f"only {_count_pods(assessment)} ran, and the others may behave differently"
        case Cause.STUCK_ROLLOUT:
            return "its quota will stop the next rollout"
        case Cause.PARTIAL_MANIFEST:
            return "its pod did not fail, but the API server rejects the manifest as it is"
        case Cause.YOUNG_KUBELET | Cause.NO_PROBE_RESULT:
            return _describe_silent_probe(indication)
        case Cause.JOB_FAILS:
            return f"with backoffLimit {expected.backoff_limit}, the Job fails"
        case Cause.JOB_RETRIES:
            return f"the Job would try up to {count(expected.backoff_limit or 0, 'more pod')}"
        case Cause.JOB_COMPLETES:
            return "the Job completes all the same"
        case Cause.STARVED:
            return _add_starvation(_describe_starved(pod, container, indication), indication)
        case Cause.UNCLEAR_STATE:
            return f"the state of container {name} is {container.describe_state() or 'not reported'}"
        case Cause.UNCLEAR_PROBE:
            return f"the {indication.probe} probe of container {name} has failed, and its next result is not known"
        case Cause.COMING_DEADLINE:
            return f"the kubelet will end it after its activeDeadlineSeconds of {pod.spec['activeDeadlineSeconds']}"
        case Cause.READINESS_GATE:
            return "its containers are ready, but nothing in the lab sets its readinessGates"
        case Cause.UNFINISHED:
            return f"has not completed after {indication.elapsed_s:.0f} s{_explain_expected_end(expected)}"
        case Cause.PROBE_ERROR:
            return f"a probe of container {name} could not run, and the kubelet ignored that"
        case Cause.PROBE_NOT_SEEN:
            return f"the {indication.probe} probe of container {name} may not have run yet"
        case Cause.PROBE_UNREPORTED:
            return f"the kubelet drops its events, so the {indication.probe} probe of container {name} may be failing"
        case Cause.NOT_YET_AVAILABLE:
            return f"not yet for its minReadySeconds of {expected.min_ready_s}"
        case Cause.UNAPPLIED_FIELDS:
            return f"the lab ran one pod, without applying {', '.join(expected.unapplied)}"
        case Cause.IGNORED_SUB_PATH:
            volumes = ", ".join(pod.ignored_sub_paths)
            return f"the node's containerd is older than 2.2, and ignores the subPath of image volume {volumes}"
        case _:
            raise ValueError(f"{indication.cause} is the fault of a container")


def _explain_expected_end(expected: Expectations) -> str:
    if expected.is_hook:
        return ", and Helm waits for that"
    return "" if expected.is_job else ", although its restartPolicy is that of a pod that ends"


def _describe_silent_probe(indication: Indication) -> str:
    schedule = indication.schedule
    assert schedule is not None
    subject = f"container {indication.container} runs, but its {indication.probe} probe"
    if indication.cause is Cause.YOUNG_KUBELET:
        return f"{subject} has not run yet, as the lab's kubelet is younger than its period of {schedule.period_s} s"
    delay = f"an initial delay of {schedule.delay_s} s and " if schedule.delay_s else ""
    return f"{subject} has no result yet, with {delay}a period of {schedule.period_s} s"


def _add_starvation(text: str, indication: Indication) -> str:
    if indication.starvation is None:
        return text
    return f"{text}, but {indication.starvation.summarize()}, which can cause that"


def _describe_starved(pod: WatchedPod, container: WatchedContainer, indication: Indication) -> str:
    """Say what was seen of a container whose state a starved node may have decided."""
    subject = f"container {indication.container}"
    kill = container.find(Kind.PROBE_KILL)
    if container.has_timed_out:
        return f"the runtime timed out while it started {subject}"
    if kill:
        return f"{subject} was killed after its {kill.probe} probe failed"
    if container.has_failed or container.was_signalled:
        return f"the kubelet stopped {subject}"
    if indication.probe:
        return f"the {indication.probe} probe of {subject} has failed"
    if pod.in_hook and not container.was_created:
        # Until the hook returns, the status shows none of the containers that the kubelet has just started.
        return pod.problem
    return f"{subject} is not ready" if container.was_created else f"{subject} has not started"


def _describe_kept_running(pod: WatchedPod, assessment: Assessment, name: str) -> str:
    regular = {key: item for key, item in pod.containers.items() if item.kind == REGULAR_CONTAINER}
    completed = ", ".join(key for key, item in regular.items() if item.has_succeeded)
    effect = "not completed" if assessment.expectations.must_complete else "not ready"
    return f"{effect}: container {name} still runs after {completed} completed"


def _describe_deadline(assessment: Assessment, indication: Indication) -> str:
    expected = assessment.expectations
    field = "activeDeadlineSeconds" if expected.is_job else "progressDeadlineSeconds"
    deadline = f"its {field} of {expected.deadline_s}"
    elapsed = f"{indication.elapsed_s:.0f} s"
    if indication.starvation:
        return _add_starvation(f"it took {elapsed}, past {deadline}", indication)
    if indication.cause is Cause.NEAR_DEADLINE:
        subject = f"{expected.turns} such pods in turn take" if expected.turns > 1 else "it took"
        return f"with the start on this node, {subject} about {elapsed}, so it may miss {deadline}"
    if expected.is_job:
        return f"it ran for {elapsed}, past {deadline}, so the Job fails with DeadlineExceeded"
    return f"it was ready only after {elapsed}, past {deadline}, so `kubectl rollout status` fails"
