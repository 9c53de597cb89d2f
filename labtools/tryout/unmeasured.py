"""The pods that got no answer from a node, and why."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.core.formatting import count, group_pairs
from lab.core.model import JSON, Cell
from lab.core.texts import printable
from lab.manifest.workloads import Workload
from lab.report.changes.layout import Line
from lab.report.changes.wording import join_names
from lab.terminal import console
from lab.terminal.outline import show_lines
from labtools.tryout.judged import Judged

MAX_NAMED = 8


@dataclass(frozen=True, slots=True)
class Unmeasured:
    """``reason`` follows "because". ``code`` is an exit code, and never 0. Without ``cells``, no version has run it."""

    workload: Workload
    reason: str
    code: int
    cells: tuple[Cell, ...] = ()


def show(pods: Sequence[Unmeasured], judged: Judged, errors: Sequence[str]) -> None:
    """Name them by their reason, with the class from the API servers. The ``errors`` have just been printed."""
    if pods:
        heading = Line("Pods that were not measured", is_heading=True, is_worse=True)
        show_lines([heading, *_list_lines(pods, judged, errors)])


def _list_lines(pods: Sequence[Unmeasured], judged: Judged, errors: Sequence[str]) -> Iterator[Line]:
    for (reason, cells), members in group_pairs(((pod.reason, pod.cells), pod.workload) for pod in pods).items():
        versions = f" on {' and '.join(cell.label for cell in cells)}" if cells else ""
        cause = "of the error above" if errors == [reason] else " ".join(reason.split())
        yield Line(printable(f"{count(len(members), 'pod')}{versions}, because {cause}"), 1)
        if len(members) > MAX_NAMED and not console.is_verbose():
            yield Line(printable(join_names([workload.title for workload in members], len(members))), 2)
        else:
            yield from (Line(printable(_describe(workload, judged)), 2) for workload in members)


def _describe(workload: Workload, judged: Judged) -> str:
    by_class = group_pairs((qos, cell.label) for cell, qos in judged.list_classes(workload).items())
    classes = [f"{qos} on {' and '.join(labels)}" for qos, labels in by_class.items()]
    return f"{workload.origin}: the API server makes it {', '.join(classes)}" if classes else workload.origin


def describe_for_json(pod: Unmeasured, judged: Judged) -> JSON:
    workload = pod.workload
    return {
        "name": workload.title,
        "file": workload.item.file,
        "line": workload.item.first_line,
        "versions": [cell.label for cell in pod.cells or judged.cells],
        "reason": pod.reason,
        "classes": {cell.label: qos for cell, qos in judged.list_classes(workload).items()},
    }
