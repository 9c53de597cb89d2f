"""The opening of `lab try` on several versions: how many pods differ, and which."""

from __future__ import annotations

import enum
from collections.abc import Hashable, Mapping, Sequence
from typing import NamedTuple

from lab.core.formatting import group_pairs
from lab.core.texts import printable
from lab.terminal import console
from lab.tools.tryout.output.advice import Answer
from lab.tools.tryout.output.differences import VersionDifferences
from lab.workloads.watch.outcome import Cause, Outcome


class Comparison(enum.IntEnum):
    """How a pod compares between versions, in the order in which pods are printed."""

    DIFFERENT = enum.auto()
    UNKNOWN = enum.auto()
    REJECTED = enum.auto()
    """By every version."""
    SAME = enum.auto()


class Scope(NamedTuple):
    """What the pods have in common if none differs, and what the comparison has left out."""

    same: str
    left_out: str


SETTINGS = Scope(
    "the same admission, stored spec, class and cgroup settings",
    "The lab has not run the pods' own programs and probes: --real-images does that.",
)
OUTCOMES = Scope(
    "the same admission, stored spec and outcome",
    "That covers their start, this watch and their shutdown, without traffic. For their cgroups, omit --real-images.",
)
MAX_LINES = 8
_KINDS_OF_FAILURE = frozenset(
    {Cause.ENDED_BY_KUBELET, Cause.OOM_KILL, Cause.PROBE_KILL, Cause.HOOK_KILL, Cause.START_ERROR, Cause.DEADLINE}
)
"""The other causes are an exit and its restarts, which depend on the moment at which the watch ends."""


def compare(results: Sequence[Hashable]) -> Comparison:
    """Compare the result of each version, which is ``Comparison.REJECTED`` for a rejection and None if unknown."""
    known = set(results) - {None}
    if len(known) > 1:
        return Comparison.DIFFERENT
    if None in results:
        return Comparison.UNKNOWN
    return Comparison.REJECTED if results[0] is Comparison.REJECTED else Comparison.SAME


def add_differences(pods: Mapping[str, Comparison], differences: VersionDifferences) -> dict[str, Comparison]:
    """Return the comparisons by title, with every pod as different whose answers differ in more than reports."""
    return {**pods, **dict.fromkeys(differences.describe_worst(), Comparison.DIFFERENT)}


def show_outcomes(answers: Mapping[str, Mapping[str, Answer]], differences: VersionDifferences) -> None:
    """Print the opening of ``--real-images``. The answers are by title and version."""
    pods = {}
    for title, by_version in answers.items():
        pods[title] = compare([_identify_outcome(answer) for answer in by_version.values()])
    versions = list(next(iter(answers.values())))
    show(add_differences(pods, differences), versions, OUTCOMES, differences)


def _identify_outcome(answer: Answer) -> Hashable:
    assessment = answer.assessment
    if assessment.outcome is Outcome.UNKNOWN:
        return None
    if not answer.pod.qos:
        return Comparison.REJECTED
    causes = {indication.cause for indication in assessment.indications}
    return assessment.outcome, _KINDS_OF_FAILURE & causes


def show(
    pods: Mapping[str, Comparison], versions: Sequence[str], scope: Scope, differences: VersionDifferences
) -> None:
    """Print the opening for pods by title: what breaks, and what was compared. A single version has none."""
    if len(versions) < 2:
        return
    titles = group_pairs((comparison, title) for title, comparison in pods.items())
    where = " and ".join(versions)
    different = titles.get(Comparison.DIFFERENT, [])
    same = titles.get(Comparison.SAME, [])
    console.show("")
    if different:
        _show_different(different, len(pods), where, differences)
    if same:
        subject = _count_pods(same, len(pods), ("has", "have"))
        console.show(printable(f"{subject} {scope.same} on {where}."), "" if different else "bold")
    if unknown := titles.get(Comparison.UNKNOWN):
        console.show(printable(f"Not compared, for lack of an answer on some version: {', '.join(unknown)}."), "yellow")
    if rejected := titles.get(Comparison.REJECTED):
        console.show(printable(f"Rejected by {where}: {', '.join(rejected)}."), "red")
    console.show(scope.left_out, "dim")
    differences.show_reports()


def _show_different(titles: Sequence[str], total: int, where: str, differences: VersionDifferences) -> None:
    """Print a line for the worst difference of each pod. The others are named, and have their own paragraphs."""
    lines = dict(list(differences.describe_worst().items())[:MAX_LINES])
    others = [title for title in titles if title not in lines]
    names = f": {', '.join(others)}" if not lines and total > 1 else ""
    console.show(printable(f"{_count_pods(titles, total, ('differs', 'differ'))} between {where}{names}."), "bold")
    for title, line in lines.items():
        console.show(printable(f"{title}: {line.text}."), line.style)
    if lines and others:
        console.show(printable(f"Also different: {', '.join(others)}."))


def _count_pods(titles: Sequence[str], total: int, verb: tuple[str, str]) -> str:
    """Return words such as ``2 of 5 pods differ``."""
    singular, plural = verb
    if total == 1:
        return f"{titles[0]} {singular}"
    return f"{len(titles)} of {total} pods {singular if len(titles) == 1 else plural}"
