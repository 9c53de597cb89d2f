"""List the parts that were not judged."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from lab.report.changes.layout import Line
from lab.report.changes.wording import join_names
from lab.terminal import console
from labtools.check.commands import choose_remedy, fill_command
from labtools.check.verdict import CheckVerdict
from labtools.unjudged.gaps import Gap, Unjudged
from labtools.unjudged.wording import MAX_NAMED, WORDS, count_nouns, describe_unjudged

MAX_LISTED = 10


def list_gaps(verdict: CheckVerdict, program: str, gate: str, *, is_terse: bool = False) -> Iterator[Line]:
    """Yield every part that fails the ``gate``, with its cause. Count the others, unless they are few."""
    groups = verdict.group_gaps()
    failing = {gap: members for gap, members in groups.items() if verdict.is_failure(gap)}
    others = {gap: members for gap, members in groups.items() if gap not in failing}
    if failing:
        yield Line(f"Not judged, which fails {gate}", is_heading=True, is_worse=True)
        yield from _list_whole(failing, verdict, program)
    if not others:
        return
    if console.is_verbose() or (sum(map(len, others.values())) <= MAX_LISTED and not is_terse):
        yield Line("Not judged", is_heading=True)
        yield from _list_whole(others, verdict, program)
        return
    yield Line("Not judged (--verbose lists all)", is_heading=True)
    folded = [gap for gap in others if is_terse and not gap.fails() and gap is not Gap.NO_DEFINITION]
    for gap, members in others.items():
        if gap not in folded:
            yield _explain(f"{_name_briefly(gap, members)}:", gap, verdict, program)
    if folded:
        yield Line(f"For other reasons: {count_nouns(member for gap in folded for member in others[gap])}.", 1)


def _list_whole(groups: Mapping[Gap, Sequence[Unjudged]], verdict: CheckVerdict, program: str) -> Iterator[Line]:
    for gap, members in groups.items():
        yield _explain("Because", gap, verdict, program)
        yield from (Line(describe_unjudged(member), 2) for member in members)


def _explain(opening: str, gap: Gap, verdict: CheckVerdict, program: str) -> Line:
    words = WORDS[gap]
    remedy = choose_remedy(gap, verdict)
    text = f"{opening} {words.reason}. {remedy[:1].upper()}{remedy[1:]}"
    return Line(text.rstrip(), 1, command=fill_command(words.command, verdict, program))


def _name_briefly(gap: Gap, members: Sequence[Unjudged]) -> str:
    if gap is Gap.NO_DEFINITION:
        kinds = Counter(part.subject.kind for part in members if part.subject)
        return f"{count_nouns(members)} ({join_names([kind for kind, _ in kinds.most_common()], MAX_NAMED)})"
    files = sorted((part.file for part in members), key=len)
    return f"{count_nouns(members)} ({join_names(files, MAX_NAMED if gap.fails() else 1)})"
