"""What the API servers and kubelets of several versions answered differently about the pods of `lab try`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple

from lab.answers.differences import CLASS, OUTCOME, RESPONSE, Difference, Impact, compare_answers
from lab.answers.documents import read_answers
from lab.answers.subjects import join_subjects
from lab.core.texts import printable
from lab.results.reading import Reading
from lab.terminal import console
from lab.tools.tryout.output.table import Line


class _Entry(NamedTuple):
    """A difference between two consecutive versions. ``title`` is that of its pod, or empty for the node."""

    title: str
    versions: tuple[str, str]
    difference: Difference

    def describe(self) -> str:
        """Return words such as ``Running on v1.36.5, evicted on v1.37.1``. A rejection has its reasons elsewhere."""
        difference = self.difference
        values = difference.short_values
        sides = ", ".join(f"{value} on {version}" for value, version in zip(values, self.versions, strict=True))
        return sides if difference.path in (RESPONSE, OUTCOME, CLASS) else f"{difference.path} is {sides}"


@dataclass(frozen=True, slots=True)
class VersionDifferences:
    """The differences between each version and the next, the worst first."""

    entries: Sequence[_Entry] = ()

    @classmethod
    def read(cls, runs: Sequence[Reading], titles: Mapping[str, str]) -> VersionDifferences:
        """Compare the runs. ``titles`` has the user's pods by name."""
        if len(runs) < 2:
            return cls()
        answers = [(run.cell.version, read_answers(run.raw())) for run in runs]
        entries = []
        for (before, old), (after, new) in pairwise(answers):
            for difference in compare_answers(old, new):
                pod = difference.request.pod
                if pod in titles or not pod:
                    entries.append(_Entry(titles.get(pod, ""), (before, after), difference))
        return cls(sorted(entries, key=_rank))

    def describe_worst(self) -> dict[str, Line]:
        """Return the worst difference of each pod that has one beyond its status and events, by title."""
        lines: dict[str, Line] = {}
        for entry in self.entries:
            if entry.difference.impact is not Impact.REPORT:
                lines.setdefault(entry.title, Line(entry.describe(), "red" if entry.difference.is_breaking else ""))
        return lines

    def list_fields(self, title: str) -> list[Line]:
        """Return the fields of a pod or its workload that are stored differently."""
        own = [entry for entry in self.entries if entry.title == title and entry.difference.impact is Impact.FIELD]
        texts = dict.fromkeys(entry.describe() for entry in own)
        return [Line(printable(text), "yellow") for text in texts]

    def show_reports(self) -> None:
        """Print a line about the settings, statuses and messages that differ, or with ``--verbose`` each of them."""
        reports = [entry for entry in self.entries if entry.difference.impact is Impact.REPORT]
        if console.is_verbose():
            for text in dict.fromkeys(map(_describe_report, reports)):
                console.show(printable(text), "dim")
        elif subjects := [entry.difference.subject for entry in reports if not entry.difference.is_timed]:
            text = f"Settings, statuses and messages that differ: {join_subjects(subjects, 4)}. --verbose lists them."
            console.show(printable(text), "dim")


def _rank(entry: _Entry) -> tuple[bool, Impact]:
    """What a later version rejects or ends comes first."""
    difference = entry.difference
    return not difference.is_breaking, difference.impact


def _describe_report(entry: _Entry) -> str:
    difference = entry.difference
    owner = f"{entry.title}, {difference.request.source}" if entry.title else difference.request.source
    remark = " (seen once, so timing can be the cause)" if difference.is_timed else ""
    return f"{owner}: {entry.describe()}{remark}"
