"""Summarize many workloads in a table with totals."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import accumulate, compress
from typing import NamedTuple

from rich.cells import cell_len

from lab.core.columns import GAP, ColumnSize, fit_columns
from lab.core.formatting import wrap
from lab.core.texts import printable
from labtools.why.diagnosis import LABELS, diagnose, format_mark
from labtools.why.explanation import Explanation, format_versions
from labtools.why.incidents import SERIOUS, IncidentKind
from labtools.why.inventory import RELEASE_PREFIX, Case, Explainer, PodRecord, rank_by_incidents
from labtools.why.running import REJECTED_STATE

ERROR = "error"
_HEADER = ("NAMESPACE", "WORKLOAD", "REPLICAS", "PROBLEM", "CLASS", "REASON", "LOCATION")
_INDENT = " " * 4
_SHORTEST_LOCATION = 12


class Summary(NamedTuple):
    """A class, its deciding reason, and the lines below its row."""

    qos: str
    reason: str
    notes: Sequence[str] = ()


WorkloadRow = tuple[PodRecord, Summary]


def summarize_all(records: Sequence[PodRecord], explainer: Explainer) -> list[WorkloadRow]:
    """Return a row for each record, those with incidents first, then by namespace."""
    summaries: dict[Case, Summary] = {}
    rows = []
    ordered = sorted(records, key=lambda record: (rank_by_incidents(record), record.namespace or ""))
    for record in ordered:
        case = record.case
        if case not in summaries:
            summaries[case] = _summarize(explainer.explain(record, brief=True))
        summary = summaries[case]
        if record.why_partial and summary.qos != ERROR:
            summary = Summary("unknown", record.why_partial)
        if record.incidents:
            notes = [*_describe_incidents(record, explainer), *summary.notes]
            summary = summary._replace(notes=notes)
        rows.append((record, summary))
    return rows


def format_problems(rows: Sequence[WorkloadRow]) -> str:
    """Count the pods by their most serious incident. Return an empty string if there is none."""
    worst: dict[object, IncidentKind] = {}
    for record, _ in rows:
        for incident in sorted(record.incidents, key=lambda incident: incident.kind.rank):
            worst.setdefault((record.file, record.namespace, incident.pod), incident.kind)
    if not worst:
        return ""
    counts = Counter(worst.values())
    parts = [f"{counts[kind]} {label}" for kind, label in LABELS.items() if counts[kind]]
    return f"Pods with problems: {len(worst)} ({', '.join(parts)})"


def _describe_incidents(record: PodRecord, explainer: Explainer) -> Iterator[str]:
    """Yield a line for each serious incident. The others are only marked."""
    for diagnosis in diagnose(record, explainer):
        if diagnosis.incident.kind not in SERIOUS:
            continue
        limits = [f"{limit.level.capitalize()} memory limit: {limit.text}." for limit in diagnosis.limits]
        details = " ".join(limits) or diagnosis.incident.message
        yield f"{diagnosis.summary} {details}".strip()


def format_table(rows: Sequence[WorkloadRow], width: int, *, has_files: bool) -> Iterator[str]:
    """Yield the lines of the table. Cells that do not fit continue below their row; only a location is cut."""
    is_shown = dict.fromkeys(_HEADER, True)
    is_shown["NAMESPACE"] = any(record.namespace for record, _ in rows)
    is_shown["PROBLEM"] = any(record.incidents for record, _ in rows)
    is_shown["LOCATION"] = has_files
    header = list(compress(_HEADER, is_shown.values()))
    if is_shown["PROBLEM"]:
        # It would be read as the reason for the problem.
        header[header.index("REASON")] = "REASON FOR THE CLASS"
    body = [list(compress(_format_cells(row), is_shown.values())) for row in rows]
    sizes = [_measure_usual_width(column) for column in zip(header, *body, strict=True)]
    if len(fit_columns(sizes, width)) <= header.index("CLASS"):
        # Long names would push the class off the line, so it becomes the first column.
        order = sorted(range(len(header)), key=lambda index: header[index] != "CLASS")
        header = [header[index] for index in order]
        sizes = [sizes[index] for index in order]
        body = [[cells[index] for index in order] for cells in body]
    widths = fit_columns(sizes, width, required=max(header.index("CLASS"), header.index("WORKLOAD")) + 1)
    starts = list(accumulate((column_width + GAP for column_width in widths[:-1]), initial=0))
    yield from _format_row(header, starts, width, has_location=has_files)
    for cells, (_, summary) in zip(body, rows, strict=True):
        yield from _format_row(cells, starts, width, has_location=has_files)
        for note in summary.notes:
            yield from _wrap(printable(note), width)


def _measure_usual_width(column: Sequence[str]) -> ColumnSize:
    """In a long table, a few long names shift their own rows instead of widening all."""
    widths = sorted(map(cell_len, column))
    ninetieth_percentile = widths[len(widths) * 9 // 10]
    return ColumnSize(least=max(ninetieth_percentile, len(column[0])), most=widths[-1])


def _format_row(cells: Sequence[str], starts: Sequence[int], width: int, *, has_location: bool) -> Iterator[str]:
    """Yield the lines of a row. The first cell without a column begins a new line, as does any that does not fit."""
    line = cells[0]
    for index, cell in enumerate(cells[1:], 1):
        gap = GAP
        if index < len(starts):
            gap = max(starts[index] - cell_len(line), GAP)
        if has_location and index == len(cells) - 1:
            is_continued = line.startswith(_INDENT)
            cell = _shorten(cell, width - (cell_len(line) + gap if is_continued else len(_INDENT)))
        extended = line + " " * gap + cell
        if index == len(starts) or cell_len(extended) > width:
            yield line
            *full_lines, line = _wrap(cell, width)
            yield from full_lines
        else:
            line = extended
    yield line


def _shorten(location: str, room: int) -> str:
    """Fit a location into ``room`` columns. A chart stands for its template, and a path loses its start."""
    if cell_len(location) <= room:
        return location
    place = location.partition("/templates/")[0]
    if cell_len(place) <= room:
        return place
    return "…" + place[1 - max(room, _SHORTEST_LOCATION) :]


def format_totals(rows: Sequence[WorkloadRow]) -> Iterator[str]:
    """Yield the number of workloads and of known replicas per class."""
    workloads: Counter[str] = Counter()
    replicas: Counter[str] = Counter()
    for record, summary in rows:
        workloads[summary.qos] += 1
        replicas[summary.qos] += record.replicas or 0
    for noun, counts in (("Workloads", workloads), ("Replicas", replicas)):
        positive = {qos: count for qos, count in counts.most_common() if count > 0}
        if positive:
            parts = [f"{count} {qos}" for qos, count in positive.items()]
            yield f"{noun}: {sum(positive.values())} ({', '.join(parts)})"


def _wrap(text: str, width: int) -> list[str]:
    line = _INDENT + text
    if len(line) <= width:
        return [line]
    usable_width = max(width, len(_INDENT) + 1)
    return wrap(text, usable_width, _INDENT) or [_INDENT]


def _format_cells(row: WorkloadRow) -> tuple[str, ...]:
    record, summary = row
    replicas = "-" if record.replicas is None else str(record.replicas)
    problem = format_mark(record) if record.incidents else "-"
    namespace = record.namespace or "-"
    workload = record.workload
    if record.line is None and record.file != "cluster":
        workload = workload._replace(name=workload.name.removeprefix(RELEASE_PREFIX))
    cells = (namespace, str(workload), replicas, problem, summary.qos, summary.reason, record.location)
    return tuple(map(printable, cells))


def _summarize(result: Explanation) -> Summary:
    if result.error:
        return Summary(ERROR, result.error)
    classes: dict[str, list[int]] = {}
    for answer in result.answers:
        qos = REJECTED_STATE if answer.refused else answer.reason.qos
        classes.setdefault(qos, []).extend(answer.minors)
    reason = _abbreviate_reason(result)
    notes = [f"with defaults from {name}" for name in result.defaults]
    notes += [f"warning: {text}" for text in result.warnings]
    if len(classes) == 1:
        [qos] = classes
        return Summary(qos, reason, notes)
    versions = ", ".join(f"{qos} on {format_versions(minors)}" for qos, minors in classes.items())
    return Summary("varies", f"{versions}: {reason}", notes)


def _abbreviate_reason(result: Explanation) -> str:
    """Shorten the first reason for a rejection, or else for the class, and count the other reasons."""
    refusals = [answer.refused for answer in result.answers if answer.refused]
    clauses = result.answers[0].reason.clauses
    reason, *others = refusals[0] if refusals else [clause.brief or clause.text for clause in clauses]
    if others:
        reason += f" (+{len(others)})"
    return reason
