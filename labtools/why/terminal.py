"""Print the problems, reason, advice and cgroup tree of one pod."""

import json
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import groupby

from rich.table import Table
from rich.text import Text

from lab.core.formatting import group_pairs, join_with_and, wrap
from lab.core.texts import printable
from lab.manifest.workloads import NAMESPACED_KINDS, Workload
from lab.rules.cgroups import BURSTABLE, CPU_MAX, MEMORY_MAX, OOM, WEIGHT
from lab.rules.expected import REGULAR_CONTAINER, Key, PodTree
from lab.terminal import console
from labtools.admission.notation import format_memory
from labtools.fragments import explain_partial
from labtools.pods.scope import cite
from labtools.why.advice import ResourceChange, describe_limits
from labtools.why.diagnosis import Diagnosis
from labtools.why.explanation import Explanation, VersionAnswer, format_versions
from labtools.why.incidents import SERIOUS
from labtools.why.inventory import PodRecord
from labtools.why.limit_ranger import AddedDefault
from labtools.why.mistakes import find_blank_quantities
from labtools.why.reasons import Reason
from labtools.why.tree import OOM_GROUP, build_rows, contradicts, format_pair, format_value

SHOWN_PARTS = 3
"""The number of containers that a reason lists without --details."""


def show_explanation(
    record: PodRecord, result: Explanation, diagnoses: Sequence[Diagnosis], *, details: bool, has_actual: bool = False
) -> None:
    """Print the full answer for a workload. With ``has_actual``, the values from its node follow."""
    _show_heading(record)
    for diagnosis in diagnoses:
        _show_diagnosis(diagnosis)
    if record.why_partial:
        console.show(f"Cannot tell the class: {record.why_partial}.", "yellow")
    if result.error:
        console.show(printable(result.error), "red")
        return
    for warning in result.warnings:
        console.show(f"Warning: {printable(warning)}.", "yellow")
    _show_classes(record, result, details=details)
    if record.withholds_advice and not diagnoses:
        console.show("No advice: another pod of this workload has a problem.", "dim")
    if result.defaults:
        console.show(f"With defaults from {printable(', '.join(result.defaults))}.")
    if result.added_defaults:
        console.show(printable(_describe_added_defaults(result.added_defaults)))
    if result.has_placeholders or (record.why_partial and not details):
        return
    _show_cgroups(result, details=details, has_actual=has_actual, has_problems=bool(diagnoses))


def _describe_added_defaults(defaults: Sequence[AddedDefault]) -> str:
    clauses = []
    for container, entries in group_pairs((entry.container, entry) for entry in defaults).items():
        values = [_name_default(entry) for entry in entries]
        clauses.append(f"{join_with_and(values)} of container `{container}`")
    return f"When the pod was created, a LimitRange added {'; '.join(clauses)}."


def _name_default(entry: AddedDefault) -> str:
    names = ["CPU" if name == "cpu" else name for name in entry.resources]
    plural = "s" if len(names) > 1 else ""
    return f"the {join_with_and(names)} {entry.field}{plural}"


def _show_heading(record: PodRecord) -> None:
    title = str(record.title)
    if record.is_owned and record.replicas != 1:
        title = f"{record.workload}, {record.replicas} pods"
    console.show(printable(title), "bold")
    place = record.location
    if record.namespace:
        place = f"namespace {record.namespace}, {place}"
    for line in wrap(printable(place), console.output().width):
        console.show_line(line)


def _show_classes(record: PodRecord, result: Explanation, *, details: bool) -> None:
    """Print the class with its reason and advice, once for adjacent versions that agree on them."""
    if record.why_partial:
        prefix = "This template alone: "
    elif result.is_stored:
        prefix = "Stored as "
    else:
        prefix = ""

    def summarize(answer: VersionAnswer) -> object:
        if answer.refused:
            return answer.refused
        return answer.reason if details else replace(answer.reason, budget=None)

    groups = [list(group) for _, group in groupby(result.answers, key=summarize)]
    for group in groups:
        answer = group[0]
        where = "" if len(groups) == 1 else f" on {_format_group_versions(group)}"
        if answer.refused:
            errors = printable("; ".join(answer.refused))
            console.show(f"{prefix}Rejected{where}: {errors}.", "red")
            continue
        parts = answer.reason.because
        if len(parts) > SHOWN_PARTS and not details:
            parts = (*parts[:SHOWN_PARTS], f"{len(parts) - SHOWN_PARTS} more (--details)")
        console.show(f"{prefix}{answer.reason.qos}{where}, because {printable(join_with_and(parts))}.")
        if not record.why_partial:
            _show_advice(answer.reason, details=details)


