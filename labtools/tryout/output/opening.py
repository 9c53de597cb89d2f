"""Print the answer with which `lab try` opens: that of the API servers and of the nodes together."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.core.formatting import count
from lab.core.model import Cell
from lab.core.texts import printable
from lab.report.changes.layout import Line, summarize
from lab.report.changes.wording import join_names
from lab.terminal import console
from lab.terminal.outline import show_lines
from labtools.check import output
from labtools.check.closing import name_renderers
from labtools.check.comparing import Comparison
from labtools.check.gap_list import list_gaps
from labtools.check.verdict import CheckVerdict
from labtools.tryout.output.pod_changes import PodChanges
from labtools.unjudged.exclusions import Exclusions

NOT_RUN = "The lab has not run the pods' own programs and probes: --real-images does that."
NOT_WATCHED = "The pods were watched without traffic. Their shutdown and cgroups were not compared."


def announce(verdict: CheckVerdict) -> None:
    """Say what is known before the nodes have answered."""
    found = summarize(entry for comparison in verdict.comparisons for entry in comparison.entries)
    objects = count(verdict.measure_coverage().compared, "object")
    console.say(f"judged {objects}; so far, {found}" if found and len(verdict.versions) > 1 else f"judged {objects}")


def show(verdict: CheckVerdict, pods: Sequence[PodChanges], exclusions: Exclusions, unmeasured: int = 0) -> None:
    """Print one list for each pair of versions, and then what was not judged."""
    by_pair: dict[tuple[Cell | None, Cell], PodChanges] = {(pair.before, pair.now): pair for pair in pods}
    for comparison in verdict.comparisons:
        changes = by_pair.pop((comparison.before, comparison.now), None)
        entries = [*comparison.entries, *(changes.entries if changes else ())]
        merged = replace(comparison, entries=sorted(entries, key=lambda entry: entry.effect))
        heading = output.write_heading(merged, verdict)
        if changes and changes.same:
            heading += f" On the nodes, {_count_same(changes)}."
        if unmeasured:
            heading += f" {count(unmeasured, 'pod')} could not be measured."
        _show_list(heading, merged, changes)
    # The node of a version between these has failed.
    for changes in by_pair.values():
        result = summarize(changes.entries) or _count_same(changes)
        heading = f"On the nodes of {changes.before.label} and {changes.now.label}, {result}."
        _show_list(heading, Comparison(before=changes.before, now=changes.now, entries=changes.entries), changes)
    show_lines(
        output.lay_out_limits(list_gaps(verdict, "lab try", "--strict"), output.list_remarks(verdict, exclusions))
    )
    if pipes := name_renderers(verdict, "lab try"):
        console.show_line(pipes)


def _show_list(heading: str, comparison: Comparison, changes: PodChanges | None) -> None:
    console.show(f"\n{heading}", "bold")
    lines = output.lay_out_changes(comparison, names_all=changes is not None)
    if changes:
        lines.append(Line(printable(" ".join(_list_remarks(changes)))))
    show_lines(lines)


def _list_remarks(changes: PodChanges) -> Iterator[str]:
    if changes.uncompared:
        names = join_names([subject.name for subject in changes.uncompared], len(changes.uncompared))
        yield f"Not compared, for lack of an answer on some version: {names}."
    if changes.unreadable:
        yield f"These raw files cannot be read: {', '.join(changes.unreadable)}."
    yield NOT_WATCHED if changes.is_watch else NOT_RUN


def _count_same(changes: PodChanges) -> str:
    same = len(changes.same)
    values = "outcome" if changes.is_watch else "class and cgroup settings"
    return f"{count(same, 'pod')} {'has' if same == 1 else 'have'} the same {values}"
