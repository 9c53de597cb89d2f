"""Decide whether `lab try --strict` fails, and say why."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from lab.answers.documents import Source, read_answers
from lab.answers.outcomes import State
from lab.core.formatting import count
from lab.report.changes.effects import Effect
from lab.report.changes.entries import Entry
from lab.stages.common.admission import read_admissions
from lab.tools.tryout.objects.verdicts import ObjectChanges, Verdicts
from lab.tools.tryout.pod_changes import Measured, PodChanges

_HARMS = {Effect.REJECTED: "newly rejected", Effect.STOPPED: "no longer running", Effect.CLASS: "with a lower class"}


def list_failures(
    verdicts: Verdicts,
    objects: Sequence[ObjectChanges],
    pods: Sequence[PodChanges],
    runs: Sequence[Measured],
    invalid_pods: int,
) -> list[str]:
    """Return a phrase for each reason, such as ``2 objects newly rejected``.

    ``invalid_pods`` were not sent to a node, because no version accepts them.
    """
    entries = [entry for changes in objects for entry in changes.entries]
    entries += [entry for changes in pods for entry in changes.entries]
    failures = list(_count_harms(entries))
    if len(verdicts.by_version) == 1:
        failures = [text.replace("newly ", "") for text in failures]
        # The pod of a rejected workload is rejected too.
        if not failures and (rejected := invalid_pods + sum(map(_count_rejected, runs))):
            failures.append(f"{count(rejected, 'pod')} rejected")
    if unread := [part for part in verdicts.unjudged if part.is_failure]:
        failures.append(f"{count(len(unread), 'part')} of the input not judged")
    return failures


def _count_harms(entries: Sequence[Entry]) -> Iterator[str]:
    for effect, words in _HARMS.items():
        owners = _list_owners(entry for entry in entries if entry.effect is effect and entry.is_worse)
        for noun in dict.fromkeys(noun for noun, _ in owners):
            yield f"{count(sum(own == noun for own, _ in owners), noun)} {words}"


def _list_owners(entries: Iterable[Entry]) -> list[tuple[str, str]]:
    return list(dict.fromkeys((owner.noun, owner.key) for entry in entries for owner, _ in entry.members))


def _count_rejected(run: Measured) -> int:
    """Count the pods that the API server or the kubelet rejects, or of which a quota does not admit every replica."""
    raw = run.reading.raw()
    rejected = {name for name, admission in read_admissions(raw).items() if admission.admitted_pods is not None}
    for request, answer in read_answers(raw).by_request.items():
        is_refused = request.source is Source.DRY_RUN and answer.content["rejection"]
        if is_refused or (answer.outcome and answer.outcome.state is State.REJECTED):
            rejected.add(request.pod)
    return len(rejected & run.workloads.keys())
