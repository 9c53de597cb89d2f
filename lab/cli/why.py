"""`lab why`: explain the QoS class and cgroup settings of pods, without a node."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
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
from lab.explain.why import Answer
from lab.manifest.load import load_workloads
from lab.manifest.quantities import find_invalid_quantity
from lab.manifest.read import format_path
from lab.manifest.workloads import Workload, get_mapping
from lab.rules.formulas import format_legend
from lab.rules.quantities import parse_memory_bytes
from lab.rules.reasons import Change

ManifestArgument = Annotated[str, typer.Argument(help="A manifest, a directory, or - for standard input.")]
SHOWN_PARTS = 3
"""The number of containers that a reason lists without --details."""


def why(
    manifest: ManifestArgument,
    versions: Annotated[str, typer.Option("--versions", help="1.36,1.37 (default: all known versions).")] = "",
    node_memory: Annotated[str, typer.Option("--node-memory", help="Memory of the node, for oom_score_adj.")] = "4Gi",
    details: Annotated[bool, typer.Option("--details", help="Show how each value is computed.")] = False,
    as_json: console.JsonOption = False,
) -> int:
    """Explain the QoS class of your pods and compute their cgroup settings, without a node.

    LimitRanges in the input are applied. Exit code: 0 success, 2 a pod cannot be read.
    """
    problems: list[str] = []
    workloads = load_workloads(manifest, problems)
    minors = rules.parse_minors(versions) if versions else rules.list_known_minors()
    try:
        memory = parse_memory_bytes(node_memory)
    except ParseError:
        memory = 0
    if memory <= 0:
        raise UsageError(f"--node-memory {node_memory}: expected a quantity such as 4Gi")
    results = [(workload, *_try_explain(workload, minors, memory)) for workload in workloads]
    if as_json:
        pods = [
            {
                "pod": workload.title,
                **({"error": error} if error else {"answers": [answer.as_json() for answer in answers]}),
            }
            for workload, answers, error in results
        ]
        console.show_json({"node_memory": memory, "pods": pods})
    else:
        for number, (workload, answers, error) in enumerate(results):
            if number:
                console.show("")
            console.show(printable(workload.title), "bold")
            if error:
                console.show(printable(error), "red")
            _show(workload, answers, details=details)
        if details:
            console.show(f"\n{format_legend(rules.assume_node(minors[-1], memory))}", "dim")
    for problem in problems:
        console.print_error(problem)
    return EXIT_USAGE if problems or any(error for _, _, error in results) else EXIT_OK


def _try_explain(workload: Workload, minors: Sequence[int], memory: int) -> tuple[list[Answer], str]:
    try:
        return rules.explain_versions(workload, minors, memory), ""
    except ParseError as error:
        if invalid := find_invalid_quantity(dict(workload.spec)):
            return [], f"{format_path(invalid[0])} is no Kubernetes quantity: {invalid[1]!r}"
        return [], str(error)


def _show(workload: Workload, answers: Sequence[Answer], *, details: bool) -> None:
    groups = [list(group) for _, group in groupby(answers, key=lambda answer: (answer.refused, answer.reason))]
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
            console.show(printable(line))
    names = [str(get_mapping(obj, "metadata").get("name")) for obj in workload.get_context("LimitRange")]
    if names and rules.has_limit_range_defaults(workload):
        console.show(f"Defaults from LimitRange {printable(', '.join(names))}.", "dim")
    admitted = [answer for answer in answers if not answer.refused]
    if admitted:
        formulas = (lambda key: _join_formulas(admitted, key)) if details else None
        show_tree([answer.versions for answer in admitted], [answer.tree for answer in admitted], note=formulas)


def _join(parts: Sequence[str]) -> str:
    return parts[0] if len(parts) == 1 else f"{', '.join(parts[:-1])} and {parts[-1]}"


def _format_advice(answer: Answer, *, details: bool) -> Iterator[str]:
    reason = answer.reason
    written = [change for change in reason.changes if change.written()]
    steps = ["remove the empty `resources` next to `containers`"] if len(written) < len(reason.changes) else []
    if reason.changes:
        yield f"  To be {reason.higher}, {' and '.join([*steps, *(['write:'] if written else [])])}"
    yield from (f"    {change.title}: {_format_resources(change)}" for change in written)
    if reason.budget and details:
        yield "  Or, to be Guaranteed, set pod-level resources next to `containers`:"
        yield f"    {_format_resources(reason.budget)}"


def _format_resources(change: Change) -> str:
    kinds = [
        f"{kind}: {{{', '.join(f'{name}: {quantity}' for name, quantity in value.items())}}}"
        if isinstance(value, dict)
        else f"{kind}: {json.dumps(value)}"
        for kind, value in change.whole.items()
    ]
    return f"resources: {{{', '.join(kinds)}}}{'  # for example' * change.is_example}"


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