def _format_group_versions(answers: Sequence[VersionAnswer]) -> str:
    minors: list[int] = []
    for answer in answers:
        minors += answer.minors
    return format_versions(minors)


def _show_advice(reason: Reason, *, details: bool) -> None:
    for line in _format_advice(reason, details=details):
        console.show_line(printable(line))
    changes = list(reason.changes)
    if reason.budget and details:
        changes.append(reason.budget)
    if consequence := describe_limits(changes):
        console.show(consequence, "yellow")


def _show_cgroups(result: Explanation, *, details: bool, has_actual: bool, has_problems: bool) -> None:
    """Print the cgroup settings. They are kept short next to a pod's problems or actual values."""
    admitted = [answer for answer in result.answers if not answer.refused]
    is_brief = len(admitted) == 1 and not details
    if is_brief and has_actual:
        # The kubelet does not report this value.
        scores = [f"{branch.name} {branch.files[OOM]}" for branch in admitted[0].tree.branches]
        console.show(printable(f"Computed oom_score_adj: {', '.join(scores)}."))
    elif is_brief and has_problems:
        _show_settings(admitted[0].tree)
    elif admitted:
        columns = [answer.versions for answer in admitted]
        trees = [_add_oom_group(answer.tree) if details else answer.tree for answer in admitted]
        formulas = partial(_join_formulas, admitted) if details else None
        show_tree(columns, trees, note=formulas)
    if any(answer.reason.qos == BURSTABLE for answer in admitted):
        size = format_memory(result.node_memory)
        console.show(f"oom_score_adj is for a node with {size} of memory (--node-memory).", "dim")


def _add_oom_group(tree: PodTree) -> PodTree:
    """It is the same for every container: see ``generateLinuxContainerResources`` in pkg/kubelet/kuberuntime."""
    branches = tuple(replace(branch, files={**branch.files, OOM_GROUP: "1"}) for branch in tree.branches)
    return replace(tree, branches=branches)


def _show_diagnosis(diagnosis: Diagnosis) -> None:
    style = "red" if diagnosis.incident.kind in SERIOUS else "yellow"
    width = console.output().width
    summary = wrap(printable(diagnosis.summary), width, hang=2)
    console.show("\n".join(summary), style)
    for line in wrap(printable(f"{diagnosis.cause} {diagnosis.purpose}"), width, "  "):
        console.show_line(line)
    if diagnosis.command:
        console.show_line(f"    {printable(diagnosis.command)}")


def _show_settings(tree: PodTree) -> None:
    """Print a line for each cgroup instead of the tree."""
    files = (WEIGHT, CPU_MAX, MEMORY_MAX, OOM)
    levels = [("pod", tree.files)]
    for branch in tree.branches:
        suffix = "" if branch.kind == REGULAR_CONTAINER else f" ({branch.kind})"
        levels.append((f"  {printable(branch.name)}{suffix}", branch.files))
    rows = []
    for title, values in levels:
        cells = [format_value(file, values.get(file)) for file in files]
        rows.append([title, *cells])
    console.show_table(["", *files], rows)


def _format_advice(reason: Reason, *, details: bool) -> Iterator[str]:
    written = [change for change in reason.changes if change.whole]
    steps = []
    if len(written) < len(reason.changes):
        steps.append("remove the empty `resources` next to `containers`")
    if written:
        steps.append("write:")
    if steps:
        yield from wrap(f"To be {reason.higher}, {' and '.join(steps)}", console.output().width, "  ")
    for change in written:
        yield from _format_resources(change, f"{change.title}: ")
    if reason.budget and details:
        yield "  Or, to be Guaranteed, set pod-level resources next to `containers`:"
        yield from _format_resources(reason.budget)


