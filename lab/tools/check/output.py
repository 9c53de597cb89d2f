"""Print a verdict: what changes, what was not judged, and last whether the check passes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from lab.core.formatting import count, group_pairs
from lab.core.texts import printable
from lab.report.changes.effects import Effect
from lab.report.changes.entries import Entry
from lab.report.changes.layout import Layout, Line, lay_out, summarize
from lab.report.changes.wording import join_names
from lab.terminal import console
from lab.terminal.outline import show_lines
from lab.tools.check.answers import Outcome
from lab.tools.check.comparing import Comparison
from lab.tools.check.parts import Gap, Role
from lab.tools.check.results import Result
from lab.tools.check.verdict import Verdict
from lab.tools.check.wording import WORDS
from lab.tools.common.exclusions import Exclusions

MAX_NAMED = 3
MAX_STANDING = 3
ABOUT_CREATING = "A rejection is about creating the object: Kubernetes often still accepts updates to an existing one."
ABOUT_TEMPLATES = "Templates that the charts' values turn off were not seen."
ABOUT_NODES = "`lab try` adds what the kubelet does with the pods."
_ALONE = {Effect.REJECTED: "Rejected", Effect.WARNED: "Warnings"}
_ON_BOTH = {Effect.REJECTED: "Rejected by both versions", Effect.WARNED: "Warnings of both versions"}


def show_verdict(verdict: Verdict, exclusions: Exclusions) -> None:
    """Print the answer of `lab check`. Its last line is the verdict with its coverage."""
    gaps = list(_list_gaps(verdict.results, "lab check", "the check", _find_largest_gap(verdict)))
    remarks = list(_list_remarks(verdict, exclusions))
    if classes := _count_classes(verdict):
        remarks.append(f"Pods on {verdict.versions[-1].label}: {classes}. {ABOUT_NODES}")
    _show_findings(verdict, exclusions, gaps, remarks)
    console.show_line(f"\n{printable(write_last_line(verdict))}", "bold red" if verdict.exit_code else "bold green")


def show_opening(verdict: Verdict, exclusions: Exclusions) -> None:
    """Print the same findings as the first part of `lab try`."""
    gaps = list(_list_gaps(verdict.results, "lab try", "--strict", None))
    _show_findings(verdict, exclusions, gaps, list(_list_remarks(verdict, exclusions)))


def _show_findings(verdict: Verdict, exclusions: Exclusions, gaps: Sequence[Line], remarks: Sequence[str]) -> None:
    for comparison in verdict.comparisons:
        console.show(f"\n{_write_heading(comparison, verdict)}", "bold")
        show_lines(_lay_out(comparison))
    show_lines(line._replace(text=printable(line.text)) for line in gaps)
    if remarks:
        console.show(f"\n{printable(' '.join(remarks))}")
    if flags := _format_exclusions(verdict, exclusions):
        console.show_line(f"To leave out what nobody deploys: {printable(flags)}")


def write_last_line(verdict: Verdict) -> str:
    """Return a line such as ``Passed: 29 of 432 objects compared; 403 lack their CRD``, and what closes that gap."""
    coverage = verdict.measure_coverage()
    clauses = [f"{coverage.compared} of {count(coverage.total, 'object')} {_name_activity(verdict)}"]
    for gap, number in coverage.gaps.items():
        singular, plural = WORDS[gap].counted
        clauses.append(f"{number} {singular if number == 1 else plural}")
    if coverage.one_sided:
        clauses.append(f"{coverage.one_sided} rendered for only some versions")
    if verdict.unanswered:
        opening = f"Incomplete: no answer from {', '.join(cell.label for cell in verdict.unanswered)}; "
    elif failures := verdict.list_failures():
        opening = f"Failed: {', '.join(failures)}; "
    else:
        opening = "Passed: " if coverage.compared else "Nothing failed, but "
    text = f"{opening}{'; '.join(clauses)}."
    largest = _find_largest_gap(verdict)
    if largest is None:
        return text
    members = [result for result in verdict.results if result.gap is largest]
    return f"{text} For {_count_nouns(members)}, {WORDS[largest].advise('lab check')}"


def _name_activity(verdict: Verdict) -> str:
    return "compared" if len(verdict.versions) > 1 else "judged"


def _find_largest_gap(verdict: Verdict) -> Gap | None:
    """Return the gap with a remedy that has the most objects, or else the most other parts."""
    groups = group_pairs((result.gap, result.part) for result in verdict.results if result.gap)
    sizes = {gap: (parts[0].is_object, len(parts)) for gap, parts in groups.items() if WORDS[gap].remedy}
    return max(sizes, key=sizes.__getitem__, default=None)


def _count_classes(verdict: Verdict) -> str:
    answers = [result.answers.get(verdict.versions[-1]) for result in verdict.results if result.gap is None]
    classes = Counter(answer.qos for answer in answers if answer and answer.qos)
    return ", ".join(f"{number} {qos}" for qos, number in classes.most_common())


def _write_heading(comparison: Comparison, verdict: Verdict) -> str:
    cells = {cell for cell in (comparison.before, comparison.now) if cell}
    judged = [result for result in verdict.results if result.gap is None and result.part.is_object]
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


def _count_members(entries: Iterable[Entry], effect: Effect) -> int:
    return len({member for entry in entries if entry.effect is effect for member in entry.members})


def _lay_out(comparison: Comparison) -> list[Line]:
    """What fails the check is listed whole. Of the rest, a brief list has an example for each entry."""
    is_brief = not console.is_verbose()
    headings = {} if comparison.before else _ALONE
    failing = [entry for entry in comparison.entries if entry.is_worse]
    others = [entry for entry in comparison.entries if not entry.is_worse]
    lines = lay_out(failing, Layout(is_brief=is_brief, names_all=True, headings=headings))
    lines += lay_out(others, Layout(is_brief=is_brief, headings=headings))
    if not is_brief:
        return lines + lay_out(comparison.standing, Layout(is_brief=False, headings=_ON_BOTH))
    rejected = [entry for entry in comparison.standing if entry.effect is Effect.REJECTED]
    lines += lay_out(rejected[:MAX_STANDING], Layout(headings=_ON_BOTH))
    if further := rejected[MAX_STANDING:]:
        objects = count(_count_members(further, Effect.REJECTED), "object")
        lines.append(Line(f"{count(len(further), 'further reason')}, in {objects}; --verbose lists them", 1))
    return lines


def _list_gaps(results: Sequence[Result], program: str, gate: str, largest: Gap | None) -> Iterator[Line]:
    """Name every part that fails the check, with its cause. Count the others, unless they are few."""
    groups = group_pairs((result.gap, result) for result in results if result.gap)
    for fails, heading in ((True, f"Not judged, which fails {gate}"), (False, "Not judged")):
        gaps = [gap for gap in Gap if gap in groups and gap.fails is fails]
        if gaps:
            yield Line(heading, is_heading=True, is_worse=fails)
        for gap in gaps:
            members = groups[gap]
            words = WORDS[gap]
            advice = words.advise(program)
            remedy = f" {advice[0].upper()}{advice[1:]}" if advice and gap is not largest else ""
            if fails or console.is_verbose():
                yield Line(f"Because {words.reason}.{remedy}", 1)
                yield from (Line(_describe(result), 2) for result in members)
            else:
                yield Line(f"Because {words.reason}: {_name_briefly(members)}.{remedy}", 1)


def _describe(result: Result) -> str:
    part = result.part
    place = f"{part.file}:{part.line}" if part.line and not part.title else part.subject.cite()
    return f"{place}: {result.detail}" if result.detail else place


def _name_briefly(members: Sequence[Result]) -> str:
    first = members[0]
    if len(members) == 1:
        return f"{first.part.subject.cite()} ({first.detail})" if first.detail else first.part.subject.cite()
    if len(members) < MAX_NAMED:
        return ", ".join(result.part.subject.cite() for result in members)
    if first.gap is Gap.NO_DEFINITION:
        kinds = Counter(result.part.value["kind"] for result in members)
        return f"{_count_nouns(members)} ({join_names([kind for kind, _ in kinds.most_common()], MAX_NAMED)})"
    return f"{_count_nouns(members)}, such as {first.part.subject.cite()}"


def _count_nouns(members: Sequence[Result]) -> str:
    nouns = Counter(result.part.noun for result in members)
    return " and ".join(count(total, noun) for noun, total in nouns.items())


def _list_remarks(verdict: Verdict, exclusions: Exclusions) -> Iterator[str]:
    comparisons = verdict.comparisons
    if any(entry.effect is Effect.REJECTED for comparison in comparisons for entry in comparison.entries):
        yield ABOUT_CREATING
    warned = _count_members((entry for comparison in comparisons for entry in comparison.standing), Effect.WARNED)
    if warned and not console.is_verbose():
        yield f"Both versions warn about {count(warned, 'object')}; --verbose lists that."
    judged = [result for result in verdict.results if result.gap is None and result.part.is_object]
    one_sided = [result for result in judged if len(result.answers) < len(verdict.versions)]
    for cells, members in group_pairs((tuple(result.answers), result) for result in one_sided).items():
        yield f"Rendered only for {', '.join(cell.label for cell in cells)}: {_cite(members)}."
    if console.is_verbose() and (members := [result for result in judged if result.is_rendered_differently]):
        yield f"Rendered differently, so only their rejections, warnings and classes are compared: {_cite(members)}."
    if verdict.has_charts:
        yield ABOUT_TEMPLATES
    if exclusions.paths:
        yield f"Excluded: {count(len(exclusions.paths), 'path')}."


def _cite(members: Sequence[Result]) -> str:
    names = [result.part.subject.cite() for result in members]
    return join_names(names, len(names) if console.is_verbose() else MAX_NAMED)


def _format_exclusions(verdict: Verdict, exclusions: Exclusions) -> str:
    """Return the flags for the failures that need not be about the upgrade. A real rejection is to be corrected."""
    failing = [entry for comparison in verdict.comparisons for entry in comparison.entries if entry.is_worse]
    harmed = {owner.key for entry in failing for owner, _ in entry.members}
    paths = []
    for result in verdict.results:
        is_unvalidated = all(answer.outcome is not Outcome.JUDGED for answer in result.answers.values())
        may_be_unused = result.part.key in harmed and (result.part.role is not Role.DEPLOYED or is_unvalidated)
        if may_be_unused or (result.fails and result.gap not in (Gap.NO_VERDICT, Gap.NOT_RENDERED)):
            paths.append(result.part.excludable)
    flags = [exclusions.format_flag(path) for path in dict.fromkeys(paths) if path]
    return " ".join(filter(None, flags))
