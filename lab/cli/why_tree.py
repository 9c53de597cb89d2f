"""Print the problems, reason, advice and cgroup tree of one pod."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby

from rich.table import Table
from rich.text import Text

from lab.cli import console
from lab.core.formatting import wrap
from lab.core.texts import printable
from lab.explain import why as rules
from lab.explain.diagnosis import Diagnosis
from lab.explain.incidents import CAUSED_BY_RESOURCES
from lab.explain.inventory import Record
from lab.explain.tree import build_rows, format_value
from lab.explain.why import Answer, Explanation
from lab.manifest.fragments import find_doubt
from lab.manifest.scope import cite
from lab.manifest.workloads import NAMESPACED_KINDS, Workload
from lab.rules.advice import Change, describe_limits
from lab.rules.cgroups import BURSTABLE, CPU_MAX, MEMORY_MAX, OOM, WEIGHT
from lab.rules.expected import CONTAINER, Key, PodTree
from lab.rules.mistakes import find_blank_quantities

SHOWN_PARTS = 3
"""The number of containers that a reason lists without --details."""


def show_explanation(
    record: Record, result: Explanation, diagnoses: Sequence[Diagnosis], *, details: bool, has_actual: bool = False
) -> None:
    """Print the full answer for a workload. With ``has_actual``, the values from its node follow."""
    is_group = record.is_owned and record.replicas != 1
    console.show(printable(f"{record.workload}, {record.replicas} pods" if is_group else record.title), "bold")
    console.show_line(printable(f"namespace {record.namespace}, " * bool(record.namespace) + record.location))
    for diagnosis in diagnoses:
        _show_diagnosis(diagnosis)
    if record.doubt:
        console.show(f"Cannot tell the class: {record.doubt}.", "yellow")
    if result.error:
        console.show(printable(result.error), "red")
        return
    for warning in result.warnings:
        console.show(f"Warning: {printable(warning)}.", "yellow")
    answers = result.answers
    prefix = "This template alone: " if record.doubt else "Stored as " * result.is_stored

    def summarize(answer: Answer) -> object:
        return answer.refused or (answer.reason if details else replace(answer.reason, budget=None))

    groups = [list(group) for _, group in groupby(answers, key=summarize)]
    for group in groups:
        answer = group[0]
        minors = [minor for member in group for minor in member.minors]
        where = "" if len(groups) == 1 else f" on {rules.format_versions(minors)}"
        if answer.refused:
            console.show(f"{prefix}Rejected{where}: {printable('; '.join(answer.refused))}.", "red")
            continue
        parts = answer.reason.because
        if len(parts) > SHOWN_PARTS and not details:
            parts = (*parts[:SHOWN_PARTS], f"{len(parts) - SHOWN_PARTS} more (--details)")
        console.show(f"{prefix}{answer.reason.qos}{where}, because {printable(_join(parts))}.")
        for line in () if record.doubt else _format_advice(answer, details=details):
            console.show_line(printable(line))
        budget = [answer.reason.budget] if answer.reason.budget and details else []
        if not record.doubt and (consequence := describe_limits([*answer.reason.changes, *budget])):
            console.show(consequence, "yellow")
    if record.lacks_resources and not diagnoses:
        console.show("No advice: another pod of this workload was killed, evicted or throttled.", "dim")
    if result.defaults:
        console.show(f"With defaults from {printable(', '.join(result.defaults))}.")
    if result.has_placeholders or (record.doubt and not details):
        return
    admitted = [answer for answer in answers if not answer.refused]
    is_brief = len(admitted) == 1 and not details
    if is_brief and has_actual:
        # The kubelet does not report this value.
        scores = [f"{branch.name} {branch.files[OOM]}" for branch in admitted[0].tree.branches]
        console.show(printable(f"Computed oom_score_adj: {', '.join(scores)}."))
    elif is_brief and diagnoses:
        _show_settings(admitted[0].tree)
    elif admitted:
        formulas = (lambda key: _join_formulas(admitted, key)) if details else None
        show_tree([answer.versions for answer in admitted], [answer.tree for answer in admitted], note=formulas)
    if any(answer.reason.qos == BURSTABLE for answer in admitted):
        size = rules.format_memory(result.node_memory)
        console.show(f"oom_score_adj is for a node with {size} of memory (--node-memory).", "dim")


def _show_diagnosis(diagnosis: Diagnosis) -> None:
    style = "red" if diagnosis.incident.kind in CAUSED_BY_RESOURCES else "yellow"
    width = console.output().width
    console.show("\n".join(wrap(printable(diagnosis.summary), width, hang=2)), style)
    for line in wrap(printable(f"{diagnosis.cause} {diagnosis.purpose}"), width, "  "):
        console.show_line(line)
    if diagnosis.command:
        console.show_line(f"    {printable(diagnosis.command)}")


def _show_settings(tree: PodTree) -> None:
    """Print a line for each cgroup instead of the tree."""
    files = (WEIGHT, CPU_MAX, MEMORY_MAX, OOM)
    levels = [("pod", tree.files)]
    for branch in tree.branches:
        suffix = "" if branch.kind == CONTAINER else f" ({branch.kind})"
        levels.append((f"  {printable(branch.name)}{suffix}", branch.files))
    rows = []
    for title, values in levels:
        rows.append([title, *(format_value(("", file), values.get(file)) for file in files)])
    console.show_table(["", *files], rows)


def _join(parts: Sequence[str]) -> str:
    return parts[0] if len(parts) == 1 else f"{', '.join(parts[:-1])} and {parts[-1]}"


def _format_advice(answer: Answer, *, details: bool) -> Iterator[str]:
    reason = answer.reason
    written = [change for change in reason.changes if change.whole]
    steps = ["remove the empty `resources` next to `containers`"] if len(written) < len(reason.changes) else []
    if reason.changes:
        yield f"  To be {reason.higher}, {' and '.join([*steps, *(['write:'] if written else [])])}"
    yield from (f"    {change.title}: {_format_resources(change)}" for change in written)
    if reason.budget and details:
        yield "  Or, to be Guaranteed, set pod-level resources next to `containers`:"
        yield f"    {_format_resources(reason.budget)}"


def _format_resources(change: Change) -> str:
    kinds = [
        f"{kind}: {{{', '.join(f'{name}: {_format_scalar(quantity)}' for name, quantity in value.items())}}}"
        if isinstance(value, dict)
        else f"{kind}: {json.dumps(value)}"
        for kind, value in change.whole.items()
    ]
    return f"resources: {{{', '.join(kinds)}}}{'  # for example' * change.is_example}"


def _format_scalar(quantity: object) -> str:
    """Quote a quantity that YAML would read as an octal number."""
    text = str(quantity).strip()
    return json.dumps(text) if re.fullmatch(r"\+?0\d+", text) else text


def _join_formulas(answers: Sequence[Answer], key: Key) -> str:
    texts = dict.fromkeys(printable(answer.formulas.get(key, "")) for answer in answers)
    return "\n".join(filter(None, texts))


def show_tree(
    columns: Sequence[str],
    trees: Sequence[PodTree],
    *,
    note: Callable[[Key], str] | None = None,
    expected: Sequence[PodTree | None] = (),
) -> tuple[int, int]:
    """Print a pod's cgroups, one column per version. Return the counts of differing rows and unexpected values."""
    table = Table(box=None, padding=(0, 2, 0, 0), header_style="bold")
    table.add_column(no_wrap=True)
    for column in columns:
        table.add_column(column, overflow="fold")
    table.add_column("" if note is None else "how it is computed", overflow="fold")
    differing = unexpected = 0
    for row in build_rows(trees):
        if row.key is None:
            table.add_row(Text(printable(row.text)))
            continue
        values = [tree.value(row.key) for tree in trees]
        differs = len(set(values)) > 1
        differing += differs
        cells = []
        for value, computed in zip(values, expected or [None] * len(values), strict=True):
            cell = Text(printable(format_value(row.key, value)), "yellow" if differs else "")
            if computed is not None and value is not None and computed.value(row.key) not in (None, value):
                unexpected += 1
                cell.append(f" (`lab why`: {format_value(row.key, computed.value(row.key))})", "red")
            cells.append(cell)
        mark = Text("≠" if differs else "", "yellow")
        table.add_row(Text(printable(row.text)), *cells, mark if note is None else Text(note(row.key), "dim"))
    console.output().print(table)
    return differing, unexpected


def show_caveats(workload: Workload) -> None:
    """Name the objects that `lab try` applies to a pod, and warn if the pod may differ from the real one."""
    title = printable(workload.title)
    if objects := workload.get_context("Namespace", *NAMESPACED_KINDS):
        console.show(printable(f"With {', '.join(map(cite, objects))}."))
    if doubt := find_doubt(workload):
        console.show(f"Cannot tell the class of {title}: {doubt}. This result is for the template alone.", "yellow")
    for warning in (*workload.warnings, *find_blank_quantities(workload.spec)):
        console.show(f"{title}: {printable(warning)}.", "yellow")
    if workload.status.get("qosClass"):
        console.show(f"{title} was created without its `status`; `lab why` takes that into account.", "yellow")
