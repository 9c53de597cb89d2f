"""`lab why`: which QoS class, for what reason, and what a node would hold for the pod. Needs no node."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from itertools import groupby
from typing import TYPE_CHECKING, Annotated

import typer
from rich.table import Table
from rich.text import Text

from lab.cli import console
from lab.core.model import EXIT_OK, EXIT_USAGE, ParseError, UsageError
from lab.core.texts import printable

if TYPE_CHECKING:
    from lab.explain.tree import Key, PodTree
    from lab.explain.why import Answer
    from lab.manifest.workloads import Trial
    from lab.rules.reasons import Change

SHOWN_PARTS = 3
"""Containers that a reason names without --details."""


def why(
    manifest: Annotated[
        str, typer.Argument(help="A manifest with pods or pod templates, a folder, or - for standard input.")
    ],
    versions: Annotated[str, typer.Option("--versions", help="1.36,1.37 (default: all that the lab knows).")] = "",
    node_memory: Annotated[str, typer.Option("--node-memory", help="Memory of the node, for oom_score_adj.")] = "4Gi",
    details: Annotated[bool, typer.Option("--details", help="Also how each value is computed.")] = False,
    as_json: console.JsonOption = False,
) -> int:
    """Say which QoS class your pods get and why, and what a node would hold for them. Computed, in a moment.

    LimitRanges in the same file count. Exit code: 0 answered, 2 a pod cannot be read.
    """
    from lab.explain import why as rules
    from lab.manifest.workloads import pods_at
    from lab.rules.formulas import legend
    from lab.rules.quantities import memory_bytes

    problems: list[str] = []
    trials = pods_at(manifest, problems)
    minors = rules.minors_in(versions) if versions else rules.current_minors()
    try:
        memory = memory_bytes(node_memory)
    except ParseError:
        memory = 0
    if memory <= 0:
        raise UsageError(f"--node-memory {node_memory}: give an amount such as 4Gi")
    found = [(trial, *_answered(trial, minors, memory)) for trial in trials]
    if as_json:
        pods = [
            {
                "pod": trial.title,
                **({"error": trouble} if trouble else {"answers": [each.as_json() for each in answers]}),
            }
            for trial, answers, trouble in found
        ]
        console.show_json({"node_memory": memory, "pods": pods})
    else:
        for number, (trial, answers, trouble) in enumerate(found):
            if number:
                console.show("")
            console.show(printable(trial.title), "bold")
            if trouble:
                console.show(printable(trouble), "red")
            _show(trial, answers, details=details)
        if details:
            console.show(f"\n{legend(rules.node_of(minors[-1], memory))}", "dim")
    for problem in problems:
        console.complain(problem)
    return EXIT_USAGE if problems or any(trouble for _, _, trouble in found) else EXIT_OK


def _answered(trial: Trial, minors: Sequence[int], memory: int) -> tuple[list[Answer], str]:
    """The answers for one pod, or what of it cannot be read: the others of the file still get theirs."""
    from lab.explain.why import answers
    from lab.manifest.quantities import wrong_amount
    from lab.scan.diagnosis import dotted

    try:
        return answers(trial, minors, memory), ""
    except ParseError as error:
        if wrong := wrong_amount(dict(trial.spec)):
            return [], f"{dotted(wrong[0])} is no Kubernetes quantity: {wrong[1]!r}"
        return [], str(error)


def _show(trial: Trial, answers: Sequence[Answer], *, details: bool) -> None:
    from lab.explain.why import is_completed, versions_text
    from lab.manifest.podspecs import mapping_in

    groups = [list(group) for _, group in groupby(answers, key=lambda each: (each.refused, each.reason))]
    for group in groups:
        each = group[0]
        where = "" if len(groups) == 1 else f" on {versions_text([minor for same in group for minor in same.minors])}"
        if each.refused:
            console.show(f"Refused{where}: {printable('; '.join(each.refused))}.", "red")
            continue
        parts = each.reason.because
        if len(parts) > SHOWN_PARTS and not details:
            parts = (*parts[:SHOWN_PARTS], f"{len(parts) - SHOWN_PARTS} more (--details)")
        console.show(f"{each.reason.qos}{where}, because {printable(_listed(parts))}.")
        for line in _ways(each, details=details):
            console.show(printable(line))
    names = [str(mapping_in(each, "metadata").get("name")) for each in trial.limit_ranges]
    if names and is_completed(trial):
        console.show(f"Completed by LimitRange {printable(', '.join(names))}.", "dim")
    taken = [each for each in answers if not each.refused]
    if taken:
        formulas = (lambda key: _formulas(taken, key)) if details else None
        show_tree([each.versions for each in taken], [each.tree for each in taken], note=formulas)


def _listed(parts: Sequence[str]) -> str:
    return parts[0] if len(parts) == 1 else f"{', '.join(parts[:-1])} and {parts[-1]}"


def _ways(answer: Answer, *, details: bool) -> Iterator[str]:
    """What to write for the next class."""
    reason = answer.reason
    written = [change for change in reason.changes if change.written()]
    steps = ["remove the empty `resources` next to `containers`"] if len(written) < len(reason.changes) else []
    if reason.changes:
        yield f"  To be {reason.higher}, {' and '.join([*steps, *(['write:'] if written else [])])}"
    yield from (f"    {change.title}: {_flow(change)}" for change in written)
    if reason.budget and details:
        yield "  Or Guaranteed by one budget for the whole pod, next to `containers`:"
        yield f"    {_flow(reason.budget)}"


def _flow(change: Change) -> str:
    """The whole `resources` as YAML on one line."""
    kinds = [
        f"{kind}: {{{', '.join(f'{name}: {amount}' for name, amount in value.items())}}}"
        if isinstance(value, dict)
        else f"{kind}: {json.dumps(value)}"
        for kind, value in change.whole.items()
    ]
    return f"resources: {{{', '.join(kinds)}}}{'  # for example' * change.is_example}"


def _formulas(answers: Sequence[Answer], key: Key) -> str:
    """How a value is computed; versions that differ in it one below the other."""
    texts = dict.fromkeys(printable(answer.formulas.get(key, "")) for answer in answers)
    return "\n".join(filter(None, texts))


def show_tree(
    columns: Sequence[str],
    trees: Sequence[PodTree],
    *,
    note: Callable[[Key], str] | None = None,
    expected: Sequence[PodTree | None] = (),
) -> tuple[int, int]:
    """A pod's cgroups, a column for each version; how many rows differ, and how many values are not ``expected``."""
    from lab.explain.tree import readable, rows

    table = Table(box=None, padding=(0, 2, 0, 0), header_style="bold")
    table.add_column(no_wrap=True)
    for column in columns:
        table.add_column(column, overflow="fold")
    table.add_column("" if note is None else "how it is computed", overflow="fold")
    differing = unexpected = 0
    for row in rows(trees):
        if row.key is None:
            table.add_row(Text(printable(row.text)))
            continue
        values = [tree.value(row.key) for tree in trees]
        differs = len(set(values)) > 1
        differing += differs
        cells = []
        for value, wanted in zip(values, expected or [None] * len(values), strict=True):
            cell = Text(printable(readable(row.key, value)), "yellow" if differs else "")
            if wanted is not None and _contradicts(value, wanted.value(row.key)):
                unexpected += 1
                cell.append(f" (`lab why`: {readable(row.key, wanted.value(row.key))})", "red")
            cells.append(cell)
        mark = Text("≠" if differs else "", "yellow")
        table.add_row(Text(printable(row.text)), *cells, mark if note is None else Text(note(row.key), "dim"))
    console.output().print(table)
    return differing, unexpected


def _contradicts(value: int | str | None, wanted: int | str | None) -> bool:
    """Whether a value was read that the rules do not give; what they say nothing about is left alone."""
    return value is not None and wanted is not None and value != wanted
