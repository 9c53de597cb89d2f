"""The text of `lab diff`: what happens to which pods, and then what was compared."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.core.formatting import count, group_pairs
from lab.core.markdown import escape, protect, strip_markup, table
from lab.core.texts import printable
from lab.report.changes import shared_cores
from lab.report.changes.entries import ChangeEntry, list_entries
from lab.report.changes.layout import Layout, Line, format_markdown, lay_out, summarize
from lab.report.changes.quantities import SLIGHT, Quantity, format_sides
from lab.report.changes.sides import Side
from lab.report.changes.wording import ARROW, join_names
from lab.report.diff.compare import Diff, EffectPair
from lab.report.versions import REFERENCE

MAX_PODS = 8
OTHER_DIFFS = "To compare your results from other kinds of node:"


@dataclass(frozen=True, slots=True, kw_only=True)
class DiffText:
    """``effects`` is a table with its header first, which stands between the ``opening`` and the other lines.

    The last line introduces the ``commands``, if there are any. ``other_diffs`` compare what this diff leaves out.
    """

    heading: str
    opening: Sequence[Line]
    effects: Sequence[Sequence[str]]
    lines: Sequence[Line]
    commands: Sequence[str]
    other_diffs: Sequence[str] = ()

    def format_markdown(self) -> str:
        effects = [[label, *map(protect, values)] for label, *values in self.effects]
        parts = [
            f"## {escape(self.heading)}",
            format_markdown(self.opening),
            table(effects[0], effects[1:]) if effects else "",
            format_markdown(self.lines),
        ]
        if self.commands:
            parts.append("\n".join(["```sh", *self.commands, "```"]))
        if self.other_diffs:
            parts += [OTHER_DIFFS, "\n".join(["```sh", *self.other_diffs, "```"])]
        return "\n\n".join(filter(None, parts)) + "\n"


def write(
    diff: Diff, *, is_brief: bool = False, other_changes: Path | None = None, location: Sequence[str] = ()
) -> DiffText:
    """Return the text. ``other_changes`` is the page with what other experiments have found.

    ``location`` has the arguments of `lab run` that select the experiment and its results.
    """

    def mark(quantity: Quantity) -> str:
        return REFERENCE if diff.is_filler(quantity.reference) else ""

    entries = list_entries(diff.list_changes(), has_versions=_has_versions(diff))
    closing = [_describe_counts(diff, is_brief)]
    # The heading names the reference, and has no room for its dates.
    if not (is_brief and diff.a.is_reference and diff.b.is_reference and not diff.shared):
        closing += diff.list_origins()
    if other_changes:
        closing.append(f"Other experiments: {other_changes}.")
    lines = lay_out(entries, Layout(is_brief=is_brief, mark=mark), closing)
    lines += [Line(printable(text)) for text in _describe_one_sided(diff, is_brief)]
    commands = shared_cores.format_commands(diff.to_measure_alone, location)
    lines += _describe_slowed(diff, is_brief, has_commands=bool(commands))
    effects = [effect for effect in diff.effects if effect.a.format() != effect.b.format()]
    if is_brief:
        effects = [effect for effect in effects if not effect.is_noise]
    is_one_line = is_brief and len(effects) == 1 and effects[0].a.good is None and not _has_versions(diff)
    opening = list(_list_warnings(diff))
    if is_one_line:
        opening.append(_describe_effect(diff, effects[0]))
    return DiffText(
        heading=printable(_write_heading(diff, entries)),
        opening=[Line(printable(text)) for text in opening],
        effects=[] if is_one_line or not effects else _tabulate_effects(diff, effects),
        lines=lines,
        commands=[printable(command) for command in commands],
    )


def _has_versions(diff: Diff) -> bool:
    return max(len(diff.a.cells), len(diff.b.cells)) > 1


def _write_heading(diff: Diff, entries: Sequence[ChangeEntry]) -> str:
    if diff.is_with_itself:
        return diff.summarize()
    without_fillers = diff.drop_fillers()
    # Without any result of the user on both sides, the marked entries are all that there is to say.
    has_user_results = bool(without_fillers.count_values() or without_fillers.count_answers())
    counted = without_fillers if has_user_results else diff
    result = summarize(
        entry for entry in entries if not (has_user_results and diff.is_filler(entry.first.quantity.reference))
    )
    compared = f"{count(counted.count_values(), 'value')} and {count(counted.count_answers(), 'answer')}"
    if not result and not (counted.count_values() or counted.count_answers()):
        result = "nothing was measured on both sides"
    elif not result and counted.list_changes():
        result = f"only defaults, settings or messages changed in the {compared} compared"
    elif not result:
        result = f"nothing changed in the {compared} compared"
        if missing := counted.count("missing"):
            result += f", but only one side has {count(missing, 'more value')}"
    if not has_user_results and diff.count_values():
        result += ", with values of the reference"
    return f"From {diff.a.title} to {diff.b.title}, {result}."


def _list_warnings(diff: Diff) -> Iterator[str]:
    if inputs := diff.contrast.list_differences():
        yield f"These inputs differ and may affect the results: {', '.join(inputs)}."
    for text in (*diff.contrast.disturbances, *diff.contrast.warnings):
        yield f"Warning: {text}."
    for file in diff.unreadable:
        yield f"Warning: {file} cannot be read, so it was not compared."


def _describe_counts(diff: Diff, is_brief: bool) -> str:
    parts = [diff.drop_fillers().summarize_effects(), *diff.summarize_counts()]
    text = f"In all: {'; '.join(filter(None, parts))}."
    if (slight := diff.count("slight")) and not is_brief:
        text += f" Within {SLIGHT:.0%} or within run-to-run variation: {count(slight, 'measurement')}."
    return text


def _describe_slowed(diff: Diff, is_brief: bool, *, has_commands: bool) -> Iterator[Line]:
    slowed = diff.list_slowed()
    if not slowed:
        return
    if not is_brief:
        yield Line("Times that shared cores can explain", is_heading=True)
        yield from (Line(printable(_format_time(diff, row)), 1) for row in slowed)
    yield Line(printable(shared_cores.describe(slowed, has_commands=has_commands)))


def _format_time(diff: Diff, row: Quantity) -> str:
    stage, pod, quantity = row.key
    place = ", ".join(filter(None, [stage, *row.versions]))
    values = f" {ARROW} ".join(format_sides(row.a, row.b, row.unit))
    text = f"{pod or 'the node'} ({place}), {quantity}: {values}"
    return f"{text} {REFERENCE}" if diff.is_filler(row.reference) else text


def _describe_one_sided(diff: Diff, is_brief: bool) -> Iterator[str]:
    """Name what only one side has: versions, stages, dry runs and values."""
    for index, side in enumerate((diff.a, diff.b)):
        names = list(diff.unpaired[index])
        dry_runs = [pod for part in diff.answers for pod in part.unanswered[1 - index]]
        if dry_runs:
            names.append(f"the dry run of {join_names(dry_runs, MAX_PODS if is_brief else len(dry_runs))}")
        missing = [row for row in diff.rows if row.change == "missing" and (row.a, row.b)[index]]
        if is_brief:
            other = (diff.b, diff.a)[index]
            missing = [row for row in missing if row.key[0] in other.stages]
        names += name_values(missing, is_brief=is_brief)
        if names:
            yield f"Only {side.name} has: {'; '.join(names)}."


def name_values(quantities: Sequence[Quantity], *, is_brief: bool) -> list[str]:
    by_pod = group_pairs((row.key[1] or "the node", row.key[2]) for row in quantities)
    if is_brief and len(by_pod) > MAX_PODS:
        return [f"{count(len(quantities), 'value')} of {', '.join(by_pod)}"]
    return [f"{join_names(names, 1 if is_brief else len(names))} of {pod}" for pod, names in by_pod.items()]


def _describe_effect(diff: Diff, effect: EffectPair) -> str:
    """A single number that is neither good nor bad needs no table."""
    text = f"{strip_markup(effect.label)}: {effect.a.format()} {ARROW} {effect.b.format()}"
    return f"{text} {REFERENCE}" if diff.is_filler((effect.a.is_reference, effect.b.is_reference)) else text


def _tabulate_effects(diff: Diff, effects: Sequence[EffectPair]) -> list[list[str]]:
    """Return a table of effects that claims declare, with their versions if they have any."""
    rows = [["What happens", "Version", diff.a.title, diff.b.title]]
    for effect in effects:
        old = _mark(effect.a.format(), diff.a, effect.a.is_reference)
        new = _mark(effect.b.format(), diff.b, effect.b.is_reference)
        rows.append([effect.label, effect.version, old, new])
    if any(effect.version for effect in effects):
        return rows
    return [[label, old, new] for label, _, old, new in rows]


def _mark(text: str, side: Side, is_reference: bool) -> str:
    """Mark a value of the reference, unless the header of its column does."""
    return f"{text} {REFERENCE}" if is_reference and not side.is_reference else text
