"""The opening of `lab try` on several versions: how many pods differ, and which."""

from __future__ import annotations

import enum
from collections.abc import Hashable, Mapping, Sequence
from typing import NamedTuple

from lab.core.formatting import group_pairs
from lab.core.texts import printable
from lab.terminal import console
from lab.tools.tryout.output.advice import Answer
from lab.workloads.watch.outcome import Cause, Outcome


class Comparison(enum.IntEnum):
    """How a pod compares between versions, in the order in which pods are printed."""

    DIFFERENT = enum.auto()
    UNKNOWN = enum.auto()
    REJECTED = enum.auto()
    """By every version."""
    SAME = enum.auto()


class Predicates(NamedTuple):
    """The words between the pods and the versions, each for one pod and for several."""

    different: tuple[str, str]
    same: tuple[str, str]


VALUES = Predicates(("differs between", "differ between"), ("is the same on", "are the same on"))
OUTCOMES = Predicates(
    ("has different outcomes on", "have different outcomes on"),
    ("has the same outcome on", "have the same outcome on"),
)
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


def show_outcomes(answers: Mapping[str, Mapping[str, Answer]]) -> None:
    """Print the opening of ``--real-images``. The answers are by title and version."""
    pods = {}
    for title, by_version in answers.items():
        pods[title] = compare([_identify_outcome(answer) for answer in by_version.values()])
    versions = list(next(iter(answers.values())))
    show(pods, versions, OUTCOMES)


def _identify_outcome(answer: Answer) -> Hashable:
    assessment = answer.assessment
    if assessment.outcome is Outcome.UNKNOWN:
        return None
    if not answer.pod.qos:
        return Comparison.REJECTED
    causes = {indication.cause for indication in assessment.indications}
    return assessment.outcome, _KINDS_OF_FAILURE & causes


def show(pods: Mapping[str, Comparison], versions: Sequence[str], predicates: Predicates) -> None:
    """Print the opening for pods by title. A single version has none."""
    if len(versions) < 2:
        return
    titles = group_pairs((comparison, title) for title, comparison in pods.items())
    where = " and ".join(versions)
    console.show("")
    if different := titles.get(Comparison.DIFFERENT):
        names = f": {', '.join(different)}" if len(pods) > 1 else ""
        console.show(printable(f"{_state(different, len(pods), predicates.different)} {where}{names}."), "bold")
    elif same := titles.get(Comparison.SAME):
        console.show(printable(f"{_state(same, len(pods), predicates.same)} {where}."), "bold")
    if unknown := titles.get(Comparison.UNKNOWN):
        console.show(printable(f"Not compared, for lack of an answer on some version: {', '.join(unknown)}."), "yellow")
    if rejected := titles.get(Comparison.REJECTED):
        console.show(printable(f"Rejected by {where}: {', '.join(rejected)}."), "red")


def _state(titles: Sequence[str], total: int, predicate: tuple[str, str]) -> str:
    """Return words such as ``2 of 5 pods differ between``."""
    singular, plural = predicate
    if total == 1:
        return f"{titles[0]} {singular}"
    return f"{len(titles)} of {total} pods {singular if len(titles) == 1 else plural}"
