"""Decide whether `lab try --strict` fails, and say why."""

from collections.abc import Sequence

from lab.core.formatting import count
from lab.report.changes.effects import Effect
from lab.responses.documents import Source, read_answers
from lab.responses.outcomes import State
from lab.stages.common.admissions.records import read_admissions
from labtools.check.verdict import NOTHING_JUDGED, CheckVerdict
from labtools.tryout.output.pod_changes import Measured, PodChanges


def list_failures(
    verdict: CheckVerdict, pods: Sequence[PodChanges], runs: Sequence[Measured], invalid_pods: int
) -> list[str]:
    """Return a phrase for each reason, such as ``2 objects newly rejected``.

    ``invalid_pods`` were not sent to a node, because no version accepts them.
    """
    failures = verdict.list_failures(entry for changes in pods for entry in changes.entries)
    if runs and failures == [NOTHING_JUDGED]:
        failures = []
    effects = {entry.effect for comparison in verdict.comparisons for entry in comparison.entries}
    # The pod of a rejected workload is rejected too.
    if len(verdict.versions) == 1 and Effect.REJECTED not in effects:
        if rejected := invalid_pods + sum(map(_count_rejected, runs)):
            failures.insert(0, f"{count(rejected, 'pod')} rejected")
    return failures


def _count_rejected(run: Measured) -> int:
    """Count the pods that the API server or the kubelet rejects, or of which a quota does not admit every replica."""
    raw = run.reading.raw()
    rejected = {name for name, admission in read_admissions(raw).items() if admission.admitted_pods is not None}
    for request, answer in read_answers(raw).by_request.items():
        is_refused = request.source is Source.DRY_RUN and answer.content["rejection"]
        if is_refused or (answer.outcome and answer.outcome.state is State.REJECTED):
            rejected.add(request.pod)
    return len(rejected & run.workloads.keys())
