"""What the API servers and kubelets of several versions answered differently about the pods of `lab try`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from lab.answers.differences import CLASS, OUTCOME, RESPONSE, Difference, Impact, compare_answers
from lab.answers.documents import read_answers
from lab.core.frozen import frozen
from lab.core.texts import printable
from lab.core.version import Version
from lab.report.changes.wording import join_names
from lab.results.reading import Reading
from lab.terminal import console
from lab.tools.tryout.output.table import Line


class Finding(NamedTuple):
    """A difference of a pod, as a line of the opening says it."""

    text: str
    impact: Impact
    is_breaking: bool = False

    @property
    def rank(self) -> tuple[bool, Impact]:
        """What a later version rejects or ends comes first."""
        return not self.is_breaking, self.impact


class _Entry(NamedTuple):
    """A difference between two consecutive versions. ``title`` is that of its pod, or empty for the node."""

    title: str
    versions: tuple[str, str]
    difference: Difference

    def describe(self) -> str:
        """Return words such as ``Running on v1.36.5, evicted on v1.37.1``. A rejection has its reasons elsewhere."""
        difference = self.difference
        values = [difference.a, difference.b]
        if difference.path == RESPONSE:
            values = [value.partition(":")[0] for value in values]
            values[0] += " by the API server"
        sides = ", ".join(f"{value} on {version}" for value, version in zip(values, self.versions, strict=True))
        return sides if difference.path in (RESPONSE, OUTCOME, CLASS) else f"{difference.path} is {sides}"


@frozen()
class VersionDifferences:
    """The differences between each version and the next, and the raw files that could not be compared."""

    entries: Sequence[_Entry] = ()
    unreadable: Sequence[str] = ()

    @classmethod
    def read(cls, runs: Sequence[Reading], titles: Mapping[str, str]) -> VersionDifferences:
        """Compare the runs. ``titles`` has the user's pods by name."""
        if len(runs) < 2:
            return cls()
        by_version = {run.cell.version: read_answers(run.raw()) for run in runs}
        entries = []
        for before, after in pairwise(sorted(by_version, key=Version.parse)):
            for difference in compare_answers(by_version[before], by_version[after]):
                pod = difference.request.pod
                if pod in titles or not pod:
                    entries.append(_Entry(titles.get(pod, ""), (before, after), difference))
        unreadable = [f"{file} of {version}" for version, answers in by_version.items() for file in answers.unreadable]
        return cls(entries, unreadable)

    def find_worst(self, measured: Mapping[str, Finding]) -> dict[str, Finding]:
        """Return the worst finding of each pod that differs in more than its status and events, the worst first.

        ``measured`` has what the lab's own measurements found, by title.
        """
        findings = []
        for entry in self.entries:
            difference = entry.difference
            if difference.impact is not Impact.REPORT:
                findings.append((entry.title, Finding(entry.describe(), difference.impact, difference.is_breaking)))
        worst: dict[str, Finding] = {}
        for title, finding in sorted([*findings, *measured.items()], key=lambda item: item[1].rank):
            worst.setdefault(title, finding)
        return worst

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
            text = f"Settings, statuses and messages that differ: {join_names(subjects, 4)}. --verbose lists them."
            console.show(printable(text), "dim")


def _describe_report(entry: _Entry) -> str:
    difference = entry.difference
    owner = f"{entry.title}, {difference.request.source}" if entry.title else difference.request.source
    remark = " (seen once, so timing can be the cause)" if difference.is_timed else ""
    return f"{owner}: {entry.describe()}{remark}"
