"""Summarize many workloads in a table with totals."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import compress
from typing import NamedTuple

from rich.cells import cell_len

from lab.core.formatting import wrap
from lab.core.texts import printable
from lab.explain.diagnosis import LABELS, diagnose, format_mark
from lab.explain.incidents import CAUSED_BY_RESOURCES, Kind
from lab.explain.inventory import Case, Explainer, Record, rank_by_incidents
from lab.explain.running import REJECTED
from lab.explain.why import Explanation, format_versions, strip_quantities

ERROR = "error"
_HEADER = ("NAMESPACE", "WORKLOAD", "REPLICAS", "CLASS", "PROBLEM", "REASON", "LOCATION")
_ABBREVIATIONS = {
    "every container has CPU and memory limits and equal requests": "requests equal limits",
    "CPU or memory requests or limits": "requests or limits",
    "CPU and memory limits": "limits",
    "less than its": "<",
}


class Summary(NamedTuple):
    """A class, its deciding reason, and the lines below its row."""

    qos: str
    reason: str
    notes: Sequence[str] = ()


WorkloadRow = tuple[Record, Summary]


def summarize_all(records: Sequence[Record], explainer: Explainer) -> list[WorkloadRow]:
    """Return a row for each record, those with incidents first, then by namespace."""
    summaries: dict[Case, Summary] = {}
    rows = []
    for record in sorted(records, key=lambda record: (rank_by_incidents(record), record.namespace or "")):
        if (case := record.case) not in summaries:
            summaries[case] = _summarize(explainer.explain(record, brief=True))
        summary = summaries[case]
        if record.doubt and summary.qos != ERROR:
            summary = Summary("unknown", record.doubt)
        if record.incidents:
            summary = summary._replace(notes=[*_describe_incidents(record, explainer), *summary.notes])
        rows.append((record, summary))
    return rows


def format_problems(rows: Sequence[WorkloadRow]) -> str:
    """Count the pods by their most serious incident. Return an empty string if there is none."""
    worst: dict[object, Kind] = {}
    for record, _ in rows:
        for incident in sorted(record.incidents, key=lambda incident: incident.kind.rank):
            worst.setdefault((record.file, record.namespace, incident.pod), incident.kind)
    counts = Counter(worst.values())
    parts = [f"{counts[kind]} {label}" for kind, label in LABELS.items() if counts[kind]]
    return f"Pods with problems: {len(worst)} ({', '.join(parts)})" if worst else ""


def _describe_incidents(record: Record, explainer: Explainer) -> Iterator[str]:
    """Yield a line for each incident that resources can cause. The others are only marked."""
    for diagnosis in diagnose(record, explainer):
        if diagnosis.incident.kind not in CAUSED_BY_RESOURCES:
            continue
        limits = [f"{limit.scope.capitalize()} memory limit: {limit.text}." for limit in diagnosis.limits]
        yield " ".join([diagnosis.summary, *(limits or [diagnosis.incident.message])]).strip()


def format_table(rows: Sequence[WorkloadRow], width: int, *, has_files: bool) -> Iterator[str]:
    """Yield the lines of the table. Cells that do not fit continue below their row; nothing is truncated."""
    first = 0 if any(record.namespace for record, _ in rows) else 1
    is_shown = dict.fromkeys(_HEADER, True)
    is_shown["NAMESPACE"] = first == 0
    is_shown["PROBLEM"] = any(record.incidents for record, _ in rows)
    is_shown["LOCATION"] = has_files
    table = [list(compress(cells, is_shown.values())) for cells in (_HEADER, *map(_format_cells, rows))]
    # In a long table, a few long names shift their own rows instead of widening all.
    sizes = [sorted(map(cell_len, column)) for column in zip(*table, strict=True)]
    widths = [max(column[len(table) * 9 // 10], len(name)) for column, name in zip(sizes, table[0], strict=True)]
    count = len(widths)
    while count > 4 - first and sum(widths[:count]) + 2 * (count - 1) > width:
        count -= 1
    if sum(column[-1] + 2 for column in sizes[:count]) - 2 <= width:
        widths = [column[-1] for column in sizes]
    for cells, notes in zip(table, [(), *(summary.notes for _, summary in rows)], strict=True):
        line, start = "", 0
        for index, cell in enumerate(cells):
            padding = " " * max(start - cell_len(line) if index < count else 0, 2 * bool(index))
            if index and (index == count or cell_len(line + padding + cell) > width):
                yield line
                *full, line = _wrap(cell, width)
                yield from full
            else:
                line += padding + cell
            start += widths[index] + 2
        yield line
        for note in notes:
            yield from _wrap(printable(note), width)


def format_totals(rows: Sequence[WorkloadRow]) -> Iterator[str]:
    """Yield the number of workloads and of known replicas per class."""
    replicas: Counter[str] = Counter()
    for record, summary in rows:
        replicas[summary.qos] += record.replicas or 0
    for noun, counts in (("Workloads", Counter(summary.qos for _, summary in rows)), ("Replicas", +replicas)):
        if counts:
            yield f"{noun}: {counts.total()} ({', '.join(f'{count} {qos}' for qos, count in counts.most_common())})"


def _wrap(text: str, width: int) -> list[str]:
    return [f"    {text}"] if len(text) + 4 <= width else wrap(text, max(width, 5), "    ") or ["    "]


def _format_cells(row: WorkloadRow) -> tuple[str, ...]:
    record, summary = row
    replicas = "-" if record.replicas is None else str(record.replicas)
    problem = format_mark(record) if record.incidents else "-"
    cells = record.namespace or "-", record.workload, replicas, summary.qos, problem, summary.reason, record.location
    return tuple(map(printable, cells))


def _summarize(result: Explanation) -> Summary:
    if result.error:
        return Summary(ERROR, result.error)
    classes: dict[str, list[int]] = {}
    for answer in result.answers:
        classes.setdefault(REJECTED if answer.refused else answer.reason.qos, []).extend(answer.minors)
    deciding = next((answer for answer in result.answers if answer.refused), result.answers[0])
    reason, *others = deciding.refused or deciding.reason.because
    reason = strip_quantities(reason).removeprefix("container ") if "`" in reason else reason
    for long, short in _ABBREVIATIONS.items():
        reason = reason.replace(long, short)
    reason += f" (+{len(others)})" if others else ""
    notes = [
        *(f"with defaults from {name}" for name in result.defaults),
        *(f"warning: {text}" for text in result.warnings),
    ]
    if len(classes) == 1:
        return Summary(next(iter(classes)), reason, notes)
    versions = ", ".join(f"{qos} on {format_versions(minors)}" for qos, minors in classes.items())
    return Summary("varies", f"{versions}: {reason}", notes)
