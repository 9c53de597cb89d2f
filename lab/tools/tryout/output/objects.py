"""Print the opening of `lab try`: what the API servers say about the objects of the input."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from lab.core.formatting import count, group_pairs
from lab.core.texts import printable
from lab.report.changes.effects import Effect
from lab.report.changes.entries import Entry
from lab.report.changes.layout import Layout, Line, lay_out, summarize
from lab.report.changes.wording import join_names
from lab.report.subjects import Subject
from lab.terminal import console
from lab.terminal.outline import show_lines
from lab.tools.tryout.objects.reading import Unjudged
from lab.tools.tryout.objects.verdicts import ObjectChanges, Verdicts

MAX_NAMED = 3
ABOUT_CREATING = "A rejection is about creating the object: Kubernetes often still accepts updates to an existing one."
_ALONE = {Effect.REJECTED: "Rejected", Effect.WARNED: "Warnings"}
_ON_BOTH = {Effect.REJECTED: "Rejected by both versions", Effect.WARNED: "Warnings of both versions"}


def show(verdicts: Verdicts, comparisons: Sequence[ObjectChanges]) -> None:
    """Print the changes from each version to the next. What was not judged follows the first heading."""
    for number, changes in enumerate(comparisons):
        console.show(f"\n{_write_heading(changes)}", "bold")
        if number == 0:
            show_lines(Line(printable(text)) for text in _account(verdicts))
        show_lines(_lay_out(changes))


def _write_heading(changes: ObjectChanges) -> str:
    objects = count(changes.compared, "object")
    if changes.before is None:
        rejected = _count_objects(changes.entries, Effect.REJECTED)
        if not changes.compared:
            return f"{changes.now.label} could judge no object."
        verdict = f"rejects {rejected} of {objects}" if rejected else f"accepts {objects}"
        return f"The API server of {changes.now.label} {verdict}."
    if result := summarize(changes.entries):
        result += f", of {objects} compared"
    elif changes.compared:
        result = f"no object is newly rejected or differs, of {changes.compared} compared"
    else:
        result = "no object could be compared"
    if rejected := _count_objects(changes.standing, Effect.REJECTED):
        result += f". Both versions reject {rejected}"
    return f"From {changes.before.label} to {changes.now.label}, {result}."


def _count_objects(entries: Iterable[Entry], effect: Effect) -> int:
    return len({member for entry in entries if entry.effect is effect for member in entry.members})


def _account(verdicts: Verdicts) -> Iterator[str]:
    """Name what no server has judged, by its reason."""
    for reason, members in group_pairs((entry.reason, entry) for entry in verdicts.unjudged).items():
        yield f"Not judged, because {reason}: {_name_unjudged(members)}."


def _name_unjudged(members: Sequence[Unjudged]) -> str:
    names = [f"{entry.subject.cite()} ({entry.detail})" if entry.detail else entry.subject.cite() for entry in members]
    if console.is_verbose() or len(members) <= MAX_NAMED or any(entry.is_failure for entry in members):
        return ", ".join(names)
    nouns = Counter(_choose_noun(entry.subject) for entry in members)
    return ", ".join(count(total, noun) for noun, total in nouns.items())


def _choose_noun(subject: Subject) -> str:
    return f"{subject.manifest['kind']} object" if subject.manifest else subject.noun


def _lay_out(changes: ObjectChanges) -> list[Line]:
    is_brief = not console.is_verbose()
    headings = {} if changes.before else _ALONE
    lines = lay_out(changes.entries, Layout(is_brief=is_brief, names_all=True, headings=headings))
    # A warning that is not new asks for nothing before this upgrade.
    standing = [entry for entry in changes.standing if entry.effect is Effect.REJECTED or not is_brief]
    lines += lay_out(standing, Layout(is_brief=is_brief, headings=_ON_BOTH))
    remarks = []
    if any(entry.effect is Effect.REJECTED for entry in (*changes.entries, *standing)):
        remarks.append(ABOUT_CREATING)
    if is_brief and (warned := _count_objects(changes.standing, Effect.WARNED)):
        remarks.append(f"Both versions warn about {count(warned, 'object')}; --verbose lists that.")
    for cell, subjects in group_pairs(changes.one_sided).items():
        remarks.append(f"Rendered only for {cell.label}: {_cite(subjects, len(subjects))}.")
    if subjects := list(changes.rendered_differently):
        names = _cite(subjects, MAX_NAMED if is_brief else len(subjects))
        remarks.append(f"Rendered differently, so only their rejections and warnings are compared: {names}.")
    return [*lines, *(Line(printable(text)) for text in remarks)]


def _cite(subjects: Sequence[Subject], most: int) -> str:
    return join_names([subject.cite() for subject in subjects], most)