def _format_resources(change: ResourceChange, label: str = "") -> list[str]:
    """Return YAML to paste: one line, or a block if that line is too long for the terminal."""
    entries = []
    for kind, value in change.whole.items():
        if isinstance(value, dict):
            quantities = [f"{name}: {_format_scalar(quantity)}" for name, quantity in value.items()]
            entries.append(f"{kind}: {_format_flow_mapping(quantities)}")
        else:
            entries.append(f"{kind}: {json.dumps(value)}")
    comment = "  # for example" if change.is_example else ""
    line = f"    {label}resources: {_format_flow_mapping(entries)}{comment}"
    terminal = console.output()
    if len(line) <= terminal.width or not terminal.is_terminal:
        return [line]
    heading = [f"    {label.rstrip()}"] if label else []
    return [*heading, f"      resources:{comment}", *(f"        {entry}" for entry in entries)]


def _format_flow_mapping(entries: Sequence[str]) -> str:
    return "{" + ", ".join(entries) + "}"


def _format_scalar(quantity: object) -> str:
    """Quote a quantity that YAML would read as an octal number."""
    text = str(quantity).strip()
    return json.dumps(text) if re.fullmatch(r"\+?0\d+", text) else text


def _join_formulas(answers: Sequence[VersionAnswer], key: Key) -> str:
    if key[1] == OOM_GROUP:
        return "an OOM kill ends all its processes, unless the kubelet has singleProcessOOMKill or cgroup v1"
    texts = dict.fromkeys(printable(answer.formulas.get(key, "")) for answer in answers)
    return "\n".join(text for text in texts if text)


def show_tree(
    columns: Sequence[str],
    trees: Sequence[PodTree],
    *,
    note: Callable[[Key], str] | None = None,
    expected: Sequence[PodTree | None] = (),
) -> None:
    """Print a pod's cgroups, one column per version. Mark the values that differ, or that were not ``expected``."""
    table = Table(box=None, padding=(0, 2, 0, 0), header_style="bold")
    table.add_column(no_wrap=True)
    for column in columns:
        table.add_column(column, overflow="fold")
    table.add_column("" if note is None else "how it is computed", overflow="fold")
    computed_trees = expected or [None] * len(trees)
    for row in build_rows(trees):
        if row.key is None:
            table.add_row(Text(printable(row.text)))
            continue
        _, file = row.key
        values = [tree.value(row.key) for tree in trees]
        differs = len(set(values)) > 1
        cells = []
        for tree, computed in zip(trees, computed_trees, strict=True):
            text, predicted = format_pair(file, tree.value(row.key), computed.value(row.key) if computed else None)
            cell = Text(printable(text), "yellow" if differs else "")
            if computed and contradicts(computed, tree, row.key):
                cell.append(f" (`lab why`: {predicted})", "red")
            cells.append(cell)
        if note is None:
            remark = Text("≠" if differs else "", "yellow")
        else:
            remark = Text(note(row.key), "dim")
        table.add_row(Text(printable(row.text)), *cells, remark)
    console.output().print(table)


def show_caveats(workload: Workload) -> None:
    for text, style in list_caveats(workload):
        console.show(text, style)


def list_caveats(workload: Workload) -> list[tuple[str, str]]:
    """Return styled lines on the objects that `lab try` applies, and on how the pod may differ from the real one."""
    title = printable(workload.title)
    lines = []
    if objects := workload.get_context("Namespace", *NAMESPACED_KINDS):
        names = ", ".join(map(cite, objects))
        lines.append((printable(f"With {names}."), ""))
    warnings = []
    if why_partial := explain_partial(workload):
        warnings.append(f"Cannot tell the class of {title}: {why_partial}. This result is for the template alone.")
    assumptions = [warning.text for warning in workload.warnings]
    for warning in (*assumptions, *find_blank_quantities(workload.spec)):
        warnings.append(f"{title}: {printable(warning)}.")
    if workload.status.get("qosClass"):
        warnings.append(f"{title} was created without its `status`; `lab why` takes that into account.")
    return [*lines, *((text, "yellow") for text in warnings)]
