"""Print a verdict: what changes, what was not judged, and last whether the check passes."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise

from lab.core.formatting import count, group_pairs
from lab.core.texts import printable
from lab.report.changes.effects import Effect
from lab.report.changes.entries import ChangeEntry
from lab.report.changes.layout import Layout, Line, lay_out, summarize
from lab.report.changes.wording import join_names
from lab.terminal import console
from lab.terminal.outline import measure_height, show_lines
from labtools.check.closing import list_closing_lines, write_last_line
from labtools.check.comparing import Comparison
from labtools.check.definitions import list_definitions
from labtools.check.gap_list import MAX_LISTED, list_gaps
from labtools.check.node_changes import MEASURED_MINORS
from labtools.check.results import PartResult, list_new_causes
from labtools.check.server_answers import NOT_SERVED
from labtools.check.subjects import build_subject
from labtools.check.verdict import CheckVerdict
from labtools.unjudged.exclusions import Exclusions
from labtools.unjudged.wording import MAX_NAMED

MAX_REASONS = 3
MAX_STANDING = 6
MAX_LINES = 33
ABOUT_REMOVALS = (
    "An API version that is gone must be corrected before the upgrade: "
    "afterwards, even `helm upgrade` with a corrected chart fails."
)
ABOUT_TEMPLATES = "Templates that the charts' values turn off were not seen."
ABOUT_UNMEASURED = (
    f"The lab has measured no changes on nodes outside 1.{MEASURED_MINORS[0]} to 1.{MEASURED_MINORS[-1]}."
)
ABOUT_NODES = "`lab try` adds what the kubelet does with the pods."
_RELEASE = re.compile(r"\bv?1\.\d\d\b")
_ALONE = {Effect.REJECTED: "Rejected", Effect.WARNED: "Warnings"}
_ON_BOTH = {Effect.REJECTED: "Rejected by both versions", Effect.WARNED: "Warnings of both versions"}


def show_verdict(verdict: CheckVerdict, exclusions: Exclusions) -> None:
    """Print the answer of `lab check`. If that would be long, it has fewer examples of what does not fail."""
    lines = list(_lay_out_answer(verdict, exclusions, is_terse=False))
    if measure_height(lines) > MAX_LINES:
        lines = list(_lay_out_answer(verdict, exclusions, is_terse=True))
    show_lines(lines)
    console.show_line("")
    for line in list_closing_lines(verdict):
        console.show_line(printable(line))
    console.show_line(printable(write_last_line(verdict)), "bold red" if verdict.exit_code else "bold green")


def _lay_out_answer(verdict: CheckVerdict, exclusions: Exclusions, *, is_terse: bool) -> Iterator[Line]:
    for comparison in verdict.comparisons:
        yield Line(write_heading(comparison, verdict), is_heading=True)
        yield from lay_out_changes(comparison, is_terse=is_terse)
    remarks = list(list_remarks(verdict, exclusions))
    if classes := _count_classes(verdict):
        remarks.append(f"Pods on {verdict.versions[-1].label}: {classes}. {ABOUT_NODES}")
    yield from lay_out_limits(list_gaps(verdict, "lab check", "the check", is_terse=is_terse), remarks)


def lay_out_limits(gaps: Iterable[Line], remarks: Iterable[str]) -> Iterator[Line]:
    """Yield what was not judged, and a paragraph of remarks."""
    yield from (line._replace(text=printable(line.text)) for line in gaps)
    if text := " ".join(remarks):
        yield Line(printable(text))


def _count_classes(verdict: CheckVerdict) -> str:
    answers = [result.answers.get(verdict.versions[-1]) for result in verdict.judged]
    classes = Counter(answer.qos for answer in answers if answer and answer.qos)
    return ", ".join(f"{number} {qos}" for qos, number in classes.most_common())


def write_heading(comparison: Comparison, verdict: CheckVerdict) -> str:
    cells = {cell for cell in (comparison.before, comparison.now) if cell}
    judged = [result for result in verdict.judged if result.is_object]
    compared = sum(cells <= result.answers.keys() for result in judged)
    objects = count(compared, "object")
    if comparison.before is None:
        if not compared:
            return f"{comparison.now.label} could judge no object."
        rejected = sum(bool(result.answers[comparison.now].causes) for result in judged)
        words = f"rejects {rejected} of {objects}" if rejected else f"accepts {objects}"
        if pods := _count_members(comparison.entries, Effect.REJECTED) - rejected:
            words += f", {'and' if rejected else 'but rejects'} the pod of {count(pods, 'workload')}"
        return f"The API server of {comparison.now.label} {words}."
    if result := summarize(comparison.entries):
        result += f", of {objects} compared"
    elif compared:
        result = f"no object is newly rejected or differs, of {compared} compared"
    else:
        result = "no object could be compared"
    if rejected := _count_members(comparison.standing, Effect.REJECTED):
        result += f". Both versions reject {rejected}"
    return f"From {comparison.before.label} to {comparison.now.label}, {result}."


def _count_members(entries: Iterable[ChangeEntry], effect: Effect) -> int:
    return len({member for entry in entries if entry.effect is effect for member in entry.members})


def lay_out_changes(comparison: Comparison, *, names_all: bool = False, is_terse: bool = False) -> list[Line]:
    """Return the list: all that fails the check, and an example for each other entry."""
    is_brief = not console.is_verbose()
    headings = {} if comparison.before else _ALONE
    failing = [entry for entry in comparison.entries if entry.is_worse]
    others = [entry for entry in comparison.entries if not entry.is_worse]
    shown = _select_first_reasons(failing) if is_brief else failing
    lines = lay_out(shown, Layout(is_brief=is_brief, names_all=True, headings=headings))
    if hidden := len(failing) - len(shown):
        lines.append(Line(f"These objects have {count(hidden, 'further reason')}; --verbose lists them.", 1))
    lines += lay_out(others, Layout(is_brief=is_brief, names_all=names_all, headings=headings))
    lines += _list_node_changes(comparison)
    if not is_brief:
        return lines + lay_out(comparison.standing, Layout(is_brief=False, headings=_ON_BOTH))
    for effect, heading in _ON_BOTH.items():
        if entries := [entry for entry in comparison.standing if entry.effect is effect]:
            lines.append(Line(heading, is_heading=True, is_worse=entries[0].is_worse))
            lines += _list_standing(entries, 1 if is_terse else MAX_STANDING)
    return lines


def _list_node_changes(comparison: Comparison) -> Iterator[Line]:
    if comparison.node_changes:
        yield Line("Changes on nodes, which the lab has measured with pods like yours", is_heading=True)
    for change, workloads in comparison.node_changes.items():
        yield Line(f"{change.text} See {change.url}", 1)
        shown = workloads if console.is_verbose() else workloads[:MAX_LISTED]
        for workload in shown:
            further = workload.further_renderings
            more = f", and in {count(further, 'further rendering')}" if further else ""
            yield Line(printable(build_subject(workload.part).cite() + more), 2)
        if hidden := len(workloads) - len(shown):
            yield Line(f"and {hidden} more; --verbose lists them", 2)


def _select_first_reasons(entries: Sequence[ChangeEntry]) -> list[ChangeEntry]:
    """Return the entries that have one of the first reasons why an object is rejected, and all other entries."""
    seen: Counter[object] = Counter()
    selected = []
    for entry in entries:
        if entry.effect is not Effect.REJECTED or any(seen[member] < MAX_REASONS for member in entry.members):
            selected.append(entry)
        if entry.effect is Effect.REJECTED:
            seen.update(list(entry.members))
    return selected


def _list_standing(entries: Sequence[ChangeEntry], most: int) -> Iterator[Line]:
    """Yield the most frequent reasons, and every warning that names a release, because it may announce a removal."""
    dated = [entry for entry in entries if entry.effect is Effect.WARNED and _RELEASE.search(entry.first.words)]
    others = sorted((entry for entry in entries if entry not in dated), key=lambda entry: -len(entry.members))
    room = max(0, most - len(dated))
    for entry in [*dated, *others[:room]]:
        example = min(entry.changes, key=lambda change: len(change.words + change.owner.cite()))
        keys, _ = example.find_sent()
        more = f" and {len(entry.members) - 1} more" if len(entry.members) > 1 else ""
        yield Line(printable(f"{example.words}, in {example.owner.cite(keys)}{more}"), 1)
    if further := others[room:]:
        objects = count(_count_members(further, further[0].effect), "object")
        yield Line(f"{count(len(further), 'further reason')}, in {objects}; --verbose lists them", 1)


def list_remarks(verdict: CheckVerdict, exclusions: Exclusions) -> Iterator[str]:
    """Yield sentences about what the answer means, and what it has not seen."""
    judged = [result for result in verdict.judged if result.is_object]
    pairs = [pair for result in judged for pair in pairwise(result.answers.values())]
    if any(cause.type == NOT_SERVED for pair in pairs for cause in list_new_causes(*pair)):
        yield ABOUT_REMOVALS
    kinds = {result.part.group_kind for result in verdict.results}
    defined = {(entry.group, entry.kind) for entry in list_definitions(result.part for result in judged)}
    if unused := sorted(kind for _, kind in defined - kinds):
        yield f"No custom resource was checked for {count(len(unused), 'CRD')} ({join_names(unused, 1)}); add a sample."
    one_sided = [result for result in judged if len(result.answers) < len(verdict.versions)]
    for cells, members in group_pairs((tuple(result.answers), result) for result in one_sided).items():
        yield f"Rendered only for {', '.join(cell.label for cell in cells)}: {_cite(members)}."
    if console.is_verbose() and (members := [result for result in judged if result.is_rendered_differently]):
        yield f"Rendered differently, so only their rejections, warnings and classes are compared: {_cite(members)}."
    if archives := verdict.outdated_archives:
        yield (
            f"Rendered with {count(len(archives), 'outdated archive')} ({_name_some(archives)}); "
            "add --download to judge what a deployment would get."
        )
    if overlays := verdict.overlays_with_charts:
        yield (
            f"The helmCharts in {count(len(overlays), 'kustomization')} ({_name_some(overlays)}) were rendered once, "
            "for their kubeVersion or helm's default version, and not for each checked version."
        )
    if verdict.has_charts:
        yield ABOUT_TEMPLATES
    if len(verdict.versions) > 1 and any(cell.minor not in MEASURED_MINORS for cell in verdict.versions):
        yield ABOUT_UNMEASURED
    if exclusions.paths:
        yield f"Excluded: {count(len(exclusions.paths), 'path')}."


def _cite(members: Sequence[PartResult]) -> str:
    return _name_some([build_subject(result.part).cite() for result in members])


def _name_some(names: Sequence[str]) -> str:
    return join_names(names, len(names) if console.is_verbose() else MAX_NAMED)
