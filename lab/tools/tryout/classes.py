"""Report a changed QoS class once: from the nodes, with its consequences, or else from the API servers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from lab.report.changes.effects import Effect
from lab.report.changes.entries import group_changes
from lab.tools.check.verdict import CheckVerdict
from lab.tools.tryout.output.pod_changes import PodChanges, identify_workload


def drop_measured(verdict: CheckVerdict, pods: Sequence[PodChanges]) -> CheckVerdict:
    """Return the verdict with the changes of class of only those pods that the nodes have not compared."""
    measured = set()
    for pod_changes in pods:
        changed = [owner for entry in pod_changes.entries if entry.effect is Effect.CLASS for owner, _ in entry.members]
        measured |= {(pod_changes.before, pod_changes.now, identify_workload(owner)) for owner in changed}
    comparisons = []
    for comparison in verdict.comparisons:
        others = [entry for entry in comparison.entries if entry.effect is not Effect.CLASS]
        changes = [
            change for entry in comparison.entries if entry.effect is Effect.CLASS for change in entry.list_all()
        ]
        pair = (comparison.before, comparison.now)
        kept = group_changes(change for change in changes if (*pair, identify_workload(change.owner)) not in measured)
        comparisons.append(replace(comparison, entries=sorted([*others, *kept], key=lambda entry: entry.effect)))
    return replace(verdict, comparisons=comparisons)
