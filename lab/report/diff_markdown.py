"""Render the result of `lab diff` as Markdown: what breaks first, and on request every value of every pod."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from lab.answers.differences import Impact
from lab.answers.subjects import join_subjects
from lab.core.formatting import count, group_pairs
from lab.core.markdown import bullets, escape, escape_literal, protect, table
from lab.report.change_rows import OTHER_NUMBERS, Row, list_rows
from lab.report.diff import SLIGHT, Diff, Quantity, format_points
from lab.report.sides import Side
from lab.report.versions import REFERENCE

ROWS_PER_IMPACT = 7
TIMED = "(once): measured once on each side, so timing can be the cause."


class _Change(NamedTuple):
    quantity: Quantity
    owner: str


def render(diff: Diff, labels: Mapping[str, str], *, is_brief: bool = False) -> str:
    """Render the diff. ``labels`` maps pod names to display names.

    If it ``is_brief``, the changes between two cells are in one table, without the rows of single pods.
    """
    paragraphs = [f"## {escape(diff.summarize())}", *map(escape, diff.list_origins())]
    paragraphs.append(_format_effects(diff))
    if inputs := diff.contrast.list_differences():
        names = escape(", ".join(inputs))
        paragraphs.append(f"These inputs differ and may affect the results: {names}.")
    warnings = [*diff.contrast.disturbances, *diff.contrast.warnings]
    warnings += [f"{file} cannot be read, so it was not compared" for file in diff.answers.unreadable]
    paragraphs += [escape(f"Warning: {text}.") for text in warnings]
    has_two_cells = len(diff.a.cells) == len(diff.b.cells) == 1 and not (diff.a.is_published or diff.b.is_published)
    quantities = diff.list_changes() if has_two_cells else diff.answers.rows
    rows = list_rows([_Change(quantity, _name_owner(quantity, has_two_cells)) for quantity in quantities])
    paragraphs += _format_brief_changes(diff, rows) if is_brief else _format_all_changes(diff, rows)
    if not (is_brief and has_two_cells):
        for stage, texts in _collect_changed_rows(diff, labels).items():
            paragraphs += [f"### {escape(stage)}", _format_table(diff, ["Pod", "Quantity"], texts)]
    if missing := [row for row in diff.rows if row.change == "missing"]:
        lines = _describe_missing(diff, missing, labels)
        paragraphs += ["### Measured on one side only", bullets(lines)]
    same = count(diff.count("same"), "value")
    slight = count(diff.count("slight"), "measurement")
    paragraphs.append(f"The same on both sides: {same}. Within {SLIGHT:.0%} or within run-to-run variation: {slight}.")
    return "\n\n".join(paragraph for paragraph in paragraphs if paragraph) + "\n"


def _format_effects(diff: Diff) -> str:
    effects = []
    for effect in diff.effects:
        if effect.a.format() != effect.b.format():
            old = _mark(effect.a.format(), diff.a, effect.a.is_reference)
            new = _mark(effect.b.format(), diff.b, effect.b.is_reference)
            effects.append([effect.label, effect.version, old, new])
    return _format_table(diff, ["What happens"], effects)


def _name_owner(quantity: Quantity, has_two_cells: bool) -> str:
    """Return the pod, or else the stage."""
    stage, pod, _ = quantity.key
    owner = pod or f"{stage} stage"
    return owner if has_two_cells else f"{owner} on {', '.join(quantity.versions)}"


def _format_brief_changes(diff: Diff, rows: Sequence[Row[_Change]]) -> list[str]:
    """Return the first rows of each impact, and a line or two about the rest."""
    by_impact = group_pairs((row.quantity.impact, row) for row in rows)
    reports = by_impact.pop(Impact.REPORT, [])
    shown = [row for group in by_impact.values() for row in group[:ROWS_PER_IMPACT]]
    cut = [row for group in by_impact.values() for row in group[ROWS_PER_IMPACT:]]
    certain = [row.quantity.subject for row in reports if not row.is_timed]
    timed = [row.quantity.subject for row in reports if row.is_timed and row.quantity.subject not in certain]
    sentences = []
    if cut:
        sentences.append(f"{count(len(cut), 'more row')}: {join_subjects(row.quantity.subject for row in cut)}.")
    if certain:
        sentences.append(f"Settings, statuses and messages: {join_subjects(certain)}.")
    if timed:
        sentences.append(f"Seen once, so timing can be the cause: {join_subjects(timed, 2)}.")
    rest = escape_literal(" ".join([*sentences, "--verbose lists them."])) if sentences else ""
    return [*_format_rows(diff, shown), rest]


def _format_all_changes(diff: Diff, rows: Sequence[Row[_Change]]) -> list[str]:
    reports = [row for row in rows if row.quantity.impact is Impact.REPORT]
    paragraphs = _format_rows(diff, [row for row in rows if row.quantity.impact is not Impact.REPORT])
    if reports:
        paragraphs += ["### Settings, statuses and messages", *_format_rows(diff, reports)]
    return paragraphs


def _format_rows(diff: Diff, rows: Sequence[Row[_Change]]) -> list[str]:
    """Return a table, the reasons for its rejections, and its legend."""
    texts = []
    for row in rows:
        old, new = row.format_values()
        subject = f"{row.quantity.subject} (once)" if row.is_timed else row.quantity.subject
        values = [_mark(old, diff.a, row.quantity.reference[0]), _mark(new, diff.b, row.quantity.reference[1])]
        texts.append([protect(subject), *values, row.format_pods(), protect(row.example.owner)])
    legend = []
    if any(row.similar_pods for row in rows):
        legend.append(OTHER_NUMBERS)
    if any(row.is_timed for row in rows):
        legend.append(TIMED)
    reasons = bullets(protect(f"{row.example.owner}: {row.reason}") for row in rows if row.reason)
    # If both sides are of the reference, the heading has said so, and the paths need the room.
    names = [side.name if diff.a.is_reference and diff.b.is_reference else side.title for side in (diff.a, diff.b)]
    return [table(["What changed", *names, "Pods", "Example"], texts), reasons, " ".join(legend)]


def _collect_changed_rows(diff: Diff, labels: Mapping[str, str]) -> dict[str, list[list[str]]]:
    by_stage: dict[str, list[list[str]]] = {}
    for row in diff.rows:
        if row.change != "changed":
            continue
        stage, pod, quantity = row.key
        texts = [
            _get_owner(pod, labels),
            quantity,
            ", ".join(row.versions),
            _mark(format_points(row.a, row.unit), diff.a, row.reference[0]),
            _mark(format_points(row.b, row.unit), diff.b, row.reference[1]),
        ]
        by_stage.setdefault(stage, []).append(texts)
    return by_stage


def _mark(text: str, side: Side, is_reference: bool) -> str:
    """Mark a value of the reference, unless the header of its column does."""
    return protect(f"{text} {REFERENCE}" if is_reference and not side.is_reference else text)


def _get_owner(pod: str, labels: Mapping[str, str]) -> str:
    return labels.get(pod, pod) or "node"


def _describe_missing(diff: Diff, rows: Sequence[Quantity], labels: Mapping[str, str]) -> list[str]:
    """Return a line for every stage and side, with the pods that lack values there."""
    pods: dict[tuple[str, str], dict[str, list[str]]] = {}
    for row in rows:
        stage, pod, quantity = row.key
        side = diff.b.name if row.a else diff.a.name
        by_pod = pods.setdefault((stage, side), {})
        by_pod.setdefault(_get_owner(pod, labels), []).append(quantity)
    lines = []
    for (stage, side), by_pod in pods.items():
        parts = [_describe_quantities(pod, quantities) for pod, quantities in by_pod.items()]
        lines.append(f"{stage}, missing in {side}: {', '.join(parts)}")
    return lines


def _describe_quantities(pod: str, quantities: Sequence[str]) -> str:
    if len(quantities) == 1:
        return f"{pod} ({quantities[0]})"
    return f"{pod} ({len(quantities)} values)"


def _format_table(diff: Diff, headers: Sequence[str], rows: Sequence[list[str]]) -> str:
    """Format a table that ends with the version and both sides. Omit the version column if it is empty."""
    index = len(headers)
    names = [diff.a.title, diff.b.title]
    if any(row[index] for row in rows):
        return table([*headers, "Version", *names], rows)
    without_version = [row[:index] + row[index + 1 :] for row in rows]
    return table([*headers, *names], without_version)
