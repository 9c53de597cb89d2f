"""Report a changed QoS class once: from the nodes, with its consequences, or else from the API servers."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from lab.report.changes.effects import Change, Effect
from lab.report.changes.entries import group_changes
from lab.tools.check.comparing import Comparison
from lab.tools.check.verdict import CheckVerdict
from lab.tools.tryout.pod_changes import PodChanges, identify_workload


def drop_all(verdict: CheckVerdict) -> CheckVerdict:
    """Return the verdict without its changes of class."""
    return _filter(verdict, lambda comparison, change: False)


def drop_measured(verdict: CheckVerdict, pods: Sequence[PodChanges]) -> CheckVerdict:
    """Return the verdict with the changes of class of only those pods that the nodes have not compared."""
    measured = set()
    for changes in pods:
        changed = [owner for entry in changes.entries if entry.effect is Effect.CLASS for owner, _ in entry.members]
        measured |= {(changes.before, changes.now, identify_workload(owner)) for owner in changed}

    def is_unmeasured(comparison: Comparison, change: Change) -> bool:
        return (comparison.before, comparison.now, identify_workload(change.owner)) not in measured

    return _filter(verdict, is_unmeasured)


def _filter(verdict: CheckVerdict, keeps: Callable[[Comparison, Change], bool]) -> CheckVerdict:
    comparisons = []
    for comparison in verdict.comparisons:
        others = [entry for entry in comparison.entries if entry.effect is not Effect.CLASS]
        changes = [
            change for entry in comparison.entries if entry.effect is Effect.CLASS for change in entry.list_all()
        ]
        kept = group_changes(change for change in changes if keeps(comparison, change))
        comparisons.append(replace(comparison, entries=sorted([*others, *kept], key=lambda entry: entry.effect)))
    return replace(verdict, comparisons=comparisons)
