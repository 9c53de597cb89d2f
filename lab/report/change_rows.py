"""Group the changes of many pods into the rows of one table, in the order of what they do to a pod.

A row counts only the pods with exactly its two values. For example, two pods go from BestEffort to Burstable and one
from Burstable to Guaranteed: that is two rows. A ``cpu.weight`` that goes from 1 to 4 in two pods and from 1 to 20 in a
third is one row with the Pods ``2 +1``, because the third differs only in its numbers.
"""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterable, Sequence
from typing import Generic, Protocol, TypeVar

from lab.answers.differences import CLASS, OUTCOME, Impact
from lab.answers.documents import Source
from lab.core.formatting import group_pairs
from lab.core.frozen import frozen
from lab.report.diff import Quantity, format_points

MAX_VALUE_CHARS = 110
OTHER_NUMBERS = "+N: so many more pods changed in the same way, but with other numbers."
_FOLLOWS_FROM = {
    "class of the cgroup (pod)": CLASS,
    "slice (pod)": CLASS,
    "pod-level block (pod)": "spec.resources",
    "phase (pod)": OUTCOME,
    "reason (pod)": OUTCOME,
}
"""The declared values that need no row if that path of the same pod has one."""
_PARTICULARS = re.compile(r'"[^"]*"|(?<=\w)\[[^\]]*\]|-?\d[\w.]*')
"""Quoted values, list indices and numbers with their units."""


class Change(Protocol):
    """A changed quantity, and the name of its pod or whatever else has it."""

    @property
    def quantity(self) -> Quantity:
        """What changed."""

    @property
    def owner(self) -> str:
        """Whose it is."""


ChangeT = TypeVar("ChangeT", bound=Change)


@frozen(kw_only=True)
class Row(Generic[ChangeT]):
    """``pods`` have the values of the ``example``, and ``similar_pods`` have them with other numbers."""

    example: ChangeT
    pods: int
    similar_pods: int
    is_timed: bool

    @property
    def quantity(self) -> Quantity:
        """That of the example."""
        return self.example.quantity

    def format_values(self) -> list[str]:
        """Return the values of both sides. A rejection has its ``reason`` apart."""
        answer = self.quantity.answer
        texts = answer.short_values if answer and answer.reason else _format_values(self.quantity)
        return [text if len(text) <= MAX_VALUE_CHARS else f"{text[: MAX_VALUE_CHARS - 1]}…" for text in texts]

    @property
    def reason(self) -> str:
        """Why an API server rejects the example, if it does."""
        return self.quantity.answer.reason if self.quantity.answer else ""

    def format_pods(self) -> str:
        """Return the number of pods, or a dash for the node."""
        if not self.pods:
            return "-"
        return f"{self.pods} +{self.similar_pods}" if self.similar_pods else str(self.pods)


def list_rows(changes: Sequence[ChangeT]) -> list[Row[ChangeT]]:
    """Return the rows by impact. Within that, the class comes first, and then what most pods have."""
    paths = set()
    for change in changes:
        if (answer := change.quantity.answer) and answer.impact is not Impact.REPORT:
            paths |= {(change.owner, path) for path in _FOLLOWS_FROM.values() if answer.path.startswith(path)}
    listed = [change for change in changes if (change.owner, _FOLLOWS_FROM.get(change.quantity.subject)) not in paths]
    groups = group_pairs((_identify_kind(change.quantity), change) for change in listed)
    return sorted(map(_build_row, groups.values()), key=_rank)


def _format_values(quantity: Quantity) -> tuple[str, str]:
    return format_points(quantity.a, quantity.unit), format_points(quantity.b, quantity.unit)


def _identify_kind(quantity: Quantity) -> Hashable:
    """A rejection can give the same reason for several containers."""
    shapes = []
    for points in (quantity.a, quantity.b):
        texts = [point if isinstance(point, str) else "0" for point in points]
        parts = re.split("; |: ", "; ".join(texts))
        shapes.append(frozenset(_PARTICULARS.sub("", part) for part in parts))
    return quantity.subject, tuple(shapes)


def _build_row(changes: Sequence[ChangeT]) -> Row[ChangeT]:
    by_values = group_pairs((_format_values(change.quantity), change) for change in changes)
    most_common = max(by_values.values(), key=lambda group: len(_list_pods(group)))
    pods = _list_pods(most_common)
    return Row(
        example=most_common[0],
        pods=len(pods),
        similar_pods=len(_list_pods(changes) - pods),
        is_timed=all(change.quantity.is_timed for change in changes),
    )


def _list_pods(changes: Iterable[Change]) -> set[str]:
    return {change.owner for change in changes if change.quantity.key[1]}


def _rank(row: Row[ChangeT]) -> tuple[object, ...]:
    """What the second side rejects or ends comes before what it has stopped rejecting."""
    quantity = row.quantity
    answer = quantity.answer
    is_relief = answer is not None and answer.is_relief
    is_class = quantity.subject == "class (pod)"
    source = list(Source).index(answer.request.source) if answer and quantity.impact is Impact.REPORT else 0
    is_outcome = answer is not None and answer.path == OUTCOME
    pods = row.pods + row.similar_pods
    return quantity.impact, is_relief, not (is_class or is_outcome), row.is_timed, source, -pods
