"""Print how the measured pods of `lab try` change from each version to the next."""

from __future__ import annotations

from collections.abc import Sequence

from lab.core.formatting import count
from lab.report.changes.effects import Effect
from lab.report.changes.layout import Layout, lay_out, summarize
from lab.report.changes.wording import join_names
from lab.terminal import console
from lab.terminal.outline import show_lines
from lab.tools.check.verdict import Verdict
from lab.tools.tryout.pod_changes import PodChanges

NOT_RUN = "The lab has not run the pods' own programs and probes: --real-images does that."
NOT_WATCHED = "The outcome is that of this watch, without traffic. The pods' shutdown and cgroups were not compared."


def show(comparisons: Sequence[PodChanges]) -> None:
    """Print the list of each pair of versions, and what it leaves out."""
    for changes in comparisons:
        console.show(f"\n{_write_heading(changes)}", "bold")
        remarks = []
        if changes.uncompared:
            names = join_names([subject.name for subject in changes.uncompared], len(changes.uncompared))
            remarks.append(f"Not compared, for lack of an answer on some version: {names}.")
        if changes.unreadable:
            remarks.append(f"These raw files cannot be read: {', '.join(changes.unreadable)}.")
        remarks.append(NOT_WATCHED if changes.is_watch else NOT_RUN)
        show_lines(lay_out(changes.entries, Layout(is_brief=not console.is_verbose(), names_all=True), remarks))


def show_classes(verdict: Verdict) -> None:
    """Print the changes of class that only the API servers have found."""
    for comparison in verdict.comparisons:
        entries = [entry for entry in comparison.entries if entry.effect is Effect.CLASS]
        if comparison.before and entries:
            versions = f"{comparison.before.label} and {comparison.now.label}"
            console.show(f"\nOn the API servers of {versions}, {summarize(entries)}.", "bold")
            show_lines(lay_out(entries, Layout(is_brief=not console.is_verbose(), names_all=True)))


def _write_heading(changes: PodChanges) -> str:
    clauses = [summarize(changes.entries)]
    if same := len(changes.same):
        values = "outcome" if changes.is_watch else "class and cgroup settings"
        clauses.append(f"{count(same, 'pod')} {'has' if same == 1 else 'have'} the same {values}")
    result = "; ".join(filter(None, clauses)) or "no pod has anything further to compare"
    return f"On the nodes of {changes.before.label} and {changes.now.label}, {result}."
