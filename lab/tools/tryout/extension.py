"""Without ``--duration``, continue the watch while time can still decide the outcome of a pod."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace

from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.nodes.host import Command, Deadline
from lab.rules.statuses import STARTING
from lab.stages.common.context import StageContext, poll
from lab.tools.tryout import storage
from lab.workloads.common.timeline import Kind
from lab.workloads.watch.collect import read_pod_events
from lab.workloads.watch.expectations import read_expectations
from lab.workloads.watch.history import History
from lab.workloads.watch.observation import WatchedPod
from lab.workloads.watch.outcome import Assessment, Cause, Indication, Outcome, decide
from lab.workloads.watch.parser import preview
from lab.workloads.watch.wording import describe_outcome

LIMIT_S = 300
"""The watch is not extended beyond this time after the creation of the first pod."""
INTERVAL_S = 2
_OPEN_ENDED = (
    Cause.STILL_INITIALIZING,
    Cause.STILL_STARTING,
    Cause.NEVER_READY,
    Cause.UNFINISHED,
)
"""What can end at any moment."""


def is_pending(pod: WatchedPod, assessment: Assessment) -> bool:
    """Return whether a watch of up to :data:`LIMIT_S` can decide something that is still open."""
    if assessment.outcome is Outcome.FAILED:
        return False
    if any((item.soonest_s or item.needed_s or 0) <= LIMIT_S for item in assessment.awaited):
        return True
    is_unexplained = not assessment.is_good and not assessment.indications
    return is_unexplained or any(_can_pass(pod, assessment, indication) for indication in assessment.indications)


def _can_pass(pod: WatchedPod, assessment: Assessment, indication: Indication) -> bool:
    if indication.cause in _OPEN_ENDED:
        return True
    if indication.cause in (Cause.KEPT_RUNNING, Cause.NEAR_DEADLINE):
        is_running = any(container.is_running for container in pod.containers.values())
        return assessment.expectations.must_complete and is_running
    if indication.cause in (Cause.NOT_CREATED, Cause.UNCLEAR_STATE):
        status = pod.containers[indication.container].status
        waiting = status.state.waiting if status else None
        return waiting is None or waiting.reason in STARTING
    return indication.cause is Cause.OBSTACLE and bool(pod.in_hook)


class Extension:
    """The part of one watch after its usual duration. ``seconds`` is how long that has lasted."""

    def __init__(self, workloads: Sequence[Workload]) -> None:
        self.seconds = 0.0
        self._workloads = {make_pod_name(workload): workload for workload in workloads}
        self._deadline = Deadline.after(LIMIT_S)
        self._awaited: set[str] = set()

    def __call__(self, ctx: StageContext, names: Sequence[str], history: History, is_last: bool) -> None:
        """Wait until none of the pods is pending, or until the limit. A Helm hook waits only until they are ready."""
        started_s = time.monotonic()

        def probe() -> tuple[bool, str]:
            pods = _look_at_pods(ctx, names, history)
            awaited = [name for name, pod in pods.items() if self._awaits(ctx, name, pod, is_last)]
            return not awaited or not self._deadline.remaining_s(), ""

        poll(ctx, "the outcome of the pods", probe, interval_s=INTERVAL_S)
        if self._awaited.intersection(names):
            self.seconds += time.monotonic() - started_s

    def _awaits(self, ctx: StageContext, name: str, pod: WatchedPod, is_last: bool) -> bool:
        """A pod that becomes ready late is then watched for as long as one that is ready at once."""
        workload = self._workloads[name]
        assessment = decide(pod, read_expectations(workload))
        if assessment.outcome is Outcome.READY and name in self._awaited:
            ready_s = pod.find_first_s(Kind.READY) or pod.end_s
            if pod.end_s - ready_s < ctx.experiment.get_settings("watch").duration_s:
                return True
        if not is_pending(pod, assessment) or (assessment.is_good and not is_last):
            return False
        if name not in self._awaited:
            self._awaited.add(name)
            awaited = tuple(item for item in assessment.reservations if item in assessment.awaited)
            state = describe_outcome(pod, replace(assessment, reservations=awaited))
            limit = f"waiting up to {self._deadline.remaining_s():.0f} s more (--duration sets a fixed time)"
            ctx.progress(f"{workload.title}: {state}; {limit}")
        return True


def _look_at_pods(ctx: StageContext, names: Sequence[str], history: History) -> dict[str, WatchedPod]:
    found = ctx.find_pods(names)
    history.add(found.values())
    raw = {**ctx.cluster.texts, storage.FILE: storage.read_log(ctx)}
    now_s = float(ctx.host.run(Command(argv=("date", "+%s.%N"), repeatable=True)).stdout)
    pods = preview(raw, list(found.values()), read_pod_events(ctx), history, now_s)
    return {name: replace(pod, storage_due_s=storage.find_due_s(pod, raw)) for name, pod in pods.items()}
