"""`lab why`: explain the QoS class and cgroup settings of pods, without a node."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Annotated

import typer
from rich.table import Table
from rich.text import Text

from lab.cli import console
from lab.core.model import EXIT_OK, EXIT_USAGE, ParseError, UsageError
from lab.core.texts import printable
from lab.explain import why as rules
from lab.explain.tree import Key, PodTree, build_rows, format_value
from lab.explain.why import Answer, Explanation
from lab.manifest.load import load_workloads
from lab.manifest.workloads import Workload
from lab.rules.advice import Change
from lab.rules.cgroups import BURSTABLE
from lab.rules.formulas import format_legend
from lab.rules.notation import get_name
from lab.rules.quantities import parse_memory_bytes

ManifestArgument = Annotated[str, typer.Argument(help="A manifest, a directory, or - for standard input.")]
SHOWN_PARTS = 3
"""The number of containers that a reason lists without --details."""


def why(
    manifest: ManifestArgument,
    versions: Annotated[str, typer.Option("--versions", help="1.36,1.37 (default: all known versions).")] = "",
    node_memory: Annotated[
        str | None, typer.Option("--node-memory", help="For oom_score_adj (default: 4Gi, or more to fit the pod).")
    ] = None,
    details: Annotated[bool, typer.Option("--details", help="Show how each value is computed.")] = False,
    as_json: console.JsonOption = False,
) -> int:
    """Explain the QoS class of your pods and compute their cgroup settings, without a node.

    LimitRanges and RuntimeClasses in the input are applied. Exit code: 0 success, 2 a pod cannot be read.
    """
    problems: list[str] = []
    workloads = load_workloads(manifest, problems)
    minors = rules.parse_minors(versions) if versions else rules.list_known_minors()
    memory = None if node_memory is None else _parse_node_memory(node_memory)
    results = [(workload, rules.explain_workload(workload, minors, memory)) for workload in workloads]
    if as_json:
        pods = [{"pod": workload.title, **result.as_json()} for workload, result in results]
        console.show_json({"node_memory": memory or rules.DEFAULT_NODE_MEMORY, "pods": pods})
    else:
        for number, (workload, result) in enumerate(results):
            if number:
                console.show("")
            _show(workload, result, details=details)
        if details:
            console.show(f"\n{format_legend(rules.assume_node(minors[-1], rules.DEFAULT_NODE_MEMORY))}", "dim")
    for problem in problems:
        console.print_error(problem)
    return EXIT_USAGE if problems or any(result.error for _, result in results) else EXIT_OK


def _parse_node_memory(text: str) -> int:
    try:
        memory = parse_memory_bytes(text)
    except ParseError:
        memory = 0
    if memory <= 0:
        raise UsageError(f"--node-memory {text}: expected a quantity such as 4Gi")
    return memory


def _show(workload: Workload, result: Explanation, *, details: bool) -> None:
    console.show(printable(workload.title), "bold")
    if result.error:
        console.show(printable(result.error), "red")
        return
    for warning in result.warnings:
        console.show(f"Warning: {printable(warning)}.", "yellow")
    answers = result.answers

    def summarize(answer: Answer) -> object:
        return answer.refused or (answer.reason if details else replace(answer.reason, budget=None))

    groups = [list(group) for _, group in groupby(answers, key=summarize)]
    for group in groups:
        answer = group[0]
        minors = [minor for member in group for minor in member.minors]
        where = "" if len(groups) == 1 else f" on {rules.format_versions(minors)}"
        if answer.refused:
            console.show(f"Rejected{where}: {printable('; '.join(answer.refused))}.", "red")
            continue
        parts = answer.reason.because
        if len(parts) > SHOWN_PARTS and not details:
            parts = (*parts[:SHOWN_PARTS], f"{len(parts) - SHOWN_PARTS} more (--details)")
        console.show(f"{answer.reason.qos}{where}, because {printable(_join(parts))}.")
        for line in _format_advice(answer, details=details):
            console.show_line(printable(line))
    names = [get_name(obj) for obj in workload.get_context("LimitRange")]
    if names and rules.has_limit_range_defaults(workload):
        console.show(f"Defaults from LimitRange {printable(', '.join(names))}.", "dim")
    admitted = [answer for answer in answers if not answer.refused]
    if admitted:
        formulas = (lambda key: _join_formulas(admitted, key)) if details else None
        show_tree([answer.versions for answer in admitted], [answer.tree for answer in admitted], note=formulas)
    if any(answer.reason.qos == BURSTABLE for answer in admitted):
        size = rules.format_memory(result.node_memory)
        console.show(f"oom_score_adj is for a node with {size} of memory (--node-memory).", "dim")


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
