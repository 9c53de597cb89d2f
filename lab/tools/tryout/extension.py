"""Without ``--duration``, continue the watch while time can still decide the outcome of a pod."""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from dataclasses import replace

from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.nodes.host import Command, Deadline
from lab.rules.statuses import STARTING
from lab.stages.common.context import StageContext, poll
from lab.tools.tryout import volumes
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
    Cause.BEING_KILLED,
    Cause.FULL_VOLUME,
)
"""What can end at any moment."""


def is_pending(pod: WatchedPod, assessment: Assessment) -> bool:
    """Return whether a watch of up to :data:`LIMIT_S` can change an outcome that is neither good nor a failure."""
    if assessment.is_good or assessment.outcome is Outcome.FAILED:
        return False
    if not assessment.indications:
        return True
    return any(_can_pass(pod, assessment, indication) for indication in assessment.indications)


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
    if indication.cause is Cause.OBSTACLE:
        return bool(pod.in_hook)
    return indication.needed_s is not None and indication.needed_s <= LIMIT_S


class Extension:
    """The part of one watch after its usual duration. ``seconds`` is how long that has lasted."""

    def __init__(self, workloads: Sequence[Workload]) -> None:
        self.seconds = 0.0
        self._workloads = {make_pod_name(workload): workload for workload in workloads}
        self._deadline = Deadline.after(LIMIT_S)
        self._awaited: set[str] = set()

    def __call__(self, ctx: StageContext, names: Sequence[str], history: History) -> None:
        """Wait until none of the pods is pending, or until the limit."""
        started_s = time.monotonic()

        def probe() -> tuple[bool, str]:
            pods = _look_at_pods(ctx, names, history)
            awaited = [name for name, pod in pods.items() if self._awaits(ctx, name, pod)]
            return not awaited or not self._deadline.remaining_s(), ""

        poll(ctx, "the outcome of the pods", probe, interval_s=INTERVAL_S)
        if self._awaited.intersection(names):
            self.seconds += time.monotonic() - started_s

    def _awaits(self, ctx: StageContext, name: str, pod: WatchedPod) -> bool:
        """A pod that becomes ready late is then watched for as long as one that is ready at once."""
        workload = self._workloads[name]
        assessment = decide(pod, read_expectations(workload))
        if assessment.outcome is Outcome.READY and name in self._awaited:
            ready_s = pod.find_first_s(Kind.READY) or pod.end_s
            return pod.end_s - ready_s < ctx.experiment.get_settings("watch").duration_s
        if not is_pending(pod, assessment):
            return False
        if name not in self._awaited:
            self._awaited.add(name)
            state = describe_outcome(pod, replace(assessment, reservations=()))
            limit = f"waiting up to {self._deadline.remaining_s():.0f} s more (--duration sets a fixed time)"
            ctx.progress(f"{workload.title}: {state}; {limit}")
        return True


def _look_at_pods(ctx: StageContext, names: Sequence[str], history: History) -> dict[str, WatchedPod]:
    found = ctx.find_pods(names)
    history.add(found.values())
    sizes = json.loads(volumes.measure(ctx.host, found.values()))
    now_s = float(ctx.host.run(Command(argv=("date", "+%s.%N"), repeatable=True)).stdout)
    pods = preview(ctx.cluster.texts, list(found.values()), read_pod_events(ctx), history, now_s)
    return {
        name: replace(pod, full_volumes=volumes.list_full(pod.spec, sizes.get(name, {}))) for name, pod in pods.items()
    }
