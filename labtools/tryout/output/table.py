"""The table of `lab try --real-images`, with a row for each container."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.core.columns import GAP, fit_columns, measure_column
from lab.core.texts import printable
from labtools.tryout.output import cells
from labtools.tryout.output.advice import PodAnswer


class TableLine(NamedTuple):
    """A row of the terminal."""

    text: str
    style: str = ""


def format_table(answers: Mapping[str, Mapping[str, PodAnswer]], width: int, mark: str) -> list[TableLine]:
    """Lay out the answers, which are by workload and version. ``mark`` follows the headings of timings."""
    header = ["CONTAINER", "OUTCOME", f"READY{mark}", "PEAK/LIMIT", f"CPU/REQ{mark}", "RESTARTS", f"SHUTDOWN{mark}"]
    body = [row for name, by_version in answers.items() for row in _list_rows(name, by_version)]
    names, *others = map(measure_column, zip(header, *body, strict=True))
    widths = fit_columns([replace(names, least=len(header[0])), *others], width, required=len(header))
    lines = _format_row(header, widths, "bold") if body else []
    for row in body:
        lines += _format_row(row, widths, "")
    return lines


def _list_rows(workload: str, answers: Mapping[str, PodAnswer]) -> list[list[str]]:
    """A container has the row of the last version, or one for each if they differ. A rejected pod has none."""
    admitted = {version: answer for version, answer in answers.items() if answer.pod.qos}
    if not admitted:
        return []
    rows = []
    for name in next(iter(admitted.values())).pod.containers:
        by_version = {
            version: cells.build_row(answer.watch, answer.name, name, answer.conclusion)
            for version, answer in admitted.items()
        }
        *_, last = by_version.values()
        named = {name: last}
        if len(admitted) < len(answers) or any(map(cells.differ, zip(*by_version.values(), strict=True))):
            named = {f"{name} {version}": row for version, row in by_version.items()}
        for label, row in named.items():
            rows.append([printable(f"{workload}/{label}"), *(cell.text or "-" for cell in row)])
    return rows


def _format_row(texts: Sequence[str], widths: Sequence[int], style: str) -> list[TableLine]:
    """A name that is too long gets a line of its own."""
    name, *others = texts
    lines = []
    if len(name) > widths[0]:
        lines.append(TableLine(name, style))
        name = ""
    padded = [text.ljust(width) for text, width in zip([name, *others], widths, strict=True)]
    return [*lines, TableLine((" " * GAP).join(padded).rstrip(), style)]
