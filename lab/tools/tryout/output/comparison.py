"""The opening of `lab try` on several versions: how many pods differ, and which."""

from __future__ import annotations

import enum
from collections.abc import Hashable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from lab.answers.differences import Impact
from lab.core.formatting import group_pairs
from lab.core.texts import printable
from lab.core.version import Version
from lab.terminal import console
from lab.tools.tryout.output.advice import Answer
from lab.tools.tryout.output.differences import Finding, VersionDifferences
from lab.workloads.watch.outcome import Cause, Outcome


class Agreement(enum.IntEnum):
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
    "The outcome is that of this watch, without traffic. The pods' shutdown and cgroups were not compared.",
)
MAX_LINES = 8
_OUTCOME_WORDS = {
    Outcome.FAILED: "failed",
    Outcome.NOT_READY: "not ready",
    Outcome.UNKNOWN: "undecided",
    Outcome.READY: "ready",
    Outcome.COMPLETED: "completed",
}
_KINDS_OF_FAILURE = frozenset(
    {Cause.ENDED_BY_KUBELET, Cause.OOM_KILL, Cause.PROBE_KILL, Cause.HOOK_KILL, Cause.START_ERROR, Cause.DEADLINE}
)
"""The other causes are an exit and its restarts, which depend on the moment at which the watch ends."""


def compare(results: Sequence[Hashable]) -> Agreement:
    """Compare the result of each version, which is ``Agreement.REJECTED`` for a rejection and None if unknown."""
    known = set(results) - {None}
    if len(known) > 1:
        return Agreement.DIFFERENT
    if None in results:
        return Agreement.UNKNOWN
    return Agreement.REJECTED if results[0] is Agreement.REJECTED else Agreement.SAME


def add_differences(pods: Mapping[str, Agreement], differences: VersionDifferences) -> dict[str, Agreement]:
    """Return the comparisons by title. A pod also differs if its answers do, and is not the same without them."""
    if differences.unreadable:
        pods = {title: min(comparison, Agreement.UNKNOWN) for title, comparison in pods.items()}
    return {**pods, **dict.fromkeys(differences.find_worst({}), Agreement.DIFFERENT)}


def show_outcomes(answers: Mapping[str, Mapping[str, Answer]], differences: VersionDifferences) -> None:
    """Print the opening of ``--real-images``. The answers are by title and version."""
    pods = {}
    measured = {}
    for title, by_version in answers.items():
        pods[title] = compare([_identify_outcome(answer) for answer in by_version.values()])
        if pods[title] is Agreement.DIFFERENT:
            measured[title] = _describe_outcomes(by_version)
    versions = list(next(iter(answers.values())))
    show(add_differences(pods, differences), versions, OUTCOMES, differences, measured)


def _describe_outcomes(by_version: Mapping[str, Answer]) -> Finding:
    """The paragraph of the pod has the causes."""
    outcomes = {version: by_version[version].assessment.outcome for version in sorted(by_version, key=Version.parse)}
    words = [f"{_OUTCOME_WORDS[outcome]} on {version}" for version, outcome in outcomes.items()]
    remark = ", in different ways" if len(set(outcomes.values())) == 1 else ""
    is_breaking = any(after < min(before, Outcome.UNKNOWN) for before, after in pairwise(outcomes.values()))
    return Finding(", ".join(words) + remark, Impact.FAILURE, is_breaking)


def _identify_outcome(answer: Answer) -> Hashable:
    assessment = answer.assessment
    if assessment.outcome is Outcome.UNKNOWN:
        return None
    if not answer.pod.qos:
        return Agreement.REJECTED
    causes = {indication.cause for indication in assessment.indications}
    return assessment.outcome, _KINDS_OF_FAILURE & causes


def show(
    pods: Mapping[str, Agreement],
    versions: Sequence[str],
    scope: Scope,
    differences: VersionDifferences,
    measured: Mapping[str, Finding],
) -> None:
    """Print the opening for pods by title: what breaks, and what was compared. A single version has none.

    ``measured`` has a finding for each pod whose outcomes or cgroups differ.
    """
    if len(versions) < 2:
        return
    titles = group_pairs((comparison, title) for title, comparison in pods.items())
    where = f"{', '.join(versions[:-1])} and {versions[-1]}"
    different = titles.get(Agreement.DIFFERENT, [])
    same = titles.get(Agreement.SAME, [])
    console.show("")
    if different:
        heading = f"{_count_pods(different, len(pods), ('differs', 'differ'))} between {where}."
        console.show(printable(heading), "bold")
        _show_findings(differences.find_worst(measured))
    if same:
        subject = _count_pods(same, len(pods), ("has", "have"))
        console.show(printable(f"{subject} {scope.same} on {where}."), "" if different else "bold")
    if unknown := titles.get(Agreement.UNKNOWN):
        console.show(printable(f"Not compared, for lack of an answer on some version: {', '.join(unknown)}."), "yellow")
    if rejected := titles.get(Agreement.REJECTED):
        console.show(printable(f"Rejected by {where}: {', '.join(rejected)}."), "red")
    if differences.unreadable:
        console.show(f"These raw files cannot be read: {', '.join(differences.unreadable)}.", "yellow")
    console.show(scope.left_out, "dim")
    differences.show_reports()


def _show_findings(findings: Mapping[str, Finding]) -> None:
    titles = list(findings)
    for title in titles[:MAX_LINES]:
        console.show(printable(f"{title}: {findings[title].text}."), "red" if findings[title].is_breaking else "")
    if others := titles[MAX_LINES:]:
        console.show(printable(f"Also different: {', '.join(others)}."))


def _count_pods(titles: Sequence[str], total: int, verb: tuple[str, str]) -> str:
    """Return words such as ``2 of 5 pods differ``."""
    singular, plural = verb
    if total == 1:
        return f"{titles[0]} {singular}"
    return f"{len(titles)} of {total} pods {singular if len(titles) == 1 else plural}"
