"""Without ``--duration``, continue the watch until every pod has settled.

A pod has settled if no later event can improve its outcome. One that is meant to keep running has also settled if it is
ready, each of its probes has had a result, and its memory would stay below its limit for the rest of the watch. A
liveness probe that first runs after the longest watch is not awaited.
"""

import time
from collections.abc import Sequence
from dataclasses import replace

from lab.core.model import Interrupted
from lab.core.signals import extend_grace
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.nodes.host import Command, Deadline
from lab.parsers.starvation import LOAD_FILE
from lab.stages.common.collecting.context import StageContext, poll
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch.collect import read_pod_events
from lab.workload_stages.watch.expectations import Expectations, Peers, read_expectations
from lab.workload_stages.watch.history import History
from lab.workload_stages.watch.outcome import Assessment, Indication, Outcome, decide
from lab.workload_stages.watch.parser import build_preview
from lab.workload_stages.watch.wording import describe_outcome
from labtools.tryout import rounds, storage
from labtools.tryout.rounds import Round

LIMIT_S = 300
"""The watch is not extended beyond this time after the creation of the first pod."""
RULE_VERSION = 4
"""It is in the stamp. Increment it if a watch can end at another time than before."""
INTERVAL_S = 2
ANSWER_S = 20
"""How long the lab may take to read the pods after Ctrl-C."""


def has_settled(watch: Round, name: str, expected: Expectations, remaining_s: float) -> bool:
    """Return whether the watch of a pod may end.

    A ready pod has settled once its probes have been judged and its memory is not heading for its limit, as far as the
    watch can still reach. Any other pod has settled only if no later event can improve its outcome.
    """
    pod = watch.pods[name]
    # Missing peers may excuse a failure, but do not undo it.
    assessment = decide(pod, replace(expected, peers=Peers.NONE))
    if assessment.outcome is Outcome.READY:
        return not _list_due(assessment) and not watch.find_exhausting(name, remaining_s)
    return (pod.is_final or assessment.is_final) and not pod.awaits_hook_output


def _list_due(assessment: Assessment) -> tuple[Indication, ...]:
    """Return the reservations that a watch of up to :data:`LIMIT_S` can decide."""
    return tuple(item for item in assessment.reservations if 0 < (item.soonest_s or item.needed_s or 0) <= LIMIT_S)


def describe_wait(watch: Round, name: str, assessment: Assessment, remaining_s: float) -> str:
    pod = watch.pods[name]
    if pod.awaits_hook_output:
        return "its postStart hook has failed, and the kubelet has not reported its output yet"
    if assessment.awaits_phase:
        return "it has completed, and the kubelet has not set its phase yet"
    if assessment.is_good and (growth := watch.find_exhausting(name, remaining_s)):
        return f"its memory is rising towards its limit: {growth.describe()}"
    return describe_outcome(pod, replace(assessment, reservations=_list_due(assessment)))


class Extension:
    """The part of one watch after its usual duration. ``seconds`` is how long that has lasted."""

    def __init__(self, workloads: Sequence[Workload]) -> None:
        self.seconds = 0.0
        self.interruption: Interrupted | None = None
        self._workloads = {make_pod_name(workload): workload for workload in workloads}
        self._deadline = Deadline.after(LIMIT_S)
        self._awaited: set[str] = set()
        self._samples = rounds.SampleReader()

    def __call__(self, ctx: StageContext, names: Sequence[str], history: History, is_last: bool) -> None:
        """Wait until the pods have settled, or until the limit. A Helm hook waits only until they are ready."""
        started_s = time.monotonic()

        def probe() -> tuple[bool, str]:
            watch = self._look(ctx, names, history)
            awaited = [name for name in watch.stored if self._awaits(ctx, watch, name, is_last)]
            return not awaited or not self._deadline.remaining_s(), ""

        try:
            poll(ctx, "the outcome of the pods", probe, interval_s=INTERVAL_S)
        except Interrupted as interruption:
            self.interruption = interruption
            extend_grace(ANSWER_S)
        if self._awaited.intersection(names):
            self.seconds += time.monotonic() - started_s

    def _awaits(self, ctx: StageContext, watch: Round, name: str, is_last: bool) -> bool:
        """A pod that becomes ready late, or again, is then watched for as long as one that is ready at once."""
        workload = self._workloads[name]
        expected = read_expectations(workload)
        pod = watch.pods[name]
        assessment = decide(pod, expected)
        if assessment.is_good and not is_last and not assessment.awaits_phase:
            return False
        remaining_s = self._deadline.remaining_s()
        is_late = name in self._awaited or pod.find_first_s(Kind.UNREADY) is not None
        is_newly_ready = is_late and assessment.ready_s is not None and assessment.ready_s < watch.duration_s
        if has_settled(watch, name, expected, remaining_s) and not is_newly_ready:
            return False
        if name not in self._awaited:
            self._awaited.add(name)
            state = describe_wait(watch, name, assessment, remaining_s)
            limit = f"waiting up to {remaining_s:.0f} s more (--duration sets a fixed time, Ctrl-C answers now)"
            ctx.progress(f"{workload.title}: {state}; {limit}")
        return True

    def _look(self, ctx: StageContext, names: Sequence[str], history: History) -> Round:
        """Read the pods with the parser of the final answer, as if the watch ended now."""
        found = ctx.find_pods(names)
        history.add(found.values())
        evidence = {storage.FILE: storage.read_log(ctx), rounds.SAMPLES_FILE: self._samples.read(ctx)}
        now_s = float(ctx.host.run(Command(argv=("date", "+%s.%N"), repeatable=True)).stdout)
        duration_s = ctx.experiment.get_settings("watch").duration_s
        preview = build_preview(list(found.values()), read_pod_events(ctx), history, now_s, duration_s)
        return rounds.parse_round({**ctx.cluster.texts, **evidence, **preview, LOAD_FILE: ctx.load.format()})
